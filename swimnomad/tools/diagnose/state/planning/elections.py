"""Predicts who can win an election, and whose writes the winner may lack."""

from collections.abc import Sequence
from typing import NamedTuple

from swimnomad.products.state.views import Peer
from swimnomad.tools.diagnose.state.model.cluster import Cluster, quorum_of
from swimnomad.tools.diagnose.state.model.node import Key, Layer, Node, keys_of


class Election(NamedTuple):
    """A candidate that a quorum would vote for."""

    winner: Node
    peers: tuple[Peer, ...]
    electorate: list[Node]
    """The voters that the winner reaches, including itself."""


def predict_election(cluster: Cluster) -> Election | None:
    """Return the predicted election, or None if no leader can be elected and stay in office.

    The present leader is preferred, and then the server with the newest log.
    """

    def rank(election: Election) -> tuple[object, ...]:
        raft = election.winner.raft
        # A server that was not read may have the newest log.
        return election.winner is cluster.leader, raft.last_log is None, raft.last_log or (0, 0)

    if cluster.leader is None and any(_deposes_itself(cluster, n) for n in cluster.double_voters):
        return None
    return max(_possible_elections(cluster), key=rank, default=None)


def _deposes_itself(cluster: Cluster, double_voter: Node) -> bool:
    """Return whether a server gets its own heartbeats, and so steps down after each election."""
    ids = {peer.id for peer in cluster.peers if peer.address == double_voter.raft_address}
    is_owner_up = any(node.id in ids for node in cluster.live_servers)
    return double_voter.is_up and not (cluster.product.follows_addresses and is_owner_up)


def _possible_elections(cluster: Cluster) -> list[Election]:
    candidates = (node for node in cluster.live_servers if node.may_have_data)
    return list(filter(None, (_campaign(cluster, node) for node in candidates)))


def would_elect(cluster: Cluster) -> bool:
    """Return whether the servers that run should be able to elect a leader."""
    return predict_election(cluster) is not None


def _configuration_of(cluster: Cluster, node: Node) -> tuple[Peer, ...]:
    """Return a server's configuration, or the most likely one if it was not read."""
    return node.raft.peers or cluster.peers or tuple(server.peer for server in cluster.servers)


def _campaign(cluster: Cluster, candidate: Node) -> Election | None:
    peers = _configuration_of(cluster, candidate)
    voters = {peer: cluster.node_of(peer) for peer in peers if peer.is_voter}
    has_seat = any(_is_own_seat(candidate, peer, node) for peer, node in voters.items())
    if not has_seat or candidate.raft.is_newcomer:
        return None
    others = {
        node.key: node
        for peer, node in voters.items()
        if node and node is not candidate and is_reachable(cluster, node, peer)
        # A candidate sends no request for its own entry, even if another server has that address.
        if not _is_own_seat(candidate, peer, node)
    }
    electorate = [node for node in (candidate, *others.values()) if not node.raft.is_newcomer]
    votes = sum(not _is_newer(node, candidate) for node in electorate)
    return Election(candidate, peers, electorate) if votes >= quorum_of(peers) else None


def _is_own_seat(candidate: Node, peer: Peer, holder: Node | None) -> bool:
    """Return whether a server recognises itself in an entry. It looks only at the ID."""
    return peer.id == candidate.id if peer.id and candidate.id else holder is candidate


def is_reachable(cluster: Cluster, node: Node, peer: Peer) -> bool:
    """Return whether Raft requests to an entry of a configuration are answered by a node."""
    if not (node.is_up and node.is_server) or Layer.RAFT in node.obstacles:
        return False
    if Layer.GOSSIP not in node.obstacles:
        return node.raft_address == peer.address or cluster.product.follows_addresses
    # What keeps it from gossiping may also be why it does not follow the leader.
    return node.raft_address == peer.address and (cluster.leader is None or cluster.follows(node))


def _is_newer(node: Node, other: Node) -> bool:
    own, others = node.raft.last_log, other.raft.last_log
    return own is not None and others is not None and own > others


def at_risk(cluster: Cluster, election: Election) -> set[Key]:
    """Return the servers that may have acknowledged writes which a new leader lacks.

    Raft rules that out as long as its voters keep their logs and their configuration. An emptied
    voter and a `peers.json` both break that guarantee, and then any quorum can elect its best log.
    """
    holders = _data_holders(cluster)
    keys = {node.key for node in holders if _is_newer(node, election.winner)}
    for _, peers, electorate in _possible_elections(cluster):
        if any(node.is_empty or node.raft.is_forced for node in electorate):
            quorum = quorum_of(peers)
            keys |= {node.key for node in holders if _can_omit(node, electorate, quorum)}
    return keys


def at_risk_from_return(cluster: Cluster, node: Node) -> set[Key]:
    """Return the servers whose writes may be lost if `node` returns to a leaderless cluster.

    The node was not read, so its configuration may be older than any known one. An empty server may
    have the address of a voter in that configuration, and would then vote for the node.
    """
    if not any(one.is_empty and not one.raft.is_newcomer for one in cluster.live_servers):
        return set()
    return {holder.key for holder in _data_holders(cluster)} - {node.key}


def _data_holders(cluster: Cluster) -> list[Node]:
    """Return the nodes of the kept side that may have a log which matters."""
    nodes = cluster.select(cluster.witnesses.union(keys_of(cluster.live_servers)))
    return [node for node in nodes if node.side == cluster.kept and not node.is_empty]


def _can_omit(node: Node, electorate: Sequence[Node], quorum: int) -> bool:
    """Return whether a leader can be elected without the writes of `node`.

    That takes a quorum of voters that may all lack those writes, of which one can be a candidate.
    """

    def has_its_writes(voter: Node) -> bool:
        own, others = voter.raft.last_log, node.raft.last_log
        return voter.key == node.key or (own is not None and others is not None and own >= others)

    lacking = [voter for voter in electorate if not has_its_writes(voter)]
    return len(lacking) >= quorum and any(voter.may_have_data for voter in lacking)
