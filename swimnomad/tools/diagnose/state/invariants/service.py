"""Requests succeed through the clients and to other datacenters, and a ring accepts writes.

Lists that agree do not prove that. `leader.py` checks the requests through each server.
"""

from collections.abc import Iterator

from swimnomad.base.prose import abbreviated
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
from swimnomad.tools.diagnose.state.invariants.ring_writes import check_writes
from swimnomad.tools.diagnose.state.model.cluster import (
    Cluster,
    by_name,
)
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.wording import named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    if not cluster.product.has_raft:
        yield from check_writes(cluster)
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
    if _leaderless_pools(cluster):
        yield LeaderlessPools(cluster, ())
    # The primary datacenter and an unused join address have findings of their own.
    has_unused_join = any(node.missing_wan_joins for node in cluster.running)
    if _failed_pools(cluster).keys() - {_unjoined_primary(cluster)} and not has_unused_join:
        yield FailedPools(cluster, ())
    if _unjoined_primary(cluster) and not has_unused_join:
        yield UnjoinedPrimary(cluster, ())
    tested = {pool for node in cluster.running for pool in node.view.reaches_pools or ()}
    wan = (member for node in cluster.running for member in node.view.wan_members or ())
    others = {member.pool for member in (*cluster.foreign_servers, *wan)} - {cluster.pool}
    if untested := sorted(others - tested - _failed_pools(cluster).keys()):
        yield BlindSpot(f"requests to {abbreviated(untested)}")


def _failing_pools(cluster: Cluster) -> dict[str, Node]:
    """Return the datacenters or regions to which a request has failed, each with its sender."""
    return {
        pool: node
        for node in cluster.running
        for pool, is_reached in (node.view.reaches_pools or {}).items()
        if not is_reached
    }


def _leaderless_pools(cluster: Cluster) -> dict[str, Node]:
    """Return the other pools that have named no leader, each with the node that asked."""
    return {pool: node for node in cluster.running for pool in node.view.leaderless_pools}


def _failed_pools(cluster: Cluster) -> dict[str, Node]:
    """Return the other pools with a failed server and no live one, each with an observer."""
    failed, alive = {}, {"", cluster.pool}
    for node in cluster.running:
        for member in (*(node.view.members or ()), *(node.view.wan_members or ())):
            if member.status == "alive":
                alive.add(member.pool)
            elif member.status == "failed" and member.raft_address:
                failed[member.pool] = node
    return {pool: node for pool, node in failed.items() if pool not in alive}


def _unjoined_primary(cluster: Cluster) -> str:
    """Return Consul's primary datacenter if no WAN list that was read has a live server of it."""
    views = [node.view for node in cluster.running if node.view.wan_members is not None]
    members = (member for view in views for member in view.wan_members or ())
    joined = {"", cluster.pool, *(member.pool for member in members if member.status == "alive")}
    return next((view.primary_pool for view in views if view.primary_pool not in joined), "")


class FailedRequests(Violation):
    """Base class of the violations of requests. The planner cannot predict their end."""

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


class LeaderlessPools(FailedRequests):
    """A server of another datacenter or region responds, but knows no leader."""

    cause = "no-leader"

    def summary(self) -> str:
        pools = abbreviated(sorted(_leaderless_pools(self.cluster)))
        return f"There is no leader in {pools}, according to a server there."

    def evidence(self) -> Evidence:
        for pool, node in _leaderless_pools(self.cluster).items():
            yield node.name, f"asked {pool} for its leader, and got an empty answer"

    def advice(self) -> Iterator[str]:
        yield "Run this command on a server there to find out why."


class FailedPools(FailedRequests):
    """Gossip lists no live server of another datacenter or region."""

    def summary(self) -> str:
        pools = abbreviated(sorted(_failed_pools(self.cluster)))
        return f"Gossip lists the servers of {pools} as failed, so no request is forwarded there."

    def evidence(self) -> Evidence:
        for pool, node in _failed_pools(self.cluster).items():
            yield node.name, f"lists no live server of {pool}"

    def advice(self) -> Iterator[str]:
        yield "Run this command on one of them. If they run, check the gossip port to that site."
        if any(node.view.wan_members for node in self.cluster.running):
            yield (
                "If they are gone for good, run `consul force-leave -wan NAME.DATACENTER` for each."
                " If your Consul lacks `-wan`, restart the remaining servers, one at a time."
            )
        else:
            yield "If they are gone for good, remove each with force-leave, as NAME.REGION."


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


SERVICE = Invariant(
    "service",
    "the requests that could be tested succeed",
    9,
    _check,
    lambda product: product.has_raft or product.dskit,
)
