"""The cluster loses its leader and elects another, and no other rule has found why."""

import math
from collections.abc import Iterator

from swimnomad.base.prose import times
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import between, by_writer
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.leadership import IN_FLIGHT, RESIGNED
from swimnomad.tools.diagnose.reasoning.planned import QUIET_ENOUGH
from swimnomad.tools.diagnose.reasoning.restarts import stop_before
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import fill_template, node_text, nodes_text

_MISSED_HEARTBEATS = (MessageKind.ELECTION, MessageKind.STEPPED_DOWN)
_DEPOSED_ADVICE = (
    "A server that hears from no leader starts an election, which raises its term. That also"
    " happens while it leaves, once it has been removed from Raft.",
    "Restart servers without a graceful leave, so that they stay in Raft. If they did not leave,"
    " find out why they lost contact with the leader.",
)
_DEPOSED_CHECK = "search the log of {node} for an election before that, or for another leader"


def search_deposed(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for the elections that began when the leader met a newer term."""
    periods = [
        period
        for period in case.open_periods()
        if not period.is_local and period.events[0].kind is MessageKind.DEPOSED
        if not period.is_ongoing and period.events[0].address
    ]
    if not periods:
        return
    lines = [period.events[0] for period in periods]
    nodes = list(dict.fromkeys(map(case.peer_of, lines)))
    summary = (
        f"{nodes_text(case, list(by_writer(lines)))} stepped down {times(len(periods))}, because"
        f" {nodes_text(case, nodes)} had a newer Raft term"
    )
    # Without a lost election, the server may as well come from another cluster.
    campaigns = [_lost_election_before(case, line) for line in lines]
    summary += ", from an election that the other servers ignored" if all(campaigns) else ""
    fit = Fit.CERTAIN if all(campaigns) else Fit.PLAUSIBLE
    events = [*(event for period in periods for event in period.events), *filter(None, campaigns)]
    fault = InferredFault(tuple((period.start, period.end) for period in periods))
    check = fill_template(case, _DEPOSED_CHECK, nodes)
    yield Explanation("leader-loss", nodes, fit, summary, events, fault, (), _DEPOSED_ADVICE, check)


def _lost_election_before(case: PoolCase, deposal: LogEvent) -> LogEvent | None:
    """Return a line that shows that the other server was a candidate during the leader's term."""
    wins = between(case.of_kind(MessageKind.LEADER_WON), -math.inf, deposal.time)
    if not wins or wins[-1].writer != deposal.writer:
        return None
    server, kinds = case.peer_of(deposal), (MessageKind.ELECTION, MessageKind.VOTE_REFUSED)
    for line in reversed(between(case.of_kind(*kinds), wins[-1].time + IN_FLIGHT, deposal.time)):
        if server == (line.writer if line.kind is MessageKind.ELECTION else case.peer_of(line)):
            return line
    return None


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for all remaining elections."""
    periods = [
        period
        for period in case.open_periods()
        if not period.is_local and period.having(MessageKind.ELECTION, *RESIGNED)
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
    searches=((SearchStage.OUTAGES, search_deposed), (SearchStage.OUTAGES, search)),
    advice=(
        "Look for short stalls on the servers: CPU throttling, garbage collection, swapping and"
        " packet loss. Raft notices them long before gossip does. A slow disk alone delays writes,"
        " but not heartbeats.",
        "If they cannot be avoided, raise `{raft_timing}`, at the price of slower failover.",
    ),
    check="read the log of the former leader at that time, and its CPU and memory metrics",
)
