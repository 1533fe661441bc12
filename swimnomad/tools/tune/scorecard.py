"""The measurements of one set of timings, and the figures that follow from them."""

from __future__ import annotations

import math
from dataclasses import dataclass, field

import msgspec

from swimnomad.base.names import Value
from swimnomad.tools.batch.statistics import upper_bound
from swimnomad.tools.tune.causes import FalsePositiveCause
from swimnomad.tools.tune.probability import Episode, Probability, estimate_probability
from swimnomad.tools.tune.simulation import TrialResult
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import OutageKind

ERROR = 0.025
"""Error probability of a bound at a fixed number of trials. It is half of the advertised 5%,
because the search looks at the bound repeatedly and stops when it is low enough."""


class Figures(Value, frozen=True):
    """The measured results of one set of timings.

    Attributes:
        detection: Seconds until all members had detected the slowest crash; infinity on timeout.
        false_positives: Estimated disturbances per second in which a live member is marked failed.
        false_positives_max: Upper bound on that rate at 95% confidence, including the stalls that
            a measurement of the network cannot exclude.
        is_counted: Whether the bound is exact rather than extrapolated.
        bandwidth: Idle traffic per member, in bytes per second.
        crashes: Number of simulated crashes.
        trials: Number of simulated stalls, loss bursts and failed probes.
        failed_trials: Number of these in which a live member was marked failed.
        failure_events_max: `false_positives_max`, counting every observer's failure event; None
            if no trial failed.
        longest_pause: Longest pause of one member that caused no failure event, in seconds; None
            if the search was stopped before measuring it.
        longest_stall: The same for a stall of the whole network, up to `longest_pause`.
        survival_trials: Number of trials behind each of these two figures.
    """

    detection: float
    false_positives: float = msgspec.field(name="verdicts")  # the released JSON keys
    false_positives_max: float = msgspec.field(name="verdicts_most")
    is_counted: bool
    bandwidth: float
    crashes: int
    trials: int
    failed_trials: int
    failure_events_max: float | None
    longest_pause: float | None
    longest_stall: float | None
    survival_trials: int


@dataclass(eq=False)
class Scorecard:
    """The measurements of one set of timings.

    Attributes:
        targets: The product, its network and the targets.
        timings: The settings.
        missed_refutation: Probability that gossip fails to bring a refutation to a given member.
        expected_detection: Closed-form detection time in seconds, if gossip reaches every member.
        bandwidth: Idle traffic per member, in bytes per second; None until measured.
        crashes: Detection time of each crash in seconds; infinity on timeout.
        results: The trials of each cause. A cause without any counts as certain to cause a flap.
        survives: The longest outage of each kind that caused no failure event, in seconds.
        survival_trials: Number of trials behind each entry of `survives`.
        is_complete: Whether the detection time and the bound have all their runs.
    """

    targets: Targets
    timings: Timings
    missed_refutation: float
    expected_detection: float
    bandwidth: float | None = None
    crashes: list[float] = field(default_factory=list)
    results: dict[FalsePositiveCause, list[TrialResult]] = field(default_factory=dict)
    survives: dict[OutageKind, float] = field(default_factory=dict)
    survival_trials: int = 0
    is_complete: bool = False

    @property
    def is_usable(self) -> bool:
        """Whether there is a figure for every target."""
        return self.bandwidth is not None and bool(self.crashes)

    @property
    def detection(self) -> float:
        """The detection time of the slowest crash, in seconds."""
        return max(self.crashes, default=0.0)

    @property
    def confidence(self) -> float:
        """The confidence level for each cause, so that all bounds hold together (Bonferroni)."""
        return 1 - ERROR / max(sum(one.needs_trials(self.targets) for one in self.results), 1)

    def probability(self, cause: FalsePositiveCause) -> Probability:
        """Return the probability that one disturbance causes a false positive."""
        results = self.results[cause]
        episodes = [Episode(one.failure_events > 0, one.reserve) for one in results]
        exposure = math.fsum(one.exposure for one in results) / max(len(results), 1)
        unseen = exposure * self.missed_refutation
        if not results or any(one.is_suspected for one in results):
            return estimate_probability(episodes, self.confidence, unseen)
        # Every suspicion was injected, so the disturbance must first cause one.
        each = (1 + self.confidence) / 2
        found = estimate_probability(episodes, each, unseen)
        factor = upper_bound(0, len(results), each)
        return Probability(0.0, found.upper * factor, found.is_counted)

    def bounds(self) -> dict[FalsePositiveCause, float]:
        """Return the upper bound on false positives per second, for each cause."""
        return {cause: cause.per_second * self.probability(cause).upper for cause in self.results}

    def ratios(self) -> dict[str, float]:
        """Return each simulated figure divided by its target; above 1, the target is missed."""
        targets = self.targets
        rate = targets.false_verdicts and targets.simulated_rate
        pairs = {
            "detect-within": (self.detection, targets.detect_within),
            "false-verdicts": (math.fsum(self.bounds().values()), rate),
            "bandwidth": (self.bandwidth or 0.0, targets.bandwidth),
        }
        return {name: found / target for name, (found, target) in pairs.items() if target}

    @property
    def unmet(self) -> tuple[str, ...]:
        """The names of the targets that the simulated figures miss."""
        return tuple(name for name, ratio in self.ratios().items() if ratio > 1)

    @property
    def improvable(self) -> tuple[str, ...]:
        """The missed targets, except a detection time that the product's fixed timings dictate."""
        # Detection is much slower than expected if gossip is too sparse, which can be tuned.
        is_fixed = self.targets.probes_fixed and self.detection < 1.25 * self.expected_detection
        return tuple(name for name in self.unmet if name != "detect-within" or not is_fixed)

    def figures(self) -> Figures:
        """Summarize the measurements."""
        best = upper = events = 0.0
        is_counted, failed = True, 0
        for cause, results in self.results.items():
            probability = self.probability(cause)
            counts = [one.failure_events for one in results if one.failure_events]
            best += cause.per_second * probability.best
            upper += cause.per_second * probability.upper
            events += cause.per_second * sum(counts) / max(len(results), 1)
            is_counted &= probability.is_counted
            failed += len(counts)
        counted = math.fsum(
            cause.per_second * sum(one.failure_events > 0 for one in results) / len(results)
            for cause, results in self.results.items()
            if results
        )
        return Figures(
            detection=self.detection,
            false_positives=best,
            false_positives_max=upper + self.targets.unseen_rate,
            is_counted=is_counted,
            bandwidth=self.bandwidth or 0.0,
            crashes=len(self.crashes),
            trials=sum(map(len, self.results.values())),
            failed_trials=failed,
            failure_events_max=upper * events / counted if failed else None,
            longest_pause=self.survives.get("pause"),
            longest_stall=self.survives.get("stall"),
            survival_trials=self.survival_trials,
        )
