"""Admission to Raft: a peer must respond, run swimnomad and have a unique ID."""

from typing import Any

import msgspec
import pytest

from swimnomad.base.timers import TimerFired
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
)
from swimnomad.nomad.duties.region_servers import Introduced
from swimnomad.nomad.interfaces.raft_api import RaftStatus
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL
from swimnomad.protocol.serf.events import Member, MemberFailed, MemberJoined, MemberLeft, Status
from tests.nomad.duties.duty_support import (
    World,
    addition,
    address,
    identity,
    member,
    only,
    peer,
    world,
)
from tests.nomad.duties.test_duty_node import UUIDS, VOTERS, changes, three


def skipped(effects: list[DutyEffect]) -> list[str]:
    """Return the log messages about servers that were not admitted."""
    logs = [log.message for log in only(Log, effects)]
    return [text for text in logs if text.startswith("skipping Raft peer")]


def region(**tags: str) -> World:
    """Return three servers, with the first as leader."""
    peers = UUIDS if tags.get("raft_vsn") == "3" else VOTERS
    return world(*three(**tags), peers=peers, leads=True)


# --- unverified servers ---------------------------------------------------------------------------


def test_unresponsive_server_is_not_admitted_and_is_logged_once() -> None:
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
    assert 8 <= len(only(AskIdentity, later)) <= 16  # retries back off


def test_server_is_admitted_once_it_responds() -> None:
    found = region()
    found.answers[address(4)] = None
    assert not changes(found.announce(MemberJoined(member(4))))
    del found.answers[address(4)]
    assert changes(found.pass_time(2.0)) == addition(4)


def test_nonexistent_server_is_only_probed_occasionally() -> None:
    found = region()
    found.answers[address(9)] = None
    found.announce(MemberJoined(member(9)))
    found.pass_time(3 * PAUSE_MAX)
    assert len(only(AskIdentity, found.pass_time(3 * PAUSE_MAX))) <= 4


def test_many_fake_servers_do_not_cause_quadratic_scans() -> None:
    found = region()
    for number in range(200):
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
def test_server_from_another_cluster_is_not_admitted(who: ServerIdentity, reason: str) -> None:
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
def test_server_with_same_or_no_cluster_id_is_admitted(who: ServerIdentity) -> None:
    found = world(*three(), peers=VOTERS, leads=True, cluster_id="ours")
    found.answers[address(4)] = who
    assert changes(found.announce(MemberJoined(member(4)))) == addition(4)


def test_unverified_servers_do_not_block_cleanup_or_bootstrap_mode_admission() -> None:
    found = region()
    for number in (7, 8, 9):
        found.answers[address(number)] = None
        found.announce(MemberJoined(member(number, bootstrap="1")))
        found.announce(MemberFailed(member(number, Status.FAILED, bootstrap="1")))
    found.announce(MemberFailed(member(2, Status.FAILED)))
    assert clean_up(found.view, AutopilotConfig()).refused == 0
    forced = only(ForceLeave, found.pass_time(AUTOPILOT_INTERVAL))
    assert {each.name for each in forced} == {f"s{number}.global" for number in (2, 7, 8, 9)}
    assert changes(found.announce(MemberJoined(member(4, bootstrap="1")))) == addition(4)


def test_unverified_servers_do_not_affect_server_ids_or_health() -> None:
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


# --- accepted Raft senders ------------------------------------------------------------------------


def test_follower_accepts_unknown_sender_after_verifying_it() -> None:
    """The follower's configuration may be stale, and a newly added server may be the leader."""
    found = world(*three(), peers=VOTERS)
    assert not found.announce(MemberJoined(member(4)))
    assert found.node.servers.introduced() == Introduced()
    assert only(IntroduceServers, found.feed(SenderRefused(str(address(4)))))
    assert found.node.servers.introduced() == Introduced(frozenset({address(4)}))
    assert not found.feed(SenderRefused(str(address(4))))
    assert not found.feed(
        SenderRefused("10.9.9.9:4647")
    )  # addresses outside the member list are never dialled
    assert only(IntroduceServers, found.announce(MemberLeft(member(4, Status.LEFT))))
    assert found.node.servers.introduced() == Introduced()


def test_server_without_peers_does_not_follow_a_real_nomad_server() -> None:
    found = world(member(1, expect=""), member(2), expect=0)
    found.answers[address(2)] = NOMAD
    assert skipped(found.feed(Started()))
    assert found.node.servers.introduced().strangers == {address(2)}
    found.announce(MemberJoined(member(3)))
    assert found.node.servers.introduced().strangers == {address(2)}


# --- cloned disks ---------------------------------------------------------------------------------


def clone(name: int, of: int, **tags: str) -> Member:
    """Return a server with another server's node ID."""
    return member(name, id=f"id-{of}", **tags)


@pytest.mark.parametrize("tags", [{}, {"raft_vsn": "3"}])
def test_clone_does_not_replace_original(tags: dict[str, str]) -> None:
    found = region(**tags)
    for original in (1, 2):
        effects = found.announce(MemberJoined(clone(9, original, **tags)))
        (text,) = skipped(effects)
        assert "s9.global address=10.0.0.9:4647: it has the same node ID as" in text
        assert f"s{original}.global (10.0.0.{original}:4647)" in text
        assert not changes(effects)
    assert not changes(found.pass_time(3 * SWEEP_INTERVAL))


def test_clone_takes_over_when_original_is_permanently_gone() -> None:
    found = region(raft_vsn="3")
    copy = clone(9, 2, raft_vsn="3")
    found.announce(MemberJoined(copy))
    effects = found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    effects += found.pass_time(5.0)
    assert not changes(effects)
    assert "s2.global (10.0.0.2:4647), which is unreachable" in skipped(effects)[0]
    effects = found.announce(MemberLeft(member(2, Status.LEFT, raft_vsn="3")))
    effects += found.pass_time(SWEEP_INTERVAL)
    # Its log may lack entries that the original acknowledged, so it starts as a nonvoter.
    new = msgspec.structs.replace(peer(9, name="id-2"), is_voter=False)
    assert changes(effects) == [("remove", peer(2, name="id-2")), ("add", new)]


def test_raft_ignores_clone_until_leader_admits_it() -> None:
    """The original may only be paused, even after a force-leave, and may have voted."""
    peers = tuple(peer(number, name=f"id-{number}") for number in (1, 2, 3))
    found = world(*(member(number, raft_vsn="3") for number in (1, 2, 3)), expect=0, peers=peers)
    found.announce(MemberLeft(member(3, Status.LEFT, raft_vsn="3")))
    found.answers[address(3)] = None
    found.announce(MemberJoined(clone(9, 3, raft_vsn="3")))
    introduced = found.node.servers.introduced()
    assert address(9) not in introduced.known
    assert not introduced.moved
    # The original is accepted at its new address despite the clone.
    found.announce(MemberJoined(at(3, 33, raft_vsn="3")))
    found.answers[address(33)] = identity("s3.global", "id-3")
    found.announce(MemberJoined(at(3, 33, raft_vsn="3")))
    assert found.node.servers.introduced().moved == {address(3): address(33)}


def test_moved_original_takes_precedence_over_clone() -> None:
    """The result does not depend on how the server names sort."""
    found = region(raft_vsn="3")
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    assert not changes(found.announce(MemberJoined(clone(10, 2, raft_vsn="3"))))
    effects = found.announce(MemberJoined(at(2, 22, raft_vsn="3")))
    assert changes(effects)[-1][1].address == address(22)


def test_leaving_clone_does_not_remove_original() -> None:
    found = region(raft_vsn="3")
    found.announce(MemberJoined(clone(9, 2, raft_vsn="3")))
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    gone = msgspec.structs.replace(clone(9, 2, raft_vsn="3"), status=Status.LEFT)
    assert not changes(found.announce(MemberLeft(gone)))
    assert not changes(found.pass_time(SWEEP_INTERVAL))
    effects = found.announce(MemberLeft(member(2, Status.LEFT, raft_vsn="3")))
    assert changes(effects) == [("remove", peer(2, name="id-2"))]


def test_fake_server_with_same_id_does_not_block_admission() -> None:
    found = region()
    found.answers[address(9)] = None
    found.view.put(clone(9, 4))
    assert changes(found.announce(MemberJoined(member(4)))) == addition(4)


# --- addresses ----------------------------------------------------------------------------------


def at(number: int, new: int, **tags: Any) -> Member:
    """Return a server that restarted at another address."""
    return msgspec.structs.replace(member(number, **tags), ip=bytes((10, 0, 0, new)))


def test_moved_server_keeps_its_vote_and_id() -> None:
    found = region(raft_vsn="3")
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    moved = msgspec.structs.replace(peer(22, name="id-2"), is_voter=True)
    assert changes(found.announce(MemberJoined(at(2, 22, raft_vsn="3")))) == [("add", moved)]


def test_moved_server_is_replaced_when_ids_are_addresses() -> None:
    """Remove before adding: with four voters and one dead, quorum needs all the rest."""
    found = region()
    found.announce(MemberFailed(member(2, Status.FAILED)))
    effects = found.announce(MemberJoined(at(2, 22)))
    assert changes(effects) == [("remove", peer(2)), *addition(22)]


def test_departed_voter_is_kept_if_needed_for_quorum() -> None:
    """One of three servers is dead, so removing another would lose the quorum."""
    found = region()
    found.view.raft = msgspec.structs.replace(found.view.raft, voter_contacts=(13.0, 0.1))
    assert not changes(found.announce(MemberLeft(member(3, Status.LEFT))))
    assert not changes(found.pass_time(30.0))
    found.view.raft = msgspec.structs.replace(found.view.raft, voter_contacts=(0.1, 0.1))
    assert changes(found.pass_time(AUTOPILOT_INTERVAL)) == [("remove", peer(3))]


def test_removal_waits_for_a_voter_that_has_not_answered_the_new_leader() -> None:
    found = region()
    found.view.raft = RaftStatus(voter_contacts=(0.0, 0.0), lagging=(peer(2).id,))
    assert not changes(found.announce(MemberLeft(member(3, Status.LEFT))))
    found.view.raft = RaftStatus(voter_contacts=(0.0, 0.0))
    assert changes(found.pass_time(0.1)) == [("remove", peer(3))]


def test_new_server_gets_its_vote_only_once_it_has_the_log() -> None:
    found = region()
    found.view.raft = RaftStatus(lagging=(peer(4).id,))
    assert changes(found.announce(MemberJoined(member(4)))) == addition(4)[:1]
    assert not changes(found.pass_time(30.0))
    found.view.raft = RaftStatus()
    assert changes(found.pass_time(5.0)) == addition(4)[1:]


def test_voter_between_two_slow_heartbeats_counts_for_the_quorum() -> None:
    found = region()
    found.view.raft = msgspec.structs.replace(
        found.view.raft, voter_contacts=(1.9, 0.1), contact_slack=1.8
    )
    assert changes(found.announce(MemberLeft(member(3, Status.LEFT)))) == [("remove", peer(3))]


def test_second_process_at_old_address_is_not_evicted() -> None:
    found = region(raft_vsn="3")
    found.answers[address(2)] = identity("s2.global", "id-2", instance="the first")
    found.answers[address(22)] = identity("s2.global", "id-2", instance="the second")
    effects = found.announce(MemberJoined(at(2, 22, raft_vsn="3")))
    assert not changes(effects)
    assert "it has the same node ID as s2.global (10.0.0.2:4647)" in skipped(effects)[0]


def test_one_process_with_two_addresses_is_not_a_clone() -> None:
    found = region(raft_vsn="3")
    for each in (address(2), address(22)):
        found.answers[each] = identity("s2.global", "id-2", instance="the one")
    assert changes(found.announce(MemberJoined(at(2, 22, raft_vsn="3"))))


@pytest.mark.parametrize("size", [1, 2, 3])
def test_leader_corrects_its_own_address(size: int) -> None:
    members = [at(1, 11, raft_vsn="3"), *three(raft_vsn="3")[1:size]]
    found = world(*members, peers=UUIDS[:size], leads=True)
    assert changes(found.effects) == [("add", peer(11, name="id-1"))]


def test_reused_address_does_not_block_admission() -> None:
    found = region(raft_vsn="3")
    found.view.put(at(2, 3, raft_vsn="3"), at(3, 2, raft_vsn="3"))
    found.pass_time(2 * SWEEP_INTERVAL)
    assert {(each.id, each.address) for each in found.view.peers} == {
        ("id-1", address(1)),
        ("id-2", address(3)),
        ("id-3", address(2)),
    }


def test_moved_peer_stays_known_when_the_former_holder_of_its_address_fails() -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS)
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    found.announce(MemberJoined(at(2, 3, raft_vsn="3")))
    found.announce(MemberFailed(member(3, Status.FAILED, raft_vsn="3")))
    assert found.node.servers.introduced().moved == {address(2): address(3)}


def test_leaderless_follower_finds_moved_peer() -> None:
    """The peer may be needed for an election, and only a leader can update its entry."""
    found = world(*three(raft_vsn="3"), peers=UUIDS)
    found.announce(MemberFailed(member(2, Status.FAILED, raft_vsn="3")))
    assert only(IntroduceServers, found.announce(MemberJoined(at(2, 22, raft_vsn="3"))))
    assert found.node.servers.introduced() == Introduced(
        frozenset({address(22)}), moved={address(2): address(22)}
    )
    found.view.peers = tuple(peer(n, name=f"id-{i}") for i, n in ((1, 1), (2, 22), (3, 3)))
    assert found.node.servers.introduced().moved == {}
