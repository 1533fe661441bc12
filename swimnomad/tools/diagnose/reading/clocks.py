"""Put all logs on one clock: complete their timestamps, then remove the skew between them."""

import statistics
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from swimnomad.products.logs.kinds import GOSSIP_KINDS
from swimnomad.products.logs.messages import MessageKind
from swimnomad.products.logs.timestamps import Precision, with_year
from swimnomad.tools.diagnose.model import MEMBER_CHANGES, LogEvent
from swimnomad.tools.diagnose.reading.lives import PREAMBLE, Life
from swimnomad.tools.diagnose.reading.records import KeptLine, LogStream

_SPREAD: Final = 2.5
"""Seconds within which gossip reaches all nodes. Smaller skews cannot be measured."""
_SKEW_MAX: Final = 900.0
_ZONE_MAX: Final = 26 * 3600.0
_ANCHORS_MAX: Final = 12
"""Occurrences of one membership event that are compared."""
_CANDIDATES_MAX: Final = 100
_PAIRS_MAX: Final = 20
_ANSWERS_MIN: Final = 2
"""Minimum number of refuted suspicions that confirm a time zone. One could match by accident."""
_KNOWN_BEFORE: Final = (MessageKind.REJOIN, MessageKind.NAME_CONFLICT)

Anchors = dict[tuple[MessageKind, str, str], list[tuple[float, bool]]]
"""The membership events by which logs are aligned, keyed by kind, subject and pool.

Each occurrence has its time, and whether the writer's own timer caused it.
"""


def complete_times(streams: Sequence[LogStream]) -> list[str]:
    """Give every record a time in UTC, and return notes on what had to be assumed."""
    notes = []
    dated = next(filter(None, map(_first_dated, streams)), None)
    for stream in streams:
        _adopt_zone(stream.records)
        reference = _first_dated(stream) or dated
        for record in stream.records:
            record.time = stream.utc_time(record, reference)
    if dated is None:
        _keep_in_one_year(streams)
    for stream in streams:
        _fill_in(stream.records)
    precisions = {
        (record.precision, stream.utc_offset)
        for stream in streams
        for record in stream.records
        if record.event and not record.marker
    }
    if dated is None and any(precision is Precision.NO_YEAR for precision, _ in precisions):
        notes.append("The timestamps have no year; it was taken from the age of the files.")
    if precisions & {(Precision.NO_YEAR, None), (Precision.NO_ZONE, None)}:
        notes.append("Timestamps without a time zone were read as UTC.")
    return notes


def _keep_in_one_year(streams: Sequence[LogStream]) -> None:
    """Reunite lines without a year that the age of their files has put almost a year apart.

    That happens to a log that is copied on about its anniversary. It then ends at its longest gap.
    """
    records = (record for stream in streams for record in stream.records)
    yearless = [record for record in records if record.precision is Precision.NO_YEAR]
    times = [record.time for record in yearless]
    if not times or not 358 * 86400 < max(times) - min(times) <= 366 * 86400:
        return
    if max(times) <= max(stream.modified for stream in streams) + 86400:
        return  # No line is newer than its file, so the log may really cover a year.
    end, _ = max(pairwise(sorted(times)), key=lambda pair: pair[1] - pair[0])
    for record in yearless:
        if record.time > end:
            record.time = with_year(record.time, end)


def _adopt_zone(records: Sequence[KeptLine]) -> None:
    """Correct the lines without a time zone in a log whose other lines have one.

    An example is yamux's lines in Consul's log. If the time of such a line is not between the times
    of its neighbours, the line gets the earlier of those.
    """
    local = [record for record in records if record.precision is Precision.NO_ZONE]
    zoned = [record for record in records if record.precision is Precision.FULL] if local else []
    if not zoned or any(record.event and record.event.kind in GOSSIP_KINDS for record in local):
        return
    for record in local:
        index = bisect_left(zoned, record.line, key=lambda neighbour: neighbour.line)
        neighbours = [neighbour.time for neighbour in zoned[max(index - 1, 0) : index + 1]]
        if not min(neighbours) <= record.time <= max(neighbours):
            record.time = min(neighbours)
        record.precision = Precision.FULL


def _first_dated(stream: LogStream) -> float | None:
    return next((record.time for record in stream.records if record.precision), None)


def _fill_in(records: Sequence[KeptLine]) -> None:
    """Give each line without a timestamp the time of a neighbouring line.

    A start-up banner gets the time of the next line. Any other line gets that of the previous line.
    """
    timed = [record for record in records if record.precision is not None]
    following = 0
    for record in records if timed else ():
        if record.precision is not None:
            following += 1
        else:
            is_banner = record.marker or (record.event and record.event.kind in PREAMBLE)
            index = following if is_banner else following - 1
            record.time = timed[max(0, min(index, len(timed) - 1))].time


def remove_skew(groups: Sequence[Sequence[Life]]) -> None:
    """Shift the times of the logs so that they agree on the membership events that they share.

    All lives in one of `groups` have the same clock, and are shifted together.
    """
    anchors = [_anchors(group) for group in groups]
    is_zoned = [all(life.is_zoned for life in group) for group in groups]
    waiting = sorted(range(len(groups)), key=lambda index: -len(anchors[index]))
    components = [list(groups[index]) for index in waiting if not anchors[index]]
    waiting = [index for index in waiting if anchors[index]]
    while waiting:
        # Logs that share no event, as on the two sides of a partition, are aligned separately.
        skews = _skews(anchors, waiting, _SKEW_MAX if all(is_zoned) else _ZONE_MAX)
        waiting = [index for index in waiting if index not in skews]
        trusted = [skew for index, skew in skews.items() if is_zoned[index]] or skews.values()
        centre = statistics.median_low(trusted)
        for index, skew in skews.items():
            if abs(skew - centre) > _SPREAD:
                for life in groups[index]:
                    life.shift(_rounded(skew - centre))
        components.append([life for index in skews for life in groups[index]])
    if components and not all(is_zoned):
        _match_zones(components)


def _skews(anchors: Sequence[Anchors], groups: Sequence[int], limit: float) -> dict[int, float]:
    """Return each group's clock skew relative to the first group.

    A group that cannot be aligned is left out.
    """
    skews = {groups[0]: 0.0}
    reference: Anchors = {}
    _merge(reference, anchors[groups[0]], 0.0)
    # Merge the logs without skew first, which gives the others more events to match.
    for searched, accepted in [(_SKEW_MAX, _SPREAD)] * 2 + [(limit, limit)] * 2:
        for index in (index for index in groups if index not in skews):
            skew = _skew(anchors[index], reference, searched)
            if skew is not None and abs(skew) <= accepted:
                skews[index] = skew
                _merge(reference, anchors[index], skew)
    return skews


def clocks_disagree(events: Sequence[LogEvent]) -> bool:
    """Return whether sorted events show suspicions being refuted before they were raised."""
    raised: dict[tuple[str, str, str], list[float]] = defaultdict(list)
    for event in events:
        if event.kind is MessageKind.SUSPECT:
            raised[event.writer, event.subject, event.pool].append(event.time)
    is_early = []
    for event in events:
        if event.kind is MessageKind.REFUTED and event.detail == "suspect" and not event.startup:
            times = raised.get((event.other, event.writer, event.pool), [])
            first = bisect_left(times, event.time - _SKEW_MAX)
            if first < len(times) and times[first] < event.time + _SKEW_MAX:
                is_early.append(times[first] > event.time + _SPREAD)
    # Require two: a single one may be a suspicion that the accuser adopted in a push/pull.
    return sum(is_early) >= max(2, len(is_early) / 4)


def _match_zones(components: Sequence[Sequence[Life]]) -> None:
    """Shift logs without a time zone by whole hours, to match the other logs.

    A shift is applied only if it makes refutations follow the suspicions that they refute.
    """
    spans = [
        (min(life.records[0].time for life in lives), max(life.records[-1].time for life in lives))
        for lives in components
    ]

    def overlap(span: tuple[float, float], other: tuple[float, float], shift: float = 0) -> float:
        return min(span[1] - shift, other[1]) - max(span[0] - shift, other[0])

    def trust(index: int) -> tuple[bool, int]:
        agreeing = (other for other, span in enumerate(spans) if overlap(span, spans[index]) >= 0)
        return components[index][0].is_zoned, sum(len(components[other]) for other in agreeing)

    largest = sorted(range(len(spans)), key=lambda index: -len(components[index]))
    main = spans[max(largest[:_CANDIDATES_MAX], key=trust)]
    pairs = zip(components, spans, strict=True)
    main_lives = [life for lives, span in pairs if overlap(span, main) >= 0 for life in lives]
    for lives, span in zip(components, spans, strict=True):
        if overlap(span, main) < 0 and not any(life.is_zoned for life in lives):
            zone = round((sum(span) - sum(main)) / 2 / 3600) * 3600.0
            shorter = min(span[1] - span[0], main[1] - main[0])
            is_plausible = abs(zone) <= 14 * 3600 and overlap(span, main, zone) >= shorter / 2
            if is_plausible and _answered(lives, main_lives, zone) >= _ANSWERS_MIN:
                for life in lives:
                    life.shift(zone)


def _answered(moved: Sequence[Life], others: Sequence[Life], shift: float) -> int:
    """Count the suspicions that are promptly refuted if `moved` is shifted by `shift` seconds.

    Only a suspicion in `moved` that is refuted in `others` counts, or the reverse.
    """
    count = 0
    for accusers, accused, offset in ((moved, others, shift), (others, moved, -shift)):
        raised = {
            (life.name, event.subject, round(event.time - offset) + delay)
            for life in accusers
            for event in life.events
            if event.kind is MessageKind.SUSPECT
            for delay in range(-1, round(_SPREAD) + 1)
        }
        count += sum(
            (event.other, life.name, round(event.time)) in raised
            for life in accused
            for event in life.events
            if event.kind is MessageKind.REFUTED
        )
    return count


def _rounded(skew: float) -> float:
    """Return the nearest time zone offset if the skew is within measurement error of one."""
    zone = round(skew / 900) * 900.0
    return zone if abs(skew - zone) <= _SPREAD else round(skew, 1)


def _anchors(group: Sequence[Life]) -> Anchors:
    anchors: Anchors = defaultdict(list)
    for life in (life for life in group if not life.mixed):
        for kind, subject, event, is_own in _shared_events(life):
            times = anchors[kind, subject, event.pool]
            if len(times) < _ANCHORS_MAX:
                times.append((event.time, is_own))
    return anchors


def _shows_earlier_life(event: LogEvent) -> bool:
    return event.kind in _KNOWN_BEFORE or (event.startup and event.kind is MessageKind.REFUTED)


def _shared_events(life: Life) -> Iterator[tuple[MessageKind, str, LogEvent, bool]]:
    """Yield the events that other nodes log at about the same time, and so can align clocks.

    A new node's first join is yielded as the start of that node.
    """
    timers: dict[tuple[str, str], float] = {}
    seen: set[tuple[str, str]] = set()
    joined: dict[str, float] = {}
    is_new = not any(map(_shows_earlier_life, life.events))
    has_pairs = is_new and life.start and life.name
    for event in life.events:
        member = event.subject, event.pool
        if event.kind is MessageKind.MARKED_FAILED:
            timers[member] = event.time
        if event.kind is MessageKind.REFUTED and life.name and not event.startup:
            # If peers had marked this node failed, they log its join when it refutes.
            yield MessageKind.JOINED, life.name, event, True
        is_change = event.kind in MEMBER_CHANGES and event.detail != "forced"
        if not is_change or event.subject == life.name:
            continue
        if event.kind is not MessageKind.JOINED:
            yield event.kind, event.subject, event, event.time < timers.get(member, 0) + 2
        elif member in seen:
            yield event.kind, event.subject, event, False
        elif life.start is not None and event.pool not in joined:
            # A new node logs the joins of old members at the time when they log its join.
            joined[event.pool] = event.time
            if is_new:
                yield MessageKind.STARTED, life.name, event, False
        elif event.time - joined.get(event.pool, 0.0) > _SPREAD:
            yield MessageKind.STARTED, event.subject, event, False
        # Whichever of two nodes started later, they first see each other at the same time.
        # Later joins count too, because the peer's log may begin at a restart.
        if has_pairs and len(seen) < _PAIRS_MAX and event.kind is MessageKind.JOINED:
            yield MessageKind.STARTED, " ".join(sorted((life.name, event.subject))), event, False
        seen.add(member)


def _merge(reference: Anchors, anchors: Anchors, skew: float) -> None:
    for key, times in anchors.items():
        known = reference.setdefault(key, [])
        for time, is_own in times:
            if len(known) < 2 * _ANCHORS_MAX and all(
                abs(time - skew - other) > 2 * _SPREAD for other, _ in known
            ):
                known.append((time - skew, is_own))


def _skew(anchors: Anchors, reference: Anchors, limit: float) -> float | None:
    """Return the offset that matches most events with the reference, or None if none does."""
    differences: list[float] = []
    shared = 0
    for key in anchors.keys() & reference.keys():
        offsets = [
            time - other
            for time, is_own in anchors[key]
            for other, is_others_own in reference[key]
            # Two timers expire independently, so their difference says nothing about the clocks.
            if not (is_own and is_others_own) and abs(time - other) <= limit
        ]
        differences += offsets
        shared += min(len(anchors[key]), len(reference[key]), len(offsets))
    if not differences:
        return None
    differences.sort()

    def near(offset: float) -> list[float]:
        start = bisect_left(differences, offset - _SPREAD)
        return differences[start : bisect_right(differences, offset + _SPREAD)]

    # A start also matches the same node's restart, so the smallest offset wins a tie.
    best = max(map(near, sorted(differences, key=abs)), key=len)
    # Periodic faults also match at other offsets, so agreement at zero counts double.
    exact = [difference for difference in near(0.0) if abs(difference) <= _SPREAD / 2]
    if 2 * len(exact) >= len(best):
        return statistics.median(exact)
    skew = statistics.median(best)
    if len(near(0.0)) == len(best):
        return statistics.median(near(0.0))
    # A single match may be a node that learned of the event late, or a different event.
    tolerance = _SPREAD if len(best) == 1 else 60
    is_zone = abs(skew) > _SKEW_MAX and abs(skew - round(skew / 1800) * 1800) < tolerance
    is_unanimous = len(differences) == len(best) > 1 and abs(skew) < _SKEW_MAX
    is_certain = len(best) > 2 or is_zone or is_unanimous
    return skew if len(best) >= 0.6 * shared and is_certain else None
