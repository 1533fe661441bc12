"""Works out what each incident cost: elections, time without a leader, failed ring requests."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Sequence

from swimnomad.base.prose import plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Impact
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import TIMEOUT_MAX
from swimnomad.tools.diagnose.reasoning.events import BY_TIME, Leaderless, bursts, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.injected import injected_causes
from swimnomad.tools.diagnose.reasoning.wording import (
    capitalised,
    lasting,
    lasting_between,
    nodes_text,
)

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
        self._open_periods = [
            period for period in case.leaderless if not case.is_transient(period.events[0])
        ]
        self._open_errors = bursts(case.open(MessageKind.RING_FAILED), RING_LAG)

    def assign(self) -> None:
        """Give each cost that has no cause yet to the incidents that explain it, if any."""
        case = self._case
        periods, self._open_periods = self._open_periods, []
        failures, self._open_errors = self._open_errors, []
        for period in periods:
            if not (causes := _causes_of_period(case, period)):
                self._open_periods.append(period)
            for cause in causes:
                self._periods[cause].append(period)
                case.take(period.events)
        for errors in failures:
            if not (causes := _causes_of_ring_errors(case, errors)):
                self._open_errors.append(errors)
            for cause in causes:
                self._ring_errors[cause] += errors
                case.take(errors)

    def impact_of(self, *parts: Explanation) -> Impact | None:
        """Return what the parts of an incident cost together, or None if the logs show no cost."""
        periods = {id(period): period for part in parts for period in self._periods[part]}
        errors = {id(error): error for part in parts for error in self._ring_errors[part]}
        by_start = sorted(periods.values(), key=lambda period: period.start)
        return _impact(self._case, by_start, sorted(errors.values(), key=BY_TIME))


def _incidents_during(case: PoolCase, start: float, end: float, lag: float) -> list[Explanation]:
    """Return the incidents that broke connections in a period, or up to `lag` seconds before."""
    breaking = (incident for incident in case.explanations if incident.breaks_connections)
    started = (incident for incident in breaking if incident.span[0] - case.slack <= end)
    return [incident for incident in started if start <= incident.span[1] + lag]


def _causes_of_period(case: PoolCase, period: Leaderless) -> list[Explanation]:
    """Return the incidents found so far that explain a period without a leader."""
    current = _incidents_during(case, period.start, period.end, TIMEOUT_MAX)
    inferred = [incident for incident in current if not incident.injected]
    current = inferred + injected_causes(current, period)
    suspects = {*period.writers} if period.is_local else {period.former}
    # One missing server costs an election. A cluster that stays leaderless misses several.
    if period.is_ongoing and not period.is_local:
        suspects |= case.servers
    direct = [incident for incident in current if not suspects.isdisjoint(incident.nodes)]
    if not direct and not period.is_local:
        # A server that comes back from isolation has a higher term, and deposes the leader.
        among = (incident for incident in current if incident.cause != "crash" or not period.former)
        direct = [incident for incident in among if not case.servers.isdisjoint(incident.nodes)]
    return direct or [incident for incident in current if not incident.nodes]


def _causes_of_ring_errors(case: PoolCase, errors: Sequence[LogEvent]) -> list[Explanation]:
    """Return the incidents found so far that explain a burst of failed ring requests."""
    current = _incidents_during(case, errors[0].time, errors[0].time, RING_LAG)
    return [incident for incident in current if incident.fit >= Fit.LIKELY] or current


def _writers(periods: Iterable[Leaderless]) -> list[str]:
    return list(dict.fromkeys(writer for period in periods for writer in period.writers))


def _without_leader(case: PoolCase, outages: Sequence[Leaderless], seconds: float) -> str:
    writers = _writers(outages)
    is_partial = len(writers) == 1 and not any(outage.elected for outage in outages)
    who = nodes_text(case, writers) if is_partial else "The cluster"
    is_cut = any(_is_partly_logged(case, outage) for outage in outages)
    return f"{who} had no leader{lasting(case, seconds, is_minimum=is_cut)}"


def _impact(
    case: PoolCase, periods: Sequence[Leaderless], ring_errors: Sequence[LogEvent]
) -> Impact | None:
    sentences = []
    outages = [period for period in periods if not period.is_local]
    ended = [outage for outage in outages if not outage.is_ongoing]
    elections = len([outage for outage in ended if outage.elected or outage.former])
    seconds = sum(outage.end - _start(case, outage) for outage in outages)
    is_ongoing = len(ended) < len(outages)
    if outages:
        text = _without_leader(case, outages, seconds)
        text += f" ({plural(elections, 'election')})" if elections else ""
        sentences.append(text + (", and still has none when the logs end" if is_ongoing else ""))
    if cut_off := _writers(period for period in periods if period.is_local):
        sentences.append(f"{nodes_text(case, cut_off)} had no contact with the leader")
    count = sum(event.count for event in ring_errors)
    if count:
        end = last_time(ring_errors)
        is_ongoing |= case.logs.end - end <= case.slack
        sentences.append(
            f"Ring reads or writes failed{lasting_between(case, ring_errors[0].time, end)}"
            f" ({plural(count, 'error')})"
        )
    if not sentences:
        return None
    return Impact(
        summary=". ".join(map(capitalised, sentences)),
        elections=elections,
        leaderless_s=round(seconds, 1) if case.logs.timed else None,
        ring_errors=count,
        outage=bool(outages or count),
        ongoing=is_ongoing,
    )


def _is_partly_logged(case: PoolCase, period: Leaderless) -> bool:
    """Return whether the logs lack the start or the end of a period."""
    is_first_line = not period.former and period.start - case.logs.start <= case.slack
    return period.is_ongoing or is_first_line


def _start(case: PoolCase, period: Leaderless) -> float:
    """Return when the leader was lost, which followers notice only after a timeout."""
    if period.having(MessageKind.STEPPED_DOWN):
        return period.start
    starts = []
    for incident in case.explanations:
        if period.former in incident.nodes:
            intervals = incident.fault.intervals
            index = bisect_right(intervals, period.start, key=lambda interval: interval[0])
            if index and 0 <= period.start - intervals[index - 1][0] <= NOTICED_WITHIN:
                starts.append(intervals[index - 1][0])
    return max(starts, default=period.start)
