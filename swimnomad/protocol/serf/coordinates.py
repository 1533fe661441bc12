"""Network coordinates (Vivaldi): positions whose distances estimate round-trip times.

The ack to a direct probe carries the sender's coordinate. If the measured RTT exceeds the distance
between the two coordinates, the local node moves away, otherwise closer, as if on a spring. After a
few minutes, distances also predict the RTT between nodes that never probed each other, so n
coordinates replace n² measurements.

    vec         Euclidean position, which models latency between sites
    height      latency of the node's access link, which is part of all its paths
    adjustment  mean of recent residuals, for effects the model cannot express
    error       uncertainty of the position; samples from less certain peers get less weight

All are in seconds except `error`, which is dimensionless.

Source: serf v0.9.5, coordinate/client.go, coordinate.go; Dabek, Cox, Kaashoek, Morris: Vivaldi
(SIGCOMM 2004).
"""

import math
import random
from collections.abc import Mapping
from operator import sub
from types import MappingProxyType

import msgspec

from swimnomad.protocol.wire.coordinates import CoordinatePayload

Coordinate = CoordinatePayload
"""A network coordinate. The wire type is also used for computation."""

DIMENSIONS = 8
ERROR_MAX = 1.5
"""Upper bound of the error estimate, and its initial value."""
ERROR_WEIGHT = 0.25
"""The paper's c_e: how fast the error estimate moves."""
FORCE_WEIGHT = 0.25
"""The paper's c_c: how far one measurement moves the coordinate."""
ADJUSTMENT_WINDOW = 20
HEIGHT_MIN = 10e-6
LATENCY_SAMPLES = 3
GRAVITY_RHO = 150.0
"""Scale of the pull towards the origin. Larger values weaken it."""
ZERO = 1e-6
"""Threshold in seconds below which a distance is treated as zero, and the minimum RTT."""
RTT_MAX = 10.0
"""Maximum plausible RTT in seconds. Longer samples indicate a paused process."""
NANOSECONDS = 1e9

ORIGIN = Coordinate((0.0,) * DIMENSIONS, ERROR_MAX, 0.0, HEIGHT_MIN)


def is_valid(coordinate: Coordinate) -> bool:
    """Return whether all components of the coordinate are finite."""
    rest = (coordinate.error, coordinate.adjustment, coordinate.height)
    return all(map(math.isfinite, (*coordinate.vec, *rest)))


def raw_distance(a: Coordinate, b: Coordinate) -> float:
    """Return the distance between two coordinates in seconds, ignoring their adjustments."""
    return math.dist(a.vec, b.vec) + a.height + b.height


def distance(a: Coordinate, b: Coordinate) -> float:
    """Return the estimated RTT between two nodes in seconds, with nanosecond resolution."""
    raw = raw_distance(a, b)
    adjusted = raw + a.adjustment + b.adjustment
    found = adjusted if adjusted > 0 else raw
    return math.floor(found * NANOSECONDS) / NANOSECONDS if found < NANOSECONDS else found


def push(coordinate: Coordinate, force: float, other: Coordinate, rng: random.Random) -> Coordinate:
    """Return the coordinate moved away from `other` by `force`, or towards it if negative."""
    mine, height = coordinate.vec, coordinate.height
    away = list(map(sub, mine, other.vec, strict=False))
    length = math.hypot(*away)
    if length > ZERO:
        height = max(HEIGHT_MIN, (height + other.height) * force / length + height)
    else:
        away, length = _any_direction(len(away), rng), 1.0
    vec = tuple([at + force * (one / length) for at, one in zip(mine, away, strict=True)])
    return Coordinate(vec, coordinate.error, coordinate.adjustment, height)


def _any_direction(dimensions: int, rng: random.Random) -> list[float]:
    drawn = [rng.random() - 0.5 for _ in range(dimensions)]
    length = math.hypot(*drawn)
    if length > ZERO:
        return [one / length for one in drawn]
    return [1.0] + [0.0] * (dimensions - 1)


class Coordinates:
    """The local node's network coordinate and the last known coordinates of its peers."""

    def __init__(self, name: str, rng: random.Random) -> None:
        self._name = name
        self._rng = rng
        self._own = ORIGIN
        self._known = {name: ORIGIN}
        self._samples: dict[str, list[float]] = {}
        self._adjustments = [0.0] * ADJUSTMENT_WINDOW
        self._next_adjustment = 0
        self.resets = 0
        """Number of times the local coordinate became non-finite and was reset to the origin."""

    @property
    def own(self) -> Coordinate:
        """The local node's current coordinate."""
        return self._own

    @property
    def known(self) -> Mapping[str, Coordinate]:
        """The last known coordinate of each node by name, including the local node."""
        return MappingProxyType(self._known)

    def update(self, node: str, other: Coordinate, rtt: float) -> str:
        """Update the local coordinate from an RTT sample to a node at coordinate `other`.

        The input is validated first. One infinite value from a peer would otherwise spread to our
        coordinate, and from there to every node that probes us.

        Returns:
            The reason the sample was rejected, or "" if it was used.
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
        """Discard the data about a member that was reaped."""
        self._samples.pop(node, None)
        if node != self._name:
            self._known.pop(node, None)

    def _filtered(self, node: str, rtt: float) -> float:
        """Return the median of the recent RTTs to a node, which filters out single slow packets."""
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
        """Set the adjustment to half the mean difference between measured and estimated RTT.

        Half, because the other node adds its own half to the distance.
        """
        self._adjustments[self._next_adjustment] = rtt - raw_distance(self._own, other)
        self._next_adjustment = (self._next_adjustment + 1) % ADJUSTMENT_WINDOW
        mean = sum(self._adjustments) / (2.0 * ADJUSTMENT_WINDOW)
        self._own = msgspec.structs.replace(self._own, adjustment=mean)


def estimates(known: Mapping[str, Coordinate], node: str) -> dict[str, float]:
    """Return the estimated RTT from `node` to every other node, in seconds."""
    here = known[node]
    return {name: distance(here, there) for name, there in known.items() if name != node}
