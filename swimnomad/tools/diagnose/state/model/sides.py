"""Sorts the views of a reading by datacenter or region, and by the Raft data that they hold."""

from collections.abc import Sequence

from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.views import NodeView, Peer

Side = list[NodeView]
"""The nodes that hold one cluster's data. The first has the most recent Raft state."""


def sides_by_pool(views: Sequence[NodeView]) -> dict[str, list[Side]]:
    """Return the sides of each pool by the pool's name, the largest side first.

    The largest side also has the nodes without Raft data. An unknown pool has the name "".
    """
    sides = [part for group in _raft_groups(views) for part in _by_history(group)]
    position = {view.url: index for index, view in enumerate(views)}
    sides.sort(key=lambda side: min(position[view.url] for view in side))
    sides.sort(key=lambda side: (not _leads(side[0]), -len(side[0].peers or ())))
    pools: dict[str, list[Side]] = {}
    for side in sides:
        pools.setdefault(side[0].pool, []).append(side)
    for view in sorted((view for view in views if not view.peers), key=lambda view: not view.pool):
        _home_of(view, pools).append(view)
    return pools


def _leads(view: NodeView) -> bool:
    return view.raft is not None and view.raft.is_leader


def _recency(view: NodeView) -> tuple[object, ...]:
    return _leads(view), view.raft.last_log if view.raft else (-1, -1), bool(view.leader)


def _raft_groups(views: Sequence[NodeView]) -> list[Side]:
    groups: list[Side] = []
    for view in sorted((view for view in views if view.peers), key=_recency, reverse=True):
        group = max(groups, key=lambda group: _kinship(view, group), default=None)
        if group is not None and _kinship(view, group):
            group.append(view)
        else:
            groups.append([view])
    return groups


def _kinship(view: NodeView, group: Side) -> int:
    """Rate how well a server fits a Raft group; 0 if it has other data."""
    first = group[0]
    if _leads(view):  # Leaders are sorted first, so `first` is one too.
        return 0
    if view.pool and first.pool and view.pool != first.pool:
        # The pool may be misconfigured. Compare IDs, because addresses can repeat across pools.
        return int(not _ids(view).isdisjoint(_ids(first)))
    if view.leader and view.leader == first.leader:
        return 2
    if _leads(first) and _recency(view)[1:2] > _recency(first)[1:2]:
        return 0  # It has entries that the leader lacks, so it would lose them by following.
    return int(any(_identities(view) & _identities(other) for other in group))


def _ids(view: NodeView) -> set[str]:
    return {peer.id for peer in view.peers or () if peer.id}


def _identities(view: NodeView) -> set[str]:
    """Return the IDs and addresses of a server and its peers."""
    peers = (*(view.peers or ()), Peer(view.raft_address, view.id))
    return {text for peer in peers for text in (peer.id, peer.address) if text}


def _by_history(group: Side) -> list[Side]:
    """Split a Raft group whose servers hold different data at the same log position."""
    parts = [[group[0]]]
    for view in group[1:]:
        part = next((part for part in parts if not _has_diverged(view, part[0])), None)
        if part is None:
            parts.append([view])
        else:
            part.append(view)
    return parts


def _has_diverged(view: NodeView, other: NodeView) -> bool:
    own, others = set(view.history or ()), set(other.history or ())
    if not (view.raft and other.raft and own and others):
        return False
    # A server that is merely behind also has other identifiers, but usually shares some.
    return own != others if view.raft.last_log == other.raft.last_log else own.isdisjoint(others)


def _home_of(view: NodeView, pools: dict[str, list[Side]]) -> Side:
    """Return the side to which a node without a Raft configuration belongs."""
    names = [name for name in pools if name == view.pool or not name or not view.pool]
    sides = [side for name in names for side in pools[name]]
    if not sides:
        return pools.setdefault(view.pool, [[]])[0]
    return max(sides, key=lambda side: _is_known_to(view, side[0]))


def _is_known_to(view: NodeView, other: NodeView) -> tuple[bool, bool]:
    """Return whether `other` lists the node of `view` as a Raft peer, and whether as a member."""
    is_peer = any(host_of(peer.address) == view.host for peer in other.peers or ())
    return is_peer, any(member.host == view.host for member in other.members or ())
