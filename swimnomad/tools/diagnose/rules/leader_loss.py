"""The cluster loses its leader and elects another, and no other rule has found why."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.base.prose import times
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.planned import QUIET_ENOUGH
from swimnomad.tools.diagnose.reasoning.restarts import stop_before
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import node_text

_MISSED_HEARTBEATS = (MessageKind.ELECTION, MessageKind.STEPPED_DOWN)


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for all remaining elections."""
    periods = [
        period
        for period in case.open_periods()
        if not period.is_local
        and period.having(MessageKind.ELECTION, MessageKind.STEPPED_DOWN, MessageKind.LEADER_LOST)
    ]
    # A single line needs no finding: it is listed with its meaning among the unexplained lines.
    events = [event for period in periods for event in period.events]
    # An election without a former leader may be a cluster's first.
    if len(events) < 2 or not (len(periods) > 1 or periods[0].former):
        return
    events += [
        event
        for event in case.open(MessageKind.RAFT_SLOW)
        if any(period.start - QUIET_ENOUGH <= event.time <= period.end for period in periods)
    ]
    resigned = {
        event.writer for period in periods for event in period.having(MessageKind.STEPPED_DOWN)
    }
    nodes = list(resigned) if len({period.former for period in periods}) == 1 else []
    count = times(len(periods))
    stop, lines = stop_before(case, periods[0])
    if len(nodes) == 1:
        summary = (
            f"{node_text(case, nodes[0])} stepped down {count}, because a majority of its followers"
            " fell silent at once; that points to the leader itself or to its network"
        )
    elif len(periods) == 1 and stop:
        nodes, summary = [], f"The leader was lost once. {stop}"
        events += lines
    else:
        nodes = []
        summary = f"The leader was lost {count}, and these logs show no fault that explains it"
    # A leader that meets a higher term, as when two clusters merge, has missed no heartbeat.
    is_stall = all(period.events[0].kind in _MISSED_HEARTBEATS for period in periods)
    fit = Fit.LIKELY if len(periods) >= SEVERAL and is_stall and not nodes else Fit.PLAUSIBLE
    fault = InferredFault(tuple((period.start, period.end) for period in periods))
    yield Explanation("leader-loss", nodes, fit, summary, events, fault)


RULE = Rule(
    cause="leader-loss",
    order=92,
    searches=((SearchStage.OUTAGES, search),),
    advice=(
        "Look for short stalls on the servers: CPU throttling, garbage collection, swapping and"
        " packet loss. Raft notices them long before gossip does. A slow disk alone delays writes,"
        " but not heartbeats.",
        "If they cannot be avoided, raise `{raft_timing}`, at the price of slower failover.",
    ),
    check="read the log of the former leader at that time, and its CPU and memory metrics",
)
