"""Matches the entries of a Raft configuration with nodes.

A server can fit two entries: one by its ID, and another by its address. That happens when it gets
the address of a stopped server, or a copy of its node ID.
"""

from collections.abc import Mapping, Sequence

from swimnomad.products.state.views import Peer
from swimnomad.tools.diagnose.state.model.node import Key, Node, keys_of


def match_rank(peer: Peer, node: Node) -> tuple[bool, ...]:
    """Return a sort key that is greatest for the node that fits an entry best."""
    # A server with an emptied disk has a new ID, but still votes at its old address.
    is_in_place = node.raft_address == peer.address
    has_id = bool(peer.id) and node.id == peer.id
    return node.is_up and is_in_place, has_id, node.is_up, is_in_place


def assign_seats(candidates: Mapping[Peer, Sequence[Node]]) -> dict[Key, Peer]:
    """Return a maximum matching of nodes and entries, in the order of the entries.

    Args:
        candidates: The nodes that fit each entry, the best first.
    """
    seats: dict[Key, Peer] = {}

    def priority(peer: Peer) -> tuple[bool, ...]:
        return peer.is_voter, *match_rank(peer, candidates[peer][0])

    def assign(peer: Peer, visited: set[Key]) -> bool:
        """Give an entry a free node, or else one whose present entry has an alternative."""
        for key in sorted(keys_of(candidates[peer]), key=lambda key: key in seats):
            if key in visited:
                continue
            visited.add(key)
            if key not in seats or assign(seats[key], visited):
                seats[key] = peer
                return True
        return False

    for peer in sorted(filter(candidates.get, candidates), key=priority, reverse=True):
        assign(peer, set())
    holders = {peer: key for key, peer in seats.items()}
    return {holders[peer]: peer for peer in candidates if peer in holders}
