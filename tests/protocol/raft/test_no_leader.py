"""Events that explain why an election did not succeed."""

from swimnomad.protocol.raft.events import ElectionAborted, VoteFailed
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.raft.messages import PreVote, PreVoteReply
from swimnomad.protocol.raft.timers import ElectionTimeout
from tests.protocol.raft.raft_support import Rig


def test_election_aborts_without_known_peers() -> None:
    rig = Rig("")
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted("no known peers")]
    assert ElectionTimeout() in rig.timers


def test_election_aborts_if_server_is_not_in_configuration() -> None:
    rig = Rig("b")
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted("not part of stable configuration")]


def test_unresponsive_voters_are_reported() -> None:
    rig = Rig("abcd")
    rig.time_out()
    asked = rig.sent(PreVote)
    rig.fail(asked["b"][0], Failure.UNREACHABLE, "connection refused")
    assert rig.events(VoteFailed) == [VoteFailed("b", 1, "connection refused")]
    rig.answer(asked["c"][0], PreVoteReply(1, False))
    assert not rig.events(VoteFailed)
    rig.time_out()
    (silent,) = rig.events(VoteFailed)
    assert silent.voter == "d"
    assert silent.reason.startswith("no answer within 1.")
