"""All nodes have the same rings, and enough of the ingesters are healthy to accept a write."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from swimnomad.base.prose import abbreviated, natural_order, plural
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
from swimnomad.tools.diagnose.state.model.cluster import Cluster, by_name
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.wording import named, subject

DEFAULT_REPLICATION_FACTOR = 3
_PASS_INGESTER = "pass the address of an ingester too"
_REPLICA_SUFFIX = re.compile(r"(?:-[0-9a-z]{8,10}-[0-9a-z]{5}|-?\d{1,6})$")


def _check(cluster: Cluster) -> Iterator[Result]:
    if all(node.view.ring_entries is None for node in cluster.running):
        yield Unchecked("a ring's status page", remedy=_PASS_INGESTER)
        return
    if strangers := cluster.ring_strangers:
        yield DifferentRings(cluster, strangers)
    owners = by_name(node for node in cluster.nodes.values() if node.has_unhealthy_entry)
    if dead := [node for node in owners if not node.is_up]:
        yield StaleEntries(cluster, dead)
    if alive := [node for node in owners if node.is_up]:
        yield MissedHeartbeats(cluster, alive)
    yield from _check_replicas(cluster)
    if unregistered := _unregistered(cluster):
        remedy = "members with similar names have one, so two instances may share an ID"
        yield Unchecked("a ring entry", unregistered, remedy, may_resolve=True)
    isolate = cluster.product.hints.isolate
    yield BlindSpot(f"whether two installations have merged ({isolate[:1].lower()}{isolate[1:]})")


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
    """Return the members without a ring entry that are named like replicas of those with one."""
    members = [node for node in cluster.nodes.values() if node.is_up and node.member_name]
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


RINGS = Invariant(
    "rings",
    "all nodes have the same healthy rings, which accept writes",
    8,
    _check,
    lambda product: product.dskit,
)
