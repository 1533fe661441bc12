"""If two servers share a node ID, as with cloned disks, one withdraws from Raft."""

import pytest

from swimnomad.nomad.duties.messages import (
    AskIdentity,
    DutyEffect,
    IdentityReported,
    Log,
    SenderRefused,
    Started,
)
from swimnomad.nomad.duties.original import INTERVAL
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.raft.inputs import StandAside, TakePart
from swimnomad.protocol.serf.events import MemberJoined
from tests.nomad.duties.duty_support import World, address, identity, member, only, world

ELSEWHERE = RaftPeer("id-1", address(9))
"""This server's Raft configuration entry, which has its previous address."""


def at_another_address(*, is_copy: bool) -> tuple[World, list[DutyEffect]]:
    """Start a server whose address has changed; return it and its initial effects."""
    found = world(member(1, raft_vsn="3"), expect=0, peers=(ELSEWHERE,))
    found.answers[address(9)] = identity("s9.global", "id-1", voters=1) if is_copy else None
    return found, found.feed(Started())


def told(effects: list[DutyEffect]) -> list[str]:
    return [log.message for log in only(Log, effects)]


def test_moved_server_participates_if_old_address_is_silent() -> None:
    found, effects = at_another_address(is_copy=False)
    kinds = [type(each) for each in effects if isinstance(each, StandAside | TakePart)]
    assert kinds == [StandAside, TakePart]
    assert not told(effects)
    assert not only(AskIdentity, found.pass_time(600.0))


def test_unmoved_server_skips_clone_check() -> None:
    found = world(member(1), expect=0, peers=(RaftPeer("id-1", address(1)),))
    assert not only(AskIdentity, found.feed(Started()))


def test_clone_withdraws_and_logs_once() -> None:
    found, effects = at_another_address(is_copy=True)
    unsure, aside = only(StandAside, effects)
    assert (unsure.is_copy, aside.is_copy) == (False, True)
    (text,) = told(effects)
    assert "s9.global (10.0.0.9:4647) has the same node ID as this server" in text
    assert "move `server` out of its data directory" in text
    later = found.pass_time(100.0)
    asked = [each for each in only(AskIdentity, later) if each.address == address(9)]
    assert len(asked) == 100.0 / INTERVAL
    assert not told(later)
    assert not only(TakePart, later)


def test_clone_participates_while_original_is_silent() -> None:
    found, _ = at_another_address(is_copy=True)
    found.answers[address(1)] = identity("s1.global", "")
    found.answers[address(9)] = None
    effects = found.feed(SenderRefused("10.0.0.2:4647"))  # from a leader that has admitted it
    assert only(TakePart, effects)
    (text,) = told(effects)
    assert "s9.global" in text
    assert "`force-leave`" in text
    found.answers[address(9)] = identity("s9.global", "id-1", voters=1)
    assert only(StandAside, found.pass_time(INTERVAL))
    found.answers[address(9)] = None
    found.pass_time(INTERVAL)
    found.view.peers = (RaftPeer("id-1", address(1)),)
    found.pass_time(INTERVAL)
    assert not only(AskIdentity, found.pass_time(600.0))


@pytest.mark.parametrize(
    ("ours", "theirs", "yields"),
    [
        ((1, 5), (3, 9), True),  # a single-server clone yields to the full region
        ((3, 9), (1, 5), False),
        ((1, 9), (1, 5), True),  # two single-server leaders
        ((1, 5), (1, 9), False),
        ((0, 5), (3, 9), True),
        ((0, 9), (0, 5), False),  # neither is a voter, so the leader decides
        ((3, 9), (3, 5), False),
    ],
)
def test_duplicate_id_makes_one_server_withdraw(
    ours: tuple[int, int], theirs: tuple[int, int], yields: bool
) -> None:
    found = world(member(1), expect=0, peers=(RaftPeer("id-1", address(1)),))
    found.feed(Started())
    for number, (voters, started) in ((1, ours), (7, theirs)):
        who = identity(f"s{number}.global", "id-1", voters=voters, started=started)
        found.answers[address(number)] = who
    effects = found.announce(MemberJoined(member(7, id="id-1")))
    assert [each.is_copy for each in only(StandAside, effects)] == [True] * yields
    assert not only(TakePart, effects)


def test_clone_checks_are_queued() -> None:
    found = world(member(1, raft_vsn="3"), expect=0, peers=(ELSEWHERE,))
    found.mute.add(address(9))
    (ask, _) = only(AskIdentity, found.feed(Started()))
    found.answers[address(7)] = identity("s7.global", "id-1", voters=1)
    assert not only(StandAside, found.announce(MemberJoined(member(7, id="id-1"))))
    assert only(StandAside, found.feed(IdentityReported(ask.number, None, "no answer")))


def test_withdrawn_clone_does_not_mask_other_servers() -> None:
    found = world(member(1), expect=0, peers=(RaftPeer("id-1", address(1)),))
    found.answers = {
        address(1): identity("s1.global", "id-1", voters=1, started=9),
        address(7): identity("s7.global", "", voters=1),
        address(8): identity("s8.global", "id-1", voters=1),
    }
    found.feed(Started())
    found.view.put(member(7, id="id-1"))
    assert only(StandAside, found.announce(MemberJoined(member(8, id="id-1"))))


def test_server_with_two_names_is_not_detected_as_clone() -> None:
    found = world(member(1), expect=0, peers=(RaftPeer("id-1", address(1)),))
    found.feed(Started())
    for number in (1, 7):
        found.answers[address(number)] = identity("s1.global", "id-1", voters=1)
    assert not only(StandAside, found.announce(MemberJoined(member(7, id="id-1"))))
