"""LZW cases beyond the recorded streams: clears, full tables, limits and size estimates."""

import random
from itertools import product

import pytest

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import estimate, lzw
from swimnomad.protocol.wire.codec import encode, known_probes, ping_head, ping_tail
from swimnomad.protocol.wire.compression import unwrap_untrusted, wrap, wrap_if_shorter
from swimnomad.protocol.wire.messages import Ping

MIB = 1024 * 1024


@pytest.fixture(autouse=True)
def in_python(monkeypatch):
    """`test_native_lzw.py` compares the C encoder with this one."""
    monkeypatch.setattr(lzw, "native_compress", None)


def bits(*codes: tuple[int, int]) -> bytes:
    """A stream built from the given codes and widths."""
    number = shift = 0
    for code, width in codes:
        number |= code << shift
        shift += width
    return number.to_bytes((shift + 7) // 8, "little")


def test_published_streams_match() -> None:
    for data, stream in (
        (b"", "000302"),
        (b"testing", "00e9949943278d9b330101"),
        (b"a" * 10, "00c3081c483020"),
    ):
        assert lzw.compress(data).hex() == stream
        assert lzw.decompress_untrusted(bytes.fromhex(stream), 10) == data


@pytest.mark.parametrize("size", [3837, 3838, 3839, 7676, 7677])
def test_table_is_cleared_when_full(size: int) -> None:
    """The table fills up after 3838 codes, which may happen on the very last code."""
    data = bytes(i * step & 255 for step in range(1, 256, 2) for i in range(256))[:size]
    stream = lzw.compress(data)
    assert lzw.decompress_untrusted(stream, size) == data
    assert lzw.compress_within(data, len(stream)) == stream


def test_sender_may_leave_a_full_table_uncleared() -> None:
    """Go's decoder continues with the full table, including entry 4095."""
    codes = [(256, 9), (0, 9)]
    width, table = 9, 258
    while table < 4096:
        codes.append((0, width))
        table += 1
        width += table >= 1 << width and width < 12
    codes += [(0, 12), (4095, 12), (258, 12), (257, 12)]
    data = lzw.decompress_untrusted(bits(*codes), MIB)
    assert data == b"\0" * (1 + (4096 - 258) + 1 + 2 + 2)


def test_code_referring_to_the_pending_entry_is_decoded() -> None:
    assert lzw.decompress_untrusted(bits((256, 9), (97, 9), (258, 9), (257, 9)), 9) == b"aaa"


@pytest.mark.parametrize("codes", [[(258, 9)], [(97, 9), (259, 9)], [(97, 9), (256, 9), (258, 9)]])
def test_code_beyond_table_end_is_rejected(codes: list[tuple[int, int]]) -> None:
    with pytest.raises(MalformedMessage, match="lzw: invalid code"):
        lzw.decompress_untrusted(bits((256, 9), *codes, (257, 9)), 100)


@pytest.mark.slow
def test_large_message_below_the_limit_is_decompressed() -> None:
    """gossip-20: 20 MiB plus one byte is accepted."""
    accepted = bytes(20 * MIB + 1)
    assert unwrap_untrusted(wrap(accepted)[1:], 40 * MIB) == accepted


def test_decompression_stops_at_the_limit() -> None:
    """gossip-20: output beyond the limit is rejected."""
    stream = lzw.compress(bytes(1000))
    assert lzw.decompress_untrusted(stream, 1000) == bytes(1000)
    with pytest.raises(MalformedMessage, match="more than 999 bytes"):
        lzw.decompress_untrusted(stream, 999)


def test_unknown_algorithm_is_rejected() -> None:
    with pytest.raises(MalformedMessage, match=r"^Cannot decompress unknown algorithm 1$"):
        unwrap_untrusted(b"\x82\xa4Algo\x01\xa3Buf\xa0", MIB)


def test_compress_message_without_lzw_stream_is_rejected() -> None:
    with pytest.raises(MalformedMessage, match="unexpected EOF"):
        unwrap_untrusted(b"\x80", MIB)


@pytest.mark.parametrize("size", [10, 16_384, 16_385, 200_000])
def test_cached_decompression_gives_same_result(size: int) -> None:
    """Results match for any output limit, and for messages too large to cache."""
    data = bytes(size)
    body = wrap(data)[1:]
    for _ in range(3):
        assert unwrap_untrusted(body, MIB) == data
        assert unwrap_untrusted(body, size) == data
        with pytest.raises(MalformedMessage, match=f"more than {size - 1} bytes"):
            unwrap_untrusted(body, size - 1)


def test_corrupt_data_is_rejected_on_every_decode() -> None:
    for _ in range(2):
        with pytest.raises(MalformedMessage, match="lzw: invalid code"):
            unwrap_untrusted(b"\x82\xa4Algo\x00\xa3Buf\xa2\xff\xff", MIB)


def test_cached_compression_gives_same_result() -> None:
    rng = random.Random(3)
    for message in (b"ab" * 300, rng.randbytes(300), b"ab" * 3000):
        wrapped = wrap(message)
        expected = wrapped if len(wrapped) < len(message) else message
        for _ in range(3):
            assert wrap_if_shorter(message) == expected


# --- estimates ------------------------------------------------------------------------------------


def ping(sequence: int, node: str = "server-2.global", source: str = "server-1.global") -> bytes:
    return encode(Ping(sequence, node, bytes((10, 0, 0, 7)), 4648, source))


def known_codes(message: bytes) -> int:
    """Return the estimated number of LZW codes, without compressing the message."""
    written = known_probes[message]
    tail = ping_tail(written.source_ip, written.source_port, written.source_node)
    return estimate.ping_codes(ping_head(written.node), written.sequence, tail)


def count_codes(message: bytes) -> int:
    """Count codes with textbook LZW; for short inputs only."""
    table: set[bytes] = set()
    current, codes = b"", 1
    for place in range(len(message)):
        byte = message[place : place + 1]
        if current and current + byte not in table:
            table.add(current + byte)
            codes += 1
            current = b""
        current += byte
    return codes


@pytest.mark.parametrize("sequence", [0, 1, 127, 128, 255, 256, 65_535, 70_000, 0xFEDC_BA98])
def test_ping_code_count_is_predicted_without_compressing(sequence: int) -> None:
    message = ping(sequence)
    assert known_codes(message) == count_codes(message)


def test_code_count_is_exact_for_names_that_repeat_surrounding_bytes() -> None:
    names = ("node-1", "Node.Source", "SourceSourceAddr", "1111111", "web-17.eu", "ä")
    for node, source in product(names, names):
        message = ping(0xF1F2F3, node, source)
        assert known_codes(message) == count_codes(message)


def test_no_code_count_if_sequence_number_repeats_other_bytes() -> None:
    assert known_codes(ping(0x64)) == 0  # "od" also occurs in "Node"
    assert known_codes(ping(2**32 - 1)) == 0


def test_dissimilar_names_are_not_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(estimate, "_PIECES_MAX", 0)
    assert known_codes(ping(0xF1F2F3, "a name that no other test has")) == 0
