"""Derive a network description from the TCP segments in a capture, or from tshark's list of them.

A handshake takes one full round trip regardless of the capture point, which gives the latency.
Retransmissions give the loss rate.
"""

import csv
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from dpkt.tcp import TH_ACK, TH_RST, TH_SYN

from swimnomad.base.prose import plural
from swimnomad.base.texts import decompressed
from swimnomad.errors import UsageError
from swimnomad.scenario.spec.network import NetworkSpec, Observed
from swimnomad.scenario.spec.units import write_share
from swimnomad.tools.captures.files import CaptureFile, Frame, is_capture
from swimnomad.tools.captures.recent import Recent
from swimnomad.tools.captures.segments import SEQUENCES, Segment, Segments
from swimnomad.tools.measure.lines import lines_in, name_of, opened
from swimnomad.tools.measure.measurement import (
    Measurement,
    distribution,
    loss_bound,
    rounded,
    rounded_rate,
)

STREAM, LENGTH = "tcp.stream", "tcp.len"
TRIP, AGAIN = "tcp.analysis.initial_rtt", "tcp.analysis.retransmission"
FIELDS = (STREAM, LENGTH, TRIP, AGAIN)
COMMAND = " -e ".join(["tshark -r FILE -Y tcp.flags.reset==0 -T fields -E header=y", *FIELDS])
"""tshark also times refused connections, which take no time if the capture is on their target."""
TRIP_MAX = 300.0
"""Seconds after which every TCP stack has abandoned a handshake."""
_REORDERING = 0.003
"""Seconds within which a segment counts as reordered, if the round-trip time is unknown."""
_NO_HANDSHAKE = "no TCP handshake found; try a longer capture"
_DOUBT_MAX = 0.05
"""Fraction of the handshakes that may be doubled, or of the retransmissions that are in doubt."""
_MERGED = (
    "the same connections were captured twice, as by two hosts whose clocks differ, so copies"
    " cannot be told from retransmissions; measure each host's file, or use `mergecap -I none`"
)
_SEPARATOR = re.compile(r"[\t,;]")


@dataclass
class _Counts:
    """What the TCP segments of a capture show.

    Attributes:
        latencies: How often each half of a handshake's round trip occurred, in seconds.
        segments: The number of segments with data.
        retransmitted: How many of those were sent again.
        doubled: How often a SYN appeared again after its handshake. A network rarely causes that,
            but a file with the captures of two hosts does.
        doubtful: The retransmissions since then that were captured only once. They may be the
            second host's view of an earlier segment.
    """

    latencies: Counter[float] = field(default_factory=Counter)
    segments: int = 0
    retransmitted: int = 0
    doubled: int = 0
    doubtful: set[object] = field(default_factory=set)


def study_capture(path: Path) -> Measurement:
    """Estimate latency and packet loss from a pcap or pcapng file, or from tshark's output.

    Raises:
        UsageError: If the file is malformed or contains no handshake. The message names it.
    """
    source = name_of(path)
    with opened(path) as file:
        try:
            plain = decompressed(file)
            if is_capture(plain):
                return _study_frames(CaptureFile(plain))
            if plain is not file:
                raise UsageError("the compressed file is not a pcap or pcapng capture")
        except UsageError as error:
            raise UsageError(f"{source}: {error}") from None
        return study_listing(lines_in(file, source), source)


def _measurement(counts: _Counts, warnings: Iterable[str] = ()) -> Measurement:
    segments, again = counts.segments, counts.retransmitted
    rate = rounded_rate(again / segments if segments else 0.0)
    network = NetworkSpec(
        latency=distribution(counts.latencies),
        loss=rate,
        observed=Observed(0.0, loss_max=rounded_rate(loss_bound(again, again, max(segments, 1)))),
    )
    handshakes = plural(counts.latencies.total(), "TCP handshake")
    notes = (
        f"Measured {handshakes}. Latency is half the round-trip time.",
        f"Loss: {write_share(rate)} of {plural(segments, 'segment')} were retransmitted.",
        "Stalls cannot be measured from a TCP capture.",
    )
    return Measurement(network, notes, tuple(warnings))


# --- pcap and pcapng ------------------------------------------------------------------------------


@dataclass(slots=True)
class _Sender:
    """One direction of a connection.

    Attributes:
        start: The sequence number of its SYN, or else of its first captured segment.
        syn_at: The time of its SYN; None if that was not captured, or was sent again.
        interface: Where that segment was captured. Other interfaces may have another clock, and
            may split the same data differently, so their segments are ignored.
        is_open: Whether it has sent anything but a SYN.
        end: The number of bytes from `start` to the end of its highest segment.
        end_at: The time of that segment.
        round_trip: The duration of the handshake in seconds, once it is known.
    """

    start: int
    syn_at: float | None
    interface: object
    is_open: bool = False
    end: int = 0
    end_at: float = 0.0
    round_trip: float | None = None


def _study_frames(capture: CaptureFile) -> Measurement:
    counts, segments = _Counts(), Segments(keeps_acks=True)
    senders: Recent[_Sender] = Recent(TRIP_MAX)
    for frame in capture:
        segment = segments.segment_in(frame) if isinstance(frame, Frame) else None
        if segment is not None and segment.flags is not None and not segment.flags & TH_RST:
            _count_segment(segment, segment.flags, segments.is_copy(segment), senders, counts)
    is_merged = counts.doubled > _DOUBT_MAX * counts.latencies.total()
    if is_merged and len(counts.doubtful) > _DOUBT_MAX * counts.retransmitted:
        raise UsageError(_MERGED)
    warnings = [*segments.notes, *filter(None, [capture.cut])]
    if not counts.latencies:
        raise UsageError("; ".join([_NO_HANDSHAKE, *warnings]))
    return _measurement(counts, warnings)


def _count_segment(
    segment: Segment, flags: int, is_copy: bool, senders: Recent[_Sender], counts: _Counts
) -> None:
    ends, now, is_syn = (segment.source, segment.destination), segment.time, flags & TH_SYN
    sender = senders.get(ends, now)
    if sender is not None and (not is_syn or sender.start == segment.sequence):
        if segment.interface != sender.interface:
            return
        counts.doubled += bool(is_syn) and sender.is_open
        if is_copy:
            counts.doubtful.discard((segment.source, segment.sequence, segment.ip_id))
            return
        if is_syn:
            sender.syn_at = None  # The answer could belong to either SYN.
    elif is_copy:
        return
    else:
        sender = _Sender(segment.sequence, now if is_syn else None, segment.interface)
    sender.is_open |= not is_syn
    senders.put(ends, sender)
    position = (segment.sequence - sender.start + SEQUENCES // 2) % SEQUENCES - SEQUENCES // 2
    if sender.syn_at is not None and flags & TH_ACK and not is_syn:
        peer = senders.get(ends[::-1], now)
        # A segment further on means that the ack of the handshake was lost.
        if (
            peer
            and peer.syn_at is not None
            and position == 1
            and sender.syn_at <= peer.syn_at <= now
        ):
            sender.round_trip = peer.round_trip = now - sender.syn_at
            counts.latencies[rounded(sender.round_trip / 2)] += 1
            peer.syn_at = None
        sender.syn_at = None
    is_keep_alive = segment.size == 1 and position == sender.end - 1
    if not segment.size or is_keep_alive:
        return
    counts.segments += 1
    if position + segment.size > sender.end:
        is_repeated = position < sender.end
        sender.end, sender.end_at = position + segment.size, now
    else:
        is_repeated = now - sender.end_at >= (sender.round_trip or _REORDERING)
    counts.retransmitted += is_repeated
    if is_repeated and counts.doubled:
        counts.doubtful.add((segment.source, segment.sequence, segment.ip_id))


# --- tshark's output ------------------------------------------------------------------------------


def study_listing(lines: Iterable[str], source: object) -> Measurement:
    """Estimate latency and packet loss from the output of `COMMAND`.

    Raises:
        UsageError: If the text is malformed or contains no handshake. The message names `source`.
    """
    rows = ((number, line) for number, line in enumerate(lines, 1) if line.strip(' \t,;"'))
    _, head = next(rows, (0, ""))
    # Only the header shows the separator: in the rows, a comma may be a decimal comma.
    separator = found[0] if (found := _SEPARATOR.search(head)) else "\t"
    names = [name.lower() for name in _cells(head, separator)]
    if missing := [name for name in FIELDS if name not in names]:
        problem = f"missing column {missing[0]}"
        raise UsageError(f"{source}: {problem}; expected a capture, or the output of `{COMMAND}`")
    places = [names.index(name) for name in FIELDS]
    trips: dict[str, float] = {}
    segments = again = 0
    for number, line in rows:
        values = _cells(line, separator)
        if any(values[len(names) :]) or (separator == "," and len(values) > len(names)):
            text = f"expected {len(names)} columns, got {len(values)}"
            hint = "; with decimal commas, separate the columns with tabs" * (separator == ",")
            raise UsageError(f"{source}:{number}: {text}{hint}")
        try:
            # Editors strip the tab before an empty last column.
            stream, length, trip, repeated = ([*values, ""][place] for place in places)
            if trip:
                trips.setdefault(stream, _seconds(trip))
            if int(length or 0) > 0:
                segments += 1
                again += repeated.lower() not in ("", "0", "false")
        except ValueError, IndexError:
            text = f"expected {len(names)} columns matching the header, got {line[:80]!r}"
            raise UsageError(f"{source}:{number}: {text}") from None
    if not trips:
        raise UsageError(f"{source}: {_NO_HANDSHAKE}")
    return _measurement(_Counts(Counter(trip / 2 for trip in trips.values()), segments, again))


def _cells(line: str, separator: str) -> list[str]:
    try:
        cells = next(csv.reader([line], delimiter=separator, skipinitialspace=True))
    except csv.Error, StopIteration:
        cells = [line]
    return [cell.strip() for cell in cells]


def _seconds(text: str) -> float:
    seconds = float(text.replace(",", "."))
    if not 0 <= seconds <= TRIP_MAX:
        raise ValueError(text)
    return seconds
