"""For any input, a decoder either returns a value or raises `MalformedMessage`."""

import contextlib
import json
from pathlib import Path
from typing import Any

from hypothesis import example, given, settings
from hypothesis import strategies as st

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.codec import decode_untrusted
from swimnomad.protocol.wire.compound import split_compound_untrusted
from swimnomad.protocol.wire.compression import COMPRESSED, unwrap_untrusted, wrap
from swimnomad.protocol.wire.coordinates import decode_coordinate_untrusted
from swimnomad.protocol.wire.crc import add_crc, strip_crc_untrusted
from swimnomad.protocol.wire.dialect import load_untrusted, parse_partial_untrusted, parse_untrusted
from swimnomad.protocol.wire.encryption import open_untrusted, seal
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import strip_label_untrusted
from swimnomad.protocol.wire.lzw import decompress_untrusted
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings
from swimnomad.protocol.wire.serf_messages import decode_filter_untrusted, decode_serf_untrusted
from swimnomad.protocol.wire.tags import decode_tags

VECTORS = Path(__file__).parent.parent / "vectors"
KEY = bytes(16)
LIMIT = 1 << 20


def _load(file: str) -> list[dict[str, Any]]:
    vectors: list[dict[str, Any]] = json.loads((VECTORS / file).read_text())
    return vectors


def _bare(decoded: dict[str, Any], data: bytes) -> bytes:
    """Return the decrypted message, since mutating ciphertext would only fail authentication."""
    inner = decoded.get("inner_hex")
    return bytes.fromhex(inner) if decoded["msg"] in ("encrypt", "encrypted") and inner else data


DATAGRAMS = [_bare(v["decoded"], bytes.fromhex(v["hex"])) for v in _load("gossip-udp.json")]
STREAMS = [_bare(v["decoded"], bytes.fromhex(v["hex"])) for v in _load("gossip-tcp.json")]
BODIES = [bytes.fromhex(v["hex"]) for v in _load("codec.json") if v["name"].startswith("msgpack")]


@st.composite
def damaged(draw: st.DrawFn, originals: list[bytes]) -> bytes:
    """Generate recorded bytes with a few changed, removed, inserted or truncated."""
    data = bytearray(draw(st.sampled_from(originals)))
    for _ in range(draw(st.integers(1, 4))):
        position = draw(st.integers(0, max(0, len(data) - 1)))
        match draw(st.sampled_from(["change", "take", "put", "cut", "repeat"])):
            case "change":
                data[position : position + 1] = draw(st.binary(min_size=1, max_size=1))
            case "take":
                del data[position : position + draw(st.integers(1, 8))]
            case "put":
                data[position:position] = draw(st.binary(min_size=1, max_size=8))
            case "cut":
                del data[position:]
            case _:
                data += data[position : position + 100]
    return bytes(data)


# Well-formed MessagePack with unexpected structure.
objects = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**63), 2**64 - 1)
    | st.floats()
    | st.binary(max_size=9),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.binary(max_size=5), inner),
    max_leaves=12,
)
anything = st.binary(max_size=400)
packets = PacketCodec(PacketSettings(), Keyring(), lambda: bytes(12))
lenient_packets = PacketCodec(
    PacketSettings(verify_incoming=False), Keyring(primary=KEY), lambda: bytes(12)
)
secret_packets = PacketCodec(PacketSettings(label="l"), Keyring(primary=KEY), lambda: bytes(12))
streams = StreamCodec(StreamSettings(), Keyring(), lambda: bytes(12))
secret_streams = StreamCodec(StreamSettings(label="l"), Keyring(primary=KEY), lambda: bytes(12))


def decode_packet(codec: PacketCodec, data: bytes) -> None:
    """Decode a packet as a node would."""
    with contextlib.suppress(MalformedMessage):
        found = codec.unpack_untrusted(data)
        assert all(found.messages)
        for message in found.messages:
            with contextlib.suppress(MalformedMessage):
                decode_untrusted(message)
            with contextlib.suppress(MalformedMessage):
                decode_serf_untrusted(message[1:])


def decode_stream(codec: StreamCodec, data: bytes, dialer: bool, cut: int) -> None:
    """Decode a stream as a node would; both chunkings must give the same result."""
    outcomes = []
    for pieces in ([data], [data[:cut], data[cut:]]):
        reader = codec.reader(dialer)
        outcome: object = None
        try:
            for piece in pieces:
                outcome = outcome or reader.feed(piece)
            reader.finish()
        except MalformedMessage as error:
            outcome = type(error), str(error)
        outcomes.append(outcome)
    assert outcomes[0] == outcomes[1]


@given(anything | damaged(DATAGRAMS))
@example(b"\xf4")
@example(b"\x07\xff")
@settings(max_examples=25)
def test_any_packet_is_decoded_or_rejected(data: bytes) -> None:
    for codec in (packets, lenient_packets, secret_packets):
        decode_packet(codec, data)
    decode_packet(packets, add_crc(data))
    decode_packet(packets, wrap(data))
    decode_packet(secret_packets, b"\xf4\x01l" + seal(KEY, bytes(12), data, b"l"))


@given(anything | damaged(STREAMS), st.booleans(), st.integers(0, 400))
@example(b"\x06\x80", False, 1)
@settings(max_examples=25)
def test_any_stream_is_decoded_or_rejected_at_any_chunk_size(
    data: bytes, dialer: bool, cut: int
) -> None:
    decode_stream(streams, data, dialer, cut)
    decode_stream(secret_streams, data, dialer, cut)
    decode_stream(streams, wrap(data), dialer, cut)
    head = b"\x0a" + (29 + len(data)).to_bytes(4, "big")
    frame = head + seal(KEY, bytes(12), data, head + b"l")
    decode_stream(secret_streams, frame if dialer else b"\xf4\x01l" + frame, dialer, cut)


@given(anything | damaged(BODIES) | damaged(DATAGRAMS))
@settings(max_examples=25)
def test_every_decoder_accepts_or_rejects_any_bytes(data: bytes) -> None:
    for take in (
        decode_untrusted,
        decode_serf_untrusted,
        decode_coordinate_untrusted,
        decode_filter_untrusted,
        split_compound_untrusted,
        strip_crc_untrusted,
        strip_label_untrusted,
        COMPRESSED.decode_untrusted,
        load_untrusted,
        parse_untrusted,
    ):
        with contextlib.suppress(MalformedMessage):
            take(data)
    for limited in (decompress_untrusted, unwrap_untrusted):
        with contextlib.suppress(MalformedMessage):
            limited(data, LIMIT)
    with contextlib.suppress(MalformedMessage):
        open_untrusted([KEY], data, b"")
    assert isinstance(decode_tags(data), dict)
    assert isinstance(decode_tags(b"\xff" + data), dict)
    list(parse_partial_untrusted(data))


@given(st.integers(0, 13), objects)
@settings(max_examples=25)
def test_every_message_type_accepts_or_rejects_any_object(number: int, body: object) -> None:
    from swimnomad.protocol.wire.dialect import pack

    data = bytes((number,)) + pack(body)
    decode_packet(packets, data)
    decode_stream(streams, data, False, 3)
    decode_stream(streams, data, True, 3)
    with contextlib.suppress(MalformedMessage):
        decode_serf_untrusted(data)


@given(anything | damaged(BODIES) | damaged([data[1:] for data in DATAGRAMS]))
@settings(max_examples=25)
def test_fast_parser_agrees_with_lenient_parser(data: bytes) -> None:
    results: list[object] = []
    for parse in (load_untrusted, parse_untrusted):
        try:
            results.append(repr(parse(data)))
        except MalformedMessage as error:
            results.append(str(error))
    # The two parsers represent unsupported values differently.
    if not any(word in str(results[0]) for word in ("ExtType", "Timestamp", "_Opaque")):
        assert results[0] == results[1]
