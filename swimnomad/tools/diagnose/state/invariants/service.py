"""Requests succeed through the clients and to other datacenters, and a ring accepts writes.

Lists that agree do not prove that. `leader.py` checks the requests through each server.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from swimnomad.base.prose import abbreviated, plural
from swimnomad.products.state.views import RingEntry
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    NO_LEADER,
    BlindSpot,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
)
from swimnomad.tools.diagnose.state.invariants.rings import writes_to_kafka
from swimnomad.tools.diagnose.state.model.cluster import (
    DEFAULT_REPLICATION_FACTOR,
    Cluster,
    by_name,
)
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.wording import named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    if not cluster.product.has_raft:
        yield from _check_writes(cluster)
    elif cluster.leader is None:
        yield NO_LEADER
    elif _has_faulty_server(cluster):  # A request may fail only because it went to that server.
        yield Unchecked("servers without a fault")
    else:
        if cluster.unread_servers:
            yield Unchecked("the Raft state", cluster.unread_servers)
        if untested := [node for node in cluster.followers if node.raft.reaches_leader is None]:
            yield Unchecked("the connection to the leader", untested)
        yield from _check_clients(cluster)
        yield from _check_other_pools(cluster)


def _has_faulty_server(cluster: Cluster) -> bool:
    if len(cluster.sides) > 1 or cluster.missing_servers or cluster.stranded_followers:
        return True
    are_up = all(node.is_up and not cluster.is_outside(node) for node in cluster.voters)
    return not (are_up and all(map(cluster.follows, cluster.followers)))


def _check_clients(cluster: Cluster) -> Iterator[Result]:
    clients = by_name(node for node in cluster.nodes.values() if node.is_up and not node.is_server)
    if failing := [node for node in clients if node.view.reaches_leader is False]:
        yield FailingClients(cluster, failing)
    entries = ((node, node.registration) for node in clients)
    if absent := [node for node, entry in entries if entry and entry.has_synced is False]:
        yield UnregisteredClients(cluster, absent)
    if untested := [node for node in clients if node.view.reaches_leader is None]:
        yield BlindSpot(f"requests through {named(untested)}")


def _check_other_pools(cluster: Cluster) -> Iterator[Result]:
    if _failing_pools(cluster):
        yield UnreachablePools(cluster, ())
    # An unused join address has a finding of its own, with a repair.
    if _unjoined_primary(cluster) and not any(node.missing_wan_joins for node in cluster.running):
        yield UnjoinedPrimary(cluster, ())
    tested = {pool for node in cluster.running for pool in node.view.reaches_pools or ()}
    wan = (member for node in cluster.running for member in node.view.wan_members or ())
    others = {member.pool for member in (*cluster.foreign_servers, *wan)} - {cluster.pool}
    if untested := sorted(others - tested):
        yield BlindSpot(f"requests to {abbreviated(untested)}")


def _failing_pools(cluster: Cluster) -> dict[str, Node]:
    """Return the datacenters or regions to which a request has failed, each with its sender."""
    return {
        pool: node
        for node in cluster.running
        for pool, is_reached in (node.view.reaches_pools or {}).items()
        if not is_reached
    }


def _unjoined_primary(cluster: Cluster) -> str:
    """Return Consul's primary datacenter if no WAN list that was read has a live server of it."""
    views = [node.view for node in cluster.running if node.view.wan_members is not None]
    members = (member for view in views for member in view.wan_members or ())
    joined = {"", cluster.pool, *(member.pool for member in members if member.status == "alive")}
    return next((view.primary_pool for view in views if view.primary_pool not in joined), "")


class _Replicas(NamedTuple):
    """How many ingesters accept a write, which goes to one per zone if zones are in use.

    Source: grafana/dskit, ring/replication_strategy.go, Filter, and ring/ring.go, Write.
    """

    needed: int
    most: int
    """For the luckiest key."""
    fewest: int
    """For the unluckiest key, if a spare replaces each ingester that is joining or leaving."""
    fewest_without_spares: int


def _replicas(cluster: Cluster) -> _Replicas:
    """Count the replicas. If the zone setting is unknown, assume the better case for each count."""
    factor, has_zones = (
        cluster.replication_factor or DEFAULT_REPLICATION_FACTOR,
        _has_zones(cluster),
    )
    targets = _grouped(cluster, by_zone=has_zones is True)
    domains = _grouped(cluster, by_zone=has_zones is not False)
    dead = sum(any(one.is_unhealthy and not one.is_leaving for one in group) for group in domains)
    inactive = sum(not all(one.takes_writes for one in group) for group in domains)
    return _Replicas(
        needed=factor // 2 + 1,
        most=min(factor, sum(any(one.takes_writes for one in group) for group in targets)),
        fewest=min(factor, len(targets)) - dead,
        fewest_without_spares=min(factor, len(targets)) - inactive,
    )


def _has_zones(cluster: Cluster) -> bool | None:
    settings = {node.view.is_zone_aware for node in cluster.running} - {None}
    return True in settings if settings else None


def _grouped(cluster: Cluster, *, by_zone: bool) -> list[list[RingEntry]]:
    groups: dict[str, list[RingEntry]] = {}
    for entry in map(_entry_of, cluster.ingesters):
        groups.setdefault((by_zone and entry.zone) or entry.id, []).append(entry)
    return list(groups.values())


def _entry_of(ingester: Node) -> RingEntry:
    return next(entry for entry in ingester.entries if entry.is_ingester)


def _check_writes(cluster: Cluster) -> Iterator[Result]:
    has_states = any(_entry_of(node).state for node in cluster.ingesters)
    if not has_states or cluster.replication_factor is None or writes_to_kafka(cluster):
        yield BlindSpot("whether a write succeeds")
        return
    if _has_zones(cluster) is None:
        yield BlindSpot("whether a write needs several zones")
    replicas = _replicas(cluster)
    unusable = [node for node in cluster.ingesters if not _entry_of(node).takes_writes]
    if len(cluster.ingesters) < replicas.needed:
        yield Unchecked("enough ingesters")  # `rings.py` reports that, with a repair.
    elif min(replicas.most, replicas.fewest) < replicas.needed:
        yield FailingWrites(cluster, unusable)
    elif replicas.fewest_without_spares < replicas.needed:
        remedy = "until then, some writes fail unless the distributors use spare ingesters"
        yield Unchecked("the state ACTIVE", unusable, remedy, may_resolve=True)


class FailedRequests(Violation):
    """Base class of this invariant's violations. The planner cannot predict their end."""

    cause = "rpc-failure"
    rank = Rank.SERVICE

    @property
    def may_remain(self) -> bool:
        return True


class FailingClients(FailedRequests):
    """Clients cannot pass a request on to a server."""

    is_divisible = True

    def summary(self) -> str:
        return f"Requests through {named(self.nodes)} fail, although there is a leader."

    def evidence(self) -> Evidence:
        return ((node.name, "a read that needs a server has failed") for node in self.nodes)

    def advice(self) -> Iterator[str]:
        hints = self.cluster.product.hints
        yield (
            f"Compare {hints.tls} with those of the servers, and allow {hints.rpc}. The client's"
            " log has the error."
        )


class UnregisteredClients(FailingClients):
    """Consul clients are in the catalog only because the leader has seen them in gossip."""

    def summary(self) -> str:
        gossips = subject(self.nodes, "gossips, but has", "gossip, but have")
        return (
            f"{gossips} not registered with the servers, so the catalog lacks any services there."
        )

    def evidence(self) -> Evidence:
        return ((node.name, "its catalog entry has no TaggedAddresses") for node in self.nodes)

    def advice(self) -> Iterator[str]:
        yield from super().advice()
        yield "With ACLs, its agent token needs node:write. A new client can take a minute."


class UnreachablePools(FailedRequests):
    """Another datacenter or region gossips with this one, but requests to it fail."""

    def summary(self) -> str:
        pools = abbreviated(sorted(_failing_pools(self.cluster)))
        return f"Requests to {pools} fail, although gossip lists live servers there."

    def evidence(self) -> Evidence:
        for pool, node in _failing_pools(self.cluster).items():
            yield node.name, f"could not read the leader of {pool}"

    def advice(self) -> Iterator[str]:
        hints = self.cluster.product.hints
        yield (
            f"Make {hints.rpc} of those servers reachable at the addresses that they advertise to"
            f" this cluster, and compare {hints.tls}. Run this command on one of them too."
        )


class UnjoinedPrimary(FailedRequests):
    """Consul's primary datacenter is not in the WAN pool."""

    cause = "wan-not-joined"

    def summary(self) -> str:
        primary = _unjoined_primary(self.cluster)
        return f"The WAN pool has no live server of the primary datacenter {primary}."

    def evidence(self) -> Evidence:
        for node in (node for node in self.cluster.running if node.view.primary_pool):
            yield node.name, f"has the primary datacenter {node.view.primary_pool}"

    def advice(self) -> Iterator[str]:
        yield "Check `retry_join_wan` or `primary_gateways`, or correct `primary_datacenter`."


class FailingWrites(FailedRequests):
    """Too few of the ingesters to which a write goes accept it. The nodes are those that do not."""

    cause = "too-few-replicas"

    @property
    def is_outage(self) -> bool:
        return True

    def summary(self) -> str:
        needed, most, *_ = _replicas(self.cluster)
        rule = plural(needed, "ACTIVE ingester")
        rule += " in different zones" if _has_zones(self.cluster) else ""
        assumed = "" if self.cluster.replication_factor else " at the default replication factor"
        if most < needed:
            return f"Every write fails{assumed}: it needs {rule}, and finds {most}."
        return f"Some writes fail{assumed}: each needs {rule} among those for its key."

    def evidence(self) -> Evidence:
        for node in (*self.nodes, *self.cluster.ingesters):
            entry = _entry_of(node)
            yield node.name, f"is {entry.state}" + f" in the zone {entry.zone}" * bool(entry.zone)

    def advice(self) -> Iterator[str]:
        if self.nodes:
            yield f"Start {named(self.nodes)} again, or let a start finish. Stop no other ingester."
        else:
            yield "Start ingesters in more zones, or turn zone awareness off on all components."


SERVICE = Invariant(
    "service",
    "the requests that could be tested succeed",
    9,
    _check,
    lambda product: product.has_raft or product.dskit,
)
