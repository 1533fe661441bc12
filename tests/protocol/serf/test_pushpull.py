"""Encoding and merging of Serf's push/pull state."""

import pytest

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.lamport import LTIME_MAX, Clocks
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.pushpull import (
    StateWriter,
    buffered_events,
    implied_intents,
    read_state_untrusted,
    witness_clocks,
)
from swimnomad.protocol.serf.user_events import UserEventBuffer
from swimnomad.protocol.wire.serf_bodies import (
    BufferedEvent,
    EventSlot,
    JoinIntent,
    LeaveIntent,
    MemberState,
    UserEvent,
)
from swimnomad.protocol.wire.serf_messages import encode_serf


def member(name: str, status: Status, ltime: int) -> Member:
    return Member(name, b"\x0a\0\0\1", 7946, {}, status, bytes(6), ltime)


class Bench:
    def __init__(self, slots: int = 512) -> None:
        self.clocks = Clocks()
        self.table = SerfMemberTable()
        self.ghosts: dict[str, Member] = {}
        self.events = UserEventBuffer(slots, 10_000)
        self.writer = StateWriter(self.clocks, self.table, self.ghosts, self.events)


def test_state_includes_clocks_status_times_left_members_and_event_buffer() -> None:
    """serf-43: the state has the clocks, status ltimes, left members and event buffer."""
    bench = Bench()
    bench.clocks.member.witness(10)
    bench.clocks.query.witness(30)
    bench.table.store(member("a", Status.ALIVE, 4))
    bench.table.store(member("gone", Status.LEFT, 7))
    bench.table.store(member("lost", Status.FAILED, 2))
    bench.clocks.event.witness(20)
    bench.events.receive(20, "deploy", b"x", 21)
    state = read_state_untrusted(bench.writer.write())
    assert (state.ltime, state.event_ltime, state.query_ltime) == (11, 21, 31)
    assert dict(state.status_ltimes) == {"a": 4, "gone": 7, "lost": 2}
    assert state.left_members == ("gone",)
    assert len(state.events) == 512
    assert state.events[20] == EventSlot(20, (BufferedEvent("deploy", b"x"),))
    assert sum(slot is not None for slot in state.events) == 1


def test_idle_node_state_has_512_empty_slots() -> None:
    assert b"\xdc\x02\x00" + b"\xc0" * 512 in Bench().writer.write()


def test_state_includes_pruned_live_members() -> None:
    bench = Bench()
    bench.table.store(member("a", Status.ALIVE, 4))
    bench.ghosts["b"] = member("b", Status.LEAVING, 8)
    state = read_state_untrusted(bench.writer.write())
    assert dict(state.status_ltimes) == {"a": 4, "b": 8}
    assert state.left_members == ()


def test_unchanged_state_is_not_re_encoded() -> None:
    bench = Bench()
    written = bench.writer.write()
    assert bench.writer.write() is written
    changes = (
        lambda: bench.clocks.member.witness(10),
        lambda: bench.clocks.event.witness(10),
        lambda: bench.clocks.query.witness(10),
        lambda: bench.table.store(member("a", Status.ALIVE, 4)),
        lambda: bench.events.receive(9, "deploy", b"", 11),
        lambda: bench.table.erase("a"),
        lambda: bench.ghosts.update(a=member("a", Status.LEAVING, 5)),
        lambda: bench.ghosts.clear(),
    )
    for change in changes:
        change()
        assert bench.writer.write() != written
        written = bench.writer.write()


@pytest.mark.parametrize(
    "data",
    [b"", b"\x02", b"\x02\xc1", b"\x63\x80", encode_serf(JoinIntent(1, "a"))],
    ids=["empty", "no body", "no MessagePack", "unknown type", "another message"],
)
def test_other_message_types_are_rejected_as_state(data: bytes) -> None:
    with pytest.raises(MalformedMessage):
        read_state_untrusted(data)


def test_clocks_advance_to_remote_values_and_never_decrease() -> None:
    clocks = Clocks()
    witness_clocks(MemberState(42, event_ltime=50, query_ltime=100), clocks)
    assert (clocks.member.time, clocks.event.time, clocks.query.time) == (42, 50, 100)
    witness_clocks(MemberState(0, event_ltime=1, query_ltime=99), clocks)
    assert (clocks.member.time, clocks.event.time, clocks.query.time) == (42, 50, 100)


def test_left_members_are_merged_first() -> None:
    state = MemberState(1, {"a": 3, "gone": 5, "b": 4}, left_members=("gone", "unlisted", "gone"))
    assert list(implied_intents(state, SerfMemberTable())) == [
        LeaveIntent(6, "gone"),
        LeaveIntent(1, "unlisted"),
        JoinIntent(3, "a"),
        JoinIntent(4, "b"),
    ]


def test_leave_at_maximum_lamport_time_is_encodable() -> None:
    state = MemberState(1, {"gone": LTIME_MAX}, left_members=("gone",))
    assert list(implied_intents(state, SerfMemberTable())) == [LeaveIntent(LTIME_MAX, "gone")]


def test_buffered_events_are_replayed_in_ring_order_without_coalescing() -> None:
    events = (None, EventSlot(9, (BufferedEvent("a", b"1"), BufferedEvent("b"))), None)
    assert list(buffered_events(MemberState(1, events=events))) == [
        UserEvent(9, "a", b"1", coalesce=False),
        UserEvent(9, "b", None, coalesce=False),
    ]


def test_known_joins_are_skipped() -> None:
    table = SerfMemberTable()
    for name, status in (("same", Status.ALIVE), ("newer", Status.ALIVE), ("tie", Status.LEAVING)):
        table.store(member(name, status, 4))
    state = MemberState(9, {"same": 4, "newer": 5, "tie": 4, "unknown": 1})
    assert [one.node for one in implied_intents(state, table)] == ["newer", "tie", "unknown"]
