"""Detecting lost log entries from peers' progress marks, and the effect on voting."""

import pytest

from swimnomad.protocol.raft.effects import Answer
from swimnomad.protocol.raft.eligibility import NOT_ADMITTED
from swimnomad.protocol.raft.events import (
    CaughtUp,
    ElectionAborted,
    EntriesLost,
    OperationFailed,
    RequestRefused,
)
from swimnomad.protocol.raft.inputs import Failure, Introduce, Propose
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    Mark,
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


def guarded(*arguments, **options) -> Rig:
    return Rig(*arguments, guards_identity=True, **options)


def is_granted(reply: Reply | None) -> bool:
    return isinstance(reply, RequestVoteReply) and reply.granted


# --- startup --------------------------------------------------------------------------------------


def test_starting_server_votes_once_its_peers_have_reported_their_marks() -> None:
    rig = guarded(forgets=False)
    assert {to: request for to, (_, request) in rig.sent(Recall).items()} == {
        "b": Recall("a"),
        "c": Recall("a"),
    }
    numbers = asked(rig)
    assert isinstance(rig.ask(vote("b", 2)), Refusal)
    rig.answer(numbers["b"], RecallReply((Mark("a", 1, 1), Mark("c", 7, 1))))
    assert isinstance(rig.ask(vote("b", 3)), Refusal)
    rig.fail(numbers["c"], Failure.UNREACHABLE)
    assert is_granted(rig.ask(vote("b", 4)))


def test_waiting_for_marks_times_out() -> None:
    rig = guarded(forgets=False)
    rig.now += 0.99
    assert not is_granted(rig.ask(vote("b", 2)))
    rig.now += 0.01
    assert is_granted(rig.ask(vote("b", 3)))


@pytest.mark.parametrize("mark", [Mark("a", 4, 1), Mark("a", 3, 2)])
def test_server_with_lost_entries_takes_no_part_until_it_is_admitted(mark: Mark) -> None:
    rig = guarded("abc", 1, 1, forgets=False)
    rig.answer(asked(rig)["b"], RecallReply((mark,)))
    assert rig.events(EntriesLost) == [EntriesLost(mark.index, 3)]
    rig.now += 5
    assert rig.ask(vote("b", 3)) == Refusal(NOT_ADMITTED)
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted(NOT_ADMITTED)]
    entries = entry(2, 2), entry(3, 3)
    rig.ask(AppendEntries(3, "b", 1, 1, entries, 3, ()))
    assert not rig.node.stats(rig.now).settled_index
    rig.ask(AppendEntries(3, "b", 3, 3, (), 3, (), admits=rig.node.log_id))
    assert rig.events(CaughtUp) == [CaughtUp(3)]
    assert rig.node.stats(rig.now).settled_index == 3
    rig.now += 5
    assert is_granted(rig.ask(vote("c", 4)))


def test_simulated_product_votes_despite_lost_entries() -> None:
    assert is_granted(Rig("abc", 1, marks=(Mark("a", 3, 1),), forgets=False).ask(vote("b", 2)))


def test_stored_marks_detect_a_rolled_back_log() -> None:
    rig = guarded("abc", 1, marks=(Mark("a", 3, 1),))
    assert rig.events(EntriesLost) == [EntriesLost(3, 2)]
    assert not guarded("abc", 1, 1, marks=(Mark("a", 3, 1),)).events(EntriesLost)


def test_stored_marks_are_ignored_if_log_is_empty() -> None:
    rig = Rig("", marks=(Mark("a", 3, 1), Mark("b", 3, 1)))
    assert not rig.events(EntriesLost)
    assert rig.ask(Recall("b")) == RecallReply()


def test_starting_server_requests_marks_from_introduced_servers() -> None:
    rig = guarded()
    rig.feed(Introduce(frozenset("abcd")))
    assert set(asked(rig)) == {"d"}


def test_marks_are_ignored_after_catching_up_with_leader() -> None:
    rig = guarded("abc", 1, 1)
    rig.append("b", 2, (3, 1), entry(4, 2), commit=4)
    rig.ask(Recall("b", (Mark("a", 9, 2),)))
    assert not rig.events(EntriesLost)


# --- elections ------------------------------------------------------------------------------------


def test_candidate_that_learns_of_lost_entries_cannot_win() -> None:
    rig = guarded()
    rig.time_out()
    rig.grant("b", pre=True)
    votes = [number for number, _ in rig.sent(RequestVote).values()]
    rig.ask(Recall("c", (Mark("a", 9, 1),)))
    for number in votes:
        rig.answer(number, RequestVoteReply(2, True))
    assert rig.state() is State.CANDIDATE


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
    rig = guarded()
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
