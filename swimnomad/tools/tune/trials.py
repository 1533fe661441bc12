"""What is simulated to judge one choice of settings, and what it showed.

Three kinds of runs, each of a cluster in which everybody knows everybody from the start:

- crashes: some members are killed one after another; how long until all others know?
- quiet: nothing happens; what does a member send?
- one for each cause of false verdicts, see `causes.py`.

Large clusters take long to simulate, above all when all members suspect each other. So some runs
have fewer members than the real cluster, with suspicions like those of the real one. The model of
large clusters runs all members, but only where few are suspected: crashes, quiet runs and stalls of
one member.
"""

from __future__ import annotations

import math
import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

import msgspec

from swimnomad.errors import UsageError
from swimnomad.scenario.expect.failures import DetectedCheck
from swimnomad.scenario.files.model_vocabulary import model_network_problems
from swimnomad.scenario.runtime.kinds import Expectation, Scenario, TimedStep
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.bounds import ConvergenceBound, convergence_bound
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.scenario.steps.links import StallStep
from swimnomad.scenario.steps.nodes import KillStep
from swimnomad.tools.tune.causes import CALM_ROUNDS, VerdictCause, causes_in, with_loss_raised
from swimnomad.tools.tune.chances import Chance, Episode, chance_of
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.wishes import MONTH, Wishes

QUIET_SECONDS = 30.0
"""Members exchange their full state in turn, so that many of them show the average in this time."""
CALM_BEFORE = 1.0
"""Seconds before the first thing happens: each member's timers have a phase of their own."""
CRASHES_MAX = 4
MEMBERS_A_CRASH = 10
"""The share of members that die in one run must stay small, or detection becomes slower by it."""
LONGEST = 6
"""Times the shortest suspicion that the longest lasts, in both profiles."""
NEAR_RESERVE = 0.5
"""Seconds of reserve that make a false verdict less likely by the factor e, for rough figures."""

Purpose = Literal["crashes", "quiet"]


ROUGH_MEMBERS = range(32, 101)
"""Half of the members are simulated to compare many choices, but no fewer and no more than this."""
FULL_MEMBERS_MAX = 200
"""Members in runs for the figures that are shown."""


@dataclass
class Evidence:
    """What runs with one choice of settings have shown.

    Attributes:
        crashes: Seconds until all knew of each crash; infinity if that took too long.
        crash_runs: How many runs had crashes; each has several.
        traffic: Bytes that a member sent a second, for each quiet run.
        episodes: The causes of false verdicts, each with its trials.
    """

    crashes: list[float] = field(default_factory=list)
    crash_runs: int = 0
    traffic: list[float] = field(default_factory=list)
    episodes: dict[VerdictCause, list[Episode]] = field(default_factory=dict)

    def add(self, purpose: Purpose | VerdictCause, result: Result) -> None:
        """Take in the result of a run."""
        if purpose == "crashes":
            self.crash_runs += 1
            times = (check.after_s for check in result.checks)
            self.crashes += [math.inf if one is None else one for one in times]
        elif purpose == "quiet":
            assert result.load is not None
            self.traffic.append(result.load.bytes)
        else:
            episode = Episode(result.false_positives > 0, result.reserve_s)
            self.episodes.setdefault(purpose, []).append(episode)

    def expect(self, cause: VerdictCause) -> None:
        """There will be trials of this cause; until then it may bring a false verdict each time."""
        self.episodes.setdefault(cause, [])

    def has_failed(self, cause: VerdictCause) -> bool:
        """Whether a trial of this cause led to a false verdict."""
        return any(one.happened for one in self.episodes.get(cause, ()))

    def count(self, purpose: Purpose | VerdictCause) -> int:
        """How many runs of one kind there were."""
        if isinstance(purpose, VerdictCause):
            return len(self.episodes.get(purpose, ()))
        return self.crash_runs if purpose == "crashes" else len(self.traffic)

    @property
    def detection(self) -> float:
        """Seconds within which all know of 99 of 100 crashes; with fewer, of all there were."""
        return nearest_rank(self.crashes, 0.99)

    @property
    def bandwidth(self) -> float:
        """Bytes that a member sends a second."""
        return sum(self.traffic) / max(len(self.traffic), 1)

    def chances(self) -> dict[VerdictCause, Chance]:
        """How likely each cause ends in a false verdict; all bounds hold together in 95 %."""
        each = 1 - 0.05 / max(len(self.episodes), 1)
        return {cause: chance_of(found, each) for cause, found in self.episodes.items()}

    def rough_verdicts(self) -> float:
        """False verdicts a second, from too few trials to say more than which choice has fewer."""
        total = 0.0
        for cause, found in self.episodes.items():
            chances = [
                1.0 if one.happened else min(math.exp(-(one.reserve or 0.0) / NEAR_RESERVE), 1.0)
                for one in found
                if one.happened or one.reserve is not None
            ]
            total += cause.per_second * (sum(chances) / len(found) if found else 1.0)
        return total


def nearest_rank(values: Sequence[float], share: float) -> float:
    """The value that this share of all does not exceed; not a number without values."""
    if not values:
        return math.nan
    return sorted(values)[max(math.ceil(share * len(values)) - 1, 0)]


def choose_simulator(wishes: Wishes, on: str) -> str:
    """`sim` or `model`; `auto` is the model for a large cluster.

    Raises:
        UsageError: If that one cannot do it.
    """
    if on == "sim" and wishes.members > LARGE:
        raise UsageError(f"--on sim: found {wishes.members} members; allowed are up to {LARGE}")
    if on != "model" and wishes.members <= LARGE:
        return "sim"
    for problem in model_network_problems(_without_bursts(wishes.network), ("global",)):
        raise UsageError(f"{problem.key}: {problem.text}; sim takes up to {LARGE} members")
    return "model"


def _without_bursts(network: NetworkSpec) -> NetworkSpec:
    """The same losses, each on its own. Bursts matter for false verdicts, which run on `sim`."""
    links = tuple(msgspec.structs.replace(link, burst=0.0) for link in network.links)
    return msgspec.structs.replace(network, burst=0.0, links=links)


class Trials:
    """Makes the scenarios that judge one choice of settings."""

    def __init__(
        self, wishes: Wishes, timings: Timings, on: str = "sim", *, is_rough: bool = False
    ) -> None:
        self._on = on
        self._is_rough = is_rough
        self._wishes = wishes
        self._timings = timings
        self._members = min(wishes.members, FULL_MEMBERS_MAX)
        if is_rough:
            half = max(wishes.members // 2, ROUGH_MEMBERS[0])
            self._members = min(half, ROUGH_MEMBERS[-1], wishes.members)
        self._bound = self._longest()
        times = wishes.members / self._members if on == "model" else 1.0
        self.causes = causes_in(wishes.network, timings, wishes.false_verdicts or 1 / MONTH, times)

    def simulator(self, purpose: Purpose | VerdictCause) -> str:
        """Where the runs of one kind take place."""
        if purpose == "quiet":  # cheap, and a small cluster says little about push/pull
            return self._on
        if isinstance(purpose, VerdictCause) and not (purpose.stall and purpose.stall.of == "one"):
            return "sim"
        return "sim" if self._is_rough else self._on

    def scenario(self, purpose: Purpose | VerdictCause, seed: int) -> Scenario:
        """One run; the seed decides on how long a stall lasts."""
        small = self._small(purpose, seed)
        if self.simulator(purpose) == "sim":
            return small
        members, settings = self._wishes.members, self._timings.settings
        cluster = msgspec.structs.replace(small.cluster, nodes=members, overrides=settings)
        network = _without_bursts(small.network)
        return msgspec.structs.replace(small, cluster=cluster, network=network)

    def _small(self, purpose: Purpose | VerdictCause, seed: int) -> Scenario:
        if purpose == "crashes":
            return self._crashes()
        if purpose == "quiet":
            return self._scenario(min(self._wishes.members, FULL_MEMBERS_MAX), QUIET_SECONDS)
        assert isinstance(purpose, VerdictCause)
        if purpose.stall is None:
            network = with_loss_raised(self._wishes.network)
            seconds = CALM_ROUNDS * self._timings.probe_interval
            return self._scenario(self._members, seconds, network=network)
        stall, length = purpose.stall, purpose.length(seed)
        target = "*" if stall.of == "all" else "random"
        step = StallStep(lasting=length, target=(target,), packets=stall.packets)
        # At any moment of the members' probe rounds.
        begin = CALM_BEFORE + random.Random(f"{seed}/begin").random() * self._timings.probe_interval
        # A suspicion that nobody confirms lasts longest.
        duration = begin + length + self._bound.suspicion_max + self._bound.spread
        return self._scenario(self._members, duration, (TimedStep(step, after=begin),))

    @property
    def crashes_a_run(self) -> int:
        """How many members are killed in a run with crashes."""
        return min(max(self._members // MEMBERS_A_CRASH, 1), CRASHES_MAX)

    def _longest(self) -> ConvergenceBound:
        wishes = self._wishes
        return convergence_bound(wishes.members, wishes.profile, 1.0, self._timings.settings)

    def _crashes(self) -> Scenario:
        pause = self._timings.probe_interval / 2
        names = [f"crash-{number}" for number in range(1, self.crashes_a_run + 1)]
        steps = tuple(
            TimedStep(KillStep(("random",)), after=pause if number else CALM_BEFORE, id=name)
            for number, name in enumerate(names)
        )
        limit = 2 * self._bound.probing + self._bound.suspicion_max + self._bound.spread
        expect = tuple(Expectation(DetectedCheck(), within=limit, of=name) for name in names)
        return self._scenario(self._members, 0.0, steps, expect)

    def _scenario(
        self,
        members: int,
        duration: float,
        steps: tuple[TimedStep, ...] = (),
        expect: tuple[Expectation, ...] = (),
        network: NetworkSpec | None = None,
    ) -> Scenario:
        wanted = self._wishes.members
        settings = self._timings.settings_in(wanted, members)
        if members < wanted and not expect:
            # An accuser comes back to the accused, who then refutes, after a round of probes. That
            # is shorter here, so a suspicion that nobody confirms must be shorter as well.
            settings["suspicion_max_timeout_mult"] = max(LONGEST * members // wanted, 1)
        return Scenario(
            name="tune",
            description="",
            cluster=ScenarioCluster(
                nodes=members,
                profile=self._wishes.profile,
                overrides=settings,
                start="converged",
            ),
            network=network or msgspec.structs.replace(self._wishes.network, stalls=()),
            steps=steps,
            expect=expect,
            duration=duration,
            settle=CALM_BEFORE if not steps else 0.0,
        )
