"""Event coalescing, as in Serf agents."""

from math import inf

from swimnomad.live.ipc.gathering import (
    Batches,
    MemberBatch,
    MemberGatherer,
    UserEventGatherer,
)
from swimnomad.protocol.serf.events import (
    Member,
    MemberEvent,
    MemberFailed,
    MemberJoined,
    MemberUpdated,
    QueryReceived,
    Status,
    UserEventReceived,
)

QUERY = QueryReceived(1, 1, "load", b"", 1.0)


def member(name: str) -> Member:
    return Member(name, b"\x7f\0\0\1", 4648, {}, Status.ALIVE, b"")


def user(
    name: str, ltime: int, payload: bytes = b"", *, coalesce: bool = True
) -> UserEventReceived:
    return UserEventReceived(ltime, name, payload, coalesce)


def batch(kind: type[MemberEvent], *names: str) -> MemberBatch:
    return MemberBatch(kind, tuple(map(member, names)))


def test_batch_is_flushed_after_coalesce_period() -> None:
    """serf-50: events are batched once per period"""
    gatherer = MemberGatherer(period=3.0, quiet=1.0)
    assert gatherer.deadline == inf
    for tenths in range(0, 30, 5):
        assert gatherer.take(MemberJoined(member(f"m{tenths}")), tenths / 10)
    assert gatherer.deadline == 3.0
    names = [f"m{tenths}" for tenths in range(0, 30, 5)]
    assert gatherer.flush() == [batch(MemberJoined, *names)]
    assert gatherer.deadline == inf
    assert not gatherer.flush()


def test_quiescence_flushes_batch_early() -> None:
    """serf-50: a batch is flushed early after a quiet period"""
    gatherer = UserEventGatherer(period=3.0, quiet=1.0)
    gatherer.take(user("deploy", 1), 10.0)
    gatherer.take(user("deploy", 2), 10.5)
    assert gatherer.deadline == 11.5


def test_non_coalesced_events_are_delivered_immediately() -> None:
    """serf-50: events that cannot be coalesced are delivered immediately"""
    batches = Batches(UserEventGatherer(), MemberGatherer())
    urgent = user("deploy", 1, coalesce=False)
    assert batches.receive(QUERY, 0.0) == [QUERY]
    assert batches.receive(urgent, 0.0) == [urgent]
    assert batches.receive(MemberJoined(member("a")), 0.0) == []
    assert batches.receive(QUERY, 0.5) == [QUERY]
    assert batches.receive(None, 1.0) == [batch(MemberJoined, "a")]
    assert Batches().receive(MemberJoined(member("a")), 0.0) == [batch(MemberJoined, "a")]


def test_coalescing_keeps_last_event_per_member() -> None:
    """serf-50: each member's last event wins; duplicates are dropped, except for updates"""
    gatherer = MemberGatherer()
    story = [(MemberJoined, "a"), (MemberJoined, "b"), (MemberFailed, "a"), (MemberJoined, "c")]
    for kind, name in story:
        gatherer.take(kind(member(name)), 0.0)
    assert gatherer.flush() == [batch(MemberFailed, "a"), batch(MemberJoined, "b", "c")]

    for kind, name in [(MemberJoined, "a"), (MemberFailed, "a"), (MemberUpdated, "b")]:
        gatherer.take(kind(member(name)), 5.0)
    assert gatherer.flush() == [batch(MemberUpdated, "b")]
    gatherer.take(MemberUpdated(member("b")), 9.0)
    assert gatherer.flush() == [batch(MemberUpdated, "b")]


def test_coalescing_keeps_newest_user_event_per_name() -> None:
    """serf-50: only the user events with the highest Lamport time are kept for each name"""
    gatherer = UserEventGatherer()
    told = [user("deploy", 7, b"of one"), user("deploy", 7, b"of another"), user("restart", 3)]
    for event in (user("deploy", 5), told[0], user("deploy", 6), told[1], told[2]):
        assert gatherer.take(event, 0.0)
    assert gatherer.flush() == told
    assert not gatherer.flush()
