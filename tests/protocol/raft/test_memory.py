"""Detecting lost log entries from peers' progress marks, and the effect on voting."""

from __future__ import annotations

import pytest

from swimnomad.protocol.raft.effects import Answer
from swimnomad.protocol.raft.events import (
    BecameLeader,
    CaughtUp,
    ElectionAborted,
    EntriesLost,
    OperationFailed,
    RequestRefused,
    VoteDenied,
    VoteFailed,
)
from swimnomad.protocol.raft.inputs import Failure, Introduce, Propose
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    Mark,
    PreVote,
    PreVoteReply,
    Recall,
    RecallReply,
    Refusal,
    Reply,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import HeartbeatTick
from tests.protocol.raft.raft_support import Rig, entry, leading, vote


def asked(rig: Rig) -> dict[str, int]:
    return {to: number for to, (number, _) in rig.sent(Recall).items()}


def granted(reply: Reply | None) -> tuple[bool, bool]:
    assert isinstance(reply, RequestVoteReply)
    return reply.granted, reply.if_unanimous


# --- startup --------------------------------------------------------------------------------------


def test_starting_server_requests_marks_from_peers() -> None:
    rig = Rig(forgets=False)
    assert {to: request for to, (_, request) in rig.sent(Recall).items()} == {
        "b": Recall("a"),
        "c": Recall("a"),
    }
    numbers = asked(rig)
    assert granted(rig.ask(vote("b", 2))) == (False, True)
    rig.answer(numbers["b"], RecallReply((Mark("a", 1, 1), Mark("c", 7, 1))))
    assert granted(rig.ask(vote("b", 3))) == (False, True)
    rig.fail(numbers["c"], Failure.UNREACHABLE)
    assert granted(rig.ask(vote("b", 4))) == (True, False)


def test_waiting_for_marks_times_out() -> None:
    rig = Rig(forgets=False)
    rig.now += 0.99
    assert granted(rig.ask(vote("b", 2))) == (False, True)
    rig.now += 0.01
    assert granted(rig.ask(vote("b", 3))) == (True, False)


def test_restarted_region_elects_leader_immediately() -> None:
    rig = Rig(forgets=False)
    rig.time_out()
    rig.answer(rig.sent(PreVote)["b"][0], PreVoteReply(1, True))
    votes = {to: number for to, (number, _) in rig.sent(RequestVote).items()}
    rig.answer(votes["b"], RequestVoteReply(2, False, if_unanimous=True))
    assert rig.state() is State.CANDIDATE
    rig.answer(votes["c"], RequestVoteReply(2, False, if_unanimous=True))
    assert rig.events(BecameLeader) == [BecameLeader(2)]


@pytest.mark.parametrize("mark", [Mark("a", 4, 1), Mark("a", 3, 2)])
def test_server_with_lost_entries_does_not_campaign_and_votes_conditionally(mark: Mark) -> None:
    rig = Rig("abc", 1, 1, forgets=False)
    rig.answer(asked(rig)["b"], RecallReply((mark,)))
    assert rig.events(EntriesLost) == [EntriesLost(mark.index, 3)]
    rig.now += 5
    assert granted(rig.ask(vote("b", 3))) == (False, True)
    rig.time_out()
    rig.time_out()
    (aborted,) = rig.events(ElectionAborted)
    assert "lost entries" in aborted.reason
    assert rig.state() is State.FOLLOWER
    # A leader brings it up to date, in two steps.
    rig.append("b", 3, (1, 1), entry(2, 2), commit=0)
    assert not rig.events(CaughtUp)  # a newly elected leader does not know the commit index yet
    rig.append("b", 3, (1, 1), entry(2, 2), commit=3)
    assert not rig.events(CaughtUp)
    rig.append("b", 3, (2, 2), entry(3, 3), commit=3)
    assert rig.events(CaughtUp) == [CaughtUp(3)]
    assert rig.node.stats(rig.now).settled_index == 3
    rig.now += 5
    assert granted(rig.ask(vote("c", 4))) == (True, False)


@pytest.mark.parametrize("is_empty", [False, True])
def test_server_with_lost_entries_rejects_candidates_missing_them(is_empty: bool) -> None:
    rig = Rig("" if is_empty else "abc", forgets=False)
    if is_empty:
        rig.feed(Introduce(frozenset("abc")))
    rig.answer(asked(rig)["b"], RecallReply((Mark("a", 7, 2),)))
    assert rig.events(EntriesLost)
    assert rig.ask(PreVote(4, "c", 6, 2)) == PreVoteReply(rig.node.term, False)
    assert granted(rig.ask(vote("c", 4, (6, 2)))) == (False, False)
    (denied,) = rig.events(VoteDenied)
    assert "had acknowledged entry 7 of term 2" in denied.reason
    assert granted(rig.ask(vote("c", 5, (99, 1)))) == (False, False)
    assert granted(rig.ask(vote("b", 6, (7, 2)))) == (False, True)


def test_stored_marks_detect_a_rolled_back_log() -> None:
    rig = Rig("abc", 1, marks=(Mark("a", 3, 1),))
    assert rig.events(EntriesLost) == [EntriesLost(3, 2)]
    assert not Rig("abc", 1, 1, marks=(Mark("a", 3, 1),)).events(EntriesLost)


def test_stored_marks_are_ignored_if_log_is_empty() -> None:
    rig = Rig("", marks=(Mark("a", 3, 1), Mark("b", 3, 1)))
    assert not rig.events(EntriesLost)
    assert rig.ask(Recall("b")) == RecallReply()


def test_empty_server_requests_marks_from_introduced_servers() -> None:
    rig = Rig("")
    assert not rig.sent(Recall)
    rig.feed(Introduce(frozenset("abc")))
    assert set(asked(rig)) == {"b", "c"}
    rig.answer(asked(rig)["b"], RecallReply((Mark("a", 9, 2),)))
    assert rig.events(EntriesLost) == [EntriesLost(9, 0)]
    rig.feed(Introduce(frozenset("abcd")))
    assert set(asked(rig)) == {"d"}


def test_empty_server_without_peers_requests_marks_from_candidate() -> None:
    rig = Rig("")
    assert granted(rig.ask(vote("b", 2))) == (False, True)
    assert set(asked(rig)) == {"b"}
    rig.answer(asked(rig)["b"], RecallReply())
    assert granted(rig.ask(vote("b", 3))) == (True, False)
    rig = Rig("")
    rig.ask(PreVote(2, "b", 9, 1))
    rig.answer(asked(rig)["b"], RecallReply((Mark("a", 9, 1),)))
    assert granted(rig.ask(vote("b", 2))) == (False, True)


def test_marks_are_ignored_after_catching_up_with_leader() -> None:
    rig = Rig("abc", 1, 1)
    rig.append("b", 2, (3, 1), entry(4, 2), commit=4)
    rig.ask(Recall("b", (Mark("a", 9, 2),)))
    assert not rig.events(EntriesLost)


# --- elections ------------------------------------------------------------------------------------


def test_conditional_vote_counts_only_in_unanimous_election() -> None:
    rig = Rig()
    rig.time_out()
    rig.grant("b", pre=True)
    votes = {to: number for to, (number, _) in rig.sent(RequestVote).items()}
    rig.answer(votes["b"], RequestVoteReply(2, False, if_unanimous=True))
    rig.answer(votes["c"], RequestVoteReply(2, False))
    assert rig.state() is State.CANDIDATE
    rig.time_out()
    (failed,) = rig.events(VoteFailed)
    assert failed.voter == "b"
    assert "lost entries" in failed.reason


def test_candidate_with_lost_entries_does_not_count_its_own_vote() -> None:
    rig = Rig()
    rig.time_out()
    rig.grant("b", pre=True)
    votes = {to: number for to, (number, _) in rig.sent(RequestVote).items()}
    rig.ask(Recall("c", (Mark("a", 9, 1),)))
    rig.answer(votes["b"], RequestVoteReply(2, True))
    assert rig.state() is State.CANDIDATE
    rig.answer(votes["c"], RequestVoteReply(2, True))
    assert rig.state() is State.LEADER


# --- distributing marks ---------------------------------------------------------------------------


def test_leader_sends_marks_periodically() -> None:
    rig = leading("abc", 1, followers="b")
    told = []
    for _ in range(30):
        rig.fire(HeartbeatTick)
        told += [request for _, request in rig.sent(Recall).values()]
    marks = (Mark("a", 3, 2), Mark("b", 3, 2))
    assert told == [Recall("a", marks)] * 2  # once per follower, since nothing has changed
    assert rig.ask(Recall("c")) == RecallReply(marks)


def test_followers_share_received_marks() -> None:
    rig = Rig("abc", 1)
    marks = (Mark("c", 7, 1),)
    assert rig.ask(Recall("b", marks)) == RecallReply(marks)
    assert rig.ask(Recall("b", (Mark("c", 5, 1),))) == RecallReply(marks)


def test_unknown_sender_gets_reply_but_its_marks_are_ignored() -> None:
    rig = Rig()
    assert rig.ask(Recall("x", (Mark("a", 9, 2),))) == RecallReply()
    assert not rig.events(RequestRefused)
    assert not rig.events(EntriesLost)


@pytest.mark.parametrize(
    "marks",
    [(Mark("b", 0, 1),), (Mark("b", 1, 2**70),), (Mark("", 1, 1),), (Mark("b", 1, 1),) * 65],
)
def test_invalid_marks_are_rejected(marks: tuple[Mark, ...]) -> None:
    rig = Rig()
    assert isinstance(rig.ask(Recall("b", marks)), Refusal)


def test_stored_marks_are_bounded() -> None:
    rig = Rig()
    for number in range(200):
        rig.ask(Recall("b", (Mark(f"gone{number}", 1, 1), Mark("c", 5, 1))))
    rig.ask(Recall("b"))
    (answer,) = rig.of(Answer)
    assert isinstance(answer.reply, RecallReply)
    assert len(answer.reply.marks) <= rig.node.config.servers_max
    assert Mark("c", 5, 1) in answer.reply.marks


# --- versions without Recall ----------------------------------------------------------------------


def test_peer_without_recall_support_is_skipped_and_blocks_restore() -> None:
    rig = Rig(forgets=False)
    numbers = asked(rig)
    rig.answer(numbers["b"], RecallReply())
    rig.fail(numbers["c"], Failure.UNSUPPORTED)
    rig.become_leader("b")
    rig.settle("bc")
    rig.feed(Propose(1, b"piece", rig.now + 5, EntryKind.RESTORE))
    (failed,) = rig.events(OperationFailed)
    assert "c runs a version that does not support snapshot restore" in failed.text
    assert not failed.may_have_happened
    for _ in range(20):
        rig.fire(HeartbeatTick)
        assert set(rig.sent(Recall)) <= {"b"}
    rig.ask(Recall("c"))  # the peer was upgraded
    rig.feed(Propose(2, b"piece", rig.now + 5, EntryKind.RESTORE))
    assert not rig.events(OperationFailed)


def test_heartbeat_tick_sends_append_entries() -> None:
    rig = leading("abc", 1)
    rig.fire(HeartbeatTick)
    assert {type(request) for _, request in rig.heartbeats().values()} == {AppendEntries}
