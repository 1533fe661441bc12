"""Vivaldi network coordinates."""

import math
import random
import statistics

import msgspec
import pytest

from swimnomad.protocol.serf.coordinates import (
    ADJUSTMENT_WINDOW,
    HEIGHT_MIN,
    ORIGIN,
    Coordinate,
    Coordinates,
    distance,
    push,
    raw_distance,
)
from swimnomad.protocol.serf.events import MessageDropped
from swimnomad.protocol.swim.events import PingCompleted
from swimnomad.protocol.swim.inputs import Shutdown
from swimnomad.protocol.wire.coordinates import encode_coordinate
from tests.protocol.serf.helpers import Net, serf_config


def at(*vec: float, height: float = 0.0, adjustment: float = 0.0) -> Coordinate:
    return Coordinate(vec, 1.5, adjustment, height)


def far(seconds: float) -> Coordinate:
    return msgspec.structs.replace(ORIGIN, vec=(seconds,) + (0.0,) * 7)


def test_distance_includes_heights_and_valid_adjustments() -> None:
    """serf-51: coordinate arithmetic."""
    a, b = at(-0.5, 1.3, 2.4), at(1.2, -2.3, 3.4)
    assert raw_distance(a, b) == 4.104875150354758
    assert distance(a, b) == pytest.approx(4.104875150, abs=1e-9)
    low = msgspec.structs.replace(a, adjustment=-1e6)
    assert distance(low, b) == distance(a, b)
    more = msgspec.structs.replace(a, adjustment=0.1, height=0.7)
    assert distance(more, msgspec.structs.replace(b, adjustment=0.2, height=0.1)) == pytest.approx(
        4.104875150 + 0.3 + 0.8
    )


def test_force_moves_coordinate_and_separates_coincident_points_randomly() -> None:
    """serf-51: a force of 5.3 from (0, 0, 2.9) moves the origin to (0, 0, −5.3)."""
    rng = random.Random(1)
    assert push(at(0, 0, 0), 5.3, at(0, 0, 2.9), rng).vec == pytest.approx((0, 0, -5.3))
    moved = push(at(0, 0, 0), 1.0, at(0, 0, 0), rng)
    assert math.hypot(*moved.vec) == pytest.approx(1.0)
    assert moved.height == 0.0
    higher = push(at(0, 0, 0, height=0.1), 1.0, at(0, 0, 2, height=0.3), rng)
    assert higher.height == pytest.approx(0.3)
    lower = push(at(0, 0, 0, height=0.1), -2.0, at(0, 0, 2, height=0.3), rng)
    assert lower.height == HEIGHT_MIN


def test_zero_direction_falls_back_to_first_axis() -> None:
    class Half(random.Random):
        def random(self) -> float:
            return 0.5

    assert push(at(0, 0), 2.0, at(0, 0), Half()).vec == (2.0, 0.0)


def test_latency_filter_ignores_one_outlier_in_three() -> None:
    """serf-52: the latency filter discards outliers."""
    mine = Coordinates("me", random.Random(1))
    measured = (0.201, 0.200, 0.207, 1.9, 0.203, 0.199, 0.211)
    usual = (0.201, 0.201, 0.201, 0.207, 0.207, 0.203, 0.203)
    assert tuple(mine._filtered("other", rtt) for rtt in measured) == usual
    assert mine._filtered("another", 0.5) == 0.5


@pytest.mark.parametrize(
    ("other", "rtt", "reason"),
    [
        (far(math.nan), 0.1, "it is not finite"),
        (msgspec.structs.replace(ORIGIN, height=math.inf), 0.1, "it is not finite"),
        (at(0.0), 0.1, "it has 1 dimensions, not 8"),
        (ORIGIN, -0.1, "the round trip took -0.1 s, not 0 to 10"),
        (ORIGIN, 10.1, "the round trip took 10.1 s, not 0 to 10"),
        (ORIGIN, math.nan, "the round trip took nan s, not 0 to 10"),
    ],
)
def test_invalid_update_is_rejected_without_state_change(
    other: Coordinate, rtt: float, reason: str
) -> None:
    """serf-53: updates with NaN, wrong dimensions or an RTT outside 0-10 s are rejected."""
    mine = Coordinates("me", random.Random(1))
    assert mine.update("other", other, rtt) == reason
    assert mine.known == {"me": ORIGIN}


def test_corrupt_coordinate_is_reset_and_counted() -> None:
    """serf-53: a corrupt local coordinate is reset and counted"""
    mine = Coordinates("me", random.Random(1))
    assert mine.update("other", far(1e308), 0.1) == ""
    assert mine.update("other", far(-1e308), 0.1) == ""
    assert mine.resets > 0
    assert mine.own == ORIGIN
    assert mine.update("other", ORIGIN, 0.0) == ""


def test_adjustment_compensates_for_non_euclidean_error() -> None:
    mine = Coordinates("me", random.Random(1))
    for _ in range(3 * ADJUSTMENT_WINDOW):
        mine.update("other", msgspec.structs.replace(ORIGIN, error=0.01), 0.05)
    assert distance(mine.own, ORIGIN) == pytest.approx(0.05, rel=0.05)


def line_errors(seed: int) -> list[float]:
    """Relative errors among ten nodes 10 ms apart, after 1,000 cycles."""
    rng = random.Random(f"line/{seed}")
    nodes = [Coordinates(str(number), rng) for number in range(10)]
    for _ in range(1000):
        for i, one in enumerate(nodes):
            j = rng.randrange(10)
            if i != j:
                one.update(str(j), nodes[j].own, 0.010 * abs(i - j))
    return [
        abs(distance(nodes[i].own, nodes[j].own) / (0.010 * (i - j)) - 1)
        for i in range(10)
        for j in range(i)
    ]


@pytest.mark.slow
def test_coordinates_predict_rtt_in_line_topology() -> None:
    """These are Serf's own thresholds, which a single run can miss by chance."""
    runs = [line_errors(seed) for seed in range(9)]
    assert statistics.median(map(statistics.mean, runs)) <= 0.0031
    assert statistics.median(map(max, runs)) <= 0.0130


def test_peer_coordinates_are_cached_and_removed_on_reap() -> None:
    """serf-33: coordinates start at the origin; probing caches the peer's coordinate."""
    net = Net(latency=0.02)
    a, b = net.add(serf_config("a", coordinates=True)), net.add(serf_config("b", coordinates=True))
    assert a.node.coordinates == {"a": ORIGIN}
    assert a.node.stats()["coordinate_resets"] == "0"
    b.join(a)
    net.run(60.0)
    for host in (a, b):
        known = host.node.coordinates
        assert known is not None
        assert set(known) == {"a", "b"}
        assert distance(known["a"], known["b"]) == pytest.approx(0.04, rel=0.2)
    b.kill()
    net.until(lambda: a.status("b") == "failed")
    a.force_leave("b", prune=True)
    assert set(a.node.coordinates or ()) == {"a"}


def test_disabled_coordinates_are_neither_sent_nor_cached() -> None:
    """serf-33: nothing is cached when coordinates are disabled."""
    net = Net()
    a, b = net.add(serf_config("a", coordinates=True)), net.add(serf_config("b"))
    b.join(a)
    net.run(10.0)
    assert b.node.coordinates is None
    assert "coordinate_resets" not in b.node.stats()
    assert set(a.node.coordinates or ()) == {"a"}
    assert not a.announced(MessageDropped)


@pytest.mark.parametrize(
    "payload",
    [b"\x02\x80", b"\x01\xc1", encode_coordinate(at(1.0, 2.0))],
    ids=["another version", "nonsense", "two dimensions"],
)
def test_invalid_ping_payload_is_reported_and_ignored(payload: bytes) -> None:
    """serf-34: a ping payload with an unknown version or wrong dimensions is ignored."""
    a = Net().add(serf_config("a", coordinates=True))
    a.node._on_swim_event[PingCompleted](PingCompleted("b", 0.01, payload), 1.0)
    assert a.node.coordinates == {"a": ORIGIN}
    assert a.node.counters == {"coordinate.rejected": 1}
    dropped = a.node.handle(Shutdown(), 1.0)
    assert "coordinate of 'b'" in repr(dropped)
