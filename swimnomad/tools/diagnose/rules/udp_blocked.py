"""UDP is blocked or late, but TCP passes.

Every probe across the block succeeds only over TCP. Peers name the blocked node, and it names all
of them. memberlist ignores a late ack without logging it, so a delay writes the same lines.
"""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import plural
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import bursts
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.sides import Split, split_of
from swimnomad.tools.diagnose.reasoning.symptoms import (
    COINCIDENCES,
    DOMINANT,
    MOST,
    PLENTY,
    Sign,
    Symptom,
    accusers,
    events_of,
    having,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import BLOCKED_RATE, Trouble
from swimnomad.tools.diagnose.reasoning.wording import lasting_between, nodes_text

CLEAR_RATE = 0.85
"""The estimated rate of failed probes that leaves no doubt; the estimate is rarely exactly 1."""
TIMEOUTS_PER_FAILURE = 1.3
"""Ratio of lost direct pings to failed probes above which indirect pings must get through."""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the blocks between two groups of nodes, such as subnets or datacenters."""
    for burst in bursts(having(case.unexplained(), Sign.TCP_ONLY), case.gap):
        split = split_of([probe.pair for probe in burst if probe.accuser])
        # If only one side logs, it may just be two nodes with faults of their own.
        if not split or not split.is_proven or not set(split.small) & set(accusers(burst)):
            continue
        small = set(split.small)
        if sum(small.issuperset(probe.pair) for probe in burst) > len(small):
            continue
        start, end = burst[0].time, burst[-1].time
        # If TCP pings fail too, the path loses packets of every kind.
        if len(having(case.unexplained(start, end), Sign.SUSPECT)) > MOST * len(burst):
            continue
        case.explain(having(case.unexplained(start - case.slack, end), Sign.PING_TIMEOUT))
        case.explain_with_aftermath(burst)
        summary = (
            f"{plural(len(burst), 'probe')} from {nodes_text(case, split.small)} to the other nodes"
            f" and back succeeded only over TCP{lasting_between(case, start, end)}, so UDP is"
            " blocked or late between these groups"
        )
        sides = tuple(split.small), tuple(split.large)
        fault = InferredFault(((start - case.interval, end),), sides=sides)
        fit = Fit.CERTAIN if set(split.large) & set(accusers(burst)) else Fit.LIKELY
        events = events_of(burst)
        lossy = [Alternative("packet-loss", sides[0])] if _is_partial(case, split, burst) else []
        yield Explanation("udp-blocked", split.small, fit, summary, events, fault, lossy)


def _is_partial(case: PoolCase, split: Split, burst: Sequence[Symptom]) -> bool:
    """Return whether too few probes across the split failed to rule out packet loss."""
    crossing = len(split.large) / (len(split.small) + len(split.large) - 1)
    for node in set(split.small) & set(accusers(burst)):
        failures = [probe for probe in burst if node in probe.pair]
        if (Trouble(case, node, failures).udp_failure_rate or 0) >= BLOCKED_RATE * crossing:
            return False
    return True


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether UDP to or from the node is blocked."""
    tcp_only = trouble.both(Sign.TCP_ONLY)
    if len(tcp_only) <= DOMINANT * len(trouble.both(Sign.SUSPECT)):
        return None
    # Peers would reach the node over TCP too.
    if len(trouble.inbound(Sign.SUSPECT)) > 1 + len(trouble.inbound(Sign.TCP_ONLY)):
        return None
    name, rate = trouble.name, trouble.udp_failure_rate
    peers = accusers(trouble.inbound(Sign.TCP_ONLY)) + targets(trouble.outbound(Sign.TCP_ONLY))
    count = len(set(peers))
    others = plural(count, "peer") if count > 1 else nodes_text(trouble.case, peers[:1])
    duration = lasting_between(trouble.case, trouble.start, trouble.end)
    summary = (
        f"{plural(len(tcp_only), 'probe')} between {name} and {others}"
        f" succeeded only over TCP{duration}, so UDP is blocked or late"
    )
    fault = InferredFault(intervals=trouble.periods)
    # At debug level, lost pings that indirect probes made up for show that some UDP passes.
    in_debug = [probe for probe in tcp_only if trouble.case.log_of(probe.event).debug]
    if len(trouble.both(Sign.PING_TIMEOUT)) > TIMEOUTS_PER_FAILURE * len(in_debug) + COINCIDENCES:
        return None
    if len(tcp_only) == 1 or (rate is not None and rate < BLOCKED_RATE):
        return None
    is_shown = len(tcp_only) >= PLENTY and (rate is None or rate >= CLEAR_RATE)
    return Assessment(Fit.CERTAIN if rate else Fit.LIKELY, summary, fault, is_shown=is_shown)


RULE = Rule(
    cause="udp-blocked",
    order=40,
    searches=((SearchStage.GROUPS, search),),
    judge=judge,
    advice=(
        "Allow UDP as well as TCP on {port}, to and from {node}: host firewall, security groups,"
        " network policies and published container ports.",
        "If a container was restarted behind NAT, remove its stale entries with"
        " `conntrack -D -p udp`.",
        "If UDP does arrive, look for what delays it, such as traffic shaping or a tunnel.",
    ),
    lookalike="udp-delayed",
    is_probed=True,
    check="run `tcpdump -n udp` on {node} and see whether gossip both arrives and leaves",
)
DELAYED = Rule(
    cause="udp-delayed",
    order=41,
    advice=(),
    check="see in that capture whether the acks arrive, but later than a probe interval",
)
