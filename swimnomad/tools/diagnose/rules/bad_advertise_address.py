"""A node advertises an address that its peers cannot reach.

It joins, because it opens that connection itself, but fails its first probes. Its address is of a
kind that is not routed, or in another network than all others.
"""

from collections.abc import Iterator
from itertools import islice

from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.directory import AddressKind, address_kind, network_of
from swimnomad.tools.diagnose.reasoning.events import between, grouped
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import explain_stated
from swimnomad.tools.diagnose.reasoning.symptoms import (
    MOST,
    SAME_PROBE,
    Sign,
    accusers,
    events_of,
    having,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import Trouble
from swimnomad.tools.diagnose.reasoning.wording import node_text, nodes_text

_OWN_HOST = (AddressKind.UNSPECIFIED, AddressKind.LOOPBACK)


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes that log that they have no usable address, or that advertise loopback.

    A peer that pings a loopback address receives its own ping, and logs it as unexpected.
    """
    yield from explain_stated(case, "bad-advertise-address", "There is no usable address on {node}")
    pings = case.open(MessageKind.UNEXPECTED_PING)
    echoes = (ping for ping in pings if address_kind(host_of(ping.address)) is AddressKind.LOOPBACK)
    for node, events in grouped(echoes, lambda ping: ping.subject).items():
        if AddressKind.LOOPBACK in map(address_kind, _hosts_of_others(case, node)):
            continue  # The whole cluster runs on one host.
        start, end = events[0].time, events[-1].time
        events += events_of(case.explain_node(node, start - case.gap, end + case.gap))
        known_hosts = case.logs.members.get(node, ())
        hosts = [host for host in known_hosts if address_kind(host) in _OWN_HOST]
        address = hosts[0] if hosts else "a loopback or unspecified address"
        summary = f"{node} advertises {address}, so its peers' pings never leave their own hosts"
        fit = Fit.CERTAIN if hosts else Fit.LIKELY
        fault = InferredFault(((start, None),), addresses=tuple(hosts))
        yield Explanation("bad-advertise-address", (node,), fit, summary, events, fault)


def search_unrouted(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes with unrouted addresses that a single writer suspects.

    This applies if all suspected nodes have such an address, and the writer does not. Without this
    search, the writer would be blamed, because it is the only node in all of the symptoms.
    """

    def kind_of(node: str) -> AddressKind | None:
        hosts = case.logs.members.get(node)
        return _unrouted_kind(hosts[-1]) if hosts else None

    suspicions = having(case.unexplained(), Sign.SUSPECT)
    writers, nodes = accusers(suspicions), targets(suspicions)
    if len(writers) != 1 or len(nodes) == 1 or kind_of(writers[0]):
        return
    kind, *others = set(map(kind_of, nodes))
    if kind and not others:
        start, end = suspicions[0].time, suspicions[-1].time
        period = start - case.reach, end + case.reach
        events = [symptom.event for node in nodes for symptom in case.explain_node(node, *period)]
        summary = (
            f"{node_text(case, writers[0])} got no acks from {nodes_text(case, nodes)}, which"
            f" advertise {kind} addresses; other hosts cannot reach those"
        )
        fault = InferredFault(((start, None),))
        rival = Alternative("inbound-blocked", tuple(writers))
        yield Explanation(RULE.cause, nodes, Fit.PLAUSIBLE, summary, events, fault, [rival])


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether peers probe the node at a wrong address."""
    case, node = trouble.case, trouble.node
    hosts = case.logs.members.get(node, ())
    if not hosts and _hears_only_by_asking(trouble):
        summary = (
            f"{trouble.name} and its peers suspect each other although push/pull over TCP works,"
            " so UDP is blocked or a node advertises the wrong address"
        )
        return Assessment(Fit.LIKELY, summary, InferredFault(trouble.periods), is_shown=False)
    if not hosts or trouble.is_hung or len(trouble.inbound(Sign.TCP_ONLY)) > 1:
        return None
    return _judge_address(trouble, hosts[-1])


def _judge_address(trouble: Trouble, host: str) -> Assessment | None:
    """Rate the advertised host by its kind, its network, and how soon its probes failed."""
    case, node = trouble.case, trouble.node
    others = _hosts_of_others(case, node)
    kind = _unrouted_kind(host)
    is_unspecified = kind is AddressKind.UNSPECIFIED
    all_joins = case.about(node, MessageKind.JOINED)
    # Stop at the first match: a node that flaps for a week has thousands of joins.
    joins = list(islice((join for join in all_joins if host_of(join.address) == host), 1))
    # With a working address, the node would have passed some probes first.
    if joins and joins[0].time < trouble.start - trouble.first_probe_wait and not is_unspecified:
        return None
    is_immediate = bool(joins) and joins[0].time <= trouble.start + case.slack
    fault = InferredFault(((trouble.start, None),), addresses=(host,))
    is_unusual = kind and list(map(address_kind, others)).count(kind) < MOST * len(others)
    if is_unspecified or is_unusual:
        article = "an" if is_unspecified else "a"
        summary = (
            f"{trouble.name} advertises {host}, {article} {kind} address that peers cannot reach"
        )
        fit = Fit.CERTAIN if is_immediate or is_unspecified else Fit.LIKELY
        return Assessment(fit, summary, fault, joins)
    if not is_immediate:
        return None
    summary = f"{trouble.name} advertises {host}, and has failed its probes since it joined"
    networks = set(map(network_of, others))
    is_odd = (kind and not others) or (len(networks) == 1 and network_of(host) not in networks)
    if is_odd:
        return Assessment(Fit.LIKELY, summary, fault, joins)
    may_run = trouble.log is None or trouble.outbound(Sign.TCP_ONLY)
    return Assessment(Fit.POSSIBLE, summary, fault, joins) if may_run else None


def _hears_only_by_asking(trouble: Trouble) -> bool:
    """Return whether the node's probes fail, and it learns of suspicions only in push/pulls."""
    refutations = trouble.inbound(Sign.REFUTED)
    if not refutations or not trouble.outbound(Sign.SUSPECT):
        return False
    syncs = trouble.case.of_kind(MessageKind.PUSH_PULL)
    recent = (between(syncs, claim.time - SAME_PROBE, claim.time) for claim in refutations)
    return all(any(sync.writer == trouble.node for sync in window) for window in recent)


def _hosts_of_others(case: PoolCase, node: str) -> list[str]:
    return [hosts[-1] for name, hosts in case.logs.members.items() if name != node and hosts]


def _unrouted_kind(host: str) -> AddressKind | None:
    kind = address_kind(host)
    return None if kind is AddressKind.ROUTED else kind


RULE = Rule(
    cause="bad-advertise-address",
    order=10,
    searches=((SearchStage.MESSAGES, search), (SearchStage.MESSAGES, search_unrouted)),
    judge=judge,
    advice=(
        "On {node}, set {advertise} to an address that every peer can reach. In a pod, that is the"
        " pod's IP address. In a container on a bridge network, it is usually the host's address,"
        " with {port} published for {transports}.",
    ),
    is_probed=True,
    check="compare the address of {node} in {members} with the addresses of its host",
)
