"""Split a stream into lives. A life is the lines of one process, from one start to the next.

A node's name and address may change at each start, so each life is identified separately.
"""

import math
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise, takewhile
from operator import attrgetter
from typing import Final

import msgspec

from swimnomad.products.logs.kinds import GOSSIP_KINDS
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.products.logs.timestamps import Precision
from swimnomad.tools.diagnose.model import ABOUT_PEERS, FAILED_PROBES, MEMBER_CHANGES, LogEvent
from swimnomad.tools.diagnose.reading.records import KeptLine, LogStream

_START_SECONDS: Final = 2.0
"""How long before a `started` marker the process may have started."""
_JOIN_SECONDS: Final = 60.0
"""How long after a start a failed join is normal, if the node joins later."""
_PARTS_MAX: Final = 500
_SETTLE_SECONDS: Final = 5.0
_PROBE_SECONDS: Final = 0.5
"""Half of the shortest default probe interval."""
_ECHO_LINES: Final = 4
_PER_COPY: Final = ("leave-intent", "old-event", "old-query")
_DOUBLED_FRACTION: Final = 0.9
PREAMBLE: Final = (MessageKind.OTHER, MessageKind.EXPECTING)
"""Kinds that a process may log before its start-up message."""
_CONTENT: Final = attrgetter("kind", "pool", "subject", "other", "address", "detail", "topic")
_ABOUT_PEERS: Final = frozenset({*ABOUT_PEERS, MessageKind.PUSH_PULL_FAILED, MessageKind.FAILED})
"""Messages that a node never logs about itself."""
_LOCAL_ADDRESS: Final = re.compile(r"(?:read|write) (?:tcp|udp)[46]? (\S+)->")


class Life(msgspec.Struct):
    """The lines that one process wrote to one stream."""

    stream: LogStream
    records: list[KeptLine]
    events: list[LogEvent] = []
    start: LogEvent | None = None
    name: str = ""
    """The member name, once it is known."""
    address: str = ""
    mixed: bool = False
    skew: float = 0.0

    @property
    def is_zoned(self) -> bool:
        """Whether the timestamps have a known time zone."""
        known = self.stream.utc_offset is not None
        return known or any(record.precision is Precision.FULL for record in self.records[:50])

    def peers(self) -> set[str]:
        """Return the members that cannot be the writer."""
        # Without Serf, a node logs its own leave like a peer's failure, but as its last event.
        changes = [event for event in self.events if event.kind in MEMBER_CHANGES]
        is_stopping = any(event.kind is MessageKind.STOPPING for event in self.events)
        earlier = () if is_stopping else changes[:-1]
        gone = {event.subject for event in earlier if event.kind is MessageKind.GONE}
        return gone | {event.subject for event in self.events if event.kind in _ABOUT_PEERS}

    def local_hosts(self) -> set[str]:
        """Return the writer's IP addresses, as far as connection errors show them."""
        details = (event.detail for event in self.events if event.pool == "lan")
        return {host_of(match[1]) for match in map(_LOCAL_ADDRESS.search, details) if match}

    def has_several_writers(self) -> bool:
        """Return whether there are more local addresses or failed probes than one node has."""
        probes = (event for event in self.events if event.kind in FAILED_PROBES)
        times = [probe.time for probe in probes if probe.pool == "lan"]
        close = sum(0 <= later - earlier < _PROBE_SECONDS for earlier, later in pairwise(times))
        return close >= max(2, 0.1 * len(times)) or len(self.local_hosts()) > 1

    def shift(self, skew: float) -> None:
        """Subtract `skew` seconds from all times."""
        self.skew += skew
        for record in self.records:
            record.time -= skew
            if record.event is not None:
                record.event.time = record.time


def drop_duplicates(stream: LogStream) -> bool:
    """Remove the extra copies of lines that were collected twice.

    Return whether nearly all lines of the stream had such a copy.
    """
    timed = [record for record in stream.records if record.precision is not None]
    copies = Counter((record.time, record.digest) for record in timed if not _may_repeat(record))
    # A process can also log the same text twice within a second, but not all the time.
    is_doubled = sum(count > 1 for count in copies.values()) > _DOUBLED_FRACTION * len(copies)
    is_doubled = is_doubled and len(copies) > 1
    kept: list[KeptLine] = []
    seen: set[tuple[float, int]] = set()
    for record in stream.records:
        event, key = record.event, (record.time, record.digest)
        is_exact = record.time % 1 > 0 and event is not None and event.kind in GOSSIP_KINDS
        # Without a prefix, a distant copy may come from another node's log in the same file.
        is_same_log = stream.source or (kept and kept[-1].digest == record.digest)
        if key in seen and (is_doubled or (is_exact and is_same_log)):
            continue
        if (is_doubled or is_exact) and not _may_repeat(record):
            seen.add(key)
        if event and stream.source and any(_is_echo(record, last) for last in kept[-_ECHO_LINES:]):
            continue
        kept.append(record)
    stream.records = kept
    return is_doubled


def _may_repeat(record: KeptLine) -> bool:
    """Return whether identical copies of a line are normal.

    Some lines are logged for each copy of a gossip message, and one packet can have many copies.
    """
    event = record.event
    return event is not None and event.entry is not None and event.entry.id in _PER_COPY


def _is_echo(record: KeptLine, earlier: KeptLine) -> bool:
    """Return whether a message reached syslog both directly and through stdout."""
    event, other = record.event, earlier.event
    if event is None or other is None or abs(record.time - earlier.time) >= 1:
        return False
    return record.precision is not earlier.precision and _CONTENT(event) == _CONTENT(other)


def split_concatenated(stream: LogStream) -> list[LogStream]:
    """Put a stream in order of time, and split it where another node's log was appended."""
    records = stream.records
    steps = [later.time - earlier.time for earlier, later in pairwise(records)]
    if sum(step < 0 for step in steps) > 2 * sum(step > 0 for step in steps):
        records.reverse()  # Newest first, as from Grafana or `journalctl -r`.
    cuts = [] if stream.source else list(_jumps_back(records))
    parts = [records[start:end] for start, end in pairwise([0, *cuts, len(records)])]
    spans = sorted((part[0].time, part[-1].time) for part in parts if part)
    are_disjoint = all(end <= start for (_, end), (start, _) in pairwise(spans))
    if len(parts) > _PARTS_MAX or are_disjoint:
        if 1 < len(parts) <= _PARTS_MAX:  # Rotated files of one node, in the wrong order.
            records.sort(key=lambda record: record.time)
        return [stream]
    return [
        msgspec.structs.replace(stream, records=part, part=number, gossip_lines=count_gossip(part))
        for number, part in enumerate(parts, 1)
    ]


def _jumps_back(records: Sequence[KeptLine]) -> Iterator[int]:
    """Yield the index of each record at which the time starts again."""
    for index in range(1, len(records)):
        previous, time = records[index - 1].time, records[index].time
        if time < previous - _START_SECONDS:
            # A resumed process may write one stale line; and summer time ends an hour back.
            is_stale = index + 1 == len(records) or records[index + 1].time >= previous
            is_winter = records[index].precision is not Precision.FULL and previous - time > 3000
            if not is_stale and not is_winter:
                yield index


def count_gossip(records: Sequence[KeptLine]) -> int:
    """Return how many of the records are known messages."""
    return sum(record.event.count for record in records if record.event and record.is_known)


def split_lives(stream: LogStream) -> list[Life]:
    """Return the lives in a stream whose records have their final times."""
    records = stream.records
    for record in records:
        if record.event is not None:
            record.event.time = record.time
    if not stream.source and _is_mixed(stream):
        events = [record.event for record in records if record.event and not record.marker]
        return [Life(stream, records, events, mixed=True)]
    starts = _starts(records)
    # A process logs other lines before its name.
    is_early = starts and records[starts[0]].time - records[0].time <= _START_SECONDS
    if is_early and not any(record.event for record in records[: starts[0]]):
        del starts[0]
    cuts = [0, *starts, len(records)]
    return [_life(stream, records[start:end]) for start, end in pairwise(cuts) if start < end]


def _is_mixed(stream: LogStream) -> bool:
    """Return whether several nodes wrote the stream, which shows as repeated membership events."""
    latest: dict[tuple[str, str], LogEvent] = {}
    repeats = total = 0
    for event in stream.events:
        if event.kind in MEMBER_CHANGES:
            previous = latest.get((event.subject, event.pool))
            if previous and previous.kind is event.kind and 0 <= event.time - previous.time < 1.5:
                repeats += 1
            total += 1
            latest[event.subject, event.pool] = event
    return repeats > 0 and repeats >= 0.3 * total


def _starts(records: Sequence[KeptLine]) -> list[int]:
    """Return the index of each process's first record."""
    cuts: list[int] = []
    has_gossip, awaits_started = True, False
    for index, record in enumerate(records):
        if record.marker in ("starting", "name"):
            if has_gossip:
                first = index
                while first > 0 and _is_preamble(records[first - 1], record):
                    first -= 1
                cuts.append(first)
            has_gossip, awaits_started = False, True
        elif record.marker == "started":
            if not awaits_started:
                first, floor = index, cuts[-1] + 1 if cuts else 0
                while first > floor and _is_same_start(records[first - 1], record):
                    first -= 1
                cuts.append(first)
            awaits_started = False
        elif record.event is not None and record.event.kind not in PREAMBLE:
            has_gossip = True
    return cuts


def _is_preamble(earlier: KeptLine, starting: KeptLine) -> bool:
    is_near = abs(starting.time - earlier.time) <= _START_SECONDS
    return is_near and earlier.event is not None and earlier.event.kind in PREAMBLE


def _is_same_start(earlier: KeptLine, started: KeptLine) -> bool:
    if earlier.event and earlier.event.kind in (MessageKind.STOPPING, MessageKind.SHUTDOWN):
        return False
    return earlier.marker is None and abs(started.time - earlier.time) <= _START_SECONDS


def _life(stream: LogStream, records: list[KeptLine]) -> Life:
    life = Life(stream, records)
    is_stopping = False
    for record in records:
        life.name = life.name or record.writer
        if (event := record.event) is None:
            continue
        if event.kind is MessageKind.STARTED:
            life.name = life.name or event.subject
            if life.start is None:
                life.start = event
                event.time = record.time = records[0].time
                life.events.insert(0, event)
        elif event.kind is not MessageKind.STOPPING or not is_stopping:
            is_stopping = is_stopping or event.kind is MessageKind.STOPPING
            life.events.append(event)
    if life.start is not None:
        _read_start(life, life.start.time)
    failed = math.inf
    for event in reversed(life.events):
        if event.entry and event.entry.id == "process-failed":
            failed = event.time
        elif event.is_warning and failed - event.time <= _START_SECONDS:
            event.is_fatal, event.startup = True, False
    return life


def _read_start(life: Life, start: float) -> None:
    """Take the name and address from the node's own join, and flag start-up noise."""
    joins = (event for event in life.events if event.kind is MessageKind.JOINED)
    early = (join for join in joins if join.pool == "lan" and join.time - start < _JOIN_SECONDS)
    # In a filtered or partial log the first join may be a peer's, which can fail later.
    first = next(early, None)
    is_own = first is not None and first.subject not in life.peers()
    if first and is_own and life.name in ("", first.subject, first.subject.rpartition(".")[0]):
        life.name, life.address = first.subject, host_of(first.address)
    # A join after a failed probe is a peer's return.
    healthy = takewhile(lambda event: event.kind not in _ABOUT_PEERS, life.events)
    joins = (event for event in healthy if event.kind is MessageKind.JOINED)
    joined = next((join.time for join in joins if join.subject != life.name), start)
    settled = min(joined, start + _JOIN_SECONDS) + _SETTLE_SECONDS
    noise = (MessageKind.JOINED, MessageKind.JOIN_FAILED, MessageKind.REFUTED, MessageKind.REJOIN)
    for event in life.events:
        event.startup = event.kind in noise and event.time <= settled
