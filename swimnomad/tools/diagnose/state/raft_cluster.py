"""Sorts the views of one reading into Raft clusters, and works out the state of each voter."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from itertools import combinations

from swimnomad.base.prose import natural_order
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.state.views import Member, NodeView, Peer, Reading

LAG_MAX = 250
"""Log entries by which a healthy voter may trail, as in Autopilot's `max_trailing_logs`."""
CONTACT_MAX = 2.0
"""Seconds since the last heartbeat, beyond which a voter does not count as healthy."""


class Presence(Enum):
    """What is known about a voter's process."""

    RUNNING = auto()
    MOVED = auto()
    """It runs, but not at its address in the Raft configuration."""
    LISTED = auto()
    """Its API does not respond, but a member list has it as alive."""
    HUNG = auto()
    DEMOTED = auto()
    """It runs as a client, so its Raft data is unused."""
    DOWN = auto()
    """Its API does not respond, and no member list has it as alive."""
    SILENT = auto()
    """Its API does not respond, and no member list could be read."""


@dataclass(frozen=True)
class Voter:
    """A voter of the Raft configuration, with its own view and its member entry, if any."""

    peer: Peer
    name: str
    presence: Presence
    view: NodeView | None
    member: Member | None


class RaftCluster:
    """The nodes that share one Raft configuration, and the clients and new servers next to them.

    `earlier` is a reading from at least a second before, which shows whether logs advance.
    """

    def __init__(
        self, product: Product, time: float, views: Sequence[NodeView], earlier: Reading | None
    ) -> None:
        self.product, self.time, self.views = product, time, views
        self.earlier_time = earlier.time if earlier else time
        self._earlier_raft = {view.url: view.raft for view in earlier.views} if earlier else {}
        self.answered = [view for view in views if view.has_answered]
        self.servers = [view for view in self.answered if view.raft is not None]
        """The servers whose Raft state could be read."""
        self.reference = max(self.answered or views, key=_authority)
        """The node whose Raft configuration counts: the leader, or that with the newest log."""
        self.pool = next((view.pool for view in (self.reference, *views) if view.pool), "")

    @cached_property
    def server_members(self) -> list[Member]:
        """The servers of this pool in all member lists. Live entries come first."""
        lists = (view.members or () for view in (self.reference, *self.answered))
        members = [member for members in lists for member in members if member.raft_address]
        own = [member for member in members if member.pool == self.pool or not self.pool]
        return sorted(own, key=lambda member: member.status != "alive")

    @cached_property
    def voters(self) -> list[Voter]:
        """The voters, in natural order."""
        voters = [self._locate(peer) for peer in self.reference.peers or () if peer.is_voter]
        return sorted(voters, key=lambda voter: natural_order(voter.name))

    @property
    def quorum(self) -> int:
        """The number of votes that elect a leader."""
        return len(self.voters) // 2 + 1

    def having(self, *presences: Presence) -> list[Voter]:
        """Return the voters in one of these states."""
        return [voter for voter in self.voters if voter.presence in presences]

    @cached_property
    def leader(self) -> Voter | None:
        """The voter that leads, unless it is gone or has itself stopped claiming that."""
        for voter in self.voters:
            raft = voter.view.raft if voter.view else None
            if raft and raft.is_leader:
                return voter
            is_named = voter.peer.address == self.reference.leader
            if is_named and not raft and voter.presence not in (Presence.DOWN, Presence.HUNG):
                return voter
        return None

    @property
    def leader_view(self) -> NodeView | None:
        """The leader's own view, if there is a leader and it was asked."""
        return self.leader.view if self.leader else None

    @cached_property
    def unread_servers(self) -> list[str]:
        """The servers that may be running, but whose log could not be read."""
        read = {view.raft_address for view in self.servers}
        names = [
            member.name
            for member in self.server_members
            if member.status == "alive" and member.raft_address not in read
        ]
        present = self.having(Presence.RUNNING, Presence.HUNG, Presence.DEMOTED)
        names += [voter.name for voter in present if not (voter.view and voter.view.raft)]
        return sorted(set(names), key=natural_order)

    @cached_property
    def clones(self) -> list[tuple[NodeView, NodeView]]:
        """The pairs of running servers that have the same node ID."""
        pairs = combinations(self.servers, 2)
        return [(one, other) for one, other in pairs if one.id and one.id == other.id]

    def without_clones(self, views: Iterable[NodeView]) -> list[NodeView]:
        """Leave out the servers whose shared ID explains all their other symptoms."""
        shared = {one.id for one, _ in self.clones} if self.leader_view else set()
        return [view for view in views if view.id not in shared]

    def earlier_index(self, view: NodeView) -> int | None:
        """Return the index of a server's last log entry in the earlier reading, if known."""
        raft = self._earlier_raft.get(view.url)
        return raft.last_log[1] if raft else None

    def unhealthy_for(self, address: str) -> float:
        """Return for how many seconds Autopilot has considered a server unhealthy, or 0."""
        for autopilot in filter(None, (view.autopilot for view in self.answered)):
            if since := autopilot.unhealthy_since.get(address):
                return self.time - since
        return 0.0

    def why_unhealthy(self, voter: Voter) -> str:
        """Return why a voter cannot be counted on, by its own answers; empty if it can."""
        view, leader = voter.view, self.leader_view
        if view is None or not view.has_answered:
            return "does not respond" if view else "was not asked"
        if voter.presence is Presence.DEMOTED:
            return "runs as a client"
        if view.raft is None:
            return "does not show its Raft state"
        if leader is None or leader.raft is None:
            return "cannot be compared with a leader"
        if view is leader:
            return ""
        if view.leader != leader.raft_address or view.raft.term != leader.raft.term:
            return "does not follow the leader"
        if view.raft.last_contact is None or view.raft.last_contact > CONTACT_MAX:
            return "has not heard from the leader recently"
        (term, index), (leader_term, leader_index) = view.raft.last_log, leader.raft.last_log
        expected = max(leader_index - LAG_MAX, self.earlier_index(leader) or 0)
        if term < leader_term or index < expected:
            return "has not caught up with the leader's log"
        if misses(leader, view) or misses(view, leader):
            return "and the leader do not list each other as alive"
        return ""

    @property
    def failure_tolerance(self) -> int | None:
        """How many more voters may fail; None without a leader, or if that cannot be verified."""
        if self.leader is None or self.unread_servers or self.having(Presence.SILENT):
            return None
        return max(sum(not self.why_unhealthy(voter) for voter in self.voters) - self.quorum, 0)

    def _locate(self, peer: Peer) -> Voter:
        host = host_of(peer.address)
        by_id = [view for view in self.servers if peer.id and view.id == peer.id]
        # A server with an emptied disk has a new ID, but still votes at its old address.
        in_place = [view for view in (*by_id, *self.servers) if view.raft_address == peer.address]
        unread = [view for view in self.views if view.host == host and not view.raft_address]
        members = [member for member in self.server_members if _is_entry_of(peer, member)]
        # If this server has been given another region or datacenter, its voters are not in that.
        members += [member for member in self.reference.alive if peer.id and member.id == peer.id]
        member = next(iter(members), None)
        clients = [view for view in unread if view.gossip_port or view.known_servers is not None]
        # Any other client has merely taken over the address.
        demoted = [view for view in clients if _is_same_node(view, peer, member)]
        unread = [view for view in unread if view not in clients]
        view = next(iter(in_place or by_id or demoted or unread), None)
        if view in demoted:
            presence = Presence.DEMOTED
        elif view is not None and view.has_answered:
            presence = Presence.MOVED if by_id and not in_place else Presence.RUNNING
        elif member is not None and member.status == "alive":
            presence = Presence.LISTED
        elif view is not None and view.contact == "hung":
            presence = Presence.HUNG
        else:
            presence = Presence.DOWN if self.server_members else Presence.SILENT
        name = member.name if member and not (view and view.raft) else view.name if view else host
        return Voter(peer, name, presence, view, member)


def misses(observer: NodeView, node: NodeView) -> bool:
    """Return whether a member list could be read, and lacks a node as a live member."""
    entries = ((member.name, member.host) for member in observer.alive)
    return observer.members is not None and (node.name, node.host) not in entries


def names_of(items: Iterable[Voter | NodeView | Member]) -> list[str]:
    """Return the names of nodes."""
    return [item.name for item in items]


def _is_entry_of(peer: Peer, member: Member) -> bool:
    return member.id == peer.id if peer.id else member.raft_address == peer.address


def _is_same_node(view: NodeView, peer: Peer, member: Member | None) -> bool:
    return bool(peer.id and view.id == peer.id) or (member is not None and member.name == view.name)


def _authority(view: NodeView) -> tuple[object, ...]:
    raft = view.raft
    own = (raft.is_leader, raft.last_log) if raft else (False, (-1, -1))
    return (bool(view.peers), *own, bool(view.leader), len(view.alive))


def clusters_in(
    product: Product, reading: Reading, earlier: Reading | None = None
) -> list[RaftCluster]:
    """Return the clusters in a reading. Those of one pool are ordered by size."""
    sides: list[list[NodeView]] = []
    for view in sorted(reading.views, key=_authority, reverse=True):
        if view.peers:
            side = max(sides, key=lambda side: _kinship(view, side), default=None)
            if side is not None and _kinship(view, side):
                side.append(view)
            else:
                sides.append([view])
    order = {view.url: position for position, view in enumerate(reading.views)}
    sides.sort(key=lambda side: min(order[view.url] for view in side))
    sides.sort(key=lambda side: (not side[0].leader, -len(side[0].peers or ())))
    for view in reading.views:
        if not view.peers:
            candidates = [side for side in sides if _may_share_pool(view, side[0])]
            if candidates:
                max(candidates, key=lambda side: _is_known_to(view, side)).append(view)
            else:
                sides.append([view])
    return [
        RaftCluster(product, reading.time, sorted(side, key=lambda view: order[view.url]), earlier)
        for side in sides
    ]


def _may_share_pool(one: NodeView, other: NodeView) -> bool:
    return one.pool == other.pool or not one.pool or not other.pool


def _kinship(view: NodeView, side: Sequence[NodeView]) -> int:
    """Rate how well a server fits a side; 0 if it is another cluster."""
    first = side[0]
    is_rival = view.raft and view.raft.is_leader  # Leaders are sorted first, so `first` is one too.
    if is_rival:
        return 0
    if not _may_share_pool(
        view, first
    ):  # Its pool may be a mistake. Addresses can repeat, IDs not.
        own, ids = ({peer.id for peer in node.peers or ()} for node in (view, first))
        return int(bool(own & ids - {""}))
    if view.leader and view.leader == first.leader:
        return 2
    return int(any(_identities(view) & _identities(other) for other in side))


def _identities(view: NodeView) -> set[str]:
    peers = (*(view.peers or ()), Peer(view.raft_address, view.id))
    return {text for peer in peers for text in (peer.id, peer.address) if text}


def _is_known_to(view: NodeView, side: Sequence[NodeView]) -> tuple[bool, bool]:
    """Rate whether a side has a node as a peer, and as a member."""
    first = side[0]
    is_peer = any(host_of(peer.address) == view.host for peer in first.peers or ())
    return is_peer, any(member.host == view.host for member in first.members or ())
