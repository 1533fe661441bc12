"""The formats of captures, their link and IP layers, and damaged files."""

import gzip
import io
import os
import struct
import tracemalloc
import zlib
from compression import zstd
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swimnomad.errors import UsageError
from swimnomad.journal.packet_trace import TraceFilter
from swimnomad.protocol.wire import dskit
from swimnomad.tools.captures import recent, trace
from swimnomad.tools.captures.files import CaptureFile, is_capture
from swimnomad.tools.measure.capture import study_capture
from tests.tools.captures import frames as build
from tests.tools.captures.frames import (
    CONSUL,
    DIALER,
    ETHERNET,
    RAW,
    SLL,
    SLL2,
    UDP,
    A,
    B,
    decode,
    ip,
    on_link,
    pcap,
    pcapng,
    ping,
    tcp,
    udp,
    udp_header,
)

PING = "a > b udp ping seq=1"
A6, B6 = ("fd00::1", 7946), ("fd00::2", 7946)
both_versions = pytest.mark.parametrize("ends", [(A, B), (A6, B6)], ids=["IPv4", "IPv6"])


@both_versions
@pytest.mark.parametrize("link_type", [0, ETHERNET, RAW, SLL, SLL2])
def test_each_link_type_is_read(command, link_type, ends):
    frame = on_link(link_type, udp(*ends, ping()))
    assert decode(command, pcap([frame], link_type)) == ([PING], [])


@pytest.mark.parametrize("order", "<>")
@pytest.mark.parametrize("ticks", [10**6, 10**9])
@pytest.mark.parametrize("pack", [bytes, gzip.compress, zstd.compress])
def test_times_count_from_the_first_frame_in_each_variant_of_pcap(command, order, ticks, pack):
    frames = [(0.25, udp(A, B, ping(1))), (1.5, udp(A, B, ping(2)))]
    Path("capture").write_bytes(pack(pcap(frames, order=order, ticks=ticks)))
    outcome = command("replay", "capture", "--packets")
    assert outcome.out == "0.000  a > b  udp  ping seq=1\n1.250  a > b  udp  ping seq=2\n"
    assert outcome.err == "times count from the first frame, at 2027-01-15 08:00:00.250000 UTC\n"


def test_each_interface_and_section_of_pcapng_has_its_own_link_type_and_clock(command):
    frames = [(0, 0, on_link(ETHERNET, udp(A, B, ping(1)))), (1, 1, udp(A, B, ping(2)))]
    first = pcapng([(ETHERNET, 6), (RAW, 9)], frames)
    second = pcapng([(SLL, 3)], [(0, 2, on_link(SLL, udp(A, B, ping(3))))], ">")
    Path("capture").write_bytes(first + build.block(5, bytes(12)) + second)
    lines = command("replay", "capture", "--packets").out.splitlines()
    assert lines == [f"{n}.000  a > b  udp  ping seq={n + 1}" for n in range(3)]


def test_frame_that_is_older_than_the_first_is_listed(command):
    frames = [(1, udp(A, B, ping())), (0.5, udp(A, B, ping(2)))]
    assert decode(command, pcap(frames)) == ([PING, "a > b udp ping seq=2"], [])


def test_capture_is_read_from_a_pipe(command):
    reading, writing = os.pipe()
    with os.fdopen(writing, "wb") as pipe:
        pipe.write(pcap([udp(A, B, ping())]))
    with os.fdopen(reading):
        assert "ping seq=1" in command("replay", f"/dev/fd/{reading}", "--packets").out


@both_versions
def test_copy_from_a_bridge_is_dropped_but_a_repeated_packet_is_not(command, ends):
    frames = [
        on_link(SLL2, udp(*ends, ping(), number), interface)
        for number in (7, 8)
        for interface in (1, 2, 3)
    ]
    assert decode(command, pcap(frames, SLL2)) == (
        [PING, PING],
        ["ignored 4 frames that another interface had already captured"],
    )


@both_versions
@pytest.mark.parametrize("order", [(0, 1, 2), (2, 0, 0, 1), (1, 2, 0)])
def test_fragments_are_joined_in_any_order(command, ends, order):
    whole = udp_header(*ends, ping())
    pieces = [(0, whole[:16]), (16, whole[16:24]), (24, whole[24:])]
    frames = [ip(*ends, UDP, data, 9, (offset, offset < 24)) for offset, data in pieces]
    assert decode(command, pcap([frames[n] for n in order])) == ([PING], [])
    lines, notes = decode(command, pcap(frames[:1]))
    assert not lines
    assert notes[-1].startswith("ignored 1 fragmented packet with a missing or cut fragment")


def test_unsupported_link_type_is_named(command):
    assert decode(command, pcap([b"radio"], 127))[1] == [
        "no gossip messages were traced",
        "ignored 1 frame with the unsupported link type 127",
    ]


THREE = [udp(A, B, ping(n)) for n in (1, 2, 3)]
FORMATS = {
    "pcap": pcap(THREE),
    "pcapng": pcapng([(RAW, 6)], [(0, 0, frame) for frame in THREE]),
}


@pytest.mark.parametrize("data", FORMATS.values(), ids=FORMATS)
def test_truncated_capture_is_read_up_to_its_end(command, data):
    assert decode(command, data[:-5]) == (
        [PING, "a > b udp ping seq=2"],
        ["the capture is truncated after 2 frames"],
    )
    assert decode(command, data[:10])[1][-1] == "the capture is truncated after 0 frames"


@pytest.mark.parametrize("data", FORMATS.values(), ids=FORMATS)
def test_messages_before_damage_are_printed_and_the_command_fails(command, data):
    Path("capture").write_bytes(data + b"\xff" * 100)
    outcome = command("replay", "capture", "--packets")
    assert (outcome.status, len(outcome.out.splitlines())) == (2, 3)
    assert "capture: the capture is damaged after 3 frames: a record has an imposs" in outcome.err


def test_capture_cannot_be_replayed(command):
    outcome = command("replay", str(CONSUL), "--node", "c1")
    assert outcome.status == 2
    assert "a capture has no inputs to replay; to decode it, use --packets" in outcome.err


def trace_of(data, write=lambda line: line.text() + line.json()):
    file = io.BufferedReader(io.BytesIO(data))
    if is_capture(file):
        capture, tracing = CaptureFile(file), trace.CaptureTrace(write, TraceFilter(), [build.KEY])
        tracing.feed(capture)
        tracing.notes(capture)


MIXED = [
    udp(A6, B6, ping(key=build.KEY, label="blue")),
    ip(A6, B6, UDP, udp_header(A6, B6, ping())[:16], 9, (0, True)),
    ip(A, B, UDP, udp_header(A, B, ping())[16:], 9, (16, False)),
    tcp(DIALER, B, 0, build.stream(build.state(a=A, b=B)), build.SYN),
    tcp(DIALER, A, 0, dskit.frame_packet("10.0.0.1:7946", ping()), build.FIN),
    *(wrap(udp(A, B, ping())) for wrap in build.TUNNELS.values()),
]
SAMPLES = [
    CONSUL.read_bytes()[:6000],
    pcap([on_link(SLL2, frame) for frame in MIXED], SLL2),
    pcapng([(ETHERNET, 9)], [(0, 0, on_link(ETHERNET, frame)) for frame in MIXED]),
]


@given(
    st.sampled_from(SAMPLES),
    st.lists(st.tuples(st.integers(0, 6000), st.integers(0, 4), st.binary(max_size=4)), max_size=8),
    st.integers(0, 200),
)
def test_damaged_capture_raises_only_usage_errors(tmp_path_factory, sample, edits, cut):
    data = bytearray(sample)
    for place, size, replacement in edits:
        start = place % len(data)
        # Most edits keep the length, so that they reach the inner layers.
        data[start : start + (len(replacement) if size else 1)] = replacement
    path = tmp_path_factory.getbasetemp() / "damaged-capture"
    path.write_bytes(data := data[: len(data) - cut])
    with suppress(UsageError):
        trace_of(data)
    with suppress(UsageError):
        study_capture(path)


@pytest.mark.slow
def test_memory_does_not_grow_with_the_capture(monkeypatch):
    monkeypatch.setattr(recent, "ENTRIES_MIN", 100)
    monkeypatch.setattr(trace, "HELD_BYTES_MAX", 100_000)
    request = build.stream(build.state(a=A, b=B))

    def peak(count):
        frames = []
        for n in range(count):  # All at the same time, so that nothing expires.
            unfinished = tcp((A[0], 10_000 + n % 400), B, n, request[:-1], build.SYN)
            frames += [(0, udp(A, B, ping(), n)), (0, unfinished)]
        data = pcap(frames)
        tracemalloc.start()
        trace_of(data)
        _, most = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        return most

    assert peak(6000) < 1.5 * peak(2000)


@pytest.mark.parametrize("words", [("replay", "--packets"), ("measure", "--capture"), ("report",)])
@pytest.mark.parametrize("pack", [gzip.compress, zstd.compress], ids=["gzip", "zstd"])
def test_unreadable_compressed_file_is_reported_as_such(command, words, pack):
    packed = pack(CONSUL.read_bytes())
    for data, problem in (packed[:9], "truncated before any data"), (packed + b"junk", "damaged"):
        Path("file").write_bytes(data)
        outcome = command(*words, "file")
        assert outcome.status == 2
        assert f"file: the compressed file is {problem}" in outcome.err


def test_truncated_gzip_file_is_read_like_a_truncated_plain_file(command):
    packed = gzip.compress(CONSUL.read_bytes())[:-1000]
    lines, notes = decode(command, packed)
    assert (lines, notes) == decode(command, zlib.decompressobj(31).decompress(packed))
    assert len(lines) > 100
    assert notes[-1].startswith("the capture is truncated after")


@pytest.mark.parametrize("pack", [gzip.compress, zstd.compress], ids=["gzip", "zstd"])
def test_compressed_file_that_is_cut_between_two_frames_has_a_notice(command, pack):
    lines, notes = decode(command, pack(FORMATS["pcap"]) + pack(b"more frames")[:6])
    assert (len(lines), notes) == (3, ["the capture is truncated after 3 frames"])


def test_zstd_file_may_start_with_a_skippable_frame(command):
    data = b"\x50\x2a\x4d\x18\x04\0\0\0size" + zstd.compress(pcap(THREE[:1]))
    assert decode(command, data) == ([PING], [])


def test_comments_need_not_be_utf8(command):
    comment = struct.pack("<HH", 1, 4) + "café".encode("latin-1") + bytes(4)
    frame = THREE[0] + bytes(-len(THREE[0]) % 4)
    bodies = {
        0x0A0D0D0A: struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1),
        1: struct.pack("<H6x", RAW),
        6: struct.pack("<12xII", len(THREE[0]), len(THREE[0])) + frame,
    }
    data = b"".join(build.block(kind, body + comment) for kind, body in bodies.items())
    assert decode(command, data) == ([PING], [])
