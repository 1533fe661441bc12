"""A server with a duplicate ID does not participate until the other server has stopped."""

import pytest

from swimnomad.protocol.raft.effects import PersistStanding
from swimnomad.protocol.raft.eligibility import COPIED_LOG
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
    PreVote,
    Refusal,
    Request,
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


def test_copied_log_is_distrusted_until_a_leader_admits_it() -> None:
    """The log stays untrusted after a restart, even if no entries are known to be missing."""
    rig = Rig("a", 1, guards_identity=True)
    rig.feed(StandAside(WHY, is_copy=True))
    (stored,) = rig.of(PersistStanding)
    assert not rig.node.stats(rig.now).owns_id
    rig = Rig("a", 1, standing=stored.standing, guards_identity=True)
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted(COPIED_LOG)]
    rig = Rig("abc", 1, standing=stored.standing, guards_identity=True)
    assert rig.ask(vote("b", 2, (2, 1))) == Refusal(COPIED_LOG)
    assert not rig.node.stats(rig.now).owns_id
    rig.ask(AppendEntries(2, "b", 2, 1, (entry(3, 2),), 3, (), admits=rig.node.log_id))
    assert rig.events(CaughtUp) == [CaughtUp(3)]
    assert rig.node.stats(rig.now).owns_id
