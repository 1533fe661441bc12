"""All nodes have the same rings, and enough of the ingesters are healthy to accept a write."""

import re
from collections.abc import Iterator, Sequence

from swimnomad.base.prose import abbreviated, natural_order, plural
from swimnomad.products.state.views import LIVE_STORE_RING, Partition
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
from swimnomad.tools.diagnose.state.model.cluster import (
    DEFAULT_REPLICATION_FACTOR,
    Cluster,
    by_name,
)
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.wording import by_number, named, subject

_PASS_INGESTER = "pass the address of an ingester too"
_REPLICA_SUFFIX = re.compile(r"(?:-[0-9a-z]{8,10}-[0-9a-z]{5}|-?\d{1,6})$")


def _check(cluster: Cluster) -> Iterator[Result]:
    if all(node.view.ring_entries is None for node in cluster.running):
        if cluster.is_standalone:
            yield BlindSpot("a ring, since this process serves no status page of one")
        else:
            yield Unchecked("a ring's status page", remedy=_PASS_INGESTER)
        return
    if strangers := cluster.ring_strangers:
        yield DifferentRings(cluster, strangers)
    owners = by_name(node for node in cluster.nodes.values() if node.has_unhealthy_entry)
    if dead := [node for node in owners if not node.is_up]:
        yield StaleEntries(cluster, dead)
    if alive := [node for node in owners if node.is_up]:
        yield MissedHeartbeats(cluster, alive)
    yield from _check_partitions(cluster)
    yield from () if writes_to_kafka(cluster) else _check_replicas(cluster)
    if unregistered := _unregistered(cluster):
        remedy = "members with similar names have one, so two instances may share an ID"
        yield Unchecked("a ring entry", unregistered, remedy, may_resolve=True)
    isolate = cluster.product.hints.isolate
    yield BlindSpot(f"whether two installations have merged ({isolate[:1].lower()}{isolate[1:]})")


def writes_to_kafka(cluster: Cluster) -> bool:
    """Return whether writes go to partitions, so that no replication factor applies."""
    has_partitions = any(node.view.partitions is not None for node in cluster.running)
    return LIVE_STORE_RING in cluster.rings or (has_partitions and not cluster.replication_factor)


def _check_partitions(cluster: Cluster) -> Iterator[Result]:
    partitions = _partitions(cluster)
    if partitions is None:
        if writes_to_kafka(cluster):
            yield BlindSpot("the partition ring, whose status page no node serves")
    elif not any(partition.is_active for partition in partitions):
        yield NoActivePartition(cluster, ())
    elif _unconsumed(cluster):
        owners = {owner for partition in _unconsumed(cluster) for owner in partition.owners}
        nodes = (node for node in cluster.nodes.values() if node.name in owners)
        yield UnconsumedPartitions(cluster, by_name(nodes))


def _partitions(cluster: Cluster) -> Sequence[Partition] | None:
    """Return the partition ring of the most trusted node that serves it."""
    rings = (node.view.partitions for node in (*cluster.core, *cluster.running))
    return next((ring for ring in rings if ring is not None), None)


def _unconsumed(cluster: Cluster) -> list[Partition]:
    """Return the active partitions that have no owner with a healthy ring entry."""
    entries = (entry for node in cluster.nodes.values() for entry in node.entries)
    healthy = {entry.id for entry in entries if not entry.is_unhealthy}
    active = (partition for partition in _partitions(cluster) or () if partition.is_active)
    return [partition for partition in active if healthy.isdisjoint(partition.owners)]


def _check_replicas(cluster: Cluster) -> Iterator[Result]:
    factor = cluster.replication_factor
    if cluster.rings and not cluster.ingesters:
        yield Unchecked("the ingesters' ring", remedy=_PASS_INGESTER)
    elif factor and len(_usable(cluster)) < factor:
        yield TooFewReplicas(cluster, ())
    elif factor is None or (not factor and len(_usable(cluster)) < DEFAULT_REPLICATION_FACTOR):
        yield Unchecked("the replication factor")
    elif not factor:
        yield BlindSpot("the replication factor (the default of 3 was assumed)")


def _usable(cluster: Cluster) -> list[Node]:
    """Return the ingesters to which the core can write."""
    apart = {node.key for node in (*cluster.outsiders, *cluster.ring_strangers)}
    candidates = (node for node in cluster.ingesters if node.key not in apart)
    return [node for node in candidates if not node.has_unhealthy_entry]


def _unregistered(cluster: Cluster) -> list[Node]:
    """Return the members that should have a ring entry, but have none.

    A member should have one if its name differs only in the replica suffix from one that does.
    """
    live = (node for node in cluster.nodes.values() if node.is_up)
    members = [node for node in live if node.member_name or not node.view.uses_gossip]
    kinds = {_REPLICA_SUFFIX.sub("", node.name) for node in members if node.entries}
    others = (node for node in members if not node.entries)
    return by_name(node for node in others if _REPLICA_SUFFIX.sub("", node.name) in kinds)


class DifferentRings(Violation):
    """Members of one gossip pool have other ring entries than the majority."""

    cause = "split-ring"
    rank = Rank.REPLICATION
    layer = Layer.RING

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def summary(self) -> str:
        return f"{subject(self.nodes, 'has', 'have')} other ring entries than the other members."

    def evidence(self) -> Evidence:
        for node in (*self.nodes, *self.cluster.core):
            for ring, ids in node.rings.items():
                yield node.name, f"{ring} has {abbreviated(sorted(ids, key=natural_order))}"

    def advice(self) -> Iterator[str]:
        yield "If their settings agree, updates are being lost. Their logs may say why."


class StaleEntries(Violation):
    """A ring has instances that are neither healthy nor members."""

    cause = "stale-ring-entry"
    rank = Rank.PROCESS

    def _has_left(self) -> bool:
        return all(entry.is_leaving for node in self.nodes for entry in node.entries)

    def summary(self) -> str:
        state = "was shut down cleanly" if len(self.nodes) == 1 else "were shut down cleanly"
        return (
            f"The ring still has {plural(len(self.nodes), 'instance')} that"
            f" {state if self._has_left() else 'stopped sending heartbeats'}: {named(self.nodes)}."
        )

    def evidence(self) -> Evidence:
        for node in self.nodes[:EVIDENCE_MAX]:
            for entry in (entry for entry in node.entries if entry.is_unhealthy):
                age = "" if entry.age is None else f"; last heartbeat {entry.age:,.0f} s ago"
                yield node.name, f"is unhealthy in {entry.ring} at {entry.address}{age}"

    def advice(self) -> Iterator[str]:
        if self._has_left():
            yield "If this is a rollout, wait: a restarted instance takes over its entry."
            return
        yield (
            "The API cannot tell a killed instance from one that is cut off by the network. Check"
            " that it is not running before you forget it."
        )
        yield "Restarting the others does not help, and isolates any whose join addresses are dead."


class MissedHeartbeats(StaleEntries):
    """A ring has instances that are live members, but unhealthy."""

    rank = Rank.REPLICATION
    layer = Layer.RING

    def summary(self) -> str:
        return f"The ring has unhealthy instances that still gossip: {named(self.nodes)}."

    def advice(self) -> Iterator[str]:
        yield "Read their logs. Do not forget the entry of a running instance."


class TooFewReplicas(Violation):
    """There are fewer usable ingesters than the replication factor."""

    cause = "too-few-replicas"
    rank = Rank.SIZE
    layer = Layer.SIZE

    @property
    def may_remain(self) -> bool:
        return True

    @property
    def scope(self) -> Sequence[Node]:
        usable = _usable(self.cluster)
        others = [node for node in self.cluster.ingesters if node not in usable]
        return others or [node for node in self.cluster.running if node.replication_factor]

    @property
    def is_outage(self) -> bool:
        return len(_usable(self.cluster)) <= (self.cluster.replication_factor or 0) // 2

    def summary(self) -> str:
        effect = "Every write fails" if self.is_outage else "Writes get too few copies"
        return (
            f"{effect}: the ring has {plural(len(_usable(self.cluster)), 'healthy ingester')}, and"
            f" the replication factor is {self.cluster.replication_factor}."
        )

    def evidence(self) -> Evidence:
        for node in self.cluster.running:
            if node.replication_factor:
                yield node.name, f"has the replication factor {node.replication_factor}"

    def advice(self) -> Iterator[str]:
        yield "If more ingesters should run, start them. If they do run, pass their addresses too."


class UnconsumedPartitions(Violation):
    """Writes go to partitions that no healthy instance reads."""

    cause = "unconsumed-partition"
    rank = Rank.SYMPTOM

    @property
    def may_remain(self) -> bool:
        return True  # Forgetting an instance does not deactivate its partition.

    def summary(self) -> str:
        numbers = [str(partition.id) for partition in _unconsumed(self.cluster)]
        partitions = f"{by_number(numbers, 'partition', 'partitions')} {abbreviated(numbers)}"
        return f"No healthy instance consumes the active {partitions}."

    def evidence(self) -> Evidence:
        for partition in _unconsumed(self.cluster)[:EVIDENCE_MAX]:
            owners = abbreviated(partition.owners or ["no owner"])
            yield f"partition {partition.id}", f"is active, and has {owners}"

    def advice(self) -> Iterator[str]:
        yield (
            "Queries miss the recent data of such a partition. Start its owner or, if that was"
            " removed on purpose, deactivate the partition on the partition ring's status page."
        )


class NoActivePartition(Violation):
    """The partition ring has no partition that takes writes."""

    cause = "unconsumed-partition"
    rank = Rank.SYMPTOM

    @property
    def is_outage(self) -> bool:
        return writes_to_kafka(self.cluster)

    @property
    def may_remain(self) -> bool:
        return True

    def summary(self) -> str:
        return "The partition ring has no active partition, so nothing is written to Kafka."

    def evidence(self) -> Evidence:
        for node in self.cluster.running:
            if (partitions := node.view.partitions) is not None:
                yield node.name, f"lists {plural(len(partitions), 'partition')}, none active"

    def advice(self) -> Iterator[str]:
        yield "A partition becomes active once its owner has started. Read the owners' logs."


RINGS = Invariant(
    "rings",
    "all nodes have the same healthy rings",
    8,
    _check,
    lambda product: product.dskit,
)
