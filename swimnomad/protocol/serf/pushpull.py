"""The Serf part of a push/pull: clocks, status times and recent user events.

This repairs what gossip missed. Intents are not stored, only the Lamport time of the latest one for
each member, from which the receiver infers an intent.

Source: serf v0.9.5, serf/delegate.go, LocalState, MergeRemoteState.
"""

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
"""Cache of the states encoded in this process. Nodes with equal state share the bytes, and a
receiver in the same process can skip decoding them."""


class StateWriter:
    """Encodes a node's push/pull state and caches the result until the state changes.

    The state lists every member, and large pools exchange it often while little changes. It also
    lists ghosts (live members that were pruned), so that a ghost that missed its leave intent can
    find out and refute it.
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
        """Return the state encoded as a Serf message."""
        at = (
            self._clocks.member.time,
            self._clocks.event.time,
            self._clocks.query.time,
            self._table.version,
            # Adding a ghost always changes the table version, but removing one may not.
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
    """Decode the Serf state in a peer's push/pull.

    Raises:
        MalformedMessage: If the data is not a valid state message.
    """
    if written := _written.get(data):
        return written[1]
    message = decode_serf_untrusted(data)
    if not isinstance(message, MemberState):
        raise MalformedMessage(f"a push/pull carries a {type(message).__name__}, not a state")
    return message


def witness_clocks(state: MemberState, clocks: Clocks) -> None:
    """Advance the local Lamport clocks to catch up with the sender's.

    The sender's clock is one ahead of its latest message. 0 means that the clock was never used.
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
    """Yield the intents implied by a peer's state, skipping joins that `table` has seen.

    Leaves come first, at the member's status time plus one. Otherwise the join inferred from the
    same status time would tie with the leave and mask it.
    """
    left = dict.fromkeys(state.left_members)
    for name in left:
        yield LeaveIntent(min(state.status_ltimes.get(name, 0) + 1, LTIME_MAX), name)
    for name in table.not_covered(state.status_ltimes):
        if name not in left:
            yield JoinIntent(state.status_ltimes[name], name)


def buffered_events(state: MemberState) -> Iterator[UserEvent]:
    """Yield the recent user events in a state. Their `coalesce` flag is not transmitted."""
    for slot in filter(None, state.events):
        for event in slot.events:
            yield UserEvent(slot.ltime, event.name, event.payload)
