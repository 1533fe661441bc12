"""Member status transitions, driven by gossip-layer events and by intents.

See `members` for the state diagram. Three sources race: alive and dead events from the gossip
layer, gossiped intents, and intents inferred from a push/pull. Lamport times order the intents.
Between an intent and an event, the order of arrival decides.

Methods return their consequences as values, and the node acts on them.

In Serf, the first of two intents with equal times wins. Members that receive a join and a leave in
different orders then disagree permanently, and a prune can erase a live member. With
`compat = "safe"`, all nodes break such ties the same way; see `docs/explanation/safe-rules.md`.

Source: serf v0.9.5, serf/serf.go, handleNodeJoin, handleNodeLeave, handleNodeUpdate, eraseNode.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Final, NamedTuple

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import (
    Member,
    MemberEvent,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    Status,
)
from swimnomad.protocol.serf.intents import IntentBuffer, IntentKind
from swimnomad.protocol.serf.lamport import LamportClock
from swimnomad.protocol.serf.members import SerfMemberTable, replace
from swimnomad.protocol.serf.tags import tags_of_meta
from swimnomad.protocol.swim.events import NodeLeft, NodeView
from swimnomad.protocol.swim.inputs import Roster

_ALIVE: Final = Status.ALIVE
_LEAVING: Final = Status.LEAVING
_JOIN: Final = IntentKind.JOIN

ReapTimeout = Callable[[Member, float], float]
"""Callback that overrides how many seconds a failed or left member is kept."""


class IntentDecision(NamedTuple):
    """The actions required after applying an intent."""

    rebroadcast: bool = False
    event: MemberEvent | None = None
    refute: bool = False
    """Whether the intent falsely claims that the local node is leaving and must be refuted."""
    prune: bool = False
    """Whether to erase the member: immediately, or after a delay if it is still leaving."""


LTIMES_PER_INCARNATION: Final = 1000
"""The Lamport time that a roster allows for the intents of each earlier incarnation of a member."""
JOINED_AT = 1
"""Lamport time of every join in a pool that starts converged."""


@lru_cache(maxsize=4)
def members_of(roster: Roster) -> Mapping[str, Member]:
    """Return the Serf member records for a roster. All nodes share them."""
    return {
        node.name: Member(
            name=node.name,
            ip=node.ip,
            port=node.port,
            tags=tags_of_meta(node.meta),
            status=_ALIVE,
            versions=node.versions,
            status_ltime=JOINED_AT + (node.incarnation - 1) * LTIMES_PER_INCARNATION,
        )
        for node in roster.nodes
    }


IGNORE = IntentDecision()
PASS_ON = IntentDecision(rebroadcast=True)
CONTRADICT = IntentDecision(refute=True)


class SerfMembership:
    """Applies events and intents to the member table, using the member clock and intent buffer."""

    __slots__ = (
        "_clock",
        "_config",
        "_implied",
        "_is_safe",
        "_name",
        "departed",
        "flaps",
        "ghosts",
        "intents",
        "leave_overrides_implied_join",
        "table",
    )

    def __init__(self, config: SerfConfig, clock: LamportClock) -> None:
        self._config = config
        self._name = config.swim.name
        self._is_safe = config.swim.compat == "safe"
        self._clock = clock
        self.leave_overrides_implied_join = self._is_safe
        """Whether a gossiped leave wins a tie with a join that only a push/pull has implied."""
        self._implied: set[str] = set()
        """The members whose Lamport time is known only from a push/pull, without its intent."""
        self.table = SerfMemberTable()
        self.intents = IntentBuffer(config.intents_max)
        self.flaps = 0
        """Number of failed members that returned within the flap timeout."""
        self.ghosts: dict[str, Member] = {}
        """Members that were pruned while still alive in the gossip layer, by name."""
        self.departed: Member | None = None
        """The local node's last record, kept after it has left and been reaped."""

    def converge(self, roster: Roster) -> None:
        """Initialize the table as if all members of `roster` had already joined."""
        members = members_of(roster)
        self._clock.witness(members[self._name].status_ltime)
        self.table.fill(members)

    # -- events from the gossip layer

    def on_node_joined(self, node: NodeView, now: float) -> list[MemberEvent]:
        """Mark a node alive. Return its join event, preceded by any eviction it caused."""
        known = self.table.get(node.name)
        self.ghosts.pop(node.name, None)
        events: list[MemberEvent] = []
        if known is None:
            if len(self.table) >= self._config.swim.nodes_max:
                events += self._evict_oldest()
            status, ltime = self._status_by_buffered_intent(node.name)
        else:
            status, ltime = _ALIVE, known.status_ltime
            if (
                known.status is Status.FAILED
                and known.leave_time is not None
                and now - known.leave_time < self._config.flap_timeout
            ):
                self.flaps += 1
        tags = tags_of_meta(node.meta)
        member = Member(node.name, node.ip, node.port, tags, status, node.versions, ltime)
        events.append(MemberJoined(self.table.store(member)))
        return events

    def on_node_left(self, node: NodeLeft, now: float) -> MemberEvent | None:
        """Mark a node as left if its leave intent arrived first, and as failed otherwise.

        As in Serf, the gossip layer's own distinction between dead and left is ignored, because
        members older than memberlist 0.2.1 do not make it. The exception is a node that buffers no
        intents, which models plain memberlist.
        """
        known = self.table.get(node.name)
        self.ghosts.pop(node.name, None)
        if known is None:
            return None
        has_left = known.status is _ALIVE and not self._config.intents_max and node.on_purpose
        if known.status is _LEAVING or has_left:
            return MemberLeft(self.table.store(replace(known, status=Status.LEFT, leave_time=now)))
        if known.status is _ALIVE:
            return MemberFailed(
                self.table.store(replace(known, status=Status.FAILED, leave_time=now))
            )
        return None

    def on_node_updated(self, node: NodeView) -> MemberEvent | None:
        """Update a member after its metadata changed."""
        if node.name in self.ghosts:
            self.ghosts[node.name] = _updated(self.ghosts[node.name], node)
        known = self.table.get(node.name)
        if known is None:
            return None
        return MemberUpdated(self.table.refresh(_updated(known, node)))

    # -- intents

    def on_join_intent(
        self, name: str, ltime: int, now: float, *, is_implied: bool = False
    ) -> IntentDecision:
        """Apply a join intent for `name`. `is_implied` means it was inferred from a push/pull."""
        self._clock.witness(ltime)
        known = self.table.get(name)
        if known is None:
            ghost = self.ghosts.get(name)
            if ghost is not None and self._ends_leaving(ghost, ltime, is_implied=is_implied):
                return self._revive(ghost, ltime)
            is_news = self.intents.upsert(name, _JOIN, ltime, now)
            return PASS_ON if is_news else IGNORE
        if not is_implied and ltime >= known.status_ltime:
            self._implied.discard(name)
        elif ltime > known.status_ltime and self.leave_overrides_implied_join:
            self._implied.add(name)
        if ltime <= known.status_ltime and not (
            known.status is _LEAVING and self._ends_leaving(known, ltime, is_implied=is_implied)
        ):
            return IGNORE
        status = _ALIVE if known.status is _LEAVING else known.status
        self.table.store(replace(known, status=status, status_ltime=ltime))
        return PASS_ON

    def on_leave_intent(
        self,
        name: str,
        ltime: int,
        now: float,
        *,
        prune: bool = False,
        is_alive: bool = False,
        is_implied: bool = False,
    ) -> IntentDecision:
        """Apply a leave intent for `name`.

        `is_alive` means that the local node is not leaving. `is_implied` means that the intent was
        inferred from a push/pull.
        """
        self._clock.witness(ltime)
        known = self.table.get(name)
        if known is None:
            is_news = self.intents.upsert(name, IntentKind.LEAVE, ltime, now)
            return PASS_ON if is_news else IGNORE
        if name == self._name and is_alive:
            # Also refute a leave that ties with our last join. Serf ignores it, so members that
            # received the leave first list this node as leaving forever.
            is_tie = self._is_safe and ltime == known.status_ltime
            return CONTRADICT if ltime > known.status_ltime or is_tie else IGNORE
        # A push/pull presents the time of a leaving member as a join, and may overtake its leave.
        was_overtaken = ltime == known.status_ltime and name in self._implied and not is_implied
        if ltime <= known.status_ltime and not was_overtaken:
            return IGNORE
        self._implied.discard(name)
        # Store the Lamport time even if the status is unchanged. Otherwise two leaves for one node
        # would both keep looking new and be rebroadcast forever.
        event: MemberEvent | None = None
        if known.status is Status.FAILED:
            # Keep `leave_time`: the member has been gone since it failed.
            left = replace(known, status=Status.LEFT, status_ltime=ltime)
            event = MemberLeft(self.table.store(left), forced=True)
        else:
            status = _LEAVING if known.status is _ALIVE else known.status
            self.table.store(replace(known, status=status, status_ltime=ltime))
        # No other node can make this one prune its own record.
        return IntentDecision(rebroadcast=True, event=event, prune=prune and name != self._name)

    def _ends_leaving(self, member: Member, ltime: int, *, is_implied: bool) -> bool:
        """Return whether a join at `ltime` proves that a leaving or pruned member is alive."""
        # A node's own leave is always later than its join. A leave with the same time must be a
        # mistaken force-leave, so the join wins. Serf lists such a node as leaving forever.
        is_tie = ltime == member.status_ltime
        return ltime > member.status_ltime or (self._is_safe and is_tie and not is_implied)

    def find_tied(self, name: str, ltime: int) -> Member | None:
        """Return the leaving or pruned member if its leave has exactly this time, else None."""
        member = self.table.get(name) or self.ghosts.get(name)
        if member is None or member.status is not _LEAVING or member.status_ltime != ltime:
            return None
        return member

    # -- removal

    def prune(self, name: str) -> MemberEvent | None:
        """Erase a member that was force-left with prune, unless it has since proved to be alive.

        In Serf, a live member that refutes too late stays invisible until the gossip layer loses
        it. Here its refutation restores it at any time.
        """
        known = self.table.get(name)
        if known is None or (known.status is _ALIVE and self._is_safe):
            return None
        if known.status is _LEAVING and self._is_safe:
            self.ghosts[name] = known
        return self._erase(known)

    def reap(self, now: float, reap_timeout: ReapTimeout | None) -> list[MemberEvent]:
        """Erase expired failed and left members, then expired buffered intents.

        A member exactly as old as its limit is kept.
        """
        limits = (
            (self.table.failed, self._config.reconnect_timeout),
            (self.table.left, self._config.tombstone_timeout),
        )
        events: list[MemberEvent] = []
        for names, limit in limits:
            for name in names:
                member = self.table.members[name]
                timeout = limit if reap_timeout is None else reap_timeout(member, limit)
                if self._is_gone_longer(member, timeout, now):
                    events.append(self._erase(member))
        self.intents.reap(now, self._config.recent_intent_timeout)
        return events

    @staticmethod
    def _is_gone_longer(member: Member, timeout: float, now: float) -> bool:
        return member.leave_time is not None and now - member.leave_time > timeout

    def _erase(self, member: Member) -> MemberEvent:
        self.table.erase(member.name)
        self._implied.discard(member.name)
        if member.name == self._name:
            self.departed = member
        return MemberReaped(member)

    def _revive(self, ghost: Member, ltime: int) -> IntentDecision:
        """Restore a pruned member that has proved to be alive."""
        del self.ghosts[ghost.name]
        member = self.table.store(replace(ghost, status=_ALIVE, status_ltime=ltime))
        return IntentDecision(rebroadcast=True, event=MemberJoined(member))

    def _evict_oldest(self) -> list[MemberEvent]:
        """Evict the member that has been gone longest, because the table is full.

        The gossip layer's limit is not enough, because Serf keeps departed members much longer.
        """
        oldest = self.table.oldest_gone()
        return [] if oldest is None else [self._erase(self.table.members[oldest])]

    def _status_by_buffered_intent(self, name: str) -> tuple[Status, int]:
        intent = self.intents.find(name)
        if intent is None:
            return _ALIVE, 0
        return _ALIVE if intent.kind is _JOIN else _LEAVING, intent.ltime


def _updated(member: Member, node: NodeView) -> Member:
    return replace(
        member, ip=node.ip, port=node.port, tags=tags_of_meta(node.meta), versions=node.versions
    )
