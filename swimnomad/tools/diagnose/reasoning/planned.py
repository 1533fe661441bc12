"""Explains the symptoms of planned stops, which are not faults."""

from __future__ import annotations

import math

from swimnomad.scenario.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase

REORDERED_WITHIN = 0.5
"""Seconds between the two messages of a graceful leave."""
_ACCUSATIONS = (MessageKind.SUSPECT, MessageKind.MARKED_FAILED)


def explain_planned_stops(case: PoolCase) -> None:
    """Explain the symptoms of nodes that left, or that were stopped and came back.

    Consul and Nomad servers do not leave when they are stopped, so their peers mark them failed.
    """
    for node, time in _leaves(case):
        join = case.next_join(node, time + case.slack)
        case.explain_node(node, time - case.slack, join.time + case.slack if join else math.inf)
    is_renamed = case.product.logs is not None and case.product.logs.random_names
    for node, logs in case.writers.items():
        successors = case.logs.logs if is_renamed else logs
        starts = sorted(start for log in successors for start in log.starts)
        for stop in (stop for log in logs for stop in log.stops):
            start = next((start for start in starts if start >= stop), math.inf)
            join = case.next_join(node, stop + case.slack)
            back = min(join.time if join else math.inf, start + case.gap)
            # If probes were failing before, the restart was an attempt to fix that.
            earlier = case.unexplained(stop - case.gap, stop - case.slack, node)
            if back < math.inf and not any(one.target == node for one in earlier):
                case.explain_node(node, stop - case.slack, back + case.slack)


def _leaves(case: PoolCase) -> list[tuple[str, float]]:
    """Return each graceful leave once, with the time at which it was first logged."""
    found: list[tuple[str, float]] = []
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
            found.append((node, event.time))
    return found


def _is_graceful(case: PoolCase, leave: LogEvent, failed_at: float | None) -> bool:
    if failed_at is None:
        return leave.detail != "forced"
    # A leave is two messages. If they arrive out of order, it is logged as a forced one.
    earlier = case.symptoms_between(failed_at - 2 * case.gap, leave.time, leave.subject)
    is_accused = any(
        one.event.kind in _ACCUSATIONS and one.target == leave.subject for one in earlier
    )
    return leave.time - failed_at <= REORDERED_WITHIN and not is_accused
