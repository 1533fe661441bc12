"""The measurements of one set of timings, and the figures that follow from them."""

import math
import statistics
from dataclasses import dataclass, field

import msgspec

from swimnomad.base.values import Value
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
FLAPS, LEADER_CHANGES, CLIENTS_DOWN, STEPS = "flaps", "leader-changes", "clients-down", "steps"
"""The names of a scenario's targets. The last is missed if most runs end early at a failed step."""
CHECKS = "checks"
"""The target that is missed if one of the scenario's checks fails in any run."""
INSTABILITY = frozenset({"false-positives", FLAPS, LEADER_CHANGES, CLIENTS_DOWN})
"""The targets that are missed because the settings tolerate too little."""


class Figures(Value, frozen=True):
    """The measured results of one set of timings.

    Attributes:
        detection: Seconds until all members had detected the slowest crash; infinity on timeout.
        false_positives: Estimated disturbances per second in which a live member is marked failed.
            NaN for a scenario, which does not say how often its faults occur.
        false_positives_max: Upper bound on that rate at 95% confidence, including the stalls that
            a measurement of the network cannot exclude.
        is_counted: Whether the bound is exact rather than extrapolated.
        bandwidth: Idle traffic per member, in bytes per second.
        crashes: Number of simulated crashes.
        trials: Number of simulated stalls, loss bursts and failed probes, or runs of the scenario.
        failed_trials: Number of these in which a live member was marked failed.
        failure_events_max: `false_positives_max`, counting every observer's failure event; None
            if no trial failed.
        longest_pause: Longest pause of one member that caused no failure event, in seconds; None
            if it was not measured.
        longest_stall: The same for a stall of the whole network, or of one member if the user's
            stalls are. Without a scenario, it is at most `longest_pause`.
        survival_trials: Number of trials behind each of these two figures.
        typical_detection: Median seconds until all members had detected a crash.
        flaps: Mean number of flaps in a run of the scenario; None without one.
        leader_changes: The same for elections, except after a kill, a leave or a partition; None
            without servers.
        failover: Longest time from killing the leader until the servers agreed on another, in
            seconds; infinity on timeout, and None if it was not measured.
        typical_failover: The median of these times.
        clients_down: Mean number of running Nomad clients that were marked down in a run; None
            without clients.
    """

    detection: float
    false_positives: float
    false_positives_max: float
    is_counted: bool
    bandwidth: float
    crashes: int
    trials: int
    failed_trials: int
    failure_events_max: float | None
    longest_pause: float | None
    longest_stall: float | None
    survival_trials: int
    typical_detection: float = math.nan
    flaps: float | None = None
    leader_changes: float | None = None
    failover: float | None = None
    typical_failover: float | None = None
    clients_down: float | None = None


@dataclass(eq=False)
class Scorecard:
    """The measurements of one set of timings.

    Attributes:
        targets: The product, its network and the targets.
        timings: The settings.
        missed_refutation: Probability that gossip fails to bring a refutation to a given member.
        bandwidth: Idle traffic per member, in bytes per second; None until measured.
        crashes: Detection time of each crash in seconds; infinity on timeout.
        results: The trials of each cause. A cause without any counts as certain to cause a flap.
        runs: The runs of the user's scenario.
        failovers: Duration of each failover in seconds; infinity on timeout.
        is_flapping: Whether the search has given up on confirming the false positive target.
        survives: The longest outage of each kind that caused no failure event, in seconds.
        survival_trials: Number of trials behind each entry of `survives`.
        is_complete: Whether the detection time and the bound have all their runs.
    """

    targets: Targets
    timings: Timings
    missed_refutation: float
    bandwidth: float | None = None
    crashes: list[float] = field(default_factory=list)
    results: dict[FalsePositiveCause, list[TrialResult]] = field(default_factory=dict)
    runs: list[TrialResult] = field(default_factory=list)
    failovers: list[float] = field(default_factory=list)
    is_flapping: bool = False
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
        rate = targets.false_positives and targets.simulated_rate
        pairs = {
            "detect-within": (self.detection, targets.detect_within),
            "false-positives": (math.fsum(self.bounds().values()), rate),
            "bandwidth": (self.bandwidth or 0.0, targets.bandwidth),
        }
        return {name: found / target for name, (found, target) in pairs.items() if target}

    @property
    def unmet(self) -> tuple[str, ...]:
        """The names of the targets that the simulated figures miss, or do not yet confirm."""
        names = [name for name, ratio in self.ratios().items() if ratio > 1]
        names += [FLAPS] * any(one.flaps for one in self.runs)
        names += [LEADER_CHANGES] * any(one.elections for one in self.runs)
        names += [CLIENTS_DOWN] * any(one.clients_down for one in self.runs)
        names += [STEPS] * (2 * sum(one.has_failed_step for one in self.runs) > len(self.runs))
        names += [CHECKS] * bool(self.failed_checks)
        return tuple(names)

    @property
    def failed_checks(self) -> set[str]:
        """The scenario's checks that failed in a run that had all its steps."""
        return {name for run in self.runs if not run.has_failed_step for name in run.failed_checks}

    @property
    def unknown_checks(self) -> dict[str, str]:
        """What would decide each check that is unknown in a run that had all its steps."""
        complete = (run for run in self.runs if not run.has_failed_step)
        return {name: text for run in complete for name, text in run.unknown_checks.items()}

    @property
    def missed(self) -> set[str]:
        """The unmet targets that more trials would not confirm."""
        return {name for name in self.unmet if name != "false-positives" or self.is_flapping}

    @property
    def instability(self) -> float:
        """Flaps, elections and clients down per run, or estimated false positives per second."""
        if self.runs:
            return statistics.fmean(
                len(one.flaps) + len(one.elections) + one.clients_down for one in self.runs
            )
        rates = (cause.per_second * self.probability(cause).best for cause in self.results)
        return math.inf if self.targets.scenario else math.fsum(rates)

    def is_beaten_somewhere_by(self, other: Scorecard) -> bool:
        """Return whether other settings do better on at least one target that these miss."""
        own, theirs = self.ratios(), other.ratios()
        return any(theirs.get(name, name in other.unmet) < own.get(name, 1) for name in self.unmet)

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
        figures = Figures(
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
            typical_detection=statistics.median(self.crashes or [math.nan]),
            failover=max(self.failovers, default=None),
            typical_failover=statistics.median(self.failovers) if self.failovers else None,
        )
        if self.targets.scenario is None:
            return figures
        runs = len(self.runs)
        elections = sum(len(one.elections) for one in self.runs)
        downs = sum(one.clients_down for one in self.runs)
        return msgspec.structs.replace(
            figures,
            clients_down=downs / runs if runs and self.targets.has_clients else None,
            false_positives=math.nan,
            false_positives_max=math.nan,
            trials=runs,
            failed_trials=sum(bool(one.flaps) for one in self.runs),
            flaps=sum(len(one.flaps) for one in self.runs) / runs if runs else None,
            leader_changes=elections / runs if runs and self.targets.has_servers else None,
        )
