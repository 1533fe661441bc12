"""Client node heartbeat deadlines, and when nodes must not be marked down."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.errors import OperationError
from swimnomad.nomad.duties.heartbeats import RETRY_INTERVAL, HeartbeatDeadlines
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.nomad.timings import TICK_INTERVAL, HeartbeatSettings
from tests.nomad.state.state_support import uuid

ONE = key_of(uuid(1))


def deadlines(*numbers: int, now: float = 0.0) -> HeartbeatDeadlines:
    made = HeartbeatDeadlines(HeartbeatSettings(), random.Random(7))
    made.arm(map(uuid, numbers), now)
    return made


def tick(made: HeartbeatDeadlines, start: float, end: float) -> float | None:
    """Check every second and return when the first node becomes overdue."""
    now = start
    while now <= end:
        if made.overdue(now):
            return now
        now += TICK_INTERVAL
    return None


def test_ttl_scales_with_node_count() -> None:
    few = deadlines()
    assert all(10 <= few.reset(uuid(1), 0.0) < 20 for _ in range(100))
    many = deadlines(*range(2000))
    ttls = [many.reset(uuid(1), 0.0) for _ in range(100)]
    assert all(40 <= ttl < 80 for ttl in ttls)
    assert len(set(ttls)) == 100


def test_silent_node_is_overdue_after_ttl_and_grace() -> None:
    """client-node-7"""
    made = deadlines()
    ttl = made.reset(uuid(1).upper(), 0.0)
    found = tick(made, 0.0, 100.0)
    assert found is not None
    assert ttl + 10 <= found <= ttl + 10 + TICK_INTERVAL
    assert made.expire((ONE,), found) == (ONE,)
    assert made.overdue(found) == ()


def test_new_leader_grants_five_minute_failover_ttl() -> None:
    """client-node-9"""
    made = deadlines(1, 2, now=50.0)
    assert tick(made, 50.0, 349.0) is None
    assert tick(made, 350.0, 351.0) == 350.0


def test_late_heartbeat_cancels_expiry() -> None:
    made = deadlines(1, 2)
    late = tick(made, 0.0, 400.0)
    assert late is not None
    overdue = made.overdue(late)
    made.reset(uuid(1), late)
    assert made.expire(overdue, late) == (key_of(uuid(2)),)


def test_only_leader_tracks_heartbeats() -> None:
    made = HeartbeatDeadlines(HeartbeatSettings(), random.Random(7))
    assert made.overdue(1e9) == ()
    with pytest.raises(OperationError, match="since server is not leader") as caught:
        made.reset(uuid(1), 0.0)
    assert caught.value.may_have_happened
    made.arm((uuid(1),), 0.0)
    made.disarm()
    assert not made.is_armed
    made.try_again(ONE, 0.0)
    made.arm((), 0.0)
    assert tick(made, 0.0, 1000.0) is None


def test_removed_nodes_are_not_tracked() -> None:
    made = deadlines(1)
    made.forget(uuid(1))
    made.forget(uuid(2))
    assert tick(made, 0.0, 1000.0) is None


def test_failed_status_write_is_retried() -> None:
    made = deadlines(1)
    late = tick(made, 0.0, 400.0)
    assert late is not None
    made.expire((ONE,), late)
    made.try_again(ONE, late)
    assert tick(made, late, late + 100) == late + RETRY_INTERVAL


@pytest.mark.parametrize("first", ["tick", "heartbeat"])
def test_resumed_leader_does_not_mark_nodes_down(first: str) -> None:
    """nomad#4666: covers both a tick and a heartbeat as the first input after a pause."""
    made = deadlines()
    for number in range(1, 20):
        made.reset(uuid(number), 0.0)
    assert tick(made, 0.0, 5.0) is None
    woke = 5_000.0
    if first == "heartbeat":
        made.reset(uuid(1), woke)
    assert made.overdue(woke) == ()
    # Each node keeps its remaining time from before the pause.
    silent = tick(made, woke, woke + 100.0)
    assert silent is not None
    assert silent >= woke + 10.0


@settings(max_examples=30)
@given(st.lists(st.tuples(st.booleans(), st.floats(0.0, 40.0)), max_size=40))
def test_paused_time_does_not_count_toward_deadline(
    steps: list[tuple[bool, float]],
) -> None:
    """A node must be silent for TTL plus grace, excluding time when the server was paused."""
    made = deadlines()
    now, ran, ttl = 0.0, 0.0, made.reset(uuid(1), 0.0)
    for is_heartbeat, seconds in steps:
        now += seconds
        ran += seconds if seconds <= 2.5 * TICK_INTERVAL else 0.0
        if is_heartbeat:
            ran, ttl = 0.0, made.reset(uuid(1), now)
        elif made.overdue(now):
            assert ran >= ttl + 10 - 1e-6
            return
