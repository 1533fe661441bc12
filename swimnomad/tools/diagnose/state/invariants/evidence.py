"""Quotes what the nodes have answered, as pairs of a node's name and a text."""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import abbreviated, listed, natural_order, plural
from swimnomad.products.state.views import Peer
from swimnomad.tools.diagnose.findings import EVIDENCE_MAX
from swimnomad.tools.diagnose.state.model.cluster import Cluster, alive_in
from swimnomad.tools.diagnose.state.model.node import Node, Process

Evidence = Iterator[tuple[str, str]]


def raft_evidence(cluster: Cluster) -> Evidence:
    """Yield what each server says, and what is known about those that say nothing."""
    for node in cluster.running:
        if node.raft.peers is not None:
            yield node.name, _raft_answer(cluster, node)
        elif node.key in cluster.seats and not node.is_server:
            yield node.name, "runs as a client"
    for node in cluster.servers:
        if node.process is not Process.RUNNING and (node.key in cluster.seats or node.is_given):
            yield node.name, silence_of(cluster, node)


def _raft_answer(cluster: Cluster, node: Node) -> str:
    raft = node.raft
    voters = [peer_name(cluster, peer) for peer in raft.peers or () if peer.is_voter]
    parts = [f"leader {peer_name(cluster, Peer(raft.leader))}" if raft.leader else "no leader"]
    if not voters:
        return f"{parts[0]}; no Raft configuration"
    parts.append(f"voters {listed(sorted(voters, key=natural_order))}")
    if raft.last_log:
        term, index = raft.last_log
        parts.append(f"term {raft.term}, last log entry {index} of term {term}")
    return "; ".join(parts)


def peer_name(cluster: Cluster, peer: Peer) -> str:
    """Return the name of the node behind a Raft address, or else the address."""
    holders = (cluster.nodes[key] for key, seat in cluster.seats.items() if seat == peer)
    node = next(holders, None) or cluster.node_of(peer)
    return node.name if node else peer.address


def silence_of(cluster: Cluster, node: Node) -> str:
    """Say why a node was not read, and how its peers list it."""
    problem = node.view.problem or "not asked"
    if status := next(filter(None, (other.status_of(node) for other in cluster.core)), None):
        return f"{problem}; listed as {status}"
    return f"{problem}; in no member list" if cluster.core else problem


def gossip_evidence(cluster: Cluster, nodes: Sequence[Node]) -> Evidence:
    """Yield how each of `nodes` and a node of the cluster's core list each other."""
    for node in nodes[:EVIDENCE_MAX]:
        others = [other for other in cluster.core if other.key != node.key]
        witnesses = [other for other in others if other.misses(node) or node.misses(other)]
        for witness in (witnesses or others)[:1]:
            yield witness.name, _listing(witness, node)
            if node.sees is not None:
                yield node.name, _listing(node, witness)
        if node.receives_gossip is False:
            yield node.name, "its metrics count sent UDP packets, but none received"
        if not others and node.sees is not None:
            alive = sorted(cluster.nodes[key].name for key in alive_in(node))
            yield node.name, f"lists {abbreviated(alive or ['no member'])} as alive"


def _listing(observer: Node, node: Node) -> str:
    count = plural(len(alive_in(observer)), "live member")
    entries = [member for member in observer.view.members or () if member.name == node.name]
    if not entries:
        return f"does not list {node.name}; has {count}"
    return f"lists {node.name} as {entries[0].status} at {entries[0].host}; has {count}"
