"""Integration tests of Serf clusters: join, leave, failure, rejoin and reaping."""

import pytest

from swimnomad.base.names import Address
from swimnomad.protocol.serf.events import (
    ForceLeaveFinished,
    Lifecycle,
    MemberLeft,
    NameConflict,
    NameVoteFinished,
    Status,
)
from swimnomad.protocol.swim.events import JoinFinished, LeaveFinished
from tests.protocol.serf.helpers import Host, Net, all_see, serf_config


def two(gossip: dict[str, object] | None = None, **settings: float) -> tuple[Net, Host, Host]:
    net = Net()
    a, b = net.pool(2, "local", gossip=gossip, **settings)  # type: ignore[arg-type]
    return net, a, b


def leave(host: Host) -> None:
    operation = host.leave()
    host.net.until(
        lambda: any(done.operation == operation for done in host.announced(LeaveFinished))
    )


def test_joined_nodes_see_each_other_as_alive() -> None:
    _, a, b = two()
    assert a.statuses() == b.statuses() == {"a": "alive", "b": "alive"}
    assert b.announced(JoinFinished) == [JoinFinished(1, joined=1, failures=())]
    assert a.kinds("b") == b.kinds("a") == ["MemberJoined"]


def test_join_sets_status_time_and_advances_clock() -> None:
    """serf-40: a join sets the status ltime to 1; joins and leaves advance the clock."""
    net, a, b = two()
    net.until(lambda: a.node.members["b"].status_ltime == 1)
    before = int(a.node.stats()["member_time"])
    assert before > 1
    leave(b)
    assert int(a.node.stats()["member_time"]) > before


def test_killed_node_is_marked_failed_then_reaped() -> None:
    """serf-2: a killed node causes member-join, member-failed and member-reap events."""
    net, a, b = two(reconnect_timeout=0.0)
    b.kill()
    net.until(lambda: a.status("b") == "unknown")
    assert a.kinds("b") == ["MemberJoined", "MemberFailed", "MemberReaped"]


def test_graceful_leave_marks_node_left() -> None:
    """serf-3: a graceful leave emits member-leave and sets the status to left."""
    net, a, b = two()
    leave(b)
    net.until(lambda: a.status("b") == "left")
    assert a.kinds("b") == ["MemberJoined", "MemberLeft"]
    assert a.announced(MemberLeft)[0].forced is False
    assert b.status("b") == "left"
    assert b.announced(LeaveFinished)[-1].heard


def test_leave_rejoin_leave_converges_to_left_and_queues_drain() -> None:
    """serf-4: all nodes converge on left and every intent queue drains."""
    net = Net()
    a, b, c = net.pool(3)
    leave(c)
    net.until(lambda: all_see([a, b], "c", Status.LEFT))
    c.shutdown()
    net.partition([b])
    again = net.add(serf_config("c"), address=c.address)
    again.join(a)
    net.until(lambda: a.status("c") == "alive")
    leave(again)
    net.until(lambda: a.status("c") == "left")
    net.heal()
    net.run(60.0)
    assert all_see([a, b, again], "c", Status.LEFT)
    assert [host.node.stats()["intent_queue"] for host in (a, b, again)] == ["0", "0", "0"]


def test_force_leave_marks_failed_node_left_everywhere() -> None:
    """serf-5: force-leaving a failed node emits member-leave after member-failed."""
    net = Net()
    a, b, c = net.pool(3)
    c.kill()
    net.until(lambda: all_see([a, b], "c", Status.FAILED))
    operation = a.force_leave("c")
    assert a.status("c") == "left", "immediately on the requesting node"
    net.until(lambda: b.status("c") == "left")
    net.until(lambda: bool(a.announced(ForceLeaveFinished)))
    assert a.announced(ForceLeaveFinished) == [ForceLeaveFinished(operation)]
    assert a.kinds("c") == b.kinds("c") == ["MemberJoined", "MemberFailed", "MemberLeft"]
    assert all(host.announced(MemberLeft)[0].forced for host in (a, b))


def test_force_leave_of_unknown_node_succeeds() -> None:
    """serf-14: force-leave of an unknown node succeeds."""
    net, a, b = two()
    operation = a.force_leave("nobody")
    net.until(lambda: bool(a.announced(ForceLeaveFinished)))
    assert a.announced(ForceLeaveFinished) == [ForceLeaveFinished(operation)]
    assert a.statuses() == b.statuses() == {"a": "alive", "b": "alive"}


def test_force_leave_of_live_node_is_refuted() -> None:
    net = Net()
    a, b, c = net.pool(3)
    a.force_leave("c")
    assert a.status("c") == "leaving"
    net.until(lambda: all_see([a, b, c], "c", Status.ALIVE))
    net.run(30.0)
    assert all_see([a, b, c], "c", Status.ALIVE)


def test_force_leave_of_only_peer_stays_pending_until_push_pull() -> None:
    # With no other live member, the intent is not broadcast and spreads only by push/pull.
    net, a, b = two()
    net.run(2.0)
    operation = a.force_leave("b")
    assert a.announced(ForceLeaveFinished) == [ForceLeaveFinished(operation)]
    net.run(5.0)
    assert (a.status("b"), b.status("b")) == ("leaving", "alive")
    net.until(lambda: a.status("b") == "alive")


def test_force_leave_of_self_is_refuted() -> None:
    net, a, b = two()
    operation = a.force_leave("a")
    assert a.announced(ForceLeaveFinished) == [ForceLeaveFinished(operation)]
    net.run(10.0)
    assert all_see([a, b], "a", Status.ALIVE)


@pytest.mark.parametrize("fate", ["failed", "left"])
def test_force_leave_with_prune_erases_departed_node_everywhere(fate: str) -> None:
    """serf-11: removes a failed and a left node from all members."""
    net = Net()
    a, b, c = net.pool(3)
    if fate == "left":
        leave(c)
    c.kill()
    net.until(lambda: a.status("c") == b.status("c") == fate)
    a.force_leave("c", prune=True)
    assert a.status("c") == "unknown"
    net.until(lambda: b.status("c") == "unknown")
    net.run(60.0)
    assert a.statuses() == b.statuses() == {"a": "alive", "b": "alive"}


def test_force_leave_with_prune_erases_a_leaving_node_everywhere() -> None:
    """serf-11: removes a leaving node from all members."""
    net = Net()
    a, b, c = net.pool(3)
    c.leave()
    net.until(lambda: all_see([a, b], "c", Status.LEAVING))
    c.kill()
    a.force_leave("c", prune=True)
    net.until(lambda: a.status("c") == b.status("c") == "unknown", within=30.0)
    net.run(60.0)
    assert a.statuses() == b.statuses() == {"a": "alive", "b": "alive"}


def test_live_node_that_missed_its_prune_rejoins_after_push_pull() -> None:
    """With no other live member, the leave is not broadcast and spreads only by push/pull."""
    net, a, b = two(gossip={"push_pull_interval": 30.0})
    net.until(lambda: a.node.members["b"].status_ltime == 1)  # Its join intent has arrived.
    a.force_leave("b", prune=True)
    net.until(lambda: a.status("b") == "unknown", within=10.0)
    assert b.kinds("b") == ["MemberJoined"], "nothing was received"
    net.until(lambda: a.status("b") == "alive", within=60.0)
    assert all_see([a, b], "b", Status.ALIVE)
    assert not a.node._context.membership.ghosts


@pytest.mark.parametrize("prune", [False, True])
def test_leave_with_same_ltime_as_missed_join_is_refuted(prune: bool) -> None:
    """A push/pull cannot break the ltime tie, so the member is contacted directly."""
    net = Net()
    a, b = net.add(serf_config("a")), net.add(serf_config("b"))
    net.loss = 1.0  # Drop all UDP packets, so that neither the join nor the leave intent arrives.
    b.join(a)
    net.run(1.0)
    a.force_leave("b", prune=prune)
    gone = "unknown" if prune else "leaving"
    net.until(lambda: a.status("b") == gone, within=10.0)
    leave = a.node._context.membership.find_tied("b", b.node.local_member.status_ltime)
    assert leave is not None, "a tie"
    net.loss = 0.0
    net.until(lambda: a.status("b") == "alive")
    assert a.node.members["b"].status_ltime > leave.status_ltime
    assert not a.node._context.membership.ghosts


@pytest.mark.parametrize(("compat", "status"), [("safe", "alive"), ("upstream", "leaving")])
def test_leave_that_only_a_push_pull_implies_is_refuted_at_once(compat: str, status: str) -> None:
    net = Net()
    a, b, c = net.pool(3, "local", gossip={"compat": compat}, reconnect_interval=0.0)
    net.partition([a, b], [c])
    net.until(lambda: c.status("b") == "failed")
    c.force_leave("b")
    net.run(60.0)  # The intent has used up its transmissions.
    joined = a.node.members["b"].status_ltime
    net.partition([a, b, c])
    c.join(a)
    net.run(0.1)
    assert a.node.members["b"].status_ltime > joined
    net.run(0.9)
    assert a.status("b") == status


def test_push_pull_between_peers_does_not_raise_the_time_of_a_leave() -> None:
    """A peer that still had the old time would take the new one for a join."""
    net = Net()
    a, b, c = net.pool(3, "lan")
    c.leave()
    net.until(lambda: a.status("c") == b.status("c") == "leaving")
    ltime = c.node.local_member.status_ltime
    a.join(b)
    net.run(0.1)
    assert [host.node.members["c"].status_ltime for host in (a, b, c)] == [ltime] * 3


@pytest.mark.parametrize("prune", [False, True])
def test_upstream_agent_rejoins_after_missing_its_force_leave(prune: bool) -> None:
    """Upstream Serf adopts a status ltime silently, then refutes only newer leaves."""
    net = Net()
    a = net.add(serf_config("a"))
    real = net.add(serf_config("real", gossip={"compat": "upstream"}))
    real.join(a)
    net.until(lambda: a.status("real") == "alive")
    net.run(2.0)
    a.force_leave("real", prune=prune)
    net.until(lambda: a.status("real") == ("unknown" if prune else "leaving"), within=10.0)
    net.until(lambda: a.status("real") == "alive")
    net.run(60.0)
    assert all_see([a, real], "real", Status.ALIVE)


def test_left_member_is_reaped_on_both_sides() -> None:
    """serf-9: each side ends up with one member."""
    _net, a, b = two(tombstone_timeout=0.0, reconnect_timeout=0.0)
    leave(b)
    a.net.until(lambda: list(a.node.members) == ["a"])
    b.net.until(lambda: list(b.node.members) == ["a"])
    assert b.node.local_member.status is Status.LEFT, "the node still knows its own record"


def test_rejoined_node_shows_its_new_role() -> None:
    """serf-10: a rejoined node is listed with its new role."""
    net = Net()
    a = net.add(serf_config("a"))
    b = net.add(serf_config("b", tags={"role": "web"}))
    b.join(a)
    net.until(lambda: a.status("b") == "alive")
    assert a.node.members["b"].tags == {"role": "web"}
    leave(b)
    b.shutdown()
    again = net.add(serf_config("b", tags={"role": "db"}), address=b.address)
    again.join(a)
    net.until(lambda: a.status("b") == "alive")
    assert a.node.members["b"].tags == {"role": "db"}


@pytest.mark.parametrize("port", [7946, 7947])
def test_restarted_failed_node_is_reconnected(port: int) -> None:
    """serf-12: a failed node rejoins after a restart, even if it shares its IP address."""
    net = Net()
    a = net.add(serf_config("a"), address=Address("10.0.0.1", 7946))
    address = Address("10.0.0.1" if port != 7946 else "10.0.0.2", port)
    b = net.add(serf_config("b"), address=address)
    b.join(a)
    net.until(lambda: a.status("b") == "alive")
    b.kill()
    net.until(lambda: a.status("b") == "failed")
    again = net.add(serf_config("b"), address=address)
    net.until(lambda: a.status("b") == "alive")
    assert a.kinds("b") == ["MemberJoined", "MemberFailed", "MemberJoined"]
    net.until(lambda: again.status("a") == "alive")
    assert a.node.flap_count == 1


def test_fast_restart_with_new_tags_and_older_protocol_emits_update() -> None:
    """serf-13: a restart with new tags and a new DelegateCur emits member-update."""
    net = Net()
    a = net.add(serf_config("a"))
    b = net.add(serf_config("b", tags={"role": "web"}, protocol_version=5))
    b.join(a)
    net.until(lambda: a.status("b") == "alive")
    b.kill()
    again = net.add(serf_config("b", tags={"role": "db"}, protocol_version=3), address=b.address)
    again.join(a)
    net.until(lambda: a.node.members["b"].tags == {"role": "db"})
    assert a.kinds("b") == ["MemberJoined", "MemberUpdated"]
    assert a.node.members["b"].versions == bytes((1, 5, 2, 2, 5, 3))


def test_lifecycle_states_and_idempotent_leave_and_shutdown() -> None:
    """serf-15: life-cycle states; leave and shutdown are idempotent."""
    net, _a, b = two()
    seen = [b.node.lifecycle]
    first, second = b.leave(), b.leave()
    seen.append(b.node.lifecycle)
    net.until(lambda: b.node.lifecycle is Lifecycle.LEFT)
    third = b.leave()
    finished = [event.operation for event in b.announced(LeaveFinished)]
    assert finished == [first, second, third]
    seen.append(b.node.lifecycle)
    b.shutdown()
    b.is_up = True
    b.shutdown()
    assert [*seen, b.node.lifecycle] == list(Lifecycle)
    assert [lifecycle.text for lifecycle in Lifecycle] == ["alive", "leaving", "left", "shutdown"]


def test_node_can_rejoin_after_leave_and_shutdown() -> None:
    """serf-19: after the rejoin, both nodes list two alive members."""
    net, a, b = two()
    leave(b)
    b.shutdown()
    again = net.add(serf_config("b"), address=b.address)
    again.join(a)
    net.until(lambda: a.statuses() == again.statuses() == {"a": "alive", "b": "alive"})


def test_single_node_leave_waits_only_for_propagation_delay() -> None:
    net = Net()
    a = net.add(serf_config("a"))
    a.leave()
    assert net.until(lambda: a.node.lifecycle is Lifecycle.LEFT) == pytest.approx(1.0)


def test_leave_finishes_when_peers_are_unreachable() -> None:
    net, a, _b = two(gossip={"gossip_interval": 0.0, "probe_interval": 0.0})
    operation = a.leave()
    assert net.until(lambda: a.node.lifecycle is Lifecycle.LEFT) == pytest.approx(11.0)
    assert a.announced(LeaveFinished) == [LeaveFinished(operation, heard=False)]


def test_leave_intent_is_sent_before_gossip_layer_leaves() -> None:
    net, a, b = two(gossip={"push_pull_interval": 0.0})
    b.leave()
    net.until(lambda: a.status("b") == "leaving")
    net.until(lambda: a.status("b") == "left")
    assert a.kinds("b") == ["MemberJoined", "MemberLeft"]


def test_left_node_neither_joins_nor_reconnects() -> None:
    net, a, b = two(gossip={"push_pull_interval": 0.0})
    leave(b)
    operation = b.join(a)
    (refused,) = [event for event in b.announced(JoinFinished) if event.operation == operation]
    assert (refused.joined, [reason for _, reason in refused.failures]) == (
        0,
        ["this node is left"],
    )
    a.kill()
    net.run(60.0)
    assert b.node.members["a"].status in (Status.ALIVE, Status.FAILED)


def test_name_conflict_is_reported_and_second_node_rejected() -> None:
    net = Net()
    a, b, _c = net.pool(3)
    impostor = net.add(serf_config("b"))
    impostor.join(a)
    net.until(lambda: all(host.announced(NameConflict) for host in (a, impostor)))
    existing, other = str(b.address), str(impostor.address)
    assert a.announced(NameConflict)[0] == NameConflict("b", False, existing, other)
    assert impostor.announced(NameConflict)[0] == NameConflict("b", True, other, existing)
    assert a.node.members["b"].ip == b.node.local_member.ip
    assert b.node.lifecycle is impostor.node.lifecycle is Lifecycle.ALIVE


def test_name_conflict_is_resolved_by_majority_vote() -> None:
    """serf-28: the node that loses the vote shuts down without leaving; the other two stay."""
    net = Net()
    a, b, c = net.pool(3, name_conflict_vote=True)
    impostor = net.add(serf_config("b", name_conflict_vote=True))
    impostor.join(a)
    net.until(lambda: impostor.node.lifecycle is Lifecycle.SHUTDOWN)
    assert impostor.announced(NameVoteFinished) == [NameVoteFinished(0, 2, is_lost=True)]
    net.run(60.0)
    assert [host.node.lifecycle for host in (a, b, c)] == [Lifecycle.ALIVE] * 3
    assert all_see([a, b, c], "b", Status.ALIVE)


def test_established_node_wins_name_conflict() -> None:
    net = Net()
    a, b, c = net.pool(3, name_conflict_vote=True)
    impostor = net.add(serf_config("b"))
    impostor.join(b)
    net.until(lambda: bool(b.announced(NameVoteFinished)))
    assert b.announced(NameVoteFinished)[0] == NameVoteFinished(2, 2, is_lost=False)
    assert b.node.lifecycle is Lifecycle.ALIVE
    assert all_see([a, c], "b", Status.ALIVE)


def test_node_shuts_down_if_conflict_query_gets_no_response() -> None:
    net = Net()
    a, b = net.add(serf_config("a", name_conflict_vote=True)), net.add(serf_config("a"))
    b.join(a)
    net.until(lambda: a.node.lifecycle is Lifecycle.SHUTDOWN)
    assert a.announced(NameVoteFinished) == [NameVoteFinished(0, 0, is_lost=True)]


def test_application_can_reap_a_member_early() -> None:
    """serf-36: the per-member timeout hook can force an early reap."""
    net = Net()
    a = net.add(
        serf_config("a"), reap_timeout=lambda member, limit: 0.5 if member.name == "b" else limit
    )
    others = [net.add(serf_config(name)) for name in "bc"]
    for other in others:
        other.join(a)
    net.until(lambda: len(a.node.members) == 3)
    for other in others:
        other.kill()
    net.until(lambda: a.status("b") == "unknown" and a.status("c") == "failed")
    net.run(30.0)
    assert a.status("c") == "failed"
