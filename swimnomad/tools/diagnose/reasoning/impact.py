"""Works out what each incident cost: elections, time without a leader, failed ring requests."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence

from swimnomad.base.prose import plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Impact
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import TIMEOUT_MAX
from swimnomad.tools.diagnose.reasoning.events import Leaderless, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.symptoms import bursts
from swimnomad.tools.diagnose.reasoning.wording import lasting, nodes_text, sentence

NOTICED_WITHIN = 20.0
"""Seconds in which followers miss their leader: twice the heartbeat timeout, 10 s at most."""
RING_LAG = 90.0
"""Seconds by which ring errors may lag their cause: an entry is unhealthy after a minute."""


class Costs:
    """The periods without a leader and the ring errors that each incident led to."""

    def __init__(self, case: PoolCase) -> None:
        self._case = case
        self._periods: dict[Explanation, list[Leaderless]] = defaultdict(list)
        self._ring_errors: dict[Explanation, list[LogEvent]] = defaultdict(list)
        periods = [one for one in case.leaderless if not case.is_transient(one.events[0])]
        self._pending = periods, bursts(case.open(MessageKind.RING_FAILED), RING_LAG)

    def assign(self) -> None:
        """Give each cost that has no cause yet to the incidents that explain it, if any."""
        case = self._case
        (periods, failures), self._pending = self._pending, ([], [])
        for period in periods:
            if not (causes := _causes_of_period(case, period)):
                self._pending[0].append(period)
            for cause in causes:
                self._periods[cause].append(period)
                case.take(period.events)
        for errors in failures:
            if not (causes := _causes_of_ring_errors(case, errors)):
                self._pending[1].append(errors)
            for cause in causes:
                self._ring_errors[cause] += errors
                case.take(errors)

    def impact_of(self, explanation: Explanation) -> Impact | None:
        """Return what an incident cost, or None if the logs show no cost."""
        periods = sorted(self._periods[explanation], key=lambda period: period.start)
        return _impact(self._case, periods, self._ring_errors[explanation])


def _causes_of_period(case: PoolCase, period: Leaderless) -> list[Explanation]:
    """Return the incidents found so far that explain a period without a leader."""
    current = [
        one
        for one in case.found
        if one.breaks_connections
        and one.span[0] - case.slack <= period.end
        and period.start <= one.span[1] + TIMEOUT_MAX
    ]
    suspects = {*period.writers} if period.is_local else {period.former}
    # One missing server costs an election. A cluster that stays leaderless misses several.
    if period.is_ongoing and not period.is_local:
        suspects |= case.servers
    direct = [one for one in current if not suspects.isdisjoint(one.nodes)]
    if not direct and not period.is_local:
        # A server that comes back from isolation has a higher term, and deposes the leader.
        among = [one for one in current if one.cause != "crash" or not period.former]
        direct = [one for one in among if not case.servers.isdisjoint(one.nodes)]
    return direct or [one for one in current if not one.nodes]


def _causes_of_ring_errors(case: PoolCase, errors: Sequence[LogEvent]) -> list[Explanation]:
    """Return the incidents found so far that explain a burst of failed ring requests."""
    start = errors[0].time
    current = [
        one
        for one in case.found
        if one.breaks_connections and one.span[0] - case.slack <= start <= one.span[1] + RING_LAG
    ]
    return [one for one in current if one.fit >= Fit.LIKELY] or current


def _impact(
    case: PoolCase, periods: Sequence[Leaderless], ring_errors: Sequence[LogEvent]
) -> Impact | None:
    sentences = []
    outages = [period for period in periods if not period.is_local]
    elections = sum(not one.is_ongoing and bool(one.elected or one.former) for one in outages)
    seconds = sum(one.end - _start(case, one) for one in outages)
    is_ongoing = any(period.is_ongoing for period in outages)
    if outages:
        writers = list(dict.fromkeys(writer for one in outages for writer in one.writers))
        is_partial = len(writers) == 1 and not any(one.elected for one in outages)
        text = f"{nodes_text(case, writers) if is_partial else 'The cluster'} had no leader"
        text += lasting(case, seconds)
        text += f" ({plural(elections, 'election')})" if elections else ""
        sentences.append(text + (", and still has none when the logs end" if is_ongoing else ""))
    if cut_off := [writer for one in periods if one.is_local for writer in one.writers]:
        names = nodes_text(case, list(dict.fromkeys(cut_off)))
        sentences.append(f"{names} had no contact with the leader")
    count = sum(event.count for event in ring_errors)
    if count:
        end = last_time(ring_errors)
        is_ongoing |= max(log.last for log in case.logs.logs) - end <= case.slack
        sentences.append(
            f"Ring reads or writes failed{lasting(case, end - ring_errors[0].time)}"
            f" ({plural(count, 'error')})"
        )
    if not sentences:
        return None
    known = round(seconds, 1) if case.logs.timed else None
    return Impact(
        " ".join(map(sentence, sentences)).removesuffix("."),
        elections,
        known,
        count,
        bool(outages or count),
        is_ongoing,
    )


def _start(case: PoolCase, period: Leaderless) -> float:
    """Return when the leader was lost, which followers notice only after a timeout."""
    if period.having(MessageKind.STEPPED_DOWN):
        return period.start
    faults = (one.fault for one in case.found if period.former in one.nodes)
    starts = (
        fault.intervals[at - 1][0]
        for fault in faults
        if (at := bisect_right(fault.intervals, period.start, key=lambda one: one[0]))
    )
    return max((t for t in starts if 0 <= period.start - t <= NOTICED_WITHIN), default=period.start)
