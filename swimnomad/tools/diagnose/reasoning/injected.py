"""Attributes symptoms to the faults that swimnomad itself has injected, according to its ledger."""

import math
from collections.abc import Iterator, Sequence

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.history import PastFault
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.model import LogEvent, NodeLog
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import Disruption, consequences
from swimnomad.tools.diagnose.reasoning.events import Leaderless
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.symptoms import (
    HEARSAY,
    events_of,
    having,
)
from swimnomad.tools.diagnose.reasoning.wording import lasting

_CAUSES = {"kill": "crash", "pause": "pause", "partition": "partition"}
"""The cause for each kind of injected fault that explains all symptoms of its nodes.

The symptoms of other kinds of fault are left to the rules.
"""
RECORDED_WITHIN = 1.0
"""Seconds by which a fault's first effect may precede its entry in the ledger."""


def explain_injected(case: PoolCase) -> Iterator[Explanation]:
    """Yield an explanation for each injected fault that has left a trace in the logs."""
    # Latest first, so that the aftermath of a fault does not take the symptoms of the next.
    for fault in reversed(case.logs.injected):
        logs = [log for node in fault.nodes if (log := _log_of(case, node, fault.start))]
        if fault.kind not in _CAUSES or not logs:
            continue
        nodes = [log.name for log in logs]
        end = math.inf if fault.end is None else fault.end
        cause = _CAUSES[fault.kind]
        # The ledger lists a graceful leave as a kill.
        has_left = any(0 <= stop - fault.start <= case.gap for log in logs for stop in log.stops)
        if cause == "crash" and has_left:
            continue
        if events := _traces(case, Disruption(nodes, fault.start, end)):
            yield Explanation(
                cause,
                nodes,
                Fit.CERTAIN,
                _summary(case, fault),
                events,
                InferredFault(((fault.start, fault.end),)),
                advice=(_advice(fault),),
                injected=(fault.start, end),
            )


def _log_of(case: PoolCase, node: str, time: float) -> NodeLog | None:
    """Return the log of the process that a node was running at a time."""
    logs = [log for log in case.logs.logs if f"{node}.log" in log.files]
    started = [log for log in logs if log.first <= time]
    return max(started or logs[:1], key=lambda log: log.first, default=None)


def _traces(case: PoolCase, disruption: Disruption) -> list[LogEvent]:
    """Return a fault's gossip symptoms or, if it was too brief for any, its errors in Raft."""
    nodes, start, end = disruption
    # An unreachable node's claims about its peers result from the fault, even if they are
    # confirmed.
    during = case.unexplained(start, end + case.slack)
    claims = [claim for claim in during if claim.event.writer in nodes and claim.is_confirmed]
    case.explain(claims)
    events = events_of(claims)
    for node in nodes:
        events += events_of(case.explain_writer(node, start, end + case.gap))
    if events:
        # Once it is back, it spreads its claims about peers that no other node has suspected.
        claims = having(case.unexplained(end - case.slack, end + case.gap), *HEARSAY)
        case.explain(claim for claim in claims if case.is_rumour(claim, since=start + case.slack))
        return events
    errors = [*consequences(case, [disruption]), *case.open(MessageKind.ELECTION)]
    return [
        error for error in errors if start <= error.time <= end and case.peer_of(error) in nodes
    ]


def _summary(case: PoolCase, fault: PastFault) -> str:
    duration = "" if fault.end is None else lasting(case, fault.end - fault.start)
    return f"Injected by swimnomad: {fault.kind} {abbreviated(fault.nodes)}{duration}"


def _advice(fault: PastFault) -> str:
    if fault.end is None:
        return "It has not been undone; run `swimnomad cluster heal` with the same --attach."
    return "Nothing: the fault was deliberate, and has been undone."


def injected_causes(incidents: Sequence[Explanation], period: Leaderless) -> list[Explanation]:
    """Return the injected faults that can have started a period without a leader."""
    ends = {
        incident: incident.injected[1]
        for incident in incidents
        if incident.injected and incident.injected[0] <= period.start + RECORDED_WITHIN
    }
    active = [incident for incident, end in ends.items() if end >= period.start]
    ended = [incident for incident in ends if incident not in active]
    missing = {node for incident in active for node in incident.nodes}
    concerned = period.writers if period.is_local else [period.former]
    is_follower = all(concerned) and len(missing) == 1 and missing.isdisjoint(concerned)
    # One missing follower costs no election, but a server that has just come back can.
    if ended and (is_follower or not active):
        return [max(ended, key=ends.__getitem__)]
    return active
