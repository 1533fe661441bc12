"""Member status transitions."""

from typing import Literal

import msgspec
import pytest

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import (
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    Status,
)
from swimnomad.protocol.serf.intents import IntentKind
from swimnomad.protocol.serf.lamport import LamportClock
from swimnomad.protocol.serf.membership import IGNORE, PASS_ON, IntentDecision, SerfMembership
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.events import NodeView

VERSIONS = bytes((1, 5, 2, 2, 5, 4))


def node(
    name: str = "b", meta: bytes = b"\xff\x80", port: int = 7946, versions: bytes = VERSIONS
) -> NodeView:
    return NodeView(name, b"\x0a\0\0\1", port, meta, versions, 1)


class Bench:
    """A membership with local node `me`, and helpers that put members into a given status."""

    def __init__(
        self,
        nodes_max: int = 100,
        compat: Literal["safe", "upstream"] = "safe",
        **settings: object,
    ) -> None:
        base = SerfConfig(SwimConfig(name="me", nodes_max=nodes_max, compat=compat))
        self.clock = LamportClock(1)
        self.m = SerfMembership(msgspec.structs.replace(base, **settings), self.clock)
        self.m.on_node_joined(node("me"), 0.0)

    def status(self, name: str) -> Status:
        return self.m.table.members[name].status

    def ltime(self, name: str) -> int:
        return self.m.table.members[name].status_ltime

    def bring(self, name: str, status: Status, now: float = 0.0) -> None:
        """Add a member with this status. Its status ltime is 5 unless it is alive or failed."""
        self.m.on_node_joined(node(name), now)
        if status in (Status.LEAVING, Status.LEFT):
            self.m.on_leave_intent(name, 5, now)
        if status in (Status.FAILED, Status.LEFT):
            self.m.on_node_left(node(name), now)
        assert self.status(name) is status


def test_new_node_starts_alive_with_tags_and_zero_status_time() -> None:
    bench = Bench()
    (event,) = bench.m.on_node_joined(node(meta=b"\xff\x81\xa1a\xa1b"), 1.0)
    assert isinstance(event, MemberJoined)
    member = bench.m.table.members["b"]
    assert event.member == member
    assert (member.status, member.status_ltime, member.leave_time) == (Status.ALIVE, 0, None)
    assert member.tags == {"a": "b"}
    assert member.versions == VERSIONS


def test_joining_node_applies_buffered_join_intent() -> None:
    """serf-39: a buffered join makes the node alive at the intent's ltime."""
    bench = Bench()
    assert bench.m.on_join_intent("b", 7, 0.0) == PASS_ON
    bench.m.on_node_joined(node(), 1.0)
    assert (bench.status("b"), bench.ltime("b")) == (Status.ALIVE, 7)


def test_joining_node_applies_buffered_leave_intent() -> None:
    """serf-39: a later leave marks the node leaving at the intent's ltime."""
    bench = Bench()
    bench.m.on_join_intent("b", 7, 0.0)
    assert bench.m.on_leave_intent("b", 8, 0.0) == PASS_ON
    bench.m.on_node_joined(node(), 1.0)
    assert (bench.status("b"), bench.ltime("b")) == (Status.LEAVING, 8)


@pytest.mark.parametrize("status", [Status.FAILED, Status.LEFT])
def test_rejoining_member_keeps_its_status_time(status: Status) -> None:
    bench = Bench()
    bench.bring("b", status)
    before = bench.ltime("b")
    (event,) = bench.m.on_node_joined(node(port=1), 100.0)
    assert isinstance(event, MemberJoined)
    member = bench.m.table.members["b"]
    assert (member.status, member.status_ltime, member.leave_time) == (Status.ALIVE, before, None)
    assert member.port == 1
    assert (bench.m.table.failed_count, bench.m.table.left_count) == (0, 0)


def test_rejoin_soon_after_failure_counts_as_flap() -> None:
    bench = Bench(flap_timeout=60.0)
    for status, back, flaps in (
        (Status.FAILED, 59.0, 1),
        (Status.FAILED, 60.0, 1),
        (Status.LEFT, 1.0, 1),
    ):
        bench.m.table.erase("b")
        bench.bring("b", status)
        bench.m.on_node_joined(node(), back)
        assert bench.m.flaps == flaps


@pytest.mark.parametrize(
    ("before", "after", "kind"),
    [
        (Status.LEAVING, Status.LEFT, MemberLeft),
        (Status.ALIVE, Status.FAILED, MemberFailed),
        (Status.LEFT, Status.LEFT, None),
        (Status.FAILED, Status.FAILED, None),
    ],
)
def test_departed_node_is_failed_or_left_depending_on_intent(
    before: Status, after: Status, kind: type | None
) -> None:
    bench = Bench()
    bench.bring("b", before)
    event = bench.m.on_node_left(node(), 9.0)
    assert (None if event is None else type(event)) is kind
    assert bench.status("b") is after
    assert bench.m.table.members["b"].leave_time == (9.0 if kind else 0.0)


def test_departure_or_update_of_unknown_node_is_ignored() -> None:
    bench = Bench()
    assert bench.m.on_node_left(node("x"), 0.0) is None
    assert bench.m.on_node_updated(node("x")) is None
    assert list(bench.m.table.members) == ["me"]


def test_update_replaces_tags_port_and_versions() -> None:
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    event = bench.m.on_node_updated(
        node(meta=b"\xff\x81\xa1a\xa1c", port=9, versions=bytes((1, 5, 2, 2, 5, 3)))
    )
    assert isinstance(event, MemberUpdated)
    assert event.member.tags == {"a": "c"}
    assert (event.member.port, event.member.versions[-1]) == (9, 3)
    assert (event.member.status, event.member.status_ltime) == (Status.LEAVING, 5)


def test_newer_join_intent_advances_status_time_and_cancels_leaving() -> None:
    """serf-37: a newer join updates the status ltime and the clock, and cancels a leave."""
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    assert bench.m.on_join_intent("b", 20, 1.0) == PASS_ON
    assert (bench.status("b"), bench.ltime("b"), bench.clock.time) == (Status.ALIVE, 20, 21)


def test_older_or_equal_join_intent_is_dropped() -> None:
    """serf-37: an older join intent is dropped."""
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    assert bench.m.on_join_intent("b", 4, 1.0) == IGNORE
    assert (bench.status("b"), bench.ltime("b")) == (Status.LEAVING, 5)
    bench.m.on_join_intent("b", 6, 1.0)
    assert bench.m.on_join_intent("b", 6, 1.0) == IGNORE


def test_join_intent_for_unknown_node_is_rebroadcast_once() -> None:
    """serf-37: an intent for an unknown node is buffered; duplicates are not rebroadcast."""
    bench = Bench()
    assert bench.m.on_join_intent("x", 20, 1.0) == PASS_ON
    assert bench.m.on_join_intent("x", 20, 1.0) == IGNORE
    assert bench.m.intents.find("x")[:2] == (IntentKind.JOIN, 20)
    assert bench.clock.time == 21


@pytest.mark.parametrize("status", [Status.FAILED, Status.LEFT])
def test_join_intent_does_not_revive_departed_member(status: Status) -> None:
    bench = Bench()
    bench.bring("b", status)
    assert bench.m.on_join_intent("b", 20, 1.0) == PASS_ON
    assert (bench.status("b"), bench.ltime("b")) == (status, 20)


def test_newer_leave_intent_marks_alive_member_leaving() -> None:
    """serf-38: a newer leave marks the member leaving; an older one is dropped."""
    bench = Bench()
    bench.bring("b", Status.ALIVE)
    assert bench.m.on_leave_intent("b", 30, 1.0) == PASS_ON
    assert (bench.status("b"), bench.ltime("b"), bench.clock.time) == (Status.LEAVING, 30, 31)
    assert bench.m.on_leave_intent("b", 30, 1.0) == IGNORE
    assert bench.m.on_leave_intent("b", 29, 1.0) == IGNORE
    assert bench.ltime("b") == 30


def test_leave_intent_for_unknown_node_is_buffered_once() -> None:
    """serf-38: an intent for an unknown node is buffered once."""
    bench = Bench()
    assert bench.m.on_leave_intent("x", 30, 1.0) == PASS_ON
    assert bench.m.on_leave_intent("x", 30, 1.0) == IGNORE
    assert bench.m.intents.find("x")[:2] == (IntentKind.LEAVE, 30)


def test_leave_intent_marks_failed_member_left_and_keeps_departure_time() -> None:
    bench = Bench()
    bench.bring("b", Status.FAILED, now=3.0)
    verdict = bench.m.on_leave_intent("b", 30, 10.0)
    assert isinstance(verdict.event, MemberLeft)
    assert verdict.event.forced
    assert verdict.rebroadcast
    assert bench.status("b") is Status.LEFT
    assert bench.m.table.members["b"].leave_time == 3.0
    assert (bench.m.table.failed, bench.m.table.left) == ((), ("b",))


@pytest.mark.parametrize("status", [Status.LEAVING, Status.LEFT])
def test_second_leave_intent_is_rebroadcast_once_without_status_change(
    status: Status,
) -> None:
    """serf-4: the status time advances even if the status is unchanged, which ends the gossip."""
    bench = Bench()
    bench.bring("b", status)
    assert bench.m.on_leave_intent("b", 6, 1.0) == PASS_ON
    assert bench.m.on_leave_intent("b", 6, 1.0) == IGNORE
    assert (bench.status("b"), bench.ltime("b")) == (status, 6)


def test_live_node_refutes_leave_intent_about_itself() -> None:
    bench = Bench()
    assert bench.m.on_leave_intent("me", 9, 1.0, is_alive=True) == IntentDecision(refute=True)
    assert (bench.status("me"), bench.ltime("me"), bench.clock.time) == (Status.ALIVE, 0, 10)
    assert bench.m.on_leave_intent("me", 9, 1.0, is_alive=False) == PASS_ON
    assert bench.status("me") is Status.LEAVING


def test_leave_is_refuted_unless_older_than_local_join() -> None:
    bench = Bench()
    bench.m.on_join_intent("me", 5, 0.0)
    assert bench.m.on_leave_intent("me", 5, 1.0, is_alive=True) == IntentDecision(refute=True)
    assert bench.m.on_leave_intent("me", 4, 1.0, is_alive=True) == IGNORE


@pytest.mark.parametrize("status", [Status.ALIVE, Status.FAILED, Status.LEAVING, Status.LEFT])
def test_leave_intent_with_prune_requests_pruning_in_every_status(status: Status) -> None:
    bench = Bench()
    bench.bring("b", status)
    assert bench.m.on_leave_intent("b", 30, 1.0, prune=True).prune


def test_local_record_is_never_pruned() -> None:
    bench = Bench()
    assert not bench.m.on_leave_intent("me", 9, 1.0, prune=True).prune


@pytest.mark.parametrize("status", [Status.FAILED, Status.LEAVING, Status.LEFT])
def test_prune_erases_departed_or_leaving_member(status: Status) -> None:
    """serf-11: prune removes a failed, a leaving and a left node."""
    bench = Bench()
    bench.bring("b", status)
    event = bench.m.prune("b")
    assert isinstance(event, MemberReaped)
    assert event.member.status is status
    assert "b" not in bench.m.table.members


def test_prune_skips_revived_member() -> None:
    bench = Bench()
    bench.bring("b", Status.ALIVE)
    assert bench.m.prune("b") is None
    assert bench.m.prune("unknown") is None
    assert bench.status("b") is Status.ALIVE


def test_pruned_live_member_is_restored_on_refutation() -> None:
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    bench.m.prune("b")
    assert bench.m.on_node_updated(node(meta=b"\xff\x81\xa1a\xa1c")) is None
    assert bench.m.on_join_intent("b", 4, 1.0) == PASS_ON, "older than the leave: buffered"
    assert "b" not in bench.m.table.members
    verdict = bench.m.on_join_intent("b", 6, 1.0)
    assert verdict.rebroadcast
    assert isinstance(verdict.event, MemberJoined)
    assert verdict.event.member.tags == {"a": "c"}
    assert (bench.status("b"), bench.ltime("b")) == (Status.ALIVE, 6)
    assert not bench.m.ghosts


def test_refutation_with_same_ltime_as_leave_restores_pruned_member() -> None:
    """A later leave may have the same Lamport time as the member's refutation."""
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    bench.m.prune("b")
    assert bench.m.on_join_intent("b", 5, 1.0, is_implied=True).event is None
    assert "b" not in bench.m.table.members, "a push/pull also lists leaving members"
    verdict = bench.m.on_join_intent("b", 5, 1.0)
    assert verdict.rebroadcast
    assert isinstance(verdict.event, MemberJoined)
    assert (bench.status("b"), bench.ltime("b")) == (Status.ALIVE, 5)
    assert not bench.m.ghosts


@pytest.mark.parametrize("fate", ["gone", "back"])
def test_gossip_layer_update_clears_ghost_of_pruned_member(fate: str) -> None:
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    bench.m.prune("b")
    if fate == "gone":
        assert bench.m.on_node_left(node(), 1.0) is None
    else:
        bench.m.on_node_joined(node(), 1.0)
    assert not bench.m.ghosts
    assert ("b" in bench.m.table.members) is (fate == "back")


def test_only_explicit_join_wins_tie_with_leave() -> None:
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    assert bench.m.on_join_intent("b", 5, 1.0, is_implied=True) == IGNORE
    assert bench.status("b") is Status.LEAVING
    assert bench.m.on_join_intent("b", 5, 1.0) == PASS_ON
    assert bench.m.on_join_intent("b", 5, 1.0) == IGNORE
    assert (bench.status("b"), bench.ltime("b")) == (Status.ALIVE, 5)


def test_leave_wins_tie_with_implied_join() -> None:
    bench = Bench()
    bench.bring("b", Status.ALIVE)
    bench.m.on_join_intent("b", 9, 1.0, is_implied=True)
    assert bench.m.on_leave_intent("b", 9, 1.0, is_implied=True) == IGNORE
    assert bench.m.on_leave_intent("b", 9, 1.0) == PASS_ON
    assert bench.m.on_leave_intent("b", 9, 1.0) == IGNORE
    assert bench.status("b") is Status.LEAVING


def test_leave_loses_tie_once_the_implied_join_is_confirmed() -> None:
    bench = Bench()
    bench.bring("b", Status.ALIVE)
    bench.m.on_join_intent("b", 9, 1.0, is_implied=True)
    bench.m.on_join_intent("b", 9, 1.0)
    assert bench.m.on_leave_intent("b", 9, 1.0) == IGNORE
    assert bench.status("b") is Status.ALIVE


@pytest.mark.parametrize("is_pruned", [False, True])
def test_leaving_members_are_selected_by_leave_time(is_pruned: bool) -> None:
    bench = Bench()
    bench.bring("b", Status.LEAVING)
    if is_pruned:
        bench.m.prune("b")
    found = bench.m.find_tied("b", 5)
    assert found is not None
    assert (found.name, found.status_ltime) == ("b", 5)
    assert bench.m.find_tied("b", 4) is bench.m.find_tied("b", 6) is None
    assert bench.m.find_tied("unknown", 5) is None
    bench.bring("c", Status.ALIVE)
    assert bench.m.find_tied("c", bench.ltime("c")) is None


def test_upstream_ignores_ties_and_prunes_live_members_permanently() -> None:
    bench = Bench(compat="upstream")
    bench.bring("b", Status.LEAVING)
    assert bench.m.on_join_intent("b", 5, 1.0) == IGNORE
    bench.m.on_join_intent("me", 6, 1.0)
    assert bench.m.on_leave_intent("me", 6, 1.0, is_alive=True) == IGNORE
    assert bench.m.on_leave_intent("me", 7, 1.0, is_alive=True) == IntentDecision(refute=True)
    assert isinstance(bench.m.prune("b"), MemberReaped)
    assert bench.m.on_join_intent("b", 9, 1.0) == PASS_ON
    assert "b" not in bench.m.table.members, "it is only buffered"
    bench.bring("c", Status.ALIVE)
    assert isinstance(bench.m.prune("c"), MemberReaped)


def test_only_expired_members_are_reaped() -> None:
    """serf-16: reaps only members older than the limit."""
    bench = Bench(reconnect_timeout=10.0, tombstone_timeout=20.0)
    bench.bring("f-old", Status.FAILED, now=0.0)
    bench.bring("f-new", Status.FAILED, now=1.0)
    bench.bring("l-old", Status.LEFT, now=0.0)
    bench.bring("alive", Status.ALIVE, now=0.0)
    assert bench.m.reap(10.0, None) == [], "exactly as old as the limit is kept"
    assert [e.member.name for e in bench.m.reap(10.5, None)] == ["f-old"]
    assert [e.member.name for e in bench.m.reap(20.5, None)] == ["f-new", "l-old"]
    assert list(bench.m.table.members) == ["me", "alive"]


def test_reaping_removes_expired_join_and_leave_intents() -> None:
    """serf-16: join and leave intents are reaped after RecentIntentTimeout."""
    bench = Bench(recent_intent_timeout=10.0)
    bench.m.on_join_intent("x", 3, 0.0)
    bench.m.on_leave_intent("y", 3, 0.0)
    bench.m.on_leave_intent("z", 3, 5.0)
    bench.m.reap(10.5, None)
    assert len(bench.m.intents) == 1


def test_application_can_override_reap_timeout_per_member() -> None:
    """serf-36: the per-member timeout hook can reap failed and left members early."""
    bench = Bench(reconnect_timeout=10.0, tombstone_timeout=20.0)
    bench.bring("f", Status.FAILED)
    bench.bring("l", Status.LEFT)
    bench.bring("kept", Status.LEFT)
    limits: list[tuple[str, float]] = []

    def timeout(member: object, limit: float) -> float:
        name = getattr(member, "name", "")
        limits.append((name, limit))
        return limit if name == "kept" else 0.5

    assert [e.member.name for e in bench.m.reap(1.0, timeout)] == ["f", "l"]
    assert limits == [("f", 10.0), ("l", 20.0), ("kept", 20.0)]


def test_local_record_is_reaped_only_after_leave_and_remains_accessible() -> None:
    bench = Bench(tombstone_timeout=1.0)
    assert bench.m.reap(100.0, None) == []
    bench.m.on_leave_intent("me", 9, 0.0)
    bench.m.on_node_left(node("me"), 0.0)
    (event,) = bench.m.reap(100.0, None)
    assert isinstance(event, MemberReaped)
    assert bench.m.departed == event.member
    assert event.member.status is Status.LEFT


def test_full_table_evicts_oldest_departed_member() -> None:
    bench = Bench(nodes_max=3)
    bench.bring("gone", Status.FAILED)
    bench.bring("b", Status.ALIVE)
    reaped, joined = bench.m.on_node_joined(node("c"), 1.0)
    assert isinstance(reaped, MemberReaped)
    assert reaped.member.name == "gone"
    assert isinstance(joined, MemberJoined)
    # No departed member is left to evict; the gossip layer limits the live ones.
    assert [type(e) for e in bench.m.on_node_joined(node("d"), 1.0)] == [MemberJoined]
