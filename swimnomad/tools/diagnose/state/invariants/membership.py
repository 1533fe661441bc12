"""Every two nodes that were read list each other as alive, and no member has failed."""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import abbreviated, listed
from swimnomad.tools.diagnose.findings import EVIDENCE_MAX, Confidence
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    BlindSpot,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster, are_apart, by_name
from swimnomad.tools.diagnose.state.model.node import Layer, Node, Process, names_of
from swimnomad.tools.diagnose.state.wording import by_number, named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    yield from _check_lists(cluster)
    yield from _check_outsiders(cluster)
    if cluster.product.has_raft and len(cluster.core) > 1:
        yield from _check_reception(cluster)
    if cluster.product.has_raft and cluster.core and not cluster.live_servers:
        yield NoServers(cluster, cluster.core)
    if failed := _failed(cluster):
        yield FailedMembers(cluster, failed)
    yield from _check_clients(cluster)


def _check_lists(cluster: Cluster) -> Iterator[Result]:
    """Report each gossiping node whose member list was not read as unchecked.

    A client that all servers list as alive is reported only as a blind spot.
    """
    members = (n for n in cluster.running if n.known_servers is None and n.view.uses_gossip)
    unread = [n for n in members if n.sees is None and n.key not in cluster.vouched_clients]
    if unread or not (cluster.observers or cluster.is_standalone):
        yield Unchecked("the member list", unread)
    if clients := by_name(cluster.vouched_clients.values()):
        yield BlindSpot(f"the member list of {named(clients)} (alive for all servers, but unread)")


def _check_outsiders(cluster: Cluster) -> Iterator[Violation]:
    groups: list[list[Node]] = []
    for node in cluster.outsiders:
        strangers = [other for other in cluster.core if are_apart(node, other)]
        if not strangers:
            yield Deaf(cluster, [node])
        elif len(strangers) < len(cluster.core) and all(map(node.misses, strangers)):
            yield BrokenLink(cluster, by_name([node, *strangers]))
        elif group := next((one for one in groups if not are_apart(node, one[0])), None):
            group.append(node)
        else:
            groups.append([node])
    yield from (CutOff(cluster, group) for group in groups)


def _check_reception(cluster: Cluster) -> Iterator[Result]:
    """Require proof of incoming packets. A node that only sends is listed as alive at times."""
    unproved = [node for node in cluster.core if node.receives_gossip is None]
    if measured := [node for node in unproved if node.view.has_gossip_metrics]:
        remedy = "a new member has none for up to 20 s"
        yield Unchecked("incoming gossip in the metrics", measured, remedy, may_resolve=True)
    elif unproved:
        yield BlindSpot("whether a member without gossip metrics flaps between the readings")


def _failed(cluster: Cluster) -> list[Node]:
    """Return the members that the core's servers list as failed, and that do not respond."""
    judges = [node for node in cluster.core if node.is_server] or cluster.core
    lists = (judge.sees or {} for judge in judges)
    keys = {key for sees in lists for key, status in sees.items() if status == "failed"}
    return by_name(node for node in cluster.select(keys) if node.process is not Process.RUNNING)


def _check_clients(cluster: Cluster) -> Iterator[Violation]:
    """Check Nomad's clients, which send heartbeats instead of gossiping."""
    for node in cluster.running:
        if node.known_servers is None or node.is_down is False:
            continue
        if not cluster.has_server_for(node):
            yield StaleServerList(cluster, [node])
        elif node.is_down:
            yield BlockedClient(cluster, [node])
    silent = (node for node in cluster.nodes.values() if node.may_return)
    if down := by_name(node for node in silent if node.is_down):
        yield DownClients(cluster, down)


class CutOff(Violation):
    """Running nodes do not gossip with the quorum's side."""

    cause = "isolated"
    rank = Rank.GOSSIP
    layer = Layer.GOSSIP

    def summary(self) -> str:
        core, nodes = self.cluster.core, self.nodes
        others = abbreviated(names_of(by_name(core)), 4)
        if not nodes[0].sees:
            return f"{subject(nodes, 'has', 'have')} clustering turned off, unlike {others}."
        if not any(node.misses(other) for node in nodes for other in core):
            lists = subject(nodes, "lists its peers, but is", "list their peers, but are")
            return f"{lists} not alive for {others}."
        runs = subject(nodes, "is running, but does", "are running, but do")
        return f"{runs} not gossip with {others}."

    def advice(self) -> Iterator[str]:
        node, product = self.nodes[0], self.cluster.product
        if product.hints.rejoin:
            yield f"{product.hints.rejoin}, so that a partition heals by itself."
        if node.entries:
            yield "Do not forget the ring entry of a running instance: that only hides it."
        if product.has_raft and not node.view.join:
            yield f"Set {product.hints.join} on {node.name}, so that it joins after every restart."
        elif node.missing_joins and node.missing_joins == node.view.join:
            joins = abbreviated(node.view.join)
            yield f"Check {product.hints.join} on {node.name}, which has {joins}."
        yield "The API does not show why they are apart. Run `swimnomad diagnose` on their logs."


class Deaf(CutOff):
    """A member is listed as alive, but receives no packets."""

    @property
    def confidence(self) -> Confidence:
        return "medium"  # The metrics are up to 20 s old.

    def summary(self) -> str:
        return f"{named(self.nodes)} sends gossip but receives none, so it will flap."


class BrokenLink(CutOff):
    """Some nodes gossip with the rest of the core, but not with each other."""

    def summary(self) -> str:
        if len(self.nodes) == 2:
            return (
                f"{named(self.nodes)} do not reach each other, although both reach other members."
            )
        outside = list(filter(self.cluster.is_outside, self.nodes))
        others = named(node for node in self.nodes if node not in outside)
        return f"{named(outside)} does not gossip with {others}, although it reaches other members."


class NoServers(Violation):
    """The nodes that were read are clients, and know no live server."""

    cause = "isolated"
    rank = Rank.QUORUM

    @property
    def scope(self) -> Sequence[Node]:
        return [*self.nodes, *self.cluster.servers]

    def summary(self) -> str:
        return f"{subject(self.nodes, 'knows', 'know')} no live server."

    def advice(self) -> Iterator[str]:
        hints = self.cluster.product.hints
        yield f"If the servers run, put them into {hints.join}, and allow TCP and UDP {hints.port}."
        yield "Pass the address of a server too, to compare the two views."


class FailedMembers(Violation):
    """Members have failed, and are still listed."""

    cause = "failed-members"
    rank = Rank.REMAINS
    is_divisible = True

    def summary(self) -> str:
        failed = subject(self.nodes, "has failed, and is", "have failed, and are")
        return f"{failed} still listed."

    def evidence(self) -> Evidence:
        for node in self.nodes[:EVIDENCE_MAX]:
            judge = next(one for one in self.cluster.core if one.status_of(node) == "failed")
            yield judge.name, f"lists {node.name} as failed at {node.host}"

    def advice(self) -> Iterator[str]:
        yield "The API cannot tell a stopped member from one that is cut off by the network."


class DownClients(Violation):
    """Nomad clients miss their heartbeats, and do not respond."""

    cause = "failed-members"
    rank = Rank.REMAINS
    is_divisible = True

    def summary(self) -> str:
        clients = by_number(self.nodes, "client", "clients")
        return f"The {clients} {subject(self.nodes, 'is', 'are')} listed as down."

    def evidence(self) -> Evidence:
        return ((node.name, f"listed as down at {node.host}") for node in self.nodes)

    def advice(self) -> Iterator[str]:
        yield "The API cannot tell a stopped client from one that is cut off by the network."
        yield "A client that is gone for good needs nothing: garbage collection removes it."


class BlockedClient(Violation):
    """A Nomad client knows a running server, but is down for the leader."""

    cause = "rpc-failure"
    rank = Rank.GOSSIP
    layer = Layer.HEARTBEAT

    def summary(self) -> str:
        client = named(self.nodes)
        return f"The client {client} is running, but its heartbeats do not reach the servers."

    def evidence(self) -> Evidence:
        for node in self.nodes:
            yield node.name, f"knows {listed(node.known_servers or ['no server'])}"

    def advice(self) -> Iterator[str]:
        yield f"If the port is open, compare {self.cluster.product.hints.tls}, and read its log."


class StaleServerList(BlockedClient):
    """A Nomad client knows no server that is up."""

    cause = "stale-server-list"

    def summary(self) -> str:
        if not self.cluster.live_servers:
            return f"No server of the client {named(self.nodes)} could be read."
        return f"The client {named(self.nodes)} knows none of the running servers."

    def advice(self) -> Iterator[str]:
        if not self.cluster.live_servers:
            yield "Pass the address of a running server too."
        yield f"Correct `client.servers` on {named(self.nodes)}, which it uses after each restart."


MEMBERSHIP = Invariant("membership", "all nodes that were read list each other as alive", 4, _check)
