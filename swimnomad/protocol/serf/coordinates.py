"""Network coordinates (Vivaldi): positions whose distances estimate round-trip times.

Every ack of a direct probe brings the coordinate of its sender. If the round trip was longer than
the distance between the two coordinates, this node moves its own one away, otherwise closer, like a
spring. After some minutes distances also estimate round trips between nodes that never measured
each other: n coordinates replace n² measurements.

    vec         the position; latency of the long way between sites
    height      latency of the node's own access link, which every path of it contains
    adjustment  what neither can express, such as one slow path; a mean of recent leftovers
    error       how little the node trusts its position: it moves little towards nodes that are
                less sure than itself

All are in seconds but `error`, which has no unit.

Source: serf v0.9.5, coordinate/client.go, coordinate.go; Dabek, Cox, Kaashoek, Morris: Vivaldi
(SIGCOMM 2004).
"""

from __future__ import annotations

import math
import random
from collections.abc import Mapping
from types import MappingProxyType

import msgspec

from swimnomad.protocol.wire.coordinates import CoordinatePayload

Coordinate = CoordinatePayload
"""The value on the wire is the one that a node computes with."""

DIMENSIONS = 8
ERROR_MAX = 1.5
"""Also the initial value: a new node knows nothing."""
ERROR_WEIGHT = 0.25
"""The paper's c_e: how fast the error estimate moves."""
FORCE_WEIGHT = 0.25
"""The paper's c_c: how far one measurement moves the coordinate."""
ADJUSTMENT_WINDOW = 20
HEIGHT_MIN = 10e-6
LATENCY_SAMPLES = 3
GRAVITY_RHO = 150.0
"""The larger, the weaker the pull towards the origin."""
ZERO = 1e-6
"""Below this a distance has no direction, and a time counts as this long."""
RTT_MAX = 10.0
"""Longer round trips are no measurement but a paused process."""
NANOSECONDS = 1e9

ORIGIN = Coordinate((0.0,) * DIMENSIONS, ERROR_MAX, 0.0, HEIGHT_MIN)


def is_valid(coordinate: Coordinate) -> bool:
    """Whether every number of it is finite."""
    rest = (coordinate.error, coordinate.adjustment, coordinate.height)
    return all(map(math.isfinite, (*coordinate.vec, *rest)))


def raw_distance(a: Coordinate, b: Coordinate) -> float:
    """Seconds between two coordinates without their adjustments."""
    return math.dist(a.vec, b.vec) + a.height + b.height


def distance(a: Coordinate, b: Coordinate) -> float:
    """The estimated round trip between two nodes, in seconds; whole nanoseconds."""
    raw = raw_distance(a, b)
    adjusted = raw + a.adjustment + b.adjustment
    found = adjusted if adjusted > 0 else raw
    return math.floor(found * NANOSECONDS) / NANOSECONDS if found < NANOSECONDS else found


def push(coordinate: Coordinate, force: float, other: Coordinate, rng: random.Random) -> Coordinate:
    """The coordinate moved by `force` away from the other one; below 0 towards it."""
    away = [mine - its for mine, its in zip(coordinate.vec, other.vec, strict=True)]
    length = math.hypot(*away)
    height = coordinate.height
    if length > ZERO:
        direction = [one / length for one in away]
        height = max(HEIGHT_MIN, (height + other.height) * force / length + height)
    else:
        direction = _any_direction(len(away), rng)
    vec = tuple(mine + force * one for mine, one in zip(coordinate.vec, direction, strict=True))
    return msgspec.structs.replace(coordinate, vec=vec, height=height)


def _any_direction(dimensions: int, rng: random.Random) -> list[float]:
    drawn = [rng.random() - 0.5 for _ in range(dimensions)]
    length = math.hypot(*drawn)
    if length > ZERO:
        return [one / length for one in drawn]
    return [1.0] + [0.0] * (dimensions - 1)


class Coordinates:
    """The own coordinate of a node, and those that it has heard of others."""

    def __init__(self, name: str, rng: random.Random) -> None:
        self._name = name
        self._rng = rng
        self._own = ORIGIN
        self._known = {name: ORIGIN}
        self._samples: dict[str, list[float]] = {}
        self._adjustments = [0.0] * ADJUSTMENT_WINDOW
        self._next_adjustment = 0
        self.resets = 0
        """How often the own coordinate was no longer finite and began again at the origin."""

    @property
    def own(self) -> Coordinate:
        """This node's present coordinate."""
        return self._own

    @property
    def known(self) -> Mapping[str, Coordinate]:
        """Node to its coordinate when it was last probed, this one included."""
        return MappingProxyType(self._known)

    def update(self, node: str, other: Coordinate, rtt: float) -> str:
        """Take a round trip of `rtt` seconds to a node with the coordinate `other` into account.

        Checked first, because one infinite number from a peer would make ours infinite as well,
        and after that those of all nodes that probe us.

        Returns:
            Why the measurement was refused; empty if it was used.
        """
        if len(other.vec) != len(self._own.vec):
            return f"it has {len(other.vec)} dimensions, not {len(self._own.vec)}"
        if not is_valid(other):
            return "it is not finite"
        if not 0 <= rtt <= RTT_MAX:
            return f"the round trip took {rtt:g} s, not 0 to {RTT_MAX:g}"
        usual = self._filtered(node, rtt)
        self._move(other, usual)
        self._adjust(other, usual)
        # Without gravity the whole pool would drift away from the origin together.
        pull = distance(ORIGIN, self._own) / GRAVITY_RHO
        self._own = push(self._own, -pull * pull, ORIGIN, self._rng)
        if not is_valid(self._own):
            self._own = ORIGIN
            self.resets += 1
        self._known[node] = other
        self._known[self._name] = self._own
        return ""

    def forget(self, node: str) -> None:
        """Drop what is known of a member that was reaped."""
        self._samples.pop(node, None)
        if node != self._name:
            self._known.pop(node, None)

    def _filtered(self, node: str, rtt: float) -> float:
        """The median of the last round trips to a node, so that one slow packet moves nothing."""
        samples = self._samples.setdefault(node, [])
        samples.append(rtt)
        del samples[:-LATENCY_SAMPLES]
        return sorted(samples)[len(samples) // 2]

    def _move(self, other: Coordinate, rtt: float) -> None:
        own = self._own
        expected = distance(own, other)
        rtt = max(rtt, ZERO)
        wrongness = abs(expected - rtt) / rtt
        weight = own.error / max(own.error + other.error, ZERO)
        share = ERROR_WEIGHT * weight
        error = min(ERROR_MAX, share * wrongness + own.error * (1.0 - share))
        own = msgspec.structs.replace(own, error=error)
        self._own = push(own, FORCE_WEIGHT * weight * (rtt - expected), other, self._rng)

    def _adjust(self, other: Coordinate, rtt: float) -> None:
        """Set the adjustment: half the mean difference between measurements and coordinates.

        Half, because the other node adds its own half to the distance.
        """
        self._adjustments[self._next_adjustment] = rtt - raw_distance(self._own, other)
        self._next_adjustment = (self._next_adjustment + 1) % ADJUSTMENT_WINDOW
        mean = sum(self._adjustments) / (2.0 * ADJUSTMENT_WINDOW)
        self._own = msgspec.structs.replace(self._own, adjustment=mean)


def estimates(known: Mapping[str, Coordinate], node: str) -> dict[str, float]:
    """Estimated round trips from a node to all others, in seconds."""
    here = known[node]
    return {name: distance(here, there) for name, there in known.items() if name != node}
