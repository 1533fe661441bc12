"""The Serf part of a push/pull: clocks, status times and recent user events.

It repairs what gossip missed. Intents themselves are not kept, only the Lamport time of the last
one about each member. The receiver derives an intent from it.

Source: serf v0.9.5, serf/delegate.go, LocalState, MergeRemoteState.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.serf.events import Member
from swimnomad.protocol.serf.lamport import LTIME_MAX, Clocks
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.user_events import RingSlot, UserEventBuffer
from swimnomad.protocol.wire.cache import Cache
from swimnomad.protocol.wire.serf_bodies import (
    BufferedEvent,
    EventSlot,
    JoinIntent,
    LeaveIntent,
    MemberState,
    UserEvent,
)
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted, encode_serf

_written: Final[Cache[tuple[bytes, MemberState]]] = Cache()
"""States that this process has encoded. Nodes that say the same share the bytes, and a node that
receives them need not decode them."""


class StateWriter:
    """Encodes the state of a node, again only after a change.

    The state contains every member, and large pools exchange states often while little happens. It
    also contains ghosts, which are living members that were pruned. One that never heard of the
    leave finds its time here, and contradicts.
    """

    def __init__(
        self,
        clocks: Clocks,
        table: SerfMemberTable,
        ghosts: Mapping[str, Member],
        events: UserEventBuffer,
    ) -> None:
        self._clocks = clocks
        self._table = table
        self._ghosts = ghosts
        self._events = events
        self._written = b""
        self._written_at: tuple[int, ...] = ()
        self._slots: tuple[EventSlot | None, ...] = ()
        self._slots_version = -1

    def write(self) -> bytes:
        """The state as a Serf message."""
        at = (
            self._clocks.member.time,
            self._clocks.event.time,
            self._clocks.query.time,
            self._table.version,
            # A ghost comes with a change of the table, but may go without one.
            len(self._ghosts),
            self._events.version,
        )
        if at != self._written_at:
            state = self._state()
            data = encode_serf(state)
            self._written, _ = written = _written.get(data) or (data, state)
            _written.put(self._written, written)
            self._written_at = at
        return self._written

    def _state(self) -> MemberState:
        if self._slots_version != self._events.version:
            self._slots = tuple([None if one is None else _wire_slot(one) for one in self._events])
            self._slots_version = self._events.version
        return MemberState(
            ltime=self._clocks.member.time,
            status_ltimes=self._table.status_ltimes()
            | {name: ghost.status_ltime for name, ghost in self._ghosts.items()},
            left_members=self._table.left,
            event_ltime=self._clocks.event.time,
            events=self._slots,
            query_ltime=self._clocks.query.time,
        )


def _wire_slot(slot: RingSlot) -> EventSlot:
    events = tuple(BufferedEvent(name, payload) for name, payload in slot.events)
    return EventSlot(slot.ltime, events)


def read_state_untrusted(data: bytes) -> MemberState:
    """The state in a peer's push/pull.

    Raises:
        MalformedMessage: If it is anything else.
    """
    if written := _written.get(data):
        return written[1]
    message = decode_serf_untrusted(data)
    if not isinstance(message, MemberState):
        raise MalformedMessage(f"a push/pull carries a {type(message).__name__}, not a state")
    return message


def witness_clocks(state: MemberState, clocks: Clocks) -> None:
    """Move the clocks past the newest messages that the sender has seen.

    A sender's clock reads one more than the newest message; 0 is a clock that never ran.
    """
    for clock, ltime in (
        (clocks.member, state.ltime),
        (clocks.event, state.event_ltime),
        (clocks.query, state.query_ltime),
    ):
        if ltime:
            clock.witness(ltime - 1)


def implied_intents(
    state: MemberState, table: SerfMemberTable
) -> Iterator[LeaveIntent | JoinIntent]:
    """The intents that a state stands for, without the joins that `table` has seen.

    Members that left come first, with a time one later than their status time. A join derived from
    that status time would otherwise be as new as the leave, and hide it.
    """
    left = dict.fromkeys(state.left_members)
    for name in left:
        yield LeaveIntent(min(state.status_ltimes.get(name, 0) + 1, LTIME_MAX), name)
    for name in table.not_covered(state.status_ltimes):
        if name not in left:
            yield JoinIntent(state.status_ltimes[name], name)


def buffered_events(state: MemberState) -> Iterator[UserEvent]:
    """The recent user events in a state, which does not contain their `coalesce` flag."""
    for slot in filter(None, state.events):
        for event in slot.events:
            yield UserEvent(slot.ltime, event.name, event.payload)
