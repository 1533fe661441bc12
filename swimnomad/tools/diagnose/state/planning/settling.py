"""Predicts what a cluster does by itself: gossip spreads, a leader is elected and adds servers.

It leaves out Autopilot's removal of dead servers, which can be turned off.
"""

import dataclasses
from collections.abc import Iterator

from msgspec.structs import replace

from swimnomad.products.state.views import CatalogNode, Peer, Status
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Key, Layer, Node, Raft, keys_of
from swimnomad.tools.diagnose.state.planning.elections import (
    Election,
    at_risk,
    is_reachable,
    predict_election,
)


def settle(cluster: Cluster) -> Cluster:
    """Return the state that a model reaches without further actions."""
    cluster = _spread_gossip(cluster)
    if not cluster.product.has_raft:
        return _spread_rings(cluster)
    if not any(node.may_have_data for node in cluster.live_servers):
        cluster = _bootstrap(cluster)
    if (election := predict_election(cluster)) is None:
        return cluster.with_nodes(map(_without_leader, cluster.live_servers))
    if election.winner is not cluster.leader:
        dropped = cluster.dropped | at_risk(cluster, election)
        cluster = dataclasses.replace(cluster, dropped=dropped)
    return _register(_replicate(cluster, election))


def _gossips(cluster: Cluster, node: Node) -> bool:
    return node.is_up and node.side == cluster.kept and Layer.GOSSIP not in node.obstacles


def _spread_gossip(cluster: Cluster) -> Cluster:
    members = [node for node in cluster.nodes.values() if node.port and _gossips(cluster, node)]
    alive: dict[Key, Status] = dict.fromkeys(keys_of(members), "alive")

    def updated(observer: Node) -> Node:
        sees = dict(observer.sees or {})
        for key, status in sees.items():
            if status != "left" and not cluster.nodes[key].is_up:
                sees[key] = "failed"
        if not cluster.product.serf:  # Memberlist forgets dead members.
            sees = {key: status for key, status in sees.items() if status == "alive"}
        if _gossips(cluster, observer):
            return replace(observer, sees=sees | alive, receives_gossip=None)
        return replace(observer, sees=sees)

    return cluster.with_nodes(map(updated, cluster.observers))


def _spread_rings(cluster: Cluster) -> Cluster:
    working = [n for n in cluster.nodes.values() if _gossips(cluster, n) and not _lacks_ring(n)]
    rings = dict(cluster.rings)
    for entry in (entry for node in working for entry in node.entries):
        rings[entry.ring] = rings.get(entry.ring, frozenset()) | {entry.id}
    return cluster.with_nodes(
        replace(
            node,
            entries=tuple(replace(entry, is_unhealthy=False) for entry in node.entries),
            rings={ring: rings[ring] for ring in node.rings if ring in rings},
        )
        for node in working
    )


def _lacks_ring(node: Node) -> bool:
    return Layer.RING in node.obstacles


def _bootstrap(cluster: Cluster) -> Cluster:
    """Let enough empty servers start a new cluster, which has none of the earlier writes."""
    founders = [node for node in cluster.live_servers if _gossips(cluster, node)]
    is_blocked = any(Layer.SIZE in node.obstacles for node in founders)
    if is_blocked or not 0 < cluster.expected_servers <= len(founders):
        return cluster
    if not cluster.is_new:
        return dataclasses.replace(cluster, dropped=cluster.dropped | cluster.witnesses)
    raft = Raft(leader="", peers=tuple(node.peer for node in founders), term=0, last_log=(1, 1))
    return cluster.with_nodes(replace(node, raft=raft) for node in founders)


def _without_leader(node: Node) -> Node:
    return replace(node, raft=replace(node.raft, leader="", is_leader=False))


def _replicate(cluster: Cluster, election: Election) -> Cluster:
    """Give the leader's state to all servers that it reaches, after it has added the new ones."""
    leader = election.winner
    peers = tuple(_reconciled(cluster, election))
    seats = [(node, peer) for peer in peers if (node := cluster.node_of(peer))]
    followers = [
        node
        for node, peer in seats
        if node.side == cluster.kept and node is not leader and is_reachable(cluster, node, peer)
    ]
    logs = (node.raft.last_log for node in (leader, *followers))
    raft = Raft(
        leader=leader.raft_address,
        peers=peers,
        term=leader.raft.term or 1,
        last_log=max((*filter(None, logs), (1, 1))),
        last_contact=0.0,
        reaches_leader=Layer.RAFT not in leader.obstacles,
        history=leader.raft.history,
    )
    # The others keep their state, except that they no longer lead.
    others = (_without_leader(node) for node in cluster.live_servers if node.raft.is_leader)
    changed = [replace(node, raft=raft) for node in followers]
    changed.append(replace(leader, raft=replace(raft, is_leader=True)))
    # From now on, only the servers that follow this leader can have its writes.
    witnesses = frozenset(keys_of(changed))
    return dataclasses.replace(cluster.with_nodes([*others, *changed]), witnesses=witnesses)


def _reconciled(cluster: Cluster, election: Election) -> Iterator[Peer]:
    """Yield the configuration in which the leader has corrected and added the live members."""
    joined = {node.key: node for node in cluster.live_servers if _gossips(cluster, node)}
    for peer in election.peers:
        node = cluster.node_of(peer)
        if node is None or node.key not in joined:
            yield peer
        elif Layer.RAFT in node.obstacles:
            yield replace(joined.pop(node.key).peer, is_voter=peer.is_voter)
    for node in joined.values():
        yield replace(node.peer, is_voter=Layer.RAFT not in node.obstacles)


def _register(cluster: Cluster) -> Cluster:
    """Update what the leader records about the nodes: Autopilot, the catalog, and clients."""

    def updated(node: Node) -> Node:
        if not node.is_up:
            is_peer = node.key in cluster.seats
            return node if is_peer else replace(node, unhealthy_for=None)
        if node.obstacles or node.side != cluster.kept:
            return node
        registration = node.registration and CatalogNode(node.name, node.id, node.host)
        is_down = None if node.is_down is None else False
        return replace(node, unhealthy_for=None, registration=registration, is_down=is_down)

    return cluster.with_nodes(map(updated, cluster.nodes.values()))
