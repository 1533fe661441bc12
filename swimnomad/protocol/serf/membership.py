"""The rules that move members from status to status: gossip-layer events and intents.

`members` shows the states. Three sources race: alive and dead notices of the gossip layer, intents
by gossip, and intents derived from a push/pull. Lamport times decide between intents; between an
intent and a notice, the order of arrival does.

Every method returns its consequences as a value; only the node acts.

Serf lets the first of two intents with equal times win. Members that hear a join and a leave in
different order then differ for good, and a prune can erase a member that is alive. With `compat =
"safe"` all nodes break such ties the same way; see `docs/explanation/safe-rules.md`.

Source: serf v0.9.5, serf/serf.go, handleNodeJoin, handleNodeLeave, handleNodeUpdate, eraseNode.
"""

from __future__ import annotations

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
from swimnomad.protocol.swim.events import NodeView
from swimnomad.protocol.swim.inputs import Roster

_ALIVE: Final = Status.ALIVE
_LEAVING: Final = Status.LEAVING
_JOIN: Final = IntentKind.JOIN

ReapTimeout = Callable[[Member, float], float]
"""Seconds to keep one gone member, given the usual limit; the application decides."""


class IntentVerdict(NamedTuple):
    """What follows from an intent."""

    rebroadcast: bool = False
    event: MemberEvent | None = None
    refute: bool = False
    """The intent claims that this node leaves, and it does not: contradict it."""
    prune: bool = False
    """The member must be erased: at once, or after a delay if it is still leaving."""


JOINED_AT = 1
"""Lamport time of all joins in a pool that began converged."""


@lru_cache(maxsize=4)
def members_of(roster: Roster) -> Mapping[str, Member]:
    """The Serf members of a roster; all nodes share the records."""
    return {
        node.name: Member(
            name=node.name,
            ip=node.ip,
            port=node.port,
            tags=tags_of_meta(node.meta),
            status=_ALIVE,
            versions=node.versions,
            status_ltime=JOINED_AT,
        )
        for node in roster.nodes
    }


IGNORE = IntentVerdict()
PASS_ON = IntentVerdict(rebroadcast=True)
CONTRADICT = IntentVerdict(refute=True)


class SerfMembership:
    """The member table with the member clock and the buffered intents that govern it."""

    __slots__ = (
        "_clock",
        "_config",
        "_is_safe",
        "_name",
        "departed",
        "flaps",
        "ghosts",
        "intents",
        "table",
    )

    def __init__(self, config: SerfConfig, clock: LamportClock) -> None:
        self._config = config
        self._name = config.swim.name
        self._is_safe = config.swim.compat == "safe"
        self._clock = clock
        self.table = SerfMemberTable()
        self.intents = IntentBuffer(config.intents_max)
        self.flaps = 0
        """Members that came back within the flap timeout of their failure."""
        self.ghosts: dict[str, Member] = {}
        """Members pruned while the gossip layer still had them alive, by name."""
        self.departed: Member | None = None
        """The node's own last record, once it has left for so long that it was reaped."""

    def converge(self, roster: Roster) -> None:
        """Begin as a member that has known all of `roster` for long, with their joins."""
        self._clock.witness(JOINED_AT)
        self.table.fill(members_of(roster))

    # -- what the gossip layer reports

    def on_node_joined(self, node: NodeView, now: float) -> list[MemberEvent]:
        """A node is alive that was not. Returns its arrival, after the member it displaced."""
        known = self.table.get(node.name)
        self.ghosts.pop(node.name, None)
        events: list[MemberEvent] = []
        if known is None:
            if len(self.table) >= self._config.swim.nodes_max:
                events += self._make_room()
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

    def on_node_left(self, node: NodeView, now: float) -> MemberEvent | None:
        """A node is gone: left if a leave intent came before, else failed.

        The gossip layer's own distinction does not count, as in Serf: members older than memberlist
        0.2.1 do not have it.
        """
        known = self.table.get(node.name)
        self.ghosts.pop(node.name, None)
        if known is None:
            return None
        if known.status is _LEAVING:
            return MemberLeft(self.table.store(replace(known, status=Status.LEFT, leave_time=now)))
        if known.status is _ALIVE:
            return MemberFailed(
                self.table.store(replace(known, status=Status.FAILED, leave_time=now))
            )
        return None

    def on_node_updated(self, node: NodeView) -> MemberEvent | None:
        """A live node's metadata changed."""
        if node.name in self.ghosts:
            self.ghosts[node.name] = _updated(self.ghosts[node.name], node)
        known = self.table.get(node.name)
        if known is None:
            return None
        return MemberUpdated(self.table.refresh(_updated(known, node)))

    # -- intents

    def on_join_intent(
        self, name: str, ltime: int, now: float, *, is_implied: bool = False
    ) -> IntentVerdict:
        """Apply a join of `name`; `is_implied` if it is derived from a push/pull."""
        self._clock.witness(ltime)
        known = self.table.get(name)
        if known is None:
            ghost = self.ghosts.get(name)
            if ghost is not None and self._ends_leaving(ghost, ltime, is_implied=is_implied):
                return self._revive(ghost, ltime)
            is_news = self.intents.upsert(name, _JOIN, ltime, now)
            return PASS_ON if is_news else IGNORE
        if ltime <= known.status_ltime and not (
            known.status is _LEAVING and self._ends_leaving(known, ltime, is_implied=is_implied)
        ):
            return IGNORE
        status = _ALIVE if known.status is _LEAVING else known.status
        self.table.store(replace(known, status=status, status_ltime=ltime))
        return PASS_ON

    def on_leave_intent(
        self, name: str, ltime: int, now: float, *, prune: bool = False, is_alive: bool = False
    ) -> IntentVerdict:
        """Apply a leave of `name`; `is_alive` if this node is not leaving itself."""
        self._clock.witness(ltime)
        known = self.table.get(name)
        if known is None:
            is_news = self.intents.upsert(name, IntentKind.LEAVE, ltime, now)
            return PASS_ON if is_news else IGNORE
        if name == self._name and is_alive:
            # Also contradicted if its time equals that of our last join. Serf ignores that case,
            # and members that heard the leave first then show this node as leaving for good.
            is_tie = self._is_safe and ltime == known.status_ltime
            return CONTRADICT if ltime > known.status_ltime or is_tie else IGNORE
        if ltime <= known.status_ltime:
            return IGNORE
        # The Lamport time is stored even if the status stays. Otherwise two different leaves of one
        # node would both remain news, and be passed on without end.
        event: MemberEvent | None = None
        if known.status is Status.FAILED:
            # `leave_time` stays: the member is gone since its failure.
            left = replace(known, status=Status.LEFT, status_ltime=ltime)
            event = MemberLeft(self.table.store(left), forced=True)
        else:
            status = _LEAVING if known.status is _ALIVE else known.status
            self.table.store(replace(known, status=status, status_ltime=ltime))
        # No other node can make this one prune its own record.
        return IntentVerdict(rebroadcast=True, event=event, prune=prune and name != self._name)

    def _ends_leaving(self, member: Member, ltime: int, *, is_implied: bool) -> bool:
        """Whether a join of that time shows that a leaving member, erased or not, is alive.

        A join comes from the node itself, whose own leave would have a later time. So a leave of
        the same time is another node's force-leave, and wrong. Serf shows such a node as leaving
        for good.
        """
        is_tie = ltime == member.status_ltime
        return ltime > member.status_ltime or (self._is_safe and is_tie and not is_implied)

    def find_tied(self, name: str, ltime: int) -> Member | None:
        """The member if it is leaving, erased or not, by a leave of exactly that time."""
        member = self.table.get(name) or self.ghosts.get(name)
        if member is None or member.status is not _LEAVING or member.status_ltime != ltime:
            return None
        return member

    # -- forgetting

    def prune(self, name: str) -> MemberEvent | None:
        """Erase a member that was force-left with prune, unless it has turned out to be alive.

        In Serf a living member that contradicts too late stays invisible until the gossip layer
        loses it. Here its contradiction brings it back at any time.
        """
        known = self.table.get(name)
        if known is None or (known.status is _ALIVE and self._is_safe):
            return None
        if known.status is _LEAVING and self._is_safe:
            self.ghosts[name] = known
        return self._erase(known)

    def reap(self, now: float, reap_timeout: ReapTimeout | None) -> list[MemberEvent]:
        """Erase members too long gone, then forget old buffered intents.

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
        if member.name == self._name:
            self.departed = member
        return MemberReaped(member)

    def _revive(self, ghost: Member, ltime: int) -> IntentVerdict:
        """Restore a pruned member that has shown to be alive."""
        del self.ghosts[ghost.name]
        member = self.table.store(replace(ghost, status=_ALIVE, status_ltime=ltime))
        return IntentVerdict(rebroadcast=True, event=MemberJoined(member))

    def _make_room(self) -> list[MemberEvent]:
        """Forget the longest gone member, for the table is at its limit.

        The gossip layer limits its own table, but Serf remembers gone members much longer.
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
