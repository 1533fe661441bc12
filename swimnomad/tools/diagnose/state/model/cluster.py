"""The model of one datacenter, region or gossip pool, and the questions that it answers."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import combinations
from urllib.parse import urlsplit

from swimnomad.base.prose import natural_order
from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts
from swimnomad.products.product import Product
from swimnomad.products.state.api import StateApi
from swimnomad.products.state.views import Member, Peer
from swimnomad.tools.diagnose.state.model.node import CONTACT_MAX, Key, Node, Process, keys_of
from swimnomad.tools.diagnose.state.model.rollout import Rollout
from swimnomad.tools.diagnose.state.model.seats import assign_seats, match_rank

DEFAULT_REPLICATION_FACTOR = 3


@dataclass(frozen=True)
class Cluster:
    """All nodes that should form one cluster, even if they do not.

    Attributes:
        pool: The datacenter or region.
        time: The Unix time of the last reading.
        duration: Seconds since the first reading.
        terms: The leader's address and term in each reading; None where it had no leader.
        foreign_servers: The live servers of other regions in the member lists.
        objects: What Kubernetes says, if the cluster runs there.
        kept: The side whose leader and configuration count; initially the largest side.
        is_new: Whether a plan assumes that no earlier data exists.
        witnesses: The nodes that may have the last leader's writes, even if a plan stops them.
        dropped: The servers whose writes may have been lost in the course of a plan.
        emptied: The servers that a plan has emptied, which no longer have the log that was read.
        rollout: The state of the pods, in a plan that changes their templates.
    """

    product: Product
    nodes: Mapping[Key, Node]
    pool: str = ""
    time: float = 0.0
    duration: float = 0.0
    terms: tuple[tuple[str, int] | None, ...] = ()
    foreign_servers: tuple[Member, ...] = ()
    objects: NamespaceFacts | None = None
    kept: int = 0
    is_new: bool = False
    witnesses: frozenset[Key] = frozenset()
    dropped: frozenset[Key] = frozenset()
    emptied: frozenset[Key] = frozenset()
    rollout: Rollout | None = None

    @property
    def api(self) -> StateApi:
        """The product's API."""
        assert self.product.api is not None
        return self.product.api

    def with_nodes(self, nodes: Iterable[Node]) -> Cluster:
        """Return a model in which these nodes are added or replaced."""
        return replace(self, nodes={**self.nodes, **{node.key: node for node in nodes}})

    def select(self, keys: Iterable[Key]) -> list[Node]:
        """Return the nodes with these keys."""
        return [self.nodes[key] for key in keys]

    @cached_property
    def running(self) -> list[Node]:
        """The nodes that respond."""
        return by_name(node for node in self.nodes.values() if node.process is Process.RUNNING)

    @cached_property
    def _live_by_address(self) -> dict[str, Node]:
        # A node that a plan has stopped keeps its address.
        live = (node for node in self.nodes.values() if node.is_up or node.view.has_answered)
        return {address: node for node in live for address in node.listen_addresses}

    @cached_property
    def hung_strangers(self) -> list[Node]:
        """The hung nodes that are in no member list and not in the Raft configuration."""
        hung = (node for node in self.nodes.values() if node.process is Process.HUNG)
        return by_name(node for node in hung if not (node.member_name or node.key in self.seats))

    def successor_of(self, node: Node) -> Node | None:
        """Return the node that has taken over the address of a node that is down."""
        if node.is_up or node.view.has_answered:
            return None
        return next(filter(None, map(self._live_by_address.get, node.listen_addresses)), None)

    def pod_of(self, node: Node) -> PodFacts | None:
        """Return the pod in which a node runs, if it has one."""
        pods = (pod for pod in (self.objects.pods if self.objects else ()) if _fit(node, pod))
        return max(pods, key=lambda pod: _fit(node, pod), default=None)

    def node_in(self, pod: PodFacts) -> Node | None:
        """Return the node that runs in a pod, if any record names it."""
        nodes = (node for node in self.nodes.values() if _fit(node, pod))
        return max(nodes, key=lambda node: _fit(node, pod), default=None)

    # --- Raft -------------------------------------------------------------------------------------

    @cached_property
    def servers(self) -> list[Node]:
        """The servers of all sides, in any state."""
        return by_name(node for node in self.nodes.values() if node.is_server)

    @cached_property
    def live_servers(self) -> list[Node]:
        """The servers of the kept side that are up."""
        return [node for node in self.servers if node.is_up and node.side == self.kept]

    @cached_property
    def reference(self) -> Node | None:
        """The node whose Raft configuration counts: the leader, or that with the newest log."""
        known = (node for node in self.nodes.values() if node.raft.peers is not None)
        return max((node for node in known if node.side == self.kept), key=authority, default=None)

    @cached_property
    def peers(self) -> tuple[Peer, ...]:
        """The Raft configuration."""
        return (self.reference and self.reference.raft.peers) or ()

    @cached_property
    def _by_peer(self) -> dict[str, list[Node]]:
        index: dict[str, list[Node]] = {}
        for node in self.nodes.values():
            for text in filter(None, (node.raft_address, node.id)):
                index.setdefault(text, []).append(node)
        return index

    def _candidates_for(self, peer: Peer) -> list[Node]:
        """Return the nodes that have an entry's address or ID, the best match first."""
        nodes = [*self._by_peer.get(peer.address, ()), *self._by_peer.get(peer.id, ())]
        return sorted(nodes, key=lambda node: match_rank(peer, node), reverse=True)

    def node_of(self, peer: Peer) -> Node | None:
        """Return the node behind an entry of a Raft configuration. Two entries may share one."""
        return next(iter(self._candidates_for(peer)), None)

    @cached_property
    def seats(self) -> dict[Key, Peer]:
        """The entry of each node in the Raft configuration."""
        return assign_seats({peer: self._candidates_for(peer) for peer in self.peers})

    @cached_property
    def voters(self) -> list[Node]:
        """The nodes that have a vote, in any state."""
        return by_name(self.nodes[key] for key, peer in self.seats.items() if peer.is_voter)

    @cached_property
    def double_voters(self) -> list[Node]:
        """The servers with data that have one voter's ID and another voter's address.

        Such a server answers its own request for the other's vote. So it can win an election with
        an outdated log, which from then on looks like the newest. Observed on Consul 1.7.3 and
        Nomad 1.11.3.
        """
        if self.product.checks_raft_recipient:
            return []
        ids = {peer.address: peer.id for peer in self.peers if peer.is_voter and peer.id}
        voters = (node for node in self.voters if node.may_have_data and node.id in ids.values())
        return [node for node in voters if ids.get(node.raft_address, node.id) != node.id]

    @property
    def quorum(self) -> int:
        """The number of votes that elect a leader."""
        return quorum_of(self.peers)

    @property
    def may_lack_voters(self) -> bool:
        """Whether the voters that refuse connections could be why there is no quorum."""
        return sum(node.view.contact != "silent" for node in self.voters) < self.quorum

    @cached_property
    def leader(self) -> Node | None:
        """The server that says it leads or, if it could not be read, that the others name."""
        named = self.reference.raft.leader if self.reference else None
        for node in self.live_servers:
            if node.raft.is_leader or (node.raft.term is None and node.raft_address == named):
                return node
        return None

    def follows(self, node: Node) -> bool:
        """Return whether a server leads, or hears from the leader in the leader's term."""
        leader, raft = self.leader, node.raft
        if leader is None or node.key == leader.key:
            return leader is not None
        is_recent = raft.last_contact is not None and raft.last_contact <= CONTACT_MAX
        is_same_term = leader.raft.term in (None, raft.term)
        return raft.leader == leader.raft_address and is_same_term and is_recent

    @cached_property
    def followers(self) -> list[Node]:
        """The live servers besides the leader whose Raft state is known, in sync or not."""
        known = (node for node in self.live_servers if node.raft.term is not None)
        return [node for node in known if node is not self.leader]

    @cached_property
    def stranded_followers(self) -> list[Node]:
        """The followers that gossip with the leader, but cannot forward requests to it."""
        leader = self.leader
        failing = (node for node in self.followers if node.raft.reaches_leader is False)
        # Consul looks for its leader among the live members.
        return [n for n in failing if leader and self.follows(n) and not are_apart(n, leader)]

    @property
    def is_leader_unreachable(self) -> bool:
        """Whether followers have tried to forward a request, and none has succeeded."""
        has_success = any(node.raft.reaches_leader for node in self.followers)
        return bool(self.stranded_followers) and not has_success

    @cached_property
    def unread_servers(self) -> list[Node]:
        """The servers that are up, but whose Raft state is unknown."""
        return [node for node in self.servers if node.is_up and node.raft.term is None]

    @cached_property
    def involved_servers(self) -> list[Node]:
        """The Raft peers and all other servers, except stopped ones that have left."""

        def is_involved(node: Node) -> bool:
            status = self.reference.status_of(node) if self.reference and self.peers else None
            return node.is_up or node.process is Process.HUNG or status != "left"

        others = (node for node in self.servers if node.key not in self.seats)
        return [*self.select(self.seats), *filter(is_involved, others)]

    def find_witnesses(self) -> frozenset[Key]:
        """Return the initial value of `witnesses` for a plan.

        These are the leader and its followers or, without a leader, all `involved_servers`.
        """
        nodes = filter(self.follows, self.live_servers) if self.leader else self.involved_servers
        return frozenset(keys_of(nodes))

    @cached_property
    def sides(self) -> dict[int, list[Node]]:
        """The servers that are up and have data, by their side."""
        sides: dict[int, list[Node]] = {}
        for node in self.servers:
            if node.is_up and node.may_have_data:
                sides.setdefault(node.side, []).append(node)
        return dict(sorted(sides.items()))

    @property
    def has_old_protocol(self) -> bool:
        """Whether a server speaks Raft protocol 2, which has neither IDs nor Autopilot's health."""
        return any(node.view.raft and node.view.raft.protocol < 3 for node in self.servers)

    @property
    def expected_servers(self) -> int:
        """The number of servers that `bootstrap_expect` declares; 0 if none sets it."""
        if self.reference is not None and self.peers and self.reference.bootstrap_expect:
            return self.reference.bootstrap_expect
        return max(self.bootstrap_settings, default=0)

    @property
    def bootstrap_settings(self) -> set[int]:
        """The values of `bootstrap_expect` on the live servers that are known to set it."""
        return {node.bootstrap_expect for node in self.live_servers if node.bootstrap_expect}

    @property
    def missing_servers(self) -> int:
        """By how many the peers and the other live servers fall short of `bootstrap_expect`."""
        present = {*self.seats, *keys_of(self.live_servers)}
        return max(self.expected_servers - len(present), 0)

    @cached_property
    def clones(self) -> list[tuple[Node, Node]]:
        """The pairs of live nodes that have the same node ID. The first node of a pair responds."""
        pairs = (
            (node, other)
            for node in self.running
            for other in self._by_peer.get(node.id, ())
            if other.is_up and other is not node
        )
        return [pair for pair in pairs if pair[0].key < pair[1].key]

    def has_server_for(self, client: Node) -> bool:
        """Return whether a Nomad client knows a server that is up."""
        known = client.known_servers or ()
        return any(node.rpc_address in known for node in self.live_servers)

    # --- gossip -----------------------------------------------------------------------------------

    @cached_property
    def observers(self) -> list[Node]:
        """The running nodes of the kept side whose member lists are known."""
        return [node for node in self.running if node.sees is not None and node.side == self.kept]

    @cached_property
    def core(self) -> list[Node]:
        """The observers on the quorum's side that all list each other, the most trusted first."""
        conflicts = {node.key: 0 for node in self.observers}
        for pair in combinations(self.observers, 2):
            # Only servers count against a server: there may be more clients on the other side.
            for node, other in (pair, pair[::-1]) if are_apart(*pair) else ():
                conflicts[node.key] += other.is_server or not node.is_server
        core: list[Node] = []
        for node in sorted(self.observers, key=lambda node: self._standing(node, conflicts)):
            is_deaf = node.receives_gossip is False or not node.sees
            if not core or not (is_deaf or any(are_apart(node, other) for other in core)):
                core.append(node)
        return core

    def _standing(self, node: Node, conflicts: Mapping[Key, int]) -> tuple[int, ...]:
        """Return a sort key that puts the nodes first whose member lists deserve most trust."""
        return (
            not node.is_server,
            node.receives_gossip is False,
            node.key not in self.seats,
            conflicts[node.key],
            # If others miss a node that lists them, that node can send but not receive.
            sum(other.misses(node) for other in self.observers),
            node is not self.leader,
            -len(alive_in(node)),
        )

    @cached_property
    def outsiders(self) -> list[Node]:
        """The observers that are cut off from the core, or from a part of it."""
        inside = {node.key for node in self.core}
        return [node for node in self.observers if node.key not in inside]

    @cached_property
    def vouched_clients(self) -> dict[Key, Node]:
        """The clients that could not be read, but that every server lists as alive.

        This is normal: a client's API often listens on loopback, or has a certificate from another
        CA. A client whose address the user has passed is left out, because it should respond.
        """
        judges = [node for node in self.observers if node.is_server]
        clients = (node for node in self.nodes.values() if node.view.url and not node.is_server)
        return {
            node.key: node
            for node in clients
            if node.sees is None and node.view.contact != "hung"
            if self.objects is not None or not node.is_given
            if judges and all(judge.status_of(node) == "alive" for judge in judges)
        }

    @property
    def is_standalone(self) -> bool:
        """Whether it is the only pod of its installation, and says that it does not gossip."""
        is_only_pod = self.objects is not None and len(self.objects.pods) == 1
        return is_only_pod and [node.view.uses_gossip for node in self.running] == [False]

    def is_outside(self, node: Node) -> bool:
        """Return whether a node is one of the outsiders."""
        return any(node.key == other.key for other in self.outsiders)

    def namesake_of(self, node: Node) -> Node | None:
        """Return the live member that has the name of a node outside the core."""
        if not (self.core and node.id):  # Without IDs, the products add a random suffix.
            return None
        members = self.select(alive_in(self.core[0]))
        return next((one for one in members if one.name == node.name and one is not node), None)

    # --- rings ------------------------------------------------------------------------------------

    @cached_property
    def ring_rivals(self) -> list[list[Node]]:
        """The groups of running nodes that claim the same ring entry, the likely original first."""
        owners: dict[tuple[str, str], list[Node]] = {}
        for node in self.nodes.values():
            # A killed member stays in the lists for a while, as after a restart at a new address.
            if node.process is Process.RUNNING or (node.is_up and not node.view.url):
                for entry in node.entries:
                    owners.setdefault((entry.ring, entry.id), []).append(node)
        groups = {
            frozenset(keys_of(nodes)): sorted(by_name(nodes), key=lambda node: node.name != name)
            for (_, name), nodes in owners.items()
            if len(nodes) > 1
        }
        return list(groups.values())

    @cached_property
    def rings(self) -> dict[str, frozenset[str]]:
        """For each ring, the set of instance IDs that is most common in the core."""
        nodes = self.running if self.is_standalone else self.core
        votes = Counter(ring for node in nodes for ring in node.rings.items())
        return dict(ring for ring, _ in reversed(votes.most_common()))

    @cached_property
    def ring_strangers(self) -> list[Node]:
        """The nodes that are not cut off, but have other instances in a ring than the majority."""
        loners = (node for node in self.running if self.core and not node.view.uses_gossip)
        nodes = (*self.core, *loners)
        return [node for node in nodes if not node.rings.items() <= self.rings.items()]

    @cached_property
    def ingesters(self) -> list[Node]:
        """The owners of entries in the ring that takes the writes."""
        nodes = self.nodes.values()
        return by_name(n for n in nodes if any(entry.is_ingester for entry in n.entries))

    @property
    def replication_factor(self) -> int | None:
        """The highest replication factor of a running node; 0 if none serves its configuration."""
        factors = (node.replication_factor for node in self.running)
        return max((factor for factor in factors if factor is not None), default=None)


def _fit(node: Node, pod: PodFacts) -> int:
    """Rate the evidence that a node runs in a pod: 2 if it was asked there, 1 for the same name."""
    if pod.address and pod.address == urlsplit(node.view.url).hostname:
        return 2
    return int(pod.name == node.name)


def authority(node: Node) -> tuple[object, ...]:
    """Return a sort key that is greatest for the node whose Raft state is the most recent."""
    raft = node.raft
    return bool(raft.peers), raft.is_leader, raft.last_log or (-1, -1), bool(raft.leader)


def quorum_of(peers: Sequence[Peer]) -> int:
    """Return the number of votes that elect a leader in a configuration."""
    return sum(peer.is_voter for peer in peers) // 2 + 1


def alive_in(observer: Node) -> set[Key]:
    """Return the nodes that are alive in a member list, which must have been read."""
    assert observer.sees is not None, "an unread list is not empty"
    return {key for key, status in observer.sees.items() if status == "alive"}


def are_apart(one: Node, other: Node) -> bool:
    """Return whether the member lists of two nodes show that they do not gossip with each other."""
    if (one.port and other.port) or one.sees is None or other.sees is None:
        return one.misses(other) or other.misses(one)
    # Behind a tunnel, dskit's pages do not show which member a node is.
    return one.misses(other) or other.misses(one) or alive_in(one).isdisjoint(alive_in(other))


def by_name(nodes: Iterable[Node]) -> list[Node]:
    """Sort nodes in the natural order of their names."""
    return sorted(nodes, key=lambda node: natural_order(node.name))
