"""What makes members declare living ones failed, how often it happens, and how it is simulated.

A false verdict a month cannot be counted in minutes of simulation, so its causes are simulated one
after another, and what they bring is scaled to how often they happen.

Stalls: each trial has one. Where lengths vary, long ones matter and are rare. So the lengths are
cut into ranges, each ten times rarer than the one before, and each range has trials of its own.

Lost and late packets: a suspicion begins only if the answer to a direct probe and those of all
helpers are missing, and the last attempt over TCP fails as well. Trials have a much higher loss, at
which that is common. How much rarer it is at the real loss follows from the probabilities.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Sequence
from functools import cache
from typing import TypeVar

import msgspec

from swimnomad.base.faults import Latency
from swimnomad.base.names import Value
from swimnomad.scenario.spec.cluster import LinkFields, NetworkSpec, StallSpec
from swimnomad.tools.tune.timings import Timings

LOSS_RAISED = 0.2
"""Loss in trials. With 0.3, clusters with the settings of a LAN begin to fail living members."""
CALM_ROUNDS = 30
"""Probe intervals that a trial with raised loss lasts."""
NEGLIGIBLE = 0.2
"""Share of the wished number of false verdicts below which a cause needs no trials: it is counted
as if it led to one each time."""
SEGMENTS = 6
"""TCP segments of a probe's last attempt; without a loss it succeeds."""
DRAWS = 10_000
RANGES = (0.0, 0.9, 0.99, 0.999, 0.9999, 1.0)
"""Shares of all stalls that are shorter than the ends of each range."""
HELPERS = 3
"""Members asked for an indirect probe; the same in both profiles."""


class VerdictCause(Value, frozen=True):
    """Something that happens to the cluster again and again.

    Attributes:
        name: For people.
        per_second: How often it happens in real time.
        stall: What stalls, if it is that.
        shares: The range of its length, as shares of all stalls that are shorter.
        needs_trials: Whether it happens often enough to matter.
    """

    name: str
    per_second: float
    stall: StallSpec | None = None
    shares: tuple[float, float] = (0.0, 1.0)
    needs_trials: bool = True

    def length(self, seed: int) -> float:
        """Seconds that the stall of one trial lasts."""
        assert self.stall is not None
        lengths, (low, high) = drawn(self.stall.lasting), self.shares
        share = low + (high - low) * random.Random(f"{seed}/stall").random()
        return lengths[min(int(share * len(lengths)), len(lengths) - 1)]


def causes_in(
    network: NetworkSpec, timings: Timings, wanted: float, times: float = 1.0
) -> tuple[VerdictCause, ...]:
    """Everything in a network that may lead to false verdicts with these settings.

    Args:
        network: What it is like.
        timings: The settings.
        wanted: How many false verdicts a second would be all right.
        times: How many times more members, and so more probes, the cluster has than the trials.
    """
    causes = [one for spec in network.stalls for one in _stalls(spec)]
    seconds = CALM_ROUNDS * timings.probe_interval
    causes.append(
        VerdictCause("lost and late packets", times * _rarity(network, timings) / seconds)
    )
    return tuple(
        msgspec.structs.replace(one, needs_trials=one.per_second > NEGLIGIBLE * wanted)
        for one in causes
        if one.per_second
    )


def with_loss_raised(network: NetworkSpec) -> NetworkSpec:
    """The network of trials about lost packets; it does not stall."""
    links = tuple((_raised(link) if link.loss else link) for link in network.links)
    return msgspec.structs.replace(_raised(network), links=links, stalls=())


Fields = TypeVar("Fields", bound=LinkFields)


def _raised(fields: Fields) -> Fields:
    return msgspec.structs.replace(fields, loss=max(LOSS_RAISED, fields.loss))


def _stalls(spec: StallSpec) -> Iterator[VerdictCause]:
    whose = "all members" if spec.of == "all" else "one member"
    if drawn(spec.lasting)[0] == drawn(spec.lasting)[-1]:
        yield VerdictCause(f"stalls of {whose}", 1 / spec.every, spec)
        return
    for low, high in itertools.pairwise(RANGES):
        lengths = drawn(spec.lasting)
        name = f"stalls of {whose} from {lengths[int(low * len(lengths))]:.3g} s"
        yield VerdictCause(name, (high - low) / spec.every, spec, (low, high))


def _rarity(network: NetworkSpec, timings: Timings) -> float:
    """How many suspicions begin in the real network for each one in the trials."""
    loss = max([network.loss, *(link.loss for link in network.links)])
    late = _late(_slowest(network), 2, timings.probe_timeout)
    late_helped = _late(_slowest(network), 4, timings.probe_interval - timings.probe_timeout)
    raised = max(LOSS_RAISED, loss)
    rarity = _suspicion(loss, late, late_helped) / _suspicion(raised, late, late_helped)
    if any(link.burst for link in (network, *network.links)):
        return rarity  # a burst may hit all that goes to one member, TCP included
    tcp = (1 - (1 - share) ** SEGMENTS * (1 - late_helped) for share in (loss, raised))
    return rarity * next(tcp) / next(tcp)


def _suspicion(loss: float, late: float, late_helped: float) -> float:
    """The chance that a probe and all its indirect ones fail."""
    direct = 1 - (1 - loss) ** 2 * (1 - late)
    helped = 1 - (1 - loss) ** 4 * (1 - late_helped)
    return float(direct * helped**HELPERS)


def _slowest(network: NetworkSpec) -> Latency:
    """The way with the longest delays, if there is one that is known."""
    ways = [one for one in (network.latency, *(link.latency for link in network.links)) if one]
    return max(ways, key=lambda way: drawn(way)[DRAWS * 99 // 100], default=Latency())


@cache
def drawn(latency: Latency) -> Sequence[float]:
    """Many draws of a distribution, in ascending order."""
    rng = random.Random("draws")
    return sorted(latency.sample(rng, turn) for turn in range(DRAWS))


@cache
def _late(way: Latency, times: int, limit: float) -> float:
    """The chance that so many delays take longer than a limit together."""
    if drawn(way)[0] == drawn(way)[-1]:
        return float(times * way.sample(random.Random(0)) > limit)
    rng = random.Random("late")
    delays = drawn(way)
    count = sum(sum(rng.choices(delays, k=times)) > limit for _ in range(DRAWS))
    # What did not happen in all these draws may still happen, if rarely.
    return max(count, 1) / DRAWS if way.kind not in ("uniform", "trace") else count / DRAWS
