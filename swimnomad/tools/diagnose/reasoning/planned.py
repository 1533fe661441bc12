"""Sets aside the warnings of starts and planned stops, which are not faults."""

import math
from collections.abc import Iterator, Sequence

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import Disruption, consequences, is_wrong_port
from swimnomad.tools.diagnose.reasoning.events import Leaderless, between, by_writer, has_id
from swimnomad.tools.diagnose.reasoning.symptoms import Sign, having, targets

REORDERED_WITHIN = 0.5
"""Seconds between the two messages of a graceful leave."""
SETTLED_WITHIN = 60.0
"""Seconds in which a starting node should join and find a leader: two of Consul's retries."""
QUIET_ENOUGH = 15.0
"""Seconds without a further complaint which show that a leader was found, if no line does."""
_ACCUSATIONS = (MessageKind.SUSPECT, MessageKind.MARKED_FAILED)
_PROGRESS = (
    MessageKind.JOIN_OK,
    MessageKind.JOINED,
    MessageKind.SERVER_ADDED,
    MessageKind.LEADER_SEEN,
)


def mark_starts_and_stops(case: PoolCase) -> None:
    """Set aside the warnings about nodes that were starting, left, or were stopped and came back.

    Consul and Nomad servers do not leave when they are stopped, so their peers mark them failed.
    """
    case.mark_transient(_start_up_noise(case))
    stops = []
    for stop in _planned_stops(case):
        (node,), start, end = stop
        nearby = case.unexplained(start - case.slack, min(end, start + case.reach) + case.reach)
        symptoms = case.explain_node(node, start - case.slack, end + case.slack) + nearby
        case.mark_transient(symptom.event for symptom in symptoms if symptom.is_explained)
        stops.append(stop if end < math.inf else stop._replace(end=start))
    unplanned = []
    for period in case.leaderless:
        if _is_first_election(case, period) or _is_handover(case, period, stops):
            case.mark_transient(period.events)
        elif not period.is_local:
            unplanned.append(period.start)
    # A member that fails after it has come back has a new problem, and so has a deposed leader.
    failed = case.open(MessageKind.FAILED)
    case.mark_transient(
        line
        for line in consequences(case, stops)
        if not between(failed, line.time - 1, line.time)
        if not has_id(line, "leader-changed")
        or all(abs(line.time - start) > QUIET_ENOUGH for start in unplanned)
    )


def contacts(case: PoolCase) -> dict[str, list[LogEvent]]:
    """Return the lines that show each writer in contact with a peer."""
    alone = set(map(id, lone_joins(case)))
    progress = (event for event in case.of_kind(*_PROGRESS) if id(event) not in alone)
    return by_writer(event for event in progress if event.subject != event.writer)


def lone_joins(case: PoolCase) -> Iterator[LogEvent]:
    """Yield the successful joins that reached only the writer itself.

    Serf logs each member that it learns of, and the writer itself at each start.
    """
    joins = by_writer(case.of_kind(MessageKind.JOINED))
    for success in case.of_kind(MessageKind.JOIN_OK) if case.product.serf else ():
        start = success.time - case.uptime(success)
        learned = between(joins[success.writer], start, success.time + case.slack)
        is_alone = {join.subject for join in learned} == {success.writer}
        if is_alone and start > -math.inf and success.detail != "WAN":
            yield success


def _start_up_noise(case: PoolCase) -> Iterator[LogEvent]:
    """Yield the complaints of starting nodes that found their peers soon after."""
    by_node = contacts(case)
    for event in case.events:
        is_waiting = event.kind in (MessageKind.JOIN_FAILED, MessageKind.NO_SERVERS)
        is_waiting |= event.kind is MessageKind.OTHER and has_id(event, "rejoin-failed")
        is_waiting = is_waiting and not is_wrong_port(case, event)
        if event.startup and event.kind is not MessageKind.JOIN_FAILED:
            yield event
        elif is_waiting and (uptime := case.uptime(event)) <= SETTLED_WITHIN and not event.cause:
            start = event.time - uptime
            early = between(by_node[event.writer], start, start + SETTLED_WITHIN)
            if early and early[0].time >= event.time - case.slack:
                yield event


def _is_first_election(case: PoolCase, period: Leaderless) -> bool:
    is_starting = all(case.uptime(event) <= SETTLED_WITHIN for event in period.events)
    is_quiet = case.logs.end - period.end >= QUIET_ENOUGH
    is_over = period.elected is not None or (is_quiet and period.duration < QUIET_ENOUGH)
    return is_starting and not period.former and is_over and not period.is_local


def _is_handover(case: PoolCase, period: Leaderless, stops: Sequence[Disruption]) -> bool:
    """Return whether a leaderless period started with a planned stop, and ended soon enough."""
    concerned = period.writers if period.is_local else [period.former]
    is_brief = period.duration <= (QUIET_ENOUGH if period.is_ongoing else SETTLED_WITHIN)
    return is_brief and any(
        start - case.slack <= period.start <= end + QUIET_ENOUGH and concerned in (nodes, [""])
        for nodes, start, end in stops
    )


def _planned_stops(case: PoolCase) -> Iterator[Disruption]:
    for node, time in _leaves(case):
        yield Disruption([node], time, case.rejoin_time(node, time + case.slack))
    for node, logs in case.writers.items():
        successors = case.logs.logs if case.is_renamed else logs
        starts = sorted(start for log in successors for start in log.starts)
        for stop in (stop for log in logs for stop in log.stops):
            start = next((start for start in starts if start >= stop), math.inf)
            back = min(case.rejoin_time(node, stop + case.slack), start + case.gap)
            # If probes were failing before, the restart was an attempt to fix that.
            earlier = case.unexplained(stop - case.gap, stop - case.slack, node)
            # Without Serf, a leave is logged like a failure, except that no peer declares the node
            # failed.
            later = having(case.unexplained(stop, node=node), Sign.FAILED)
            has_left = not case.product.serf and not later
            if (back < math.inf or has_left) and node not in targets(earlier):
                yield Disruption([node], stop, back)


def _leaves(case: PoolCase) -> list[tuple[str, float]]:
    """Return each graceful leave once, with the time at which it was first logged."""
    leaves: list[tuple[str, float]] = []
    latest: dict[str, float] = {}
    failed: dict[tuple[int, str], float] = {}
    for event in case.of_kind(MessageKind.JOINED, MessageKind.FAILED, MessageKind.LEFT):
        node, view = event.subject, (event.log, event.subject)
        if event.kind is MessageKind.JOINED:
            failed.pop(view, None)
            latest.pop(node, None)
        elif event.kind is MessageKind.FAILED:
            failed[view] = event.time
        elif node not in latest and _is_graceful(case, event, failed.get(view)):
            latest[node] = event.time
            leaves.append((node, event.time))
    return leaves


def _is_graceful(case: PoolCase, leave: LogEvent, failed_at: float | None) -> bool:
    if failed_at is None:
        return leave.detail != "forced"
    # A leave is two messages. If they arrive out of order, it is logged as a forced one.
    earlier = case.symptoms_between(failed_at - case.linger, leave.time, leave.subject)
    accusations = (symptom for symptom in earlier if symptom.event.kind in _ACCUSATIONS)
    is_accused = leave.subject in targets(accusations)
    return leave.time - failed_at <= REORDERED_WITHIN and not is_accused
