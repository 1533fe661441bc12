"""What was declared exists: given addresses, `bootstrap_expect`, join lists, and replicas."""

from collections import Counter
from collections.abc import Iterator

from swimnomad.base.prose import abbreviated, plural
from swimnomad.clusters.state.namespace import NamespaceFacts, WorkloadFacts
from swimnomad.tools.diagnose.findings import Confidence
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence, raft_evidence, silence_of
from swimnomad.tools.diagnose.state.invariants.invariant import (
    NO_LEADER,
    BlindSpot,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster, alive_in
from swimnomad.tools.diagnose.state.model.folding import is_ip
from swimnomad.tools.diagnose.state.model.node import Layer, Node, Process
from swimnomad.tools.diagnose.state.wording import either, named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    yield from _check_addresses(cluster)
    yield from _check_servers(cluster) if cluster.product.has_raft else _check_members(cluster)
    if cluster.product.wan_profile is not None:
        yield from _check_wan(cluster)
    if cluster.objects is None:
        yield BlindSpot("a node of which no member has heard, unless you pass its address")
    elif _short_workloads(cluster.objects):
        yield MissingPods(cluster, ())


def _check_addresses(cluster: Cluster) -> Iterator[Result]:
    silent = [n for n in cluster.nodes.values() if n.view.url and n.process is not Process.RUNNING]
    # An unknown silent address may be a tunnel to a known member that is silent too.
    may_be_tunnel = any(node.member_name and not node.is_given for node in silent)
    for node in filter(_should_respond, silent):
        if node.key in cluster.vouched_clients:
            continue
        if node.is_up or not cluster.observers or (may_be_tunnel and not node.member_name):
            yield Unchecked("an answer", [node])
        elif node.may_return and node.key not in cluster.seats:
            yield Unresponsive(cluster, [node])


def _should_respond(node: Node) -> bool:
    return node.is_given or node.process is Process.HUNG


def _check_servers(cluster: Cluster) -> Iterator[Result]:
    if cluster.leader is None:
        yield NO_LEADER
    elif cluster.missing_servers:
        others = (node for node in cluster.servers if node.key not in cluster.seats)
        yield TooFewVoters(cluster, [node for node in others if node.may_return])
    elif not cluster.expected_servers and len(cluster.voters) == 1 and cluster.objects is None:
        yield Unchecked("the intended number of servers", remedy="set `bootstrap_expect`")


def _check_members(cluster: Cluster) -> Iterator[Result]:
    """Check a product without Raft. A single member is no proof of health."""
    if len(cluster.observers) != 1 or len(alive_in(node := cluster.observers[0])) > 1:
        return
    if node.missing_joins:
        yield Alone(cluster, [node])
        return
    # A name in the join list may lead to any number of nodes.
    knows_joins = bool(node.replication_factor) and all(map(is_ip, node.view.join))
    if not knows_joins and cluster.objects is None:
        remedy = "it is the only member; if there should be more, pass their addresses"
        yield Unchecked("the intended peers", [node], remedy)


def _check_wan(cluster: Cluster) -> Iterator[Result]:
    servers = [node for node in cluster.running if node.view.raft is not None]
    if unread := list(filter(_lacks_wan_data, servers)):
        yield Unchecked("the WAN pool", unread)
    # A server that sees one other datacenter passes, because the other addresses may be obsolete.
    alone = [node for node in servers if node.view.wan_members and not node.sees_other_pool]
    if unjoined := [node for node in alone if node.missing_wan_joins]:
        yield WanNotJoined(cluster, unjoined)
    elif unsure := [node for node in alone if not all(map(is_ip, node.view.wan_join or ()))]:
        remedy = "it lists no other datacenter, so check `retry_join_wan`"
        yield Unchecked("the hosts in the WAN join list", unsure, remedy)


def _lacks_wan_data(node: Node) -> bool:
    return node.view.wan_join is None or (bool(node.view.wan_join) and not node.view.wan_members)


def _short_workloads(objects: NamespaceFacts) -> list[tuple[WorkloadFacts, int]]:
    """Return the workloads that lack pods, each with the number that it has."""
    counts = Counter(pod.workload for pod in objects.pods)
    pairs = ((workload, counts[workload.resource]) for workload in objects.workloads)
    return [(workload, count) for workload, count in pairs if count < (workload.replicas or 0)]


class Unresponsive(Violation):
    """A node whose address was given, or that hangs, is not part of the cluster."""

    cause = "unresponsive"
    rank = Rank.SYMPTOM

    def summary(self) -> str:
        (node,) = self.nodes
        state = "hangs" if node.process is Process.HUNG else "does not respond"
        return f"{node.name} {state}, and is not a live member."

    def evidence(self) -> Evidence:
        return ((node.name, silence_of(self.cluster, node)) for node in self.nodes)

    def advice(self) -> Iterator[str]:
        yield f"If {named(self.nodes)} was removed on purpose, do not pass its address."


class TooFewVoters(Violation):
    """There are fewer servers than `bootstrap_expect`. The nodes are the former servers."""

    cause = "too-few-voters"
    rank = Rank.SIZE
    is_divisible = True

    @property
    def may_remain(self) -> bool:
        return True

    def summary(self) -> str:
        cluster = self.cluster
        spare = len(cluster.voters) - cluster.quorum
        tolerated = plural(spare, "failure") if spare else "no failure"
        text = (
            f"The cluster has only {len(cluster.voters)} of the {cluster.expected_servers} voters"
            f" in `bootstrap_expect`, and tolerates {tolerated}"
        )
        if hung := [node for node in self.nodes if node.process is Process.HUNG]:
            return f"{text}: {subject(hung, 'hangs', 'hang')}."
        return (
            f"{text}: {subject(self.nodes, 'does', 'do')} not respond."
            if self.nodes
            else f"{text}."
        )

    def evidence(self) -> Evidence:
        yield from ((node.name, silence_of(self.cluster, node)) for node in self.nodes)
        yield from raft_evidence(self.cluster)

    def advice(self) -> Iterator[str]:
        if self.nodes:
            yield (
                "If a server exits at every start, read its log. If its data is damaged, move its"
                " data directory away: the leader sends it a new copy."
            )
            yield "Never start a server with its old data if a peers.json has left it out."
        if foreign := [member.name for member in self.cluster.foreign_servers]:
            yield (
                f"If {either(sorted(set(foreign))[:10])} should be in {self.cluster.pool}, correct"
                " its `region` or `datacenter`, and restart it."
            )
        yield "If the cluster is smaller on purpose, lower `bootstrap_expect`."


class Alone(Violation):
    """The only member is configured to join others."""

    cause = "isolated"
    rank = Rank.GOSSIP
    layer = Layer.GOSSIP

    def summary(self) -> str:
        (node,) = self.nodes
        joins = abbreviated(node.missing_joins)
        return f"{node.name} is the only member, although it should join {joins}."

    def advice(self) -> Iterator[str]:
        yield "Pass the address of every node: the others may be running, each on its own."


class WanNotJoined(Violation):
    """Consul servers are configured to join other datacenters, and list none."""

    cause = "wan-not-joined"
    rank = Rank.SYMPTOM
    is_divisible = True
    layer = Layer.WAN

    def summary(self) -> str:
        joins = abbreviated(self.nodes[0].missing_wan_joins)
        return f"{subject(self.nodes, 'has', 'have')} not joined another datacenter at {joins}."

    def evidence(self) -> Evidence:
        for node in self.nodes:
            names = [member.name for member in node.view.wan_members or ()]
            yield node.name, f"its WAN pool has {abbreviated(names)}"

    def advice(self) -> Iterator[str]:
        yield "If that datacenter no longer exists, remove it from `retry_join_wan`."


class MissingPods(Violation):
    """A workload has fewer pods than it asks for."""

    cause = "missing-pods"
    rank = Rank.SYMPTOM

    @property
    def may_remain(self) -> bool:
        return True

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def _counts(self) -> list[tuple[str, str]]:
        assert self.cluster.objects is not None
        return [
            (workload.resource, f"has {count} of its {workload.replicas} pods")
            for workload, count in _short_workloads(self.cluster.objects)
        ]

    def summary(self) -> str:
        return f"{abbreviated([' '.join(pair) for pair in self._counts()])}."

    def evidence(self) -> Evidence:
        return iter(self._counts())

    def advice(self) -> Iterator[str]:
        yield "A rollout looks the same for a moment. Otherwise the workload's events say why."


DECLARATION = Invariant("declaration", "the nodes that were declared exist", 6, _check)
