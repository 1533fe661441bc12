"""A server counts only as a founder, or after a quorum of the others has admitted it."""

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from swimnomad.protocol.raft.effects import Answer, PersistStanding
from swimnomad.protocol.raft.eligibility import DIVERGED, NOT_ADMITTED, OTHER_CLUSTER
from swimnomad.protocol.raft.events import ElectionAborted, OperationFailed, ReadReady
from swimnomad.protocol.raft.inputs import Bootstrap, Propose, ReadIndex
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    Mark,
    PreVote,
    Refusal,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
)
from swimnomad.protocol.raft.proposals import NOT_LEADER
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.stored import COPIED, EMPTIED, Standing
from swimnomad.protocol.raft.timers import HeartbeatTick, LeaseCheck
from tests.protocol.raft.raft_support import Rig, entry, leading, log_of, servers

FOUNDERS, OTHERS = (1, 2, 3), (4, 5, 6)
FOUNDER = Standing(1, "a", FOUNDERS)
LOG = (*log_of("abc"), entry(2, 2))
NOOP = LogEntry(2, 2, EntryKind.NOOP)


def guarded(*arguments, **options):
    return Rig(*arguments, guards_identity=True, **options)


def vote_of(rig, founders=FOUNDERS):
    rig.now += 5
    return rig.ask(RequestVote(rig.node.term + 10, "c", 9, 9, founders=founders))


def is_granted(reply):
    return isinstance(reply, RequestVoteReply) and reply.granted


def append(rig, entries=LOG, commit=2, founders=FOUNDERS, admits=UNSET, term=2):
    return rig.ask(AppendEntries(term, "b", 0, 0, entries, commit, founders, admits))


def stored(rig):
    return rig.of(PersistStanding)[-1].standing


# --- followers ------------------------------------------------------------------------------------


def test_empty_server_gives_no_vote():
    rig = guarded("")
    assert rig.ask(PreVote(2, "b", 1, 1, FOUNDERS)) == vote_of(rig) == Refusal(NOT_ADMITTED)
    assert rig.node.term == 0


def test_founder_votes_without_a_log_and_after_a_restart():
    standing = stored(guarded(""))
    rig = guarded("", standing=standing)
    assert not rig.of(PersistStanding)
    assert is_granted(vote_of(rig, (*OTHERS, standing.log_id)))


def test_founder_does_not_vote_in_the_cluster_of_its_predecessor():
    rig = guarded("")
    rig.feed(Bootstrap(1, servers("abc"), (*OTHERS, rig.node.log_id)))
    assert vote_of(rig) == vote_of(rig, ()) == vote_of(rig, UNSET) == Refusal(NOT_ADMITTED)


@pytest.mark.parametrize("admits", [UNSET, 99], ids=["none", "an earlier log"])
def test_newcomer_with_the_whole_log_does_not_count_until_it_is_admitted(admits):
    rig = guarded("")
    assert append(rig, admits=admits).newcomer == rig.node.log_id
    assert rig.ask(TimeoutNow(), "b") == Refusal(NOT_ADMITTED)
    rig = guarded(entries=list(LOG), standing=rig.node._eligibility.standing)
    assert vote_of(rig) == Refusal(NOT_ADMITTED)
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted(NOT_ADMITTED)]


def test_admission_needs_the_committed_entries_and_is_stored_before_it_shows():
    rig = guarded("")
    append(rig, LOG[:1], admits=rig.node.log_id)
    assert rig.node.is_newcomer
    append(rig, admits=rig.node.log_id)
    assert stored(rig).is_admitted
    assert rig.of(Answer)[0].reply.newcomer
    assert append(rig).newcomer is UNSET
    assert is_granted(vote_of(rig))


def test_follower_of_an_earlier_version_counts_once_it_has_caught_up():
    rig = guarded("")
    append(rig, founders=UNSET)
    assert is_granted(vote_of(rig, UNSET))


@pytest.mark.parametrize("flag", [None, COPIED, EMPTIED])
def test_data_of_an_earlier_version_votes_unless_it_was_flagged(flag):
    rig = guarded("abc", 1, marks=() if flag is None else (Mark(flag, 1, 1),))
    assert is_granted(vote_of(rig, ())) == (flag is None)


def test_server_whose_address_is_its_id_starts_over_at_another_address():
    rig = guarded("abc", 1, standing=replace(FOUNDER, address="b"))
    assert vote_of(rig) == Refusal(NOT_ADMITTED)


# --- other clusters -------------------------------------------------------------------------------


@pytest.mark.parametrize("founders", [OTHERS, (), UNSET])
def test_server_with_a_write_refuses_another_cluster(founders):
    rig = guarded(entries=list(LOG), standing=FOUNDER)
    snapshot = InstallSnapshot(3, "b", Snapshot(9, 3, servers("abc"), 1, 5), founders)
    replies = append(rig, founders=founders, term=3), rig.ask(snapshot), vote_of(rig, founders)
    assert set(replies) == {Refusal(OTHER_CLUSTER)}
    assert (rig.node.term, rig.node.log.last_index) == (2, 2)


def test_server_without_a_write_drops_its_log_for_another_cluster():
    rig = guarded(entries=[*log_of("abc"), NOOP], standing=FOUNDER)
    append(rig, (*log_of("abd"), NOOP), founders=OTHERS)
    assert rig.node.configuration == servers("abd")
    assert rig.node.is_newcomer


def test_restarted_server_keeps_the_entries_that_it_knows_to_be_committed():
    rig = guarded(entries=list(LOG), standing=FOUNDER, marks=(Mark("b", 2, 2),))
    reply = append(rig, (LOG[0], entry(2, 3)), term=3)
    assert reply == Refusal("committed entry 2 has term 2, not 3")
    snapshot = InstallSnapshot(3, "b", Snapshot(9, 3, servers("abc"), 1, 5), FOUNDERS)
    assert rig.ask(snapshot) == Refusal(DIVERGED)


# --- leaders --------------------------------------------------------------------------------------


def reply_as_newcomer(rig, sent, log_id=7):
    number, request = sent
    last = request.previous_index + len(request.entries or ())
    rig.answer(number, AppendEntriesReply(rig.node.term, last, True, newcomer=log_id))


def leader_with_newcomer():
    """Return a leader whose follower b has replied as a newcomer, and its appends after that."""
    rig = leading("abc", 1, guards_identity=True)
    rig.fire(HeartbeatTick)
    reply_as_newcomer(rig, rig.heartbeats()["b"])
    return rig, rig.appends()


def test_leader_admits_a_newcomer_after_the_others_have_committed_a_new_entry():
    rig, appends = leader_with_newcomer()
    before = rig.node.commit_index
    reply_as_newcomer(rig, appends["b"])
    assert rig.node.commit_index == before == rig.node.log.last_index - 1
    rig.feed(Propose(1, b"first", rig.now + 5))
    assert rig.appends()["b"][1].admits is UNSET
    rig.yes(*appends["c"])
    rig.feed(Propose(2, b"second", rig.now + 5))
    assert rig.appends()["b"][1].admits == 7
    assert rig.node.stats(rig.now).lagging[0] == "b"


def test_first_leader_takes_no_write_before_its_first_commit():
    rig = guarded("abc", standing=FOUNDER)
    rig.become_leader()
    rig.feed(Propose(1, b"early", rig.now + 5))
    assert rig.events(OperationFailed) == [OperationFailed(1, NOT_LEADER, False)]
    rig.settle()
    rig.feed(Propose(2, b"in time", rig.now + 5))
    assert not rig.events(OperationFailed)


def test_newcomer_confirms_no_read_and_keeps_no_lease():
    rig, _ = leader_with_newcomer()
    rig.now += 0.4
    rig.feed(ReadIndex(1, rig.now + 5))
    reply_as_newcomer(rig, rig.heartbeats()["b"])
    assert not rig.events(ReadReady)
    rig.fire(LeaseCheck)
    assert rig.state() is State.FOLLOWER


def test_late_reply_of_the_predecessor_does_not_make_a_newcomer_count():
    rig = leading("abc", 1, guards_identity=True)
    rig.fire(HeartbeatTick)
    early = rig.heartbeats()["b"]
    rig.fire(HeartbeatTick)
    reply_as_newcomer(rig, rig.heartbeats()["b"])
    reply_as_newcomer(rig, rig.appends()["b"])
    rig.yes(*early)
    assert rig.node.commit_index < rig.node.log.last_index
