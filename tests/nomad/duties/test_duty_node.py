"""Leader duties: peer reconciliation, autopilot and node heartbeats."""

import msgspec
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from swimnomad.base.timers import CancelTimer, TimerFired
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.api.status import RaftStats
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.duties.admission import ASKED_MAX
from swimnomad.nomad.duties.autopilot import clean_up
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    AskStats,
    ChangePeer,
    ConfirmLead,
    DutyEffect,
    DutyTimer,
    Finished,
    ForceLeave,
    IdentityReported,
    LeadBegan,
    LeadEnded,
    Log,
    MemberChanged,
    Propose,
    StatsReported,
)
from swimnomad.nomad.duties.node import EXPIRIES_MAX, HEALTH_INTERVAL
from swimnomad.nomad.duties.peer_changes import QUEUE_MAX
from swimnomad.nomad.duties.settings import autopilot_config
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.state.commands import (
    RegisterNode,
    SetAutopilot,
    SetClusterId,
    SetKeyring,
    SetNodeStatus,
    encode_command,
)
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL, TICK_INTERVAL
from swimnomad.protocol.gossip_keys import fingerprint
from swimnomad.protocol.serf.events import (
    Member,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    Status,
)
from tests.nomad.consensus_fakes import apply
from tests.nomad.duties.duty_support import (
    EPOCH,
    World,
    addition,
    address,
    member,
    only,
    peer,
    world,
)
from tests.nomad.state.state_support import node, uuid


def three(**tags: str) -> list[Member]:
    return [member(number, **tags) for number in (1, 2, 3)]


VOTERS = (peer(1), peer(2), peer(3))
UUIDS = tuple(peer(number, name=f"id-{number}") for number in (1, 2, 3))


def changes(effects: list[DutyEffect]) -> list[tuple[str, RaftPeer]]:
    return [(change.action, change.peer) for change in only(ChangePeer, effects)]


def answer_stats(found: World, ask: AskStats, **odd: RaftStats | None) -> None:
    answers: dict[str, RaftStats | None] = {
        server.name: RaftStats("10ms", 10, 2) for server in ask.servers
    }
    answers["s1.global"] = RaftStats("0", 10, 2)
    answers |= {f"{name}.global": stats for name, stats in odd.items()}
    found.feed(StatsReported(ask.number, answers, EPOCH + found.now))


def stay_healthy(found: World, seconds: float, **odd: RaftStats | None) -> list[DutyEffect]:
    """Advance time while all servers except the given ones report good health."""
    new: list[DutyEffect] = []
    end = found.now + seconds
    while found.now < end:
        for ask in only(AskStats, step := found.pass_time(1.0)):
            answer_stats(found, ask, **odd)
        new += step
    return new


# --- leadership -----------------------------------------------------------------------------------


def test_first_leader_initializes_region_state() -> None:
    found = world(*three(), peers=VOTERS)
    effects = found.feed(LeadBegan())
    kinds = [type(each.command) for each in only(Propose, effects)]
    assert kinds == [SetAutopilot, SetClusterId]
    assert found.view.state.cluster is not None
    assert not only(Propose, found.feed(LeadEnded(), LeadBegan()))
    assert not changes(effects)


def test_leader_records_gossip_key_usage_but_not_keys() -> None:
    first, second = bytes(16), bytes(range(16))
    found = world(*three(), peers=VOTERS, gossip_keys=(first,), leads=True)
    keyring = found.view.state.keyring
    assert keyring is not None
    assert keyring.fingerprints == (keyring.primary,) == (fingerprint(first),)
    found.feed(LeadEnded())
    assert not only(Propose, found.feed(LeadBegan()))
    found.feed(LeadEnded())
    found.view.gossip_keys = (second, first)
    (proposed,) = only(Propose, found.feed(LeadBegan()))
    assert isinstance(proposed.command, SetKeyring)
    assert second not in encode_command(proposed.command)
    keyring = found.view.state.keyring
    assert keyring is not None
    assert keyring.fingerprints == (fingerprint(second), fingerprint(first))


def test_duties_stop_when_leadership_is_lost() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    cancelled = only(CancelTimer, found.feed(LeadEnded()))
    never_begun = {DutyTimer.ASK_AGAIN, DutyTimer.COPY_POLICIES, DutyTimer.COPY_TOKENS}
    others = never_begun | {DutyTimer.ADMISSION, DutyTimer.ORIGINAL, DutyTimer.DEFERRED}
    assert {each.timer for each in cancelled} == set(DutyTimer) - others
    assert not found.heartbeats.is_armed
    assert not found.node.leads
    found.view.peers = ()
    assert not found.pass_time(200.0)
    assert not found.announce(MemberLeft(member(2, Status.LEFT)))
    assert not found.feed(LeadEnded())


def test_results_from_previous_leadership_are_ignored() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    (ask,) = only(AskStats, found.effects)
    found.feed(LeadEnded(), LeadBegan())
    answer_stats(found, ask)
    assert found.node.health().servers is None
    assert not found.feed(Finished(ask.number, "late"))


# --- reconciliation -----------------------------------------------------------------------------


def test_new_leader_reconciles_members_with_peers() -> None:
    found = world(
        member(1),
        member(2),
        member(3, Status.LEFT),
        member(4, Status.FAILED),
        member(5, Status.LEAVING),
        peers=(peer(1), peer(3), peer(4), peer(5)),
        leads=True,
    )
    # The removal comes first because s2's identity must be verified before it is added.
    assert changes(found.effects) == [("remove", peer(3)), *addition(2)]


def test_joined_server_is_added_and_departed_server_removed() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    assert changes(found.announce(MemberJoined(member(4)))) == addition(4)
    assert not changes(found.announce(MemberFailed(member(4, Status.FAILED))))
    assert changes(found.announce(MemberLeft(member(4, Status.LEFT)))) == [("remove", peer(4))]
    assert not changes(found.announce(MemberUpdated(member(2))))
    assert not changes(found.announce(MemberJoined(member(9, region="eu"))))


def test_reaped_server_is_removed_from_peers() -> None:
    """region-3"""
    found = world(*three(), peers=VOTERS, leads=True)
    gone = found.view.members.pop("s3.global")
    assert changes(found.feed(MemberChanged(MemberReaped(gone)))) == [("remove", peer(3))]


def test_leader_does_not_remove_itself() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    assert not changes(found.announce(MemberLeft(member(1, Status.LEFT))))


def test_departed_server_replacement_is_not_removed() -> None:
    """A server restarted with a new name at the same address."""
    found = world(*three(), peers=VOTERS, leads=True)
    heir = msgspec.structs.replace(member(2), name="new.global")
    found.view.put(heir)
    assert not changes(found.announce(MemberLeft(member(2, Status.LEFT))))


def test_peer_changes_are_serialized_and_reevaluated() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    asked = [
        ask
        for number in (4, 5)
        for ask in only(
            AskIdentity,
            found.node.handle(MemberChanged(MemberJoined(found.know(number))), found.now),
        )
    ]
    answers = [IdentityReported(ask.number, found.resident(ask.address)) for ask in asked]
    (change,) = only(ChangePeer, found.node.handle(answers[0], found.now))
    assert not only(ChangePeer, found.node.handle(answers[1], found.now))
    # The second server has left in the meantime, so it is no longer added.
    found.view.put(member(5, Status.LEFT))
    found.node.handle(MemberChanged(MemberLeft(member(5, Status.LEFT))), found.now)
    found.view.peers += (change.peer,)
    assert changes(found.feed(Finished(change.number))) == [("add", peer(4))]


def test_periodic_reconciliation_retries_failed_change() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    found.changes_fail = "busy"
    logs = only(Log, found.announce(MemberJoined(member(4))))
    assert logs[-1].message == "failed to change Raft configuration: busy"
    found.changes_fail = ""
    assert not changes(found.pass_time(SWEEP_INTERVAL - 1))
    assert changes(found.pass_time(2.0)) == addition(4)


def test_excess_member_events_wait_for_periodic_reconciliation() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    found.changes_hang = True
    for number in range(4, 51):
        found.announce(MemberJoined(member(number)))
    assert found.node.servers.dropped == 46 - QUEUE_MAX


def test_concurrent_identity_requests_are_limited() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    asked = [
        ask
        for number in range(4, 54)
        for ask in only(
            AskIdentity, found.node.handle(MemberChanged(MemberJoined(found.know(number))), 0.0)
        )
    ]
    assert len(asked) == ASKED_MAX


def test_two_servers_in_bootstrap_mode_do_not_join_each_other() -> None:
    """region-9"""
    found = world(member(1, bootstrap="1"), peers=(peer(1),), leads=True)
    effects = found.announce(MemberJoined(member(2, bootstrap="1")))
    assert not changes(effects)
    (log,) = only(Log, effects)
    assert "only one server should be in bootstrap mode" in log.message


def test_protocol_3_server_is_added_as_nonvoter() -> None:
    """region-17"""
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    effects = found.announce(MemberJoined(member(4, raft_vsn="3")))
    assert changes(effects) == [("add", RaftPeer("id-4", address(4), is_voter=False))]


@pytest.mark.parametrize(
    ("own", "other", "count"), [("2", "3", 1), ("2", "2", 0), ("3", "3", 0), ("3", "2", 0)]
)
def test_protocol_2_server_in_protocol_3_cluster_warns_once(
    own: str, other: str, count: int
) -> None:
    found = world(member(1, raft_vsn=own), expect=0)
    found.announce(MemberJoined(member(4, raft_vsn="3", region="europe")))
    for number in (2, 3):
        found.announce(MemberJoined(member(number, raft_vsn=other)))
    warnings = [log.message for log in only(Log, found.effects) if log.level == "warn"]
    assert len(warnings) == count
    assert all("autopilot/health" in text and "--raft-protocol 3" in text for text in warnings)


def test_server_with_new_id_replaces_old_peer() -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    new = RaftPeer("new", address(2), is_voter=False)
    assert changes(found.announce(MemberJoined(member(2, raft_vsn="3", id="new")))) == [
        ("remove", peer(2, name="id-2")),
        ("add", new),
    ]
    assert new in found.view.peers
    # When Raft uses addresses as IDs, a new node ID does not change the peer.
    old = world(*three(), peers=VOTERS, leads=True)
    assert not changes(old.announce(MemberJoined(member(2, id="new"))))


# --- autopilot ----------------------------------------------------------------------------------


def test_one_failed_server_of_three_is_removed_within_ten_seconds() -> None:
    """region-12"""
    found = world(*three(), peers=VOTERS, leads=True)
    found.announce(MemberFailed(member(2, Status.FAILED)))
    effects = found.pass_time(AUTOPILOT_INTERVAL)
    assert only(ForceLeave, effects) == [ForceLeave("s2.global")]
    assert changes(found.announce(MemberLeft(member(2, Status.LEFT)))) == [("remove", peer(2))]


def failing(voters: int, dead: int, min_quorum: int = 0):
    numbers = range(1, voters + 1)
    found = world(*map(member, numbers), peers=tuple(map(peer, numbers)), leads=True)
    apply(found.view.state, SetAutopilot(AutopilotConfig(min_quorum=min_quorum)))
    for number in range(2, dead + 2):
        found.announce(MemberFailed(member(number, Status.FAILED)))
    return found


@pytest.mark.parametrize(
    ("voters", "dead", "min_quorum", "removed"),
    [(2, 1, 0, 0), (3, 2, 0, 1), (4, 2, 0, 1), (6, 2, 5, 1), (7, 3, 5, 2), (5, 2, 5, 0)],
)
@pytest.mark.parametrize("is_singly", [True, False])
def test_cleanup_never_endangers_quorum(voters, dead, min_quorum, removed, is_singly) -> None:
    found = failing(voters, dead, min_quorum)
    found.view.removes_dead_singly = is_singly
    effects = found.pass_time(3 * AUTOPILOT_INTERVAL)
    assert len(set(only(ForceLeave, effects))) == (removed if is_singly else 0)
    assert any("Failed to remove dead servers" in log.message for log in only(Log, effects))


def test_min_quorum_does_not_count_a_voter_whose_removal_is_waiting() -> None:
    found = failing(6, 2, min_quorum=5)
    found.view.put(member(2, Status.LEFT))
    assert not clean_up(found.view, AutopilotConfig(min_quorum=5)).force_leave


def test_two_failed_servers_of_five_are_removed() -> None:
    found = world(*map(member, range(1, 6)), peers=tuple(map(peer, range(1, 6))), leads=True)
    for number in (4, 5):
        found.announce(MemberFailed(member(number, Status.FAILED)))
    effects = found.pass_time(AUTOPILOT_INTERVAL)
    assert {each.name for each in only(ForceLeave, effects)} == {"s4.global", "s5.global"}


def test_rolling_replacement_updates_raft_peers() -> None:
    """region-15"""
    names = range(1, 6)
    found = world(*map(member, names), peers=tuple(map(peer, names)), leads=True)
    for old in range(2, 6):
        new = old + 4
        found.announce(MemberFailed(member(old, Status.FAILED)))
        effects = found.pass_time(AUTOPILOT_INTERVAL)
        assert only(ForceLeave, effects) == [ForceLeave(f"s{old}.global")]
        found.announce(MemberLeft(member(old, Status.LEFT)))
        found.announce(MemberJoined(member(new)))
        assert {each.id for each in found.view.peers} == {
            peer(number).id for number in (1, *range(old + 1, new + 1))
        }


def test_stale_peer_that_returns_while_its_removal_is_queued_stays() -> None:
    found = world(*three(), peers=(*VOTERS, peer(8), peer(9)), leads=True)
    (first,) = only(ChangePeer, found.node.handle(TimerFired(DutyTimer.AUTOPILOT), found.now))
    assert first.peer == peer(8)
    found.know(9)
    assert not only(ChangePeer, found.node.handle(Finished(first.number), found.now))


def test_peers_missing_from_member_list_are_removed() -> None:
    """region-16"""
    found = world(*three(), peers=(*VOTERS, peer(9)), leads=True)
    assert not changes(found.effects)
    assert changes(found.pass_time(AUTOPILOT_INTERVAL)) == [("remove", peer(9))]


@pytest.mark.parametrize(
    ("removes_unknown", "min_quorum", "removed"),
    [(True, 0, [9]), (True, 3, [9]), (True, 4, []), (False, 0, [])],
)
def test_remove_unknown_peers_keeps_failed_members(removes_unknown, min_quorum, removed) -> None:
    found = world(*three(), peers=(*VOTERS, peer(9)), leads=True, removes_unknown=removes_unknown)
    config = AutopilotConfig(cleanup_dead_servers=False, min_quorum=min_quorum)
    apply(found.view.state, SetAutopilot(config))
    found.announce(MemberFailed(member(2, Status.FAILED)))
    effects = found.pass_time(AUTOPILOT_INTERVAL)
    assert changes(effects) == [("remove", peer(number)) for number in removed]
    assert not only(ForceLeave, effects)


def test_cleanup_respects_disable_flag_and_min_quorum() -> None:
    """region-13"""
    found = world(*three(), peers=VOTERS, leads=True)
    found.announce(MemberFailed(member(2, Status.FAILED)))
    for config in (AutopilotConfig(cleanup_dead_servers=False), AutopilotConfig(min_quorum=3)):
        apply(found.view.state, SetAutopilot(config))
        assert not only(ForceLeave, found.pass_time(AUTOPILOT_INTERVAL))
    apply(found.view.state, SetAutopilot(AutopilotConfig(min_quorum=2)))
    assert only(ForceLeave, found.pass_time(AUTOPILOT_INTERVAL))


def test_failed_nonvoter_is_always_removed() -> None:
    found = world(
        member(1),
        member(2, Status.FAILED),
        peers=(peer(1), peer(2, is_voter=False)),
        leads=True,
    )
    assert only(ForceLeave, found.pass_time(AUTOPILOT_INTERVAL)) == [ForceLeave("s2.global")]
    both = world(
        member(1),
        member(2, Status.FAILED),
        member(3, Status.FAILED),
        peers=(peer(1), peer(2), peer(3, is_voter=False)),
        leads=True,
    )
    assert only(ForceLeave, both.pass_time(AUTOPILOT_INTERVAL)) == [ForceLeave("s3.global")]


def test_caught_up_server_is_healthy() -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    assert not found.node.health().healthy
    (ask,) = only(AskStats, found.effects)
    answer_stats(found, ask)
    health = found.node.health()
    assert (health.healthy, health.failure_tolerance) == (True, 1)
    assert health.servers is not None
    first, second, _ = health.servers
    assert (first.leader, first.id, first.name) == (True, "id-1", "s1.global")
    assert (second.last_contact, second.voter, second.serf_status) == (0.01, True, "alive")
    assert first.stable_since == EPOCH + found.now


@pytest.mark.parametrize(
    "stats",
    [
        None,
        RaftStats("201ms", 10, 2),
        RaftStats("never", 10, 2),
        RaftStats("odd", 10, 2),
        RaftStats("-1s", 10, 2),
        RaftStats("1ms", 10, 1),
    ],
)
def test_any_failed_health_criterion_marks_server_unhealthy(stats: RaftStats | None) -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    (ask,) = only(AskStats, found.effects)
    answer_stats(found, ask, s2=stats)
    health = found.node.health()
    assert (health.healthy, health.failure_tolerance) == (False, 0)


def test_negative_threshold_makes_all_servers_unhealthy() -> None:
    """status-10"""
    settings = AgentConfig(foreign={"autopilot.last_contact_threshold": -1.0})
    found = world(*three(), peers=VOTERS)
    apply(found.view.state, SetAutopilot(autopilot_config(settings)))
    (ask,) = only(AskStats, found.feed(LeadBegan()))
    answer_stats(found, ask)
    health = found.node.health()
    assert not health.healthy
    assert [server.healthy for server in health.servers or ()] == [False] * 3


def test_lagging_server_is_unhealthy() -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    found.view.raft = msgspec.structs.replace(found.view.raft, last_log_index=261)
    (ask,) = only(AskStats, found.effects)
    answer_stats(found, ask, s2=RaftStats("1ms", 11, 2), s3=RaftStats("1ms", 10, 2))
    servers = found.node.health().servers
    assert servers is not None
    assert [server.healthy for server in servers] == [False, True, False]


def test_healthy_server_is_promoted_after_ten_seconds() -> None:
    """region-17"""
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    (ask,) = only(AskStats, found.effects)
    answer_stats(found, ask)
    found.announce(MemberJoined(member(4, raft_vsn="3")))
    found.announce(MemberJoined(member(5, raft_vsn="3", nonvoter="1")))
    early = stay_healthy(found, 9.0)
    assert not changes(early)
    promoted = [("add", RaftPeer("id-4", address(4), is_voter=True))]
    assert changes(stay_healthy(found, 2 * AUTOPILOT_INTERVAL)) == promoted
    assert not changes(stay_healthy(found, 20.0))


def test_unhealthy_period_resets_stabilization_timer() -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    (ask,) = only(AskStats, found.effects)
    answer_stats(found, ask)
    found.announce(MemberJoined(member(4, raft_vsn="3")))
    stay_healthy(found, 8.0)
    stay_healthy(found, 2 * HEALTH_INTERVAL, s4=None)
    assert not changes(stay_healthy(found, 9.0))
    assert changes(stay_healthy(found, 21.0))


def test_silent_server_counts_as_healthy_but_is_not_promoted() -> None:
    found = world(*three(raft_vsn="3"), peers=UUIDS, leads=True)
    (ask,) = only(AskStats, found.effects)
    answer_stats(found, ask)
    found.announce(MemberJoined(member(4, raft_vsn="3")))
    stay_healthy(found, 8.0)
    assert not changes(stay_healthy(found, 30.0, s4=None))
    assert found.node.health().healthy


def test_at_most_one_stats_request_in_flight_per_server() -> None:
    found = world(*three(), peers=VOTERS, leads=True)
    assert not only(AskStats, found.pass_time(10 * HEALTH_INTERVAL))


# --- heartbeats ---------------------------------------------------------------------------------


def with_nodes(count: int) -> World:
    found = world(member(1), expect=1, peers=(peer(1),))
    for number in range(1, count + 1):
        apply(found.view.state, RegisterNode(node(number, status="ready")))
    found.feed(LeadBegan())
    return found


def confirm(found: World, effects: list[DutyEffect], error: str = "") -> list[DutyEffect]:
    (ask,) = only(ConfirmLead, effects)
    return found.feed(Finished(ask.number, error))


def statuses(found: World) -> set[str]:
    return {each.status for each in found.view.state.nodes()}


def test_silent_node_is_marked_down_after_leadership_is_confirmed() -> None:
    """client-node-7"""
    found = with_nodes(1)
    apply(found.view.state, RegisterNode(node(2, status="down")))
    assert not only(ConfirmLead, found.pass_time(299.0))
    effects = confirm(found, found.pass_time(2.0))
    (proposal,) = only(Propose, effects)
    assert isinstance(proposal.command, SetNodeStatus)
    assert (proposal.command.node_id, proposal.command.status) == (uuid(1), "down")
    assert only(Log, effects)[0].message == f"node TTL expired: node_id={uuid(1)}"
    down = found.view.state.node(uuid(1))
    assert down is not None
    assert down.events is not None
    assert down.events[-1].message == "Node heartbeat missed"
    assert not only(ConfirmLead, found.pass_time(500.0))


def test_result_of_another_operation_does_not_confirm_leadership() -> None:
    found = with_nodes(1)
    (asked,) = only(ConfirmLead, found.pass_time(301.0))
    assert not only(Propose, found.feed(Finished(asked.number - 1)))
    assert only(Propose, found.feed(Finished(asked.number)))


def test_unconfirmed_leader_does_not_mark_nodes_down() -> None:
    """Models a leader that was partitioned or paused while another was elected."""
    found = with_nodes(3)
    effects = confirm(found, found.pass_time(301.0), "No cluster leader")
    assert not only(Propose, effects)
    assert statuses(found) == {"ready"}
    # It retries while it considers itself the leader, with one request in flight.
    asked = only(ConfirmLead, found.pass_time(5.0))
    assert len(asked) == 1
    found.feed(LeadEnded())
    assert not found.feed(Finished(asked[0].number))
    assert statuses(found) == {"ready"}


def test_heartbeat_during_leadership_check_keeps_node_up() -> None:
    found = with_nodes(2)
    effects = found.pass_time(301.0)
    found.heartbeats.reset(uuid(1), found.now)
    confirm(found, effects)
    assert [each.status for each in found.view.state.nodes()] == ["ready", "down"]


def test_resumed_leader_does_not_mark_nodes_down() -> None:
    """nomad#4666: also covers a server that stays leader, as in a single-server region."""
    found = with_nodes(10)
    for number in range(1, 11):
        found.heartbeats.reset(uuid(number), found.now)
    found.pass_time(5.0)
    found.now += 3600.0  # the process was paused, so its timers fire late
    for timer in list(found.timers):
        found.timers[timer] = found.now
    assert not only(ConfirmLead, found.pass_time(8.0))
    for number in range(1, 11):
        found.heartbeats.reset(uuid(number), found.now)
    assert not only(ConfirmLead, found.pass_time(10.0))
    assert statuses(found) == {"ready"}


def test_failed_status_write_is_retried() -> None:
    found = with_nodes(1)
    (ask,) = only(ConfirmLead, found.pass_time(301.0))
    (proposal,) = only(Propose, found.node.handle(Finished(ask.number), found.now))
    logs = only(Log, found.feed(Finished(proposal.number, "timed out")))
    assert logs[0].message == "failed to mark node as down: timed out"
    assert statuses(found) == {"ready"}
    confirm(found, found.pass_time(12.0))
    assert statuses(found) == {"down"}


def test_many_silent_nodes_are_marked_down_in_batches() -> None:
    found = with_nodes(EXPIRIES_MAX + 5)
    first = confirm(found, found.pass_time(300.5))
    assert len(only(Propose, first)) == EXPIRIES_MAX
    second = confirm(found, found.pass_time(TICK_INTERVAL))
    assert len(only(Propose, second)) == 5


def test_removed_or_down_nodes_are_skipped() -> None:
    found = with_nodes(2)
    (ask,) = only(ConfirmLead, found.pass_time(301.0))
    apply(found.view.state, SetNodeStatus(uuid(1), "down", 5))
    found.view.state.restore(found.view.state.snapshot())
    effects = found.feed(Finished(ask.number))
    assert [each.command.node_id for each in only(Propose, effects)] == [  # type: ignore[attr-defined]
        uuid(2)
    ]


# --- properties -----------------------------------------------------------------------------------

_EVENTS = {
    Status.ALIVE: MemberJoined,
    Status.FAILED: MemberFailed,
    Status.LEFT: MemberLeft,
}
_STEPS = st.one_of(
    st.tuples(st.just("member"), st.integers(1, 5), st.sampled_from(sorted(_EVENTS))),
    st.tuples(st.just("lead"), st.booleans(), st.just(0)),
    st.tuples(st.just("time"), st.floats(0.0, 70.0), st.just(0)),
    st.tuples(st.just("finish"), st.integers(0, 30), st.booleans()),
    st.tuples(st.just("timer"), st.sampled_from(list(DutyTimer)), st.just(0)),
)


@settings(max_examples=25)
@given(st.lists(_STEPS, max_size=40))
@example(  # s4 is no longer a peer, so its removal does not count against the quorum.
    [
        ("member", 4, Status.LEFT),
        ("lead", True, 0),
        ("member", 1, Status.FAILED),
        ("member", 4, Status.FAILED),
        ("timer", DutyTimer.AUTOPILOT, 0),
    ]
)
def test_random_events_preserve_quorum(steps: list[tuple[object, ...]]) -> None:
    """No exceptions, one peer change at a time, and autopilot removes at most a minority."""
    found = world(*map(member, range(1, 6)), peers=tuple(map(peer, range(1, 6))))
    for kind, one, two in steps:
        voters = {each.address for each in found.view.peers if each.is_voter}
        effects: list[DutyEffect] = []
        if kind == "member":
            assert isinstance(one, int)
            assert isinstance(two, Status)
            effects = found.announce(_EVENTS[two](member(one, two)))
        elif kind == "lead":
            effects = found.feed(LeadBegan() if one else LeadEnded())
        elif kind == "time":
            assert isinstance(one, float)
            effects = found.pass_time(one)
        elif kind == "finish":
            assert isinstance(one, int)
            effects = found.feed(Finished(one, "x" if two else ""))
        else:
            assert isinstance(one, DutyTimer)
            effects = found.feed(TimerFired(one))
        forced = {found.view.servers[each.name].address for each in only(ForceLeave, effects)}
        if forced & voters and kind != "time":  # Time can cover several autopilot rounds.
            assert len(forced & voters) <= (len(voters) - 1) // 2
    if found.node.leads and found.view.servers["s1.global"].status is not Status.LEFT:
        found.pass_time(2 * SWEEP_INTERVAL)
        raft = {each.address for each in found.view.peers}
        for server in found.view.servers.values():
            if server.name != "s1.global":
                assert (server.address in raft) or server.status is not Status.ALIVE
                assert server.address not in raft or server.status is not Status.LEFT
