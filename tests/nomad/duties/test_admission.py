"""Who may be a peer of Raft: servers that answer, run this program, and hold their ids alone."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.api.status import FIRST_RELEASE, NOMAD, ServerIdentity
from swimnomad.nomad.duties.admission import PAUSE_MAX
from swimnomad.nomad.duties.autopilot import clean_up
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    AskStats,
    DutyEffect,
    DutyTimer,
    ForceLeave,
    IntroduceServers,
    LeadEnded,
    Log,
    SenderRefused,
    Started,
    TimerFired,
)
from swimnomad.nomad.duties.node import AUTOPILOT_INTERVAL, SWEEP_INTERVAL
from swimnomad.nomad.duties.region_servers import Introduced
from swimnomad.protocol.serf.events import Member, MemberFailed, MemberJoined, MemberLeft, Status
from tests.nomad.duties.duty_support import World, address, identity, member, only, peer, world
from tests.nomad.duties.test_duty_node import UUIDS, VOTERS, changes, three


def skipped(effects: list[DutyEffect]) -> list[str]:
    """What the log says of servers that are no peers."""
    logs = [log.message for log in only(Log, effects)]
    return [text for text in logs if text.startswith("skipping Raft peer")]


def region(**tags: str) -> World:
    """Three servers, of which the first leads."""
    peers = UUIDS if tags.get("raft_vsn") == "3" else VOTERS
    return world(*three(**tags), peers=peers, leads=True)


# --- strangers ----------------------------------------------------------------------------------


def test_a_server_that_was_only_announced_is_no_peer_and_named_once() -> None:
    found = region()
    found.answers[address(9)] = None
    effects = found.announce(MemberJoined(member(9)))
    assert skipped(effects) == [
        "skipping Raft peer: server=s9.global address=10.0.0.9:4647: "
        "it did not respond to RPC: connection refused"
    ]
    later = found.pass_time(3600.0)
    assert not changes(later)
    assert not skipped(later)
    assert 8 <= len(only(AskIdentity, later)) <= 16  # the pauses grow


def test_a_server_that_answers_later_becomes_a_peer() -> None:
    found = region()
    found.answers[address(4)] = None
    assert not changes(found.announce(MemberJoined(member(4))))
    del found.answers[address(4)]
    assert changes(found.pass_time(2.0)) == [("add", peer(4))]


def test_a_server_that_never_existed_asks_for_no_more_than_a_look_now_and_then() -> None:
    found = region()
    found.answers[address(9)] = None
    found.announce(MemberJoined(member(9)))
    found.pass_time(20 * PAUSE_MAX)
    assert len(only(AskIdentity, found.pass_time(10 * PAUSE_MAX))) <= 11


def test_a_thousand_made_up_servers_are_not_gone_through_for_each_of_them() -> None:
    found = region()
    for number in range(1000):
        made_up = msgspec.structs.replace(member(9), name=f"x{number}.global")
        found.view.members[made_up.name] = made_up
    found.answers[address(9)] = None
    before = found.view.looks
    found.feed(TimerFired(DutyTimer.SWEEP))
    assert found.view.looks - before < 10


@pytest.mark.parametrize(
    ("who", "reason"),
    [
        (NOMAD, "it is a real Nomad server"),
        (identity("s4.global", "id-4", cluster_id="other"), "expected cluster ID ours, got other"),
        (identity("s4.global", "id-4", region="eu"), "expected region global, got eu"),
        (identity("s5.global", "id-4"), "expected name s4.global, got s5.global"),
        (identity("s4.global", "id-5"), "expected node ID id-4, got id-5"),
        (ServerIdentity("swimnomad", 2, "s4.global"), "got swimnomad format 2"),
        (ServerIdentity("other", 1, "s4.global"), "got other format 1"),
    ],
)
def test_who_is_not_of_this_cluster_is_no_peer(who: ServerIdentity, reason: str) -> None:
    found = world(*three(), peers=VOTERS, leads=True, cluster_id="ours")
    found.answers[address(4)] = who
    effects = found.announce(MemberJoined(member(4)))
    assert not changes(effects)
    (text,) = skipped(effects)
    assert reason in text


@pytest.mark.parametrize(
    "who",
    [
        FIRST_RELEASE,
        identity("s4.global", "id-4"),
        identity("s4.global", "id-4", cluster_id="ours"),
    ],
)
def test_who_is_of_this_cluster_or_knows_none_is_one(who: ServerIdentity) -> None:
    found = world(*three(), peers=VOTERS, leads=True, cluster_id="ours")
    found.answers[address(4)] = who
    assert changes(found.announce(MemberJoined(member(4)))) == [("add", peer(4))]


def test_strangers_block_no_clean_up_and_no_server_in_bootstrap_mode() -> None:
    found = region()
    for number in (7, 8, 9):
        found.answers[address(number)] = None
        found.announce(MemberJoined(member(number, bootstrap="1")))
        found.announce(MemberFailed(member(number, Status.FAILED, bootstrap="1")))
    found.announce(MemberFailed(member(2, Status.FAILED)))
    assert clean_up(found.view, AutopilotConfig()).refused == 0
    forced = only(ForceLeave, found.pass_time(AUTOPILOT_INTERVAL))
    assert {each.name for each in forced} == {f"s{number}.global" for number in (2, 7, 8, 9)}
    assert changes(found.announce(MemberJoined(member(4, bootstrap="1")))) == [("add", peer(4))]


def test_strangers_change_neither_the_ids_of_servers_nor_the_health_of_the_region() -> None:
    found = region(raft_vsn="3")
    found.answers[address(9)] = None
    found.announce(MemberJoined(member(9, raft_vsn="2")))
    ((_, added),) = changes(found.announce(MemberJoined(member(4, raft_vsn="3"))))
    assert added == peer(4, name="id-4", is_voter=False)
    found.feed(LeadEnded())
    found = region()
    found.answers[address(9)] = None
    found.announce(MemberJoined(member(9)))
    (ask,) = only(AskStats, found.effects)
    assert [server.name for server in ask.servers] == ["s1.global", "s2.global", "s3.global"]


# --- whom Raft listens to -----------------------------------------------------------------------


def test_a_follower_listens_to_a_server_that_it_does_not_know_once_that_has_answered() -> None:
    """Its configuration may be old: the others have taken in a server that leads by now."""
    found = world(*three(), peers=VOTERS)
    assert not found.announce(MemberJoined(member(4)))
    assert found.node.servers.introduced() == Introduced()
    assert only(IntroduceServers, found.feed(SenderRefused(str(address(4)))))
    assert found.node.servers.introduced() == Introduced(frozenset({address(4)}))
    assert not found.feed(SenderRefused(str(address(4))))
    assert not found.feed(SenderRefused("10.9.9.9:4647"))  # nobody dials whom gossip does not know
    assert only(IntroduceServers, found.announce(MemberLeft(member(4, Status.LEFT))))
    assert found.node.servers.introduced() == Introduced()


def test_a_server_without_peers_does_not_follow_a_real_nomad_server() -> None:
    found = world(member(1, expect=""), member(2), expect=0)
    found.answers[address(2)] = NOMAD
    assert skipped(found.feed(Started()))
    assert found.node.servers.introduced().strangers == {address(2)}
    found.announce(MemberJoined(member(3)))
    assert found.node.servers.introduced().strangers == {address(2)}


# --- copied disks -------------------------------------------------------------------------------


def clone(name: int, of: int, **tags: str) -> Member:
    """A server with the node id of another."""
    return member(name, id=f"id-{of}", **tags)


@pytest.mark.parametrize("tags", [{}, {"raft_vsn": "3"}])
def test_a_copy_of_a_servers_disk_does_not_take_its_place(tags: dict[str, str]) -> None:
    found = region(**tags)
    for original in (1, 2):
        effects = found.announce(MemberJoined(clone(9, original, **tags)))
        (text,) = skipped(effects)
        assert "s9.global address=10.0.0.9:4647: it has the same node ID as" in text
        assert f"s{original}.global (10.0.0.{original}:4647)" in text
        assert not changes(effects)
    assert not changes(found.pass_time(3 * SWEEP_INTERVAL))


def test_a_copy_takes_over_when_the_original_is_gone_for_good() -> None:
    found = region(raft_vsn="3")
    copy = clone(9, 2, raft_vsn="3")
    found.announce(MemberJoined(copy))
    effects = found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    effects += found.pass_time(5.0)
    assert not changes(effects)
    assert "s2.global (10.0.0.2:4647), which is unreachable" in skipped(effects)[0]
    effects = found.announce(MemberLeft(member(2, Status.LEFT, raft_vsn="3")))
    effects += found.pass_time(SWEEP_INTERVAL)
    # Its log may be older than what the original had acknowledged: it begins without a vote.
    new = msgspec.structs.replace(peer(9, name="id-2"), is_voter=False)
    assert changes(effects) == [("remove", peer(2, name="id-2")), ("add", new)]


def test_raft_does_not_hear_a_copy_before_a_leader_has_taken_it_in() -> None:
    """Its original may have voted already, and only be frozen, though somebody forced it out."""
    peers = tuple(peer(number, name=f"id-{number}") for number in (1, 2, 3))
    found = world(*(member(number, raft_vsn="3") for number in (1, 2, 3)), expect=0, peers=peers)
    found.announce(MemberLeft(member(3, Status.LEFT, raft_vsn="3")))
    found.answers[address(3)] = None
    found.announce(MemberJoined(clone(9, 3, raft_vsn="3")))
    introduced = found.node.servers.introduced()
    assert address(9) not in introduced.known
    assert not introduced.moved
    # The original itself, which has moved, is heard in spite of the copy.
    found.announce(MemberJoined(at(3, 33, raft_vsn="3")))
    found.answers[address(33)] = identity("s3.global", "id-3")
    found.announce(MemberJoined(at(3, 33, raft_vsn="3")))
    assert found.node.servers.introduced().moved == {address(3): address(33)}


def test_an_original_that_has_moved_comes_before_its_copy() -> None:
    """Whatever their names are."""
    found = region(raft_vsn="3")
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    assert not changes(found.announce(MemberJoined(clone(10, 2, raft_vsn="3"))))
    effects = found.announce(MemberJoined(at(2, 22, raft_vsn="3")))
    assert changes(effects)[-1][1].address == address(22)


def test_a_copy_that_leaves_does_not_take_the_original_with_it() -> None:
    found = region(raft_vsn="3")
    found.announce(MemberJoined(clone(9, 2, raft_vsn="3")))
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    gone = msgspec.structs.replace(clone(9, 2, raft_vsn="3"), status=Status.LEFT)
    assert not changes(found.announce(MemberLeft(gone)))
    assert not changes(found.pass_time(SWEEP_INTERVAL))
    effects = found.announce(MemberLeft(member(2, Status.LEFT, raft_vsn="3")))
    assert changes(effects) == [("remove", peer(2, name="id-2"))]


def test_a_made_up_owner_of_an_id_keeps_nobody_out() -> None:
    found = region()
    found.answers[address(9)] = None
    found.view.put(clone(9, 4))
    assert changes(found.announce(MemberJoined(member(4)))) == [("add", peer(4))]


# --- addresses ----------------------------------------------------------------------------------


def at(number: int, new: int, **tags: Any) -> Member:
    """A server that came back elsewhere."""
    return msgspec.structs.replace(member(number, **tags), ip=bytes((10, 0, 0, new)))


def test_a_server_that_moved_keeps_its_vote_under_its_id() -> None:
    found = region(raft_vsn="3")
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    moved = msgspec.structs.replace(peer(22, name="id-2"), is_voter=True)
    assert changes(found.announce(MemberJoined(at(2, 22, raft_vsn="3")))) == [("add", moved)]


def test_a_server_that_moved_is_exchanged_where_ids_are_addresses() -> None:
    """The old entry goes first: four voters of which one is dead need three."""
    found = region()
    found.announce(MemberFailed(member(2, Status.FAILED)))
    effects = found.announce(MemberJoined(at(2, 22)))
    assert changes(effects) == [("remove", peer(2)), ("add", peer(22))]


def test_a_voter_that_raft_depends_on_stays_though_gossip_takes_it_for_gone() -> None:
    """Of three the second is dead: without the third nothing would ever be committed again."""
    found = region()
    found.view.raft = msgspec.structs.replace(found.view.raft, voter_contacts=(13.0, 0.1))
    assert not changes(found.announce(MemberLeft(member(3, Status.LEFT))))
    assert not changes(found.pass_time(30.0))
    found.view.raft = msgspec.structs.replace(found.view.raft, voter_contacts=(0.1, 0.1))
    assert changes(found.pass_time(AUTOPILOT_INTERVAL)) == [("remove", peer(3))]


def test_a_second_process_at_the_old_address_is_not_pushed_out() -> None:
    found = region(raft_vsn="3")
    found.answers[address(2)] = identity("s2.global", "id-2", instance="the first")
    found.answers[address(22)] = identity("s2.global", "id-2", instance="the second")
    effects = found.announce(MemberJoined(at(2, 22, raft_vsn="3")))
    assert not changes(effects)
    assert "it has the same node ID as s2.global (10.0.0.2:4647)" in skipped(effects)[0]


def test_two_addresses_of_one_process_are_no_copies() -> None:
    found = region(raft_vsn="3")
    for each in (address(2), address(22)):
        found.answers[each] = identity("s2.global", "id-2", instance="the one")
    assert changes(found.announce(MemberJoined(at(2, 22, raft_vsn="3"))))


@pytest.mark.parametrize("size", [1, 2, 3])
def test_a_leader_corrects_its_own_address(size: int) -> None:
    members = [at(1, 11, raft_vsn="3"), *three(raft_vsn="3")[1:size]]
    found = world(*members, peers=UUIDS[:size], leads=True)
    assert changes(found.effects) == [("add", peer(11, name="id-1"))]


def test_whoever_has_the_address_of_another_by_now_does_not_keep_it_out() -> None:
    found = region(raft_vsn="3")
    found.view.put(at(2, 3, raft_vsn="3"), at(3, 2, raft_vsn="3"))
    found.pass_time(2 * SWEEP_INTERVAL)
    assert {(each.id, each.address) for each in found.view.peers} == {
        ("id-1", address(1)),
        ("id-2", address(3)),
        ("id-3", address(2)),
    }


def test_a_follower_without_a_leader_finds_a_peer_that_moved() -> None:
    """It may be needed to elect one; only a leader could correct its entry."""
    found = world(*three(raft_vsn="3"), peers=UUIDS)
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    assert only(IntroduceServers, found.announce(MemberJoined(at(2, 22, raft_vsn="3"))))
    assert found.node.servers.introduced() == Introduced(
        frozenset({address(22)}), moved={address(2): address(22)}
    )
    found.view.peers = tuple(peer(n, name=f"id-{i}") for i, n in ((1, 1), (2, 22), (3, 3)))
    assert found.node.servers.introduced().moved == {}
