"""A server with a duplicate ID does not participate until the other server has stopped."""

from __future__ import annotations

import pytest

from swimnomad.protocol.raft.effects import Remember
from swimnomad.protocol.raft.events import (
    CaughtUp,
    ElectionAborted,
    LostLeadership,
    OperationFailed,
    RequestRefused,
)
from swimnomad.protocol.raft.inputs import Bootstrap, StandAside, TakePart
from swimnomad.protocol.raft.log import Snapshot
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    InstallSnapshot,
    Mark,
    PreVote,
    Recall,
    Refusal,
    Request,
    RequestVoteReply,
    TimeoutNow,
)
from swimnomad.protocol.raft.stats import State
from tests.protocol.raft.raft_support import Rig, entry, leading, servers, vote

WHY = "s1 runs with its node ID"
REQUESTS = (
    AppendEntries(2, "b", 2, 1, (entry(3, 2),)),
    AppendEntries(2, "b"),
    vote("b", 2),
    PreVote(2, "b", 9, 1),
    InstallSnapshot(2, "b", Snapshot(9, 1, servers("abc"), 1, 5)),
    TimeoutNow(),
)


def kept(rig: Rig) -> tuple[Mark, ...]:
    """Return the progress marks persisted while handling the last input."""
    (effect,) = rig.of(Remember)
    return effect.marks


@pytest.mark.parametrize("request_", REQUESTS, ids=lambda request: type(request).__name__)
def test_suspended_server_neither_votes_nor_follows(request_: Request) -> None:
    rig = Rig("abc", 1)
    rig.feed(StandAside(WHY))
    assert isinstance(rig.ask(request_, "b"), Refusal)
    assert rig.events(RequestRefused)
    assert (rig.node.term, rig.node.voted_for, rig.node.log.last_index) == (1, None, 2)


def test_suspended_server_does_not_campaign() -> None:
    rig = Rig("a", 1)
    rig.feed(StandAside(WHY))
    for _ in range(3):
        rig.time_out()
        assert rig.events(ElectionAborted) == [ElectionAborted(WHY)]
    rig.feed(TakePart())
    rig.time_out()
    assert rig.state() is State.LEADER


def test_suspension_makes_leader_and_candidate_step_down() -> None:
    rig = leading("abc", 1)
    rig.feed(StandAside(WHY))
    assert rig.events(LostLeadership) == [LostLeadership(2, WHY)]
    rig = Rig()
    rig.time_out()
    rig.grant("b", pre=True)
    assert rig.state() is State.CANDIDATE
    rig.feed(StandAside(WHY))
    assert rig.state() is State.FOLLOWER


def test_suspended_server_does_not_bootstrap() -> None:
    rig = Rig("")
    rig.feed(StandAside(WHY))
    rig.feed(Bootstrap(1, servers("a")))
    assert rig.events(OperationFailed) == [OperationFailed(1, WHY, False)]


def test_copied_log_is_distrusted_until_server_catches_up() -> None:
    """The log stays untrusted after a restart, even if no entries are known to be missing."""
    rig = Rig("a", 1)
    rig.feed(StandAside(WHY, is_copy=True))
    marks = kept(rig)
    assert not rig.node.stats(rig.now).owns_id
    rig = Rig("a", 1, marks=marks)
    rig.time_out()
    (aborted,) = rig.events(ElectionAborted)
    assert "is a copy of another server's" in aborted.reason
    rig = Rig("abc", 1, marks=marks)
    reply = rig.ask(vote("b", 2, (2, 1)))
    assert reply == RequestVoteReply(2, False, if_unanimous=True)
    assert not rig.node.stats(rig.now).owns_id
    rig.append("b", 2, (2, 1), entry(3, 2), commit=3)
    assert rig.events(CaughtUp) == [CaughtUp(3)]
    assert rig.node.stats(rig.now).owns_id
    assert kept(rig) == ()


def test_copied_log_mark_is_not_sent_to_peers() -> None:
    rig = Rig("abc", 1)
    rig.feed(StandAside(WHY, is_copy=True))
    rig = Rig("abc", 1, marks=kept(rig), forgets=False)
    assert {request for _, request in rig.sent(Recall).values()} == {Recall("a")}
