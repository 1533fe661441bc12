"""Several groups of nodes cannot reach each other. One group may be a single node.

If other nodes reach all groups, as in a hub-and-spoke network, they relay the refutations. Members
then flap as they do under packet loss, but no probe fails within a group or with those nodes, and
none succeeds over TCP. Without such nodes, this is a partition with more than two sides.
"""

from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter
from statistics import median

from swimnomad.base.prose import abbreviated, plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import bursts, grouped
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.groups import Grouping, grouping_of
from swimnomad.tools.diagnose.reasoning.leadership import regions_of
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import (
    PLENTY,
    SEVERAL,
    Sign,
    Symptom,
    accusers,
    events_of,
    having,
)
from swimnomad.tools.diagnose.reasoning.wording import lasting_between, nodes_text

GROUPS_SHOWN_MAX = 6
CONCURRENT_MIN = 0.75
"""The fraction of the pairs of groups that must have been cut off at the same time."""
CONNECTED_MAX = 0.1
"""Maximum ratio of TCP pings that connect to suspicions, for paths that are blocked.

Above it, the paths are only lossy, or a node is paused.
"""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the periods in which groups were cut off from each other, except two-way partitions."""
    if not case.has_tcp_pings:  # A blocked path could not be told from a lossy one.
        return
    regions = regions_of(case)
    for burst in bursts(having(case.unexplained(), Sign.SUSPECT), case.linger):
        down = case.stopped(burst)
        start, end = burst[0].time, burst[-1].time
        nearby = case.unexplained(start - case.slack, end + case.linger)
        window = [line for line in nearby if line.target not in down]
        suspicions = having(window, Sign.SUSPECT)
        connected = having(window, Sign.TCP_ONLY, Sign.UNANSWERED)
        is_open = len(connected) > CONNECTED_MAX * len(suspicions)
        pairs = [line.pair for line in window if _is_own_failure(case, line)]
        if len(suspicions) < PLENTY or is_open or not pairs:
            continue
        observers = set(case.observers(start)) & case.members - down
        grouping = grouping_of(pairs, observers, regions)
        if grouping and (explanation := _explain(case, grouping, window, regions)):
            yield explanation


def _is_own_failure(case: PoolCase, symptom: Symptom) -> bool:
    """Return whether a line shows that its writer did not reach a known member.

    A direct ping that timed out does not count, because one lost packet is enough for that.
    """
    is_failure = symptom.event.kind in (MessageKind.SUSPECT, MessageKind.PUSH_PULL_FAILED)
    return is_failure and bool(symptom.accuser) and symptom.target in case.members


def _explain(
    case: PoolCase, grouping: Grouping, window: Sequence[Symptom], regions: Mapping[str, str]
) -> Explanation | None:
    groups, bridges = grouping
    index = {node: number for number, group in enumerate(groups) for node in group}
    probes = having(window, Sign.SUSPECT)
    crossing = [probe for probe in probes if _crosses(probe, index)]
    # Nodes that only others accuse may be down.
    if any(set(accusers(crossing)).isdisjoint(group) for group in groups):
        return None
    # One or two failing links also fit a slow node, whose other peers have not probed it yet.
    if grouping.is_one_node and len(groups[1]) < SEVERAL:
        return None
    start, end = crossing[0].time, crossing[-1].time
    refutations = having(case.unexplained(start, end - case.gap), Sign.REFUTED)
    is_relayed = bool(bridges) and len(refutations) >= SEVERAL
    is_split = not bridges and len(groups) >= SEVERAL and len(groups[0]) > 1
    if not is_relayed and not (is_split and _is_simultaneous(crossing, index)):
        return None
    symptoms = [line for line in window if line.sign is not Sign.SUSPECT or _crosses(line, index)]
    case.explain_with_aftermath(symptoms)
    summary = (
        f"{_groups_text(case, grouping, regions)} could not reach each other"
        f"{lasting_between(case, start, end)}: {plural(len(crossing), 'probe')} between them failed"
    )
    if is_relayed:
        summary += (
            f", while all of them reached {nodes_text(case, bridges)}. Gossip needs a full mesh"
        )
    is_over = case.logs.end - end > case.linger
    intervals = ((start - case.interval, end if is_over else None),)
    fault = InferredFault(intervals, sides=tuple(map(tuple, groups)))
    cause = "partial-mesh" if is_relayed else "partition"
    are_all_at_fault = is_relayed and not grouping.is_one_node
    nodes = [node for group in (groups if are_all_at_fault else groups[:-1]) for node in group]
    # A TCP ping that is under way when the paths return succeeds too, so the end does not count.
    passed = (line for line in having(window, Sign.TCP_ONLY) if line.time < end - case.slack)
    is_leaky = any(_crosses(line, index) for line in passed)
    # A node without a log seems to reach all groups only because its own failures are missing.
    is_guess = is_relayed and case.writers.keys().isdisjoint(bridges)
    others = [Alternative("packet-loss", tuple(nodes))] if is_leaky or is_guess else []
    fit = Fit.PLAUSIBLE if is_guess else Fit.CERTAIN
    return Explanation(cause, nodes, fit, summary, events_of(symptoms), fault, others)


def _crosses(probe: Symptom, index: Mapping[str, int]) -> bool:
    ends = {index.get(probe.accuser), index.get(probe.target)}
    return len(ends) > 1 and None not in ends


def _is_simultaneous(probes: Sequence[Symptom], index: Mapping[str, int]) -> bool:
    """Return whether the groups were cut off at the same time, and not one after another."""
    middle = median(map(attrgetter("time"), probes))
    links = grouped(probes, lambda probe: frozenset(index[node] for node in probe.pair)).values()
    concurrent = [own for own in links if own[0].time <= middle <= own[-1].time]
    return len(concurrent) >= CONCURRENT_MIN * len(links)


def _groups_text(case: PoolCase, grouping: Grouping, regions: Mapping[str, str]) -> str:
    """Return `5 regions (a, b, c, d and e)`, or else the groups with some of their nodes."""
    groups = grouping.groups
    if grouping.is_one_node:
        (node,), peers = groups
        return f"{node} and {len(peers):,} of its peers ({nodes_text(case, peers)})"
    names = [{regions.get(node, "") for node in group} for group in groups]
    labels = sorted({name for own in names for name in own} - {""})
    if len(labels) == len(groups) and all(len(own) == 1 for own in names):
        return f"{plural(len(groups), 'region')} ({abbreviated(labels, GROUPS_SHOWN_MAX)})"
    texts = [nodes_text(case, group) for group in groups[:GROUPS_SHOWN_MAX]]
    if len(groups) > GROUPS_SHOWN_MAX:
        texts[-1] = f"{len(groups) - GROUPS_SHOWN_MAX + 1:,} more"
    return f"{len(groups):,} groups of nodes ({'; '.join(texts)})"


RULE = Rule(
    cause="partial-mesh",
    order=45,
    searches=((SearchStage.GROUPS, search),),
    advice=(
        "Open {port} for {transports} between all members of the pool, in both directions. Members"
        " probe each other directly, so a route through a hub must carry that traffic too.",
        "If the groups must stay apart, they cannot share a gossip pool. Longer timeouts only make"
        " the flaps rarer.",
    ),
    check="try to connect from a node of one group to the gossip port of another",
    needs_two_views=True,
    is_probed=True,
)
