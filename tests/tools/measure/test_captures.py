"""Network descriptions from packet captures, and from tshark's list of their TCP segments."""

import re
import subprocess

import pytest

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.tools.measure.capture import COMMAND, study_capture, study_listing
from tests.tools.captures.frames import (
    ACK,
    CONSUL,
    DIALER,
    MERGED,
    RAW,
    SLL2,
    SYN,
    TUNNELS,
    B,
    on_link,
    pcap,
    pcapng,
    tcp,
)

HEAD = "tcp.stream\ttcp.len\ttcp.analysis.initial_rtt\ttcp.analysis.retransmission\n"
SEGMENTS = f"""\
{HEAD}0\t0\t\t
0\t0\t0.040000000\t
0\t200\t0.040000000\t
0\t200\t0.040000000\t1
1\t0\t0.020000000\t
1\t1400\t0.020000000\t
1\t1400\t0.020000000\t
2\t10\t\t
"""


@pytest.mark.parametrize("separator", ["\t", ",", ";"])
def test_rtt_and_loss_are_derived_from_handshakes_and_retransmissions(separator: str) -> None:
    found = study_listing(SEGMENTS.replace("\t", separator).splitlines(), "capture.txt")
    assert found.network.latency == Latency(
        "quantiles", values=(0.01, 0.01, 0.02), shares=(0.0, 0.5, 1.0)
    )
    assert found.network.loss == 0.2
    assert "Measured 2 TCP handshakes" in found.notes[0]


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", ": missing column tcp.stream; expected a capture, or the output of `tshark -r FILE"),
        ("UDP Conversations\nFilter:<No Filter>\n", ": missing column tcp.stream"),
        (HEAD, ": no TCP handshake found"),
        (f"{HEAD}0\t10\t\t\n", ": no TCP handshake found"),
        (f"{HEAD}0\tmany\t0.1\t\n", ":2: expected 4 columns matching the header, got '0\\tmany"),
        (f"{HEAD}0\t10\t0.1\t\n0\n", ":3: expected 4 columns matching the header, got '0'"),
        (f"{HEAD}0\t10\tnan\t\n", ":2: expected 4 columns matching the header"),
        (f"{HEAD}0\t10\t0,1\t\n".replace("\t", ","), ":2: expected 4 columns, got 5; with decimal"),
    ],
)
def test_invalid_capture_is_rejected(text: str, complaint: str) -> None:
    with pytest.raises(UsageError, match=re.escape("capture.txt" + complaint)):
        study_listing(text.splitlines(), "capture.txt")


@pytest.mark.parametrize("row", ["0;10;0,02;", '0,10,"0,02",', "0\t10\t2,0E-02"])
def test_decimal_commas_are_read(row):
    found = study_listing([HEAD.strip().replace("\t", row[1]), row], "capture.txt").network
    assert (found.latency, found.loss) == (Latency("constant", 0.01), 0)


def measured(tmp_path, frames, **options):
    (tmp_path / "capture").write_bytes(pcap(frames, **options))
    return study_capture(tmp_path / "capture")


def handshake(port, start=0.0, trip=0.04):
    dialer = DIALER[0], port
    return [
        (start, tcp(dialer, B, 100, flags=SYN)),
        (start + trip / 4, tcp(B, dialer, 500, flags=SYN | ACK)),
        (start + trip, tcp(dialer, B, 101)),
    ]


def test_pcap_with_only_headers_gives_latency_and_loss(tmp_path):
    sent = [(0.05, 101), (0.06, 301), (0.061, 201), (0.07, 401), (0.3, 401)]
    frames = handshake(DIALER[1]) + [(time, tcp(DIALER, B, seq, bytes(100))) for time, seq in sent]
    frames.append((20, tcp(DIALER, B, 500, b"\0")))  # a keep-alive probe
    found = measured(tmp_path, frames, snap_length=60)
    # One segment was reordered, and one retransmitted.
    assert (found.network.latency, found.network.loss) == (Latency("constant", 0.02), 0.2)


def test_handshake_with_a_retransmission_gives_no_latency(tmp_path):
    frames = handshake(1000) + handshake(1001, 1)[:1] + handshake(1001, 2)
    frames += handshake(1002, 3)[:2] + handshake(1002, 4)[1:]
    assert "Measured 1 TCP handshake." in measured(tmp_path, frames).notes[0]


def test_copies_from_other_interfaces_are_no_retransmissions(tmp_path):
    frames = [*handshake(DIALER[1]), (0.05, tcp(DIALER, B, 101, b"data"))]
    copies = [(time + n / 100, on_link(SLL2, one, n)) for time, one in frames for n in (0, 1)]
    found = measured(tmp_path, copies, link_type=SLL2)
    assert (found.network.latency, found.network.loss) == (Latency("constant", 0.02), 0)


def test_real_merged_capture_has_no_loss():
    assert study_capture(MERGED).network.loss == 0


def exchange(*pieces, ip_ids=True):
    """Return the frames of a connection whose pieces are `(time, position, size)`."""
    frames = handshake(DIALER[1])
    frames += [(time, tcp(DIALER, B, 101 + start, bytes(size))) for time, start, size in pieces]
    return [
        (time, frame[:4] + (number * ip_ids).to_bytes(2) + frame[6:])
        for number, (time, frame) in enumerate(frames, 1)
    ]


def merged(first, second, offset):
    """Return `(interface, time, frame)` for the captures of two hosts, in the order of time."""
    frames = [(0, time + 300, frame) for time, frame in first]
    frames += [(1, time + 300 + offset, frame) for time, frame in second]
    return sorted(frames, key=lambda one: one[1])


LOSSY = (0.05, 0, 100), (0.06, 100, 100), (0.07, 200, 100), (0.3, 200, 100)
WHOLE, SPLIT = [(0.05, 0, 200)], [(0.05, 0, 100), (0.051, 100, 100)]


@pytest.mark.parametrize("offset", [-200, -3, 0.1, 0.5, 3, 200])
@pytest.mark.parametrize(("pieces", "loss"), [(LOSSY[:3], 0), (LOSSY, 0.25)])
def test_clock_offset_in_a_merged_capture_changes_nothing(tmp_path, offset, pieces, loss):
    frames = merged(exchange(*pieces), exchange(*pieces), offset)
    found = measured(tmp_path, [frame[1:] for frame in frames]).network
    assert (found.latency, found.loss) == (Latency("constant", 0.02), loss)


@pytest.mark.parametrize("offset", [0.5, 3])
@pytest.mark.parametrize(
    "hosts",
    [(exchange(*WHOLE), exchange(*SPLIT)), [exchange(*SPLIT, ip_ids=False)] * 2],
    ids=["segmentation offload", "no IP IDs"],
)
def test_merged_capture_with_unrecognizable_copies_needs_an_interface_per_host(
    tmp_path, hosts, offset
):
    frames = merged(*hosts, offset)
    with pytest.raises(UsageError, match=r"two hosts whose clocks differ.*mergecap -I none"):
        measured(tmp_path, [frame[1:] for frame in frames])
    (tmp_path / "capture").write_bytes(pcapng([(RAW, 6)] * 2, frames))
    found = study_capture(tmp_path / "capture").network
    assert (found.latency, found.loss) == (Latency("constant", 0.02), 0)


def test_doubled_handshake_puts_older_connections_in_doubt_too(tmp_path):
    older = [(n / 10, tcp((DIALER[0], 1000), B, 100 * n, bytes(100))) for n in range(50)]
    frames = merged(*[exchange(ip_ids=False) + older] * 2, 3)
    with pytest.raises(UsageError, match="two hosts whose clocks differ"):
        measured(tmp_path, [frame[1:] for frame in frames])


def test_one_duplicated_syn_among_many_handshakes_is_tolerated(tmp_path):
    frames = [frame for port in range(30) for frame in handshake(1000 + port, port - 30)]
    lossy = exchange(*LOSSY)
    frames += [*lossy[:3], (0.045, lossy[0][1]), *lossy[3:]]
    assert measured(tmp_path, frames).network.loss == 0.25


@pytest.mark.parametrize("wrap", TUNNELS.values(), ids=TUNNELS)
def test_connections_in_a_tunnel_are_measured(tmp_path, wrap):
    frames = [(time, wrap(frame)) for time, frame in exchange(*LOSSY)]
    found = measured(tmp_path, frames, snap_length=128).network
    assert (found.latency, found.loss) == (Latency("constant", 0.02), 0.25)


def test_pcap_without_a_handshake_is_rejected_with_what_was_ignored(tmp_path):
    with pytest.raises(UsageError, match=r"capture: no TCP handshake found.*link type 127"):
        measured(tmp_path, [b"radio"], link_type=127)


@pytest.mark.needs("tshark")
def test_real_capture_gives_the_same_as_its_listing_by_tshark(tmp_path):
    words = [str(CONSUL) if word == "FILE" else word for word in COMMAND.split()]
    listing = subprocess.run(words, capture_output=True, check=True).stdout
    (tmp_path / "listing").write_bytes(listing)
    assert study_capture(CONSUL) == study_capture(tmp_path / "listing")
