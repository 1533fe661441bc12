"""Explains the symptoms of planned stops, which are not faults."""

from __future__ import annotations

import math

from swimnomad.scenario.logs.messages import MessageKind
from swimnomad.tools.diagnose.reasoning.case import PoolCase


def explain_planned_stops(case: PoolCase) -> None:
    """Explain the symptoms of nodes that left, or that were stopped and came back.

    Consul and Nomad servers do not leave when they are stopped, so their peers mark them failed.
    """
    for node, time in _leaves(case):
        join = case.next_join(node, time + case.slack)
        case.explain_node(node, time - case.slack, join.time + case.slack if join else math.inf)
    for node, logs in case.writers.items():
        starts = sorted(start for log in logs for start in log.starts)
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
    failed: set[tuple[int, str]] = set()
    for event in case.of_kind(MessageKind.JOINED, MessageKind.FAILED, MessageKind.LEFT):
        view = event.log, event.subject
        if event.kind is MessageKind.JOINED:
            failed.discard(view)
            latest.pop(event.subject, None)
        elif event.kind is MessageKind.FAILED:
            failed.add(view)
        # Old releases of Serf do not say that a leave was forced.
        elif event.detail != "forced" and view not in failed and event.subject not in latest:
            latest[event.subject] = event.time
            found.append((event.subject, event.time))
    return found
