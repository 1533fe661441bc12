"""A node that wins no election says why."""

from __future__ import annotations

from swimnomad.protocol.raft.events import ElectionAborted, VoteFailed
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.raft.messages import PreVote, PreVoteReply
from swimnomad.protocol.raft.timers import ElectionTimeout
from tests.protocol.raft.raft_support import Rig


def test_a_server_without_configuration_knows_no_peers() -> None:
    rig = Rig("")
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted("no known peers")]
    assert ElectionTimeout() in rig.timers


def test_a_server_that_is_not_in_the_configuration_does_not_stand() -> None:
    rig = Rig("b")
    rig.time_out()
    assert rig.events(ElectionAborted) == [ElectionAborted("not part of stable configuration")]


def test_voters_that_do_not_answer_are_named() -> None:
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
