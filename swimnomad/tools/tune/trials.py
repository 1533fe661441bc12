"""The scenarios that evaluate a candidate, and the evidence collected from them.

There are three kinds of run, each starting from a converged cluster:

- crashes: kill several members in turn and measure the detection time.
- quiet: measure the idle traffic per member.
- one kind for each cause of false positives; see `causes.py`.

Large clusters are slow to simulate, especially when all members suspect each other, so some runs
use a smaller cluster with equivalent suspicion timeouts. The large-cluster model runs at full size,
but only where suspicions are few: crashes, quiet runs and single-member stalls.
"""

from __future__ import annotations

import math
import random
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
from swimnomad.tools.batch.statistics import nearest_rank
from swimnomad.tools.tune.causes import CALM_ROUNDS, FalsePositiveCause, causes_in, with_loss_raised
from swimnomad.tools.tune.probability import Episode, Probability, estimate_probability
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.timings import Timings

QUIET_SECONDS = 30.0
"""Duration of a quiet run. Push/pull is staggered, so the mean over many members is accurate."""
CALM_BEFORE = 1.0
"""Seconds before the first fault, which lets the members' timers start out of phase."""
CRASHES_MAX = 4
MEMBERS_A_CRASH = 10
"""Members per crash in one run. Killing a larger fraction would slow down detection."""
LONGEST = 6
"""Ratio of the maximum to the minimum suspicion timeout, in both profiles."""
NEAR_RESERVE = 0.5
"""Time margin in seconds assumed, in screening, to make a false positive e times rarer."""

Purpose = Literal["crashes", "quiet"]


ROUGH_MEMBERS = range(32, 101)
"""Screening runs use half of the members, clamped to this range."""
FULL_MEMBERS_MAX = 200
"""Maximum cluster size in validation runs on the exact simulator."""


@dataclass
class Evidence:
    """The measurements collected for one candidate.

    Attributes:
        crashes: Detection time of each crash in seconds; infinity on timeout.
        crash_runs: Number of crash runs, each of which may contain several crashes.
        traffic: Bytes per second per member, for each quiet run.
        episodes: Trial outcomes for each cause of false positives.
    """

    crashes: list[float] = field(default_factory=list)
    crash_runs: int = 0
    traffic: list[float] = field(default_factory=list)
    episodes: dict[FalsePositiveCause, list[Episode]] = field(default_factory=dict)

    def add(self, purpose: Purpose | FalsePositiveCause, result: Result) -> None:
        """Record the result of a run."""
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

    def expect(self, cause: FalsePositiveCause) -> None:
        """Register a cause. Until it has trials, every occurrence counts as a false positive."""
        self.episodes.setdefault(cause, [])

    def has_failed(self, cause: FalsePositiveCause) -> bool:
        """Return whether any trial of this cause produced a false positive."""
        return any(one.happened for one in self.episodes.get(cause, ()))

    def count(self, purpose: Purpose | FalsePositiveCause) -> int:
        """Return the number of completed runs of one kind."""
        if isinstance(purpose, FalsePositiveCause):
            return len(self.episodes.get(purpose, ()))
        return self.crash_runs if purpose == "crashes" else len(self.traffic)

    @property
    def detection(self) -> float:
        """The p99 detection time in seconds, which is the maximum for fewer than 100 crashes."""
        return nearest_rank(self.crashes, 0.99)

    @property
    def bandwidth(self) -> float:
        """Mean idle traffic per member, in bytes per second."""
        return sum(self.traffic) / max(len(self.traffic), 1)

    def probabilities(self) -> dict[FalsePositiveCause, Probability]:
        """Return the false positive probability of each cause, with joint 95% confidence."""
        each = 1 - 0.05 / max(len(self.episodes), 1)
        return {cause: estimate_probability(found, each) for cause, found in self.episodes.items()}

    def rough_false_positives(self) -> float:
        """Estimate false positives per second, accurately enough only to rank candidates."""
        total = 0.0
        for cause, found in self.episodes.items():
            probabilities = [
                1.0 if one.happened else min(math.exp(-(one.reserve or 0.0) / NEAR_RESERVE), 1.0)
                for one in found
                if one.happened or one.reserve is not None
            ]
            total += cause.per_second * (sum(probabilities) / len(found) if found else 1.0)
        return total


def choose_simulator(targets: Targets, on: str) -> str:
    """Resolve `on` to `sim` or `model`; `auto` selects the model for large clusters.

    Raises:
        UsageError: If the selected simulator does not support the cluster or its network.
    """
    if on == "sim" and targets.members > LARGE:
        raise UsageError(f"--on sim: expected at most {LARGE} members, got {targets.members}")
    if on != "model" and targets.members <= LARGE:
        return "sim"
    for problem in model_network_problems(_without_bursts(targets.network), ("global",)):
        raise UsageError(f"{problem.key}: {problem.text}; sim supports up to {LARGE} members")
    return "model"


def _without_bursts(network: NetworkSpec) -> NetworkSpec:
    """Make packet losses independent. Bursts only affect false positive trials, run on `sim`."""
    links = tuple(msgspec.structs.replace(link, burst=0.0) for link in network.links)
    return msgspec.structs.replace(network, burst=0.0, links=links)


class Trials:
    """A factory for the scenarios that evaluate one candidate."""

    def __init__(
        self, targets: Targets, timings: Timings, on: str = "sim", *, is_rough: bool = False
    ) -> None:
        self._on = on
        self._is_rough = is_rough
        self._targets = targets
        self._timings = timings
        self._members = min(targets.members, FULL_MEMBERS_MAX)
        if is_rough:
            half = max(targets.members // 2, ROUGH_MEMBERS[0])
            self._members = min(half, ROUGH_MEMBERS[-1], targets.members)
        self._bound = self._longest()
        times = targets.members / self._members if on == "model" else 1.0
        self.causes = causes_in(
            targets.network, timings, targets.false_verdicts or 1 / MONTH, times
        )

    def simulator(self, purpose: Purpose | FalsePositiveCause) -> str:
        """Return the simulator to use for this kind of run."""
        if purpose == "quiet":  # cheap, and a small cluster says little about push/pull
            return self._on
        if isinstance(purpose, FalsePositiveCause) and not (
            purpose.stall and purpose.stall.of == "one"
        ):
            return "sim"
        return "sim" if self._is_rough else self._on

    def scenario(self, purpose: Purpose | FalsePositiveCause, seed: int) -> Scenario:
        """Return the scenario for one run; the seed determines the stall duration."""
        small = self._small(purpose, seed)
        if self.simulator(purpose) == "sim":
            return small
        members, settings = self._targets.members, self._timings.settings
        cluster = msgspec.structs.replace(small.cluster, nodes=members, overrides=settings)
        network = _without_bursts(small.network)
        return msgspec.structs.replace(small, cluster=cluster, network=network)

    def _small(self, purpose: Purpose | FalsePositiveCause, seed: int) -> Scenario:
        if purpose == "crashes":
            return self._crashes()
        if purpose == "quiet":
            return self._scenario(min(self._targets.members, FULL_MEMBERS_MAX), QUIET_SECONDS)
        assert isinstance(purpose, FalsePositiveCause)
        if purpose.stall is None:
            network = with_loss_raised(self._targets.network)
            seconds = CALM_ROUNDS * self._timings.probe_interval
            return self._scenario(self._members, seconds, network=network)
        stall, length = purpose.stall, purpose.length(seed)
        target = "*" if stall.of == "all" else "random"
        step = StallStep(lasting=length, target=(target,), packets=stall.packets)
        # Start at a random phase of the probe interval.
        begin = CALM_BEFORE + random.Random(f"{seed}/begin").random() * self._timings.probe_interval
        # Allow for an unconfirmed suspicion, which takes longest to expire.
        duration = begin + length + self._bound.suspicion_max + self._bound.spread
        return self._scenario(self._members, duration, (TimedStep(step, after=begin),))

    @property
    def crashes_a_run(self) -> int:
        """Number of members killed in each crash run."""
        return min(max(self._members // MEMBERS_A_CRASH, 1), CRASHES_MAX)

    def _longest(self) -> ConvergenceBound:
        targets = self._targets
        return convergence_bound(targets.members, targets.profile, 1.0, self._timings.settings)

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
        wanted = self._targets.members
        settings = self._timings.settings_in(wanted, members)
        if members < wanted and not expect:
            # A suspect refutes when its accuser probes it again, one probe round later. Rounds are
            # shorter in a small cluster, so scale down the maximum suspicion timeout to match.
            settings["suspicion_max_timeout_mult"] = max(LONGEST * members // wanted, 1)
        return Scenario(
            name="tune",
            description="",
            cluster=ScenarioCluster(
                nodes=members,
                profile=self._targets.profile,
                overrides=settings,
                start="converged",
            ),
            network=network or msgspec.structs.replace(self._targets.network, stalls=()),
            steps=steps,
            expect=expect,
            duration=duration,
            settle=CALM_BEFORE if not steps else 0.0,
        )
