import pytest

from swimnomad.base.timers import SetTimer
from swimnomad.protocol.raft.effects import Answer, Emit, PersistEntries, PersistTerm, Send
from swimnomad.protocol.raft.events import (
    BecameLeader,
    ElectionStarted,
    LeaderChanged,
    LostLeadership,
    ReplyRefused,
    RequestRefused,
    VoteDenied,
)
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    PreVote,
    PreVoteReply,
    Refusal,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
    TimeoutNowReply,
)
from swimnomad.protocol.raft.servers import Configuration, Server
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import ElectionTimeout, HeartbeatTick, LeaseCheck
from tests.protocol.raft.raft_support import (
    Rig,
    configuration_entry,
    leading,
    log_of,
    servers,
    vote,
)


def test_new_node_is_follower_with_randomized_election_timeout() -> None:
    rig = Rig()
    assert rig.state() is State.FOLLOWER
    assert 1.0 <= rig.timers[ElectionTimeout()] - rig.now <= 2.0


def test_election_timeout_starts_a_pre_vote() -> None:
    rig = Rig(term=4)
    rig.time_out()
    assert rig.state() is State.PRE_CANDIDATE
    assert rig.state().text == "Candidate"
    assert rig.node.term == 4
    assert not rig.of(PersistTerm)
    assert {to: request for to, (_, request) in rig.sent(PreVote).items()} == {
        "b": PreVote(5, "a", 1, 1),
        "c": PreVote(5, "a", 1, 1),
    }
    assert rig.events(ElectionStarted) == [ElectionStarted(5, True)]


def test_candidate_at_another_voters_old_address_does_not_count_its_vote_twice() -> None:
    swapped = Configuration((Server("a", "b"), Server("b", "a"), Server("c", "c")))
    rig = Rig(entries=[LogEntry(1, 1, EntryKind.CONFIGURATION, configuration=swapped)])
    rig.time_out()
    assert rig.state() is State.PRE_CANDIDATE
    rig.grant("c", pre=True)
    assert rig.state() is State.CANDIDATE


def test_candidate_persists_its_vote_before_requesting_votes() -> None:
    rig = Rig()
    rig.time_out()
    rig.grant("b", pre=True)
    assert rig.state() is State.CANDIDATE
    kinds = [type(effect) for effect in rig.effects]
    assert kinds.index(PersistTerm) < kinds.index(Send)
    assert rig.of(PersistTerm) == [PersistTerm(2, "a")]
    assert rig.sent(RequestVote)["c"][1] == RequestVote(2, "a", 1, 1)


def test_majority_elects_leader_which_appends_noop() -> None:
    rig = Rig()
    rig.become_leader()
    assert rig.events(BecameLeader) == [BecameLeader(2)]
    assert rig.events(LeaderChanged) == [LeaderChanged("a", 2)]
    assert ElectionTimeout() not in rig.timers
    assert HeartbeatTick() in rig.timers
    assert rig.timers[LeaseCheck()] == rig.now + 0.5
    assert set(rig.heartbeats()) == {"b", "c"}
    # Followers may persist the entry in parallel with the leader.
    kinds = [type(effect) for effect in rig.effects]
    assert kinds.index(Send) < kinds.index(PersistEntries)
    assert rig.appends()["b"][1].entries == rig.of(PersistEntries)[0].entries


def test_one_vote_out_of_five_does_not_win_election() -> None:
    rig = Rig("abcde")
    rig.time_out()
    first = rig.sent(PreVote)
    rig.answer(first["b"][0], PreVoteReply(1, True))
    rig.answer(first["b"][0], PreVoteReply(1, True))
    assert rig.state() is State.PRE_CANDIDATE
    rig.answer(first["c"][0], PreVoteReply(1, False))
    assert rig.state() is State.PRE_CANDIDATE
    rig.answer(first["d"][0], PreVoteReply(1, True))
    assert rig.state() is State.CANDIDATE


def test_only_unsupported_pre_vote_error_counts_as_granted() -> None:
    rig = Rig()
    rig.time_out()
    sent = rig.sent(PreVote)
    rig.fail(sent["b"][0], Failure.LOST)
    assert rig.state() is State.PRE_CANDIDATE
    rig.fail(sent["c"][0], Failure.UNSUPPORTED)
    assert rig.state() is State.CANDIDATE
    rig.fail(rig.sent(RequestVote)["b"][0], Failure.UNSUPPORTED)
    assert rig.state() is State.CANDIDATE


def test_pre_vote_can_be_disabled() -> None:
    rig = Rig(pre_vote=False)
    rig.time_out()
    assert rig.state() is State.CANDIDATE


def test_sole_voter_elects_itself_and_commits_immediately() -> None:
    rig = Rig("a")
    rig.time_out()
    assert rig.state() is State.LEADER
    assert rig.node.term == 2
    assert rig.applied() == [1, 2]
    kinds = [type(effect).__name__ for effect in rig.effects]
    assert kinds.index("PersistEntries") < kinds.index("Apply")


def test_split_vote_starts_a_new_election() -> None:
    rig = Rig()
    rig.time_out()
    rig.grant("b", pre=True)
    rig.time_out()
    assert rig.state() is State.PRE_CANDIDATE
    assert rig.node.term == 2
    assert set(rig.sent(PreVote)) == {"b", "c"}


def test_replies_from_an_earlier_election_are_ignored() -> None:
    rig = Rig("abcde")
    rig.time_out()
    old = rig.sent(PreVote)
    rig.time_out()
    for voter in "bcde":
        rig.answer(old[voter][0], PreVoteReply(1, True))
    assert rig.state() is State.PRE_CANDIDATE


def test_election_timer_is_rearmed_after_recent_leader_contact() -> None:
    rig = Rig()
    rig.now += 0.9
    rig.ask(AppendEntries(1, "b"))
    rig.time_out()
    assert rig.state() is State.FOLLOWER
    assert rig.of(SetTimer)
    rig.time_out()
    assert rig.state() is State.PRE_CANDIDATE
    assert rig.events(LeaderChanged) == [LeaderChanged(None, 1)]


@pytest.mark.parametrize("names", ["bcd", ""])
def test_server_outside_configuration_does_not_campaign(names: str) -> None:
    rig = Rig(names)
    rig.time_out()
    assert rig.state() is State.FOLLOWER
    assert not rig.of(Send)
    rig.time_out()


def test_nonvoter_does_not_campaign() -> None:
    first = configuration_entry(1, 1, "bc")
    rig = Rig(entries=[type(first)(1, 1, first.kind, configuration=servers("bc", "a"))])
    rig.time_out()
    assert rig.state() is State.FOLLOWER


def test_server_pending_removal_campaigns_without_its_own_vote() -> None:
    rig = Rig(entries=[*log_of("ab"), configuration_entry(2, 1, "b")])
    rig.time_out()
    assert rig.state() is State.PRE_CANDIDATE
    rig.grant("b", pre=True)
    rig.grant("b")
    assert rig.state() is State.LEADER
    number, request = rig.appends()["b"]
    rig.answer(number, AppendEntriesReply(2, 1, False, True))
    number, request = rig.appends()["b"]
    rig.yes(number, request)
    assert rig.events(LostLeadership) == [LostLeadership(2, "this server is no longer a voter")]
    assert rig.node.commit_index == 3
    rig.time_out()
    assert rig.state() is State.FOLLOWER


# --- voting ---------------------------------------------------------------------------------------


def test_vote_is_persisted_before_reply_and_granted_once_per_term() -> None:
    rig = Rig()
    assert rig.ask(vote("b", 5)) == RequestVoteReply(5, True)
    assert [type(effect) for effect in rig.effects] == [PersistTerm, Answer]
    assert rig.of(PersistTerm) == [PersistTerm(5, "b")]
    assert rig.ask(vote("b", 5)) == RequestVoteReply(5, True)
    assert not rig.of(PersistTerm)
    assert rig.ask(vote("c", 5)) == RequestVoteReply(5, False)
    assert rig.events(VoteDenied) == [VoteDenied("c", 5, "already voted for b")]
    assert rig.node.voted_for == "b"


def test_vote_survives_a_restart() -> None:
    rig = Rig(term=5, voted_for="b")
    assert rig.ask(vote("c", 5)) == RequestVoteReply(5, False)
    assert rig.ask(vote("b", 5)) == RequestVoteReply(5, True)


@pytest.mark.parametrize(
    ("last", "granted"), [((3, 2), True), ((2, 3), True), ((2, 2), False), ((9, 1), False)]
)
def test_vote_requires_up_to_date_candidate_log(last: tuple[int, int], granted: bool) -> None:
    rig = Rig("abc", 1, 2)
    assert rig.ask(vote("b", 5, last)) == RequestVoteReply(5, granted)
    assert rig.of(PersistTerm) == [PersistTerm(5, "b" if granted else None)]
    assert bool(rig.events(VoteDenied)) is not granted
    assert rig.ask(PreVote(6, "b", *last)) == PreVoteReply(5, granted)


def test_recent_leader_contact_denies_vote_without_term_change() -> None:
    rig = Rig()
    rig.ask(AppendEntries(1, "b"))
    rig.now += 0.9
    assert rig.ask(vote("c", 5)) == RequestVoteReply(1, False)
    assert rig.node.term == 1
    assert rig.events(RequestRefused) == [
        RequestRefused("c", "RequestVote", "b is the current leader")
    ]
    assert rig.ask(PreVote(5, "c", 9, 4)) == PreVoteReply(1, False)
    assert rig.events(VoteDenied) == [VoteDenied("c", 5, "b is the current leader")]
    rig.now += 0.2
    assert rig.ask(PreVote(5, "c", 9, 4)) == PreVoteReply(1, True)
    assert rig.ask(vote("c", 5)) == RequestVoteReply(5, True)


def test_transfer_candidate_gets_vote_despite_leader_contact() -> None:
    rig = Rig()
    rig.ask(AppendEntries(1, "b"))
    assert rig.ask(RequestVote(2, "c", 9, 1, is_transfer=True)) == RequestVoteReply(2, True)


def test_stale_term_vote_request_is_denied_with_current_term() -> None:
    rig = Rig(term=7)
    assert rig.ask(vote("b", 6, (9, 5))) == RequestVoteReply(7, False)
    assert rig.events(RequestRefused)
    assert rig.ask(PreVote(7, "b", 9, 5)) == PreVoteReply(7, False)


@pytest.mark.parametrize("kind", [RequestVote, PreVote])
@pytest.mark.parametrize(
    ("term", "last_index", "last_term", "reason"),
    [
        (0, 1, 0, "invalid term 0"),
        (2**80, 1, 1, "invalid term"),
        (9, -1, 1, "invalid last index -1"),
        (9, 2**80, 1, "last index"),
        (9, 1, 9, "invalid last term 9 for term 9"),
        (9, 1, -1, "last term -1"),
    ],
)
def test_invalid_vote_request_is_rejected_without_state_change(
    kind: type[RequestVote | PreVote], term: int, last_index: int, last_term: int, reason: str
) -> None:
    rig = Rig(term=7)
    reply = rig.ask(kind(term, "b", last_index, last_term))
    assert isinstance(reply, Refusal)
    assert reason in reply.text
    assert rig.events(RequestRefused)
    assert (rig.node.term, rig.node.voted_for) == (7, None)


def test_granting_a_vote_resets_the_election_timeout() -> None:
    rig = Rig()
    rig.now += 0.9
    rig.ask(vote("b", 5))
    rig.time_out()
    assert rig.state() is State.FOLLOWER


def test_only_transfer_vote_request_makes_leader_step_down() -> None:
    rig = leading()
    assert rig.ask(vote("b", 9)) == RequestVoteReply(2, False)
    assert rig.state() is State.LEADER
    assert rig.ask(RequestVote(9, "b", 9, 2, is_transfer=True)) == RequestVoteReply(9, True)
    assert rig.state() is State.FOLLOWER


# --- stepping down --------------------------------------------------------------------------------


def test_leader_steps_down_on_reply_with_newer_term() -> None:
    rig = leading()
    rig.fire(HeartbeatTick)
    number, _ = rig.heartbeats()["b"]
    rig.answer(number, AppendEntriesReply(6, 9, False))
    assert rig.state() is State.FOLLOWER
    assert rig.of(PersistTerm) == [PersistTerm(6, None)]
    assert rig.events(LostLeadership) == [LostLeadership(2, "b has newer term 6")]
    assert not {HeartbeatTick(), LeaseCheck()} & set(rig.timers)
    assert ElectionTimeout() in rig.timers


def test_candidate_follows_leader_of_same_term() -> None:
    rig = Rig()
    rig.time_out()
    rig.grant("b", pre=True)
    assert rig.ask(AppendEntries(2, "c")) == AppendEntriesReply(2, 1, True)
    assert rig.state() is State.FOLLOWER
    assert rig.node.leader == "c"


def test_leader_steps_down_when_lease_expires_without_quorum() -> None:
    rig = leading("abcde")
    start = rig.now
    while rig.state() is State.LEADER:
        rig.fire(LeaseCheck)
    assert rig.now - start == pytest.approx(0.5)
    assert rig.events(LostLeadership) == [
        LostLeadership(2, "failed to contact a quorum within 0.5 s")
    ]
    assert rig.node.leader is None


def test_leader_with_quorum_contact_stays_leader() -> None:
    rig = leading("abcde")
    for _ in range(30):
        rig.fire(HeartbeatTick)
        beats = rig.heartbeats()
        for voter in "bc":
            rig.answer(beats[voter][0], AppendEntriesReply(2, 2, True))
        while rig.timers[LeaseCheck()] <= rig.now:
            rig.fire(LeaseCheck)
    assert rig.state() is State.LEADER
    assert rig.node.stats(rig.now).last_contact == 0.0


def test_invalid_replies_do_not_change_state() -> None:
    rig = Rig()
    rig.time_out()
    sent = rig.sent(PreVote)
    rig.answer(sent["b"][0], AppendEntriesReply(9, 9, True))
    assert rig.events(ReplyRefused) == [
        ReplyRefused("b", "unexpected AppendEntriesReply for PreVote")
    ]
    rig.answer(sent["c"][0], PreVoteReply(2**80, True))
    assert rig.events(ReplyRefused)
    rig.answer(999, PreVoteReply(1, True))
    assert rig.effects == []
    assert (rig.state(), rig.node.term) == (State.PRE_CANDIDATE, 1)


# --- TimeoutNow -----------------------------------------------------------------------------------


def test_timeout_now_skips_pre_vote() -> None:
    rig = Rig()
    rig.ask(AppendEntries(1, "b"))
    assert rig.ask(TimeoutNow(), "b") == TimeoutNowReply()
    assert rig.state() is State.CANDIDATE
    assert rig.sent(RequestVote)["b"][1].is_transfer
    kinds = [type(effect) for effect in rig.effects if not isinstance(effect, Emit)]
    assert kinds.index(PersistTerm) < kinds.index(Send)


def test_timeout_now_requires_voting_follower_with_known_leader() -> None:
    rig = Rig()
    refused = rig.ask(TimeoutNow(), "x")
    assert refused == Refusal("no current leader to transfer leadership from")
    assert rig.events(RequestRefused)[0].sender == "x"
    rig = Rig("bc")
    rig.ask(AppendEntries(1, "b"))
    assert rig.ask(TimeoutNow()) == Refusal("this server is not a voter")
    rig = leading()
    assert isinstance(rig.ask(TimeoutNow()), Refusal)
