"""Recorded streams decode correctly in chunks of any size and re-encode identically."""

import pytest

from swimnomad.protocol.wire.frames import StreamCodec, StreamReader, StreamSettings
from swimnomad.protocol.wire.messages import PushPull, StreamMessage
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted, encode_serf
from tests.vectors.vector_files import (
    Decoded,
    find_all,
    for_each,
    keyring,
    layers,
    load,
    named,
    some,
    stream_message,
    wire_bytes,
)

STREAMS = named("gossip-tcp")


def is_dialer(vector: Decoded) -> bool:
    """Whether the recorded bytes come from the dialing side."""
    found: bool = vector["direction"] == "first message of the dialing node"
    return found


def stream_codec(vector: Decoded) -> StreamCodec:
    sealed = find_all(vector["decoded"], "nonce")
    settings = StreamSettings(
        compression="compress" in layers(vector["decoded"]),
        encryption_version=sealed[0]["version"] if sealed else 1,
    )
    return StreamCodec(settings, keyring(vector), [some(found["nonce"]) for found in sealed].pop)


def read(reader: StreamReader, data: bytes, size: int) -> StreamMessage | None:
    """Feed pieces of `size` bytes; only the last one may complete the message."""
    for start in range(0, len(data) - size, size):
        assert reader.feed(data[start : start + size]) is None
    rest = len(data) % size or size
    return reader.feed(data[-rest:])


@for_each(STREAMS)
def test_stream_decodes_to_expected_message(vector: Decoded) -> None:
    reader = stream_codec(vector).reader(dialer=not is_dialer(vector))
    assert reader.feed(wire_bytes(vector)) == stream_message(vector["decoded"])
    assert reader.is_done
    reader.finish()


@pytest.mark.parametrize("size", [1, 7, 500])
def test_recorded_streams_may_be_split_anywhere(size: int) -> None:
    for vector in load("gossip-tcp"):
        reader = stream_codec(vector).reader(dialer=not is_dialer(vector))
        assert read(reader, wire_bytes(vector), size) == stream_message(vector["decoded"])


@for_each(STREAMS)
def test_stream_round_trips(vector: Decoded) -> None:
    message = stream_message(vector["decoded"])
    assert stream_codec(vector).pack(message, is_dialer(vector)) == wire_bytes(vector)


def test_push_pull_serf_state_round_trips() -> None:
    states = 0
    for vector in load("gossip-tcp"):
        message = stream_message(vector["decoded"])
        if isinstance(message, PushPull) and message.user_state:
            state = decode_serf_untrusted(message.user_state)
            assert encode_serf(state) == message.user_state
            states += 1
    assert states > 50
