"""Each ID belongs to one name and one address, and each name and address to one ID.

This must be true across gossip, Raft, the catalog and the rings.
"""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import listed
from swimnomad.tools.diagnose.findings import Repair, RepairStep
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence, raft_evidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster, by_name
from swimnomad.tools.diagnose.state.model.node import Key, Layer, Node
from swimnomad.tools.diagnose.state.wording import NOTHING_LOST, named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    if not (cluster.observers or cluster.is_standalone):
        yield Unchecked("the member list")
    if moved := by_name(filter(_has_lost_its_address, cluster.running)):
        yield LostAddresses(cluster, moved)
    yield from (Clones(cluster, by_name(pair)) for pair in cluster.clones)
    for node in cluster.outsiders:
        if cluster.namesake_of(node):
            yield DuplicateName(cluster, [node])
    yield from (SharedRingId(cluster, owners) for owners in cluster.ring_rivals)
    if sharing := _sharing_an_address(cluster):
        yield SharedRingAddress(cluster, sharing)
    if cluster.leader is not None:
        yield from _check_records(cluster)


def _has_lost_its_address(node: Node) -> bool:
    """Return whether a node announces an address that its container does not have.

    Only an address in the container's own network counts.
    """
    announced, own = node.view.host, node.view.container_hosts
    is_nearby = any(host.split(".")[:2] == announced.split(".")[:2] for host in own)
    return is_nearby and announced not in own


def _sharing_an_address(cluster: Cluster) -> list[Node]:
    """Return the live members whose ring entries have the address of another one's entry."""
    owners: dict[tuple[str, str], set[Key]] = {}
    for node in (node for node in cluster.nodes.values() if node.is_up and node.member_name):
        for entry in (entry for entry in node.entries if not entry.is_unhealthy):
            owners.setdefault((entry.ring, entry.address), set()).add(node.key)
    return by_name(
        cluster.select({key for keys in owners.values() if len(keys) > 1 for key in keys})
    )


def _check_records(cluster: Cluster) -> Iterator[Result]:
    """Compare the nodes with the records that the leader keeps of them."""
    for node in (node for node in cluster.live_servers if node.raft.term is not None):
        seat = cluster.seats.get(node.key)
        if seat and (seat.address != node.raft_address or seat.id not in ("", node.id)):
            yield OutdatedPeer(cluster, [node])
    if not cluster.api.has_catalog:
        return
    if all(node.view.catalog is None for node in cluster.running):
        yield Unchecked("the catalog")
    if others := by_name(filter(_is_misregistered, cluster.nodes.values())):
        yield OutdatedCatalog(cluster, others)


def _is_misregistered(node: Node) -> bool:
    entry = node.registration
    if entry is None or not node.is_up:
        return False
    return entry.host != node.host or (bool(entry.id and node.id) and entry.id != node.id)


class LostAddresses(Violation):
    """Containers got new addresses while their agents kept running."""

    cause = "address-change"
    rank = Rank.DATA  # Until they restart, no other view can be trusted.
    is_modelled = False

    @property
    def scope(self) -> Sequence[Node]:
        return list(self.cluster.nodes.values())

    def summary(self) -> str:
        return subject(
            self.nodes,
            "announces an address that its container no longer has.",
            "announce addresses that their containers no longer have.",
        )

    def evidence(self) -> Evidence:
        for node in self.nodes:
            yield node.name, f"announces {node.view.host}; has {listed(node.view.container_hosts)}"

    def known_repairs(self) -> Iterator[Repair]:
        steps = []
        for node in self.nodes:
            steps += [RepairStep(node.name, "stop"), RepairStep(node.name, "start")]
        yield Repair("the containers keep their data in a restart", NOTHING_LOST, tuple(steps))

    def advice(self) -> Iterator[str]:
        yield "Then run this command again: Raft may still have the old addresses."


class Clones(Violation):
    """Two live nodes have one node ID."""

    cause = "name-conflict"
    rank = Rank.IDENTITY

    def summary(self) -> str:
        role = "in Raft" if self.nodes[0].is_server else "registered"
        return f"{named(self.nodes)} have the same node ID, so only one of them can be {role}."

    def evidence(self) -> Evidence:
        yield from ((node.name, f"has the ID {node.id} at {node.host}") for node in self.nodes)
        yield from raft_evidence(self.cluster)

    def advice(self) -> Iterator[str]:
        yield (
            "A copied disk or image is the usual cause. If the copy's configuration sets"
            " `node_id`, change that too."
        )


class DuplicateName(Violation):
    """A node cannot join, since a live member has its name."""

    cause = "isolated"
    rank = Rank.IDENTITY
    layer = Layer.GOSSIP

    def summary(self) -> str:
        (node,) = self.nodes
        member = self.cluster.namesake_of(node)
        assert member is not None
        return f"{node.name} at {node.host} cannot join, since {member.host} has the same name."


class SharedRingId(Violation):
    """Several live instances have written their addresses to one ring entry."""

    cause = "shared-ring-id"
    rank = Rank.IDENTITY
    layer = Layer.RING
    spans_readings = True

    def _ring_id(self) -> str:
        first, second, *_ = ({entry.id for entry in node.entries} for node in self.nodes)
        return min(first & second)

    def summary(self) -> str:
        return (
            f"The instances at {listed([node.host for node in self.nodes])} share the ring ID"
            f" {self._ring_id()}, and overwrite each other's entry."
        )

    def evidence(self) -> Evidence:
        return ((node.name, f"had {self._ring_id()} at {node.host}") for node in self.nodes)

    def advice(self) -> Iterator[str]:
        yield "Forgetting the entry does not help: both write it again."


class SharedRingAddress(Violation):
    """Several live instances have registered one address in a ring."""

    cause = "bad-advertise-address"
    rank = Rank.SYMPTOM

    @property
    def may_remain(self) -> bool:
        return True

    def summary(self) -> str:
        return (
            f"{named(self.nodes)} have one address in the ring, so their requests go to one place."
        )

    def evidence(self) -> Evidence:
        for node in self.nodes:
            yield node.name, f"gossips at {node.host}; is in the ring at {node.entries[0].address}"

    def advice(self) -> Iterator[str]:
        yield "Give each its own ring address (`instance_addr`), and restart them one at a time."


class OutdatedPeer(Violation):
    """The Raft configuration has another ID or address for a server than the server itself."""

    cause = "wrong-raft-id"
    rank = Rank.SYMPTOM

    def summary(self) -> str:
        (node,) = self.nodes
        seat = self.cluster.seats[node.key]
        if seat.address != node.raft_address:
            return f"{node.name} runs at {node.raft_address}, but is a Raft peer at {seat.address}."
        return f"{node.name} has the ID {node.id}, but is a Raft peer with the ID {seat.id}."

    def advice(self) -> Iterator[str]:
        yield "The leader corrects this within a minute, if it can. Otherwise its log says why."
        if self.cluster.voters == list(self.nodes):
            yield (
                "If it does not, add no server yet. Give this one its old address back, or stop it"
                " and write a peers.json with its own ID and its new address."
            )


class OutdatedCatalog(Violation):
    """Consul's catalog has a live member's name with another ID or address."""

    cause = "name-conflict"
    rank = Rank.SYMPTOM
    is_divisible = True

    def summary(self) -> str:
        return f"{subject(self.nodes, 'has', 'have')} another ID or address in the catalog."

    def evidence(self) -> Evidence:
        for node in self.nodes:
            entry = node.registration
            assert entry is not None
            yield (
                node.name,
                f"is {node.id} at {node.host}; registered as {entry.id} at {entry.host}",
            )

    def advice(self) -> Iterator[str]:
        yield (
            "A node that has lost its `node-id` file cannot register its services while the old"
            " entry reserves the name. Run `consul leave` on it, and start it again."
        )


IDENTITY = Invariant("identity", "no two records disagree about a name, ID or address", 5, _check)
