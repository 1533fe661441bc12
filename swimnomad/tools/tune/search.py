"""The search: evaluate the current settings, then one candidate at a time until one passes.

Each candidate gets its cheapest runs first, and is dropped as soon as it misses a target. Runs are
requested in batches whose sizes depend only on earlier results, so the outcome depends on the seed
and not on the number of workers, unless the time limit is reached.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from typing import Literal, Self

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.tools.batch.statistics import upper_bound
from swimnomad.tools.engines import Engine
from swimnomad.tools.sweep.store import RunStore
from swimnomad.tools.tune.candidates import Candidates
from swimnomad.tools.tune.causes import (
    FalsePositiveCause,
    burst_causes,
    double_stall_causes,
    stall_causes,
)
from swimnomad.tools.tune.distributions import quantile
from swimnomad.tools.tune.estimates import ClosedForms
from swimnomad.tools.tune.scorecard import Scorecard
from swimnomad.tools.tune.simulation import Trial, TrialResult, run_trial
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import OutageKind, Trials, choose_simulator

SearchState = Literal["complete", "time is over", "interrupted"]

SEEDS_APART = 10_000_000
"""Distance between the run seeds of two searches."""
SERIES_APART = 10_000
"""Distance between the run seeds of two series of trials within a search."""
SEARCH_FRACTION = 0.75
"""Fraction of the time limit for candidates; the rest is for the figures of the best one."""
CLEAR_ROUNDS = 3
"""Margin in probe intervals above which half of the crashes confirm a detection target. With each
interval, it is e times rarer that no member has probed the crashed one."""
RATE_EXPONENT = 0.25
"""Exponent that makes ratios of false positive rates comparable with the other ratios."""
WORTH_A_CHANGE = 0.9
"""Fraction of the current settings' worst miss that others must beat, if they also miss."""
SHORTER: dict[OutageKind, float] = {"pause": 0.88, "stall": 0.6}
"""Ratio of each outage that is tried to the previous, failed one."""
OUTAGE_MIN = 0.2
"""Shortest outage that is tried, in seconds."""


class Effort(Value, frozen=True):
    """The budget of a search.

    Attributes:
        candidates: Maximum number of candidates to simulate.
        crashes: Maximum number of crashes behind a detection time.
        first_trials: Initial number of trials for each cause of false positives.
        trials: Maximum number of trials for each cause.
        survival_trials: Number of outages that the settings must survive.
    """

    candidates: int
    crashes: int
    first_trials: int
    trials: int
    survival_trials: int

    @classmethod
    def for_size(cls, members: int) -> Self:
        """Return the default budget, which has more runs for smaller clusters."""
        cost = 0.004 * members + 0.0002 * members**2  # CPU-seconds for one stall

        def runs(seconds: float, least: int, most: int) -> int:
            return min(max(round(seconds / cost), least), most)

        return cls(6, runs(10, 100, 300), runs(2, 6, 24), runs(35, 48, 400), runs(3, 6, 60))


class TuneProgress(Value, frozen=True):
    """The settings that are being simulated, and the number of completed runs."""

    timings: Timings
    runs: int


class _OutOfTime(Exception):
    """The time for the current stage of the search has elapsed."""


class SettingsSearch:
    """A search for settings; see `tuning.find_settings` for the arguments.

    `used` returns the elapsed fraction of the time limit.
    """

    def __init__(
        self,
        targets: Targets,
        engine: Engine,
        store: RunStore | None = None,
        *,
        seed: int = 1,
        on: str = "auto",
        effort: Effort | None = None,
        used: Callable[[], float] = lambda: 0.0,
        on_progress: Callable[[TuneProgress], None] = lambda progress: None,
    ) -> None:
        self.targets = targets
        self.backend = choose_simulator(targets, on)
        self.state: SearchState = "complete"
        self.runs = 0
        self._engine = engine
        self._store = store
        self._first_seed = seed * SEEDS_APART
        self._on = on
        self._effort = effort or Effort.for_size(targets.members)
        self._used = used
        self._deadline = SEARCH_FRACTION
        self._on_progress = on_progress
        self._estimates = ClosedForms(targets)
        self.tried: list[Scorecard] = []
        """The scorecard of each set of timings, starting with the current ones."""
        self.current = self._add(targets.current)
        self._chosen: Scorecard | None = None

    def run(self) -> None:
        """Run the search. Its results stay consistent if it is interrupted."""
        try:
            self._search()
            self._deadline = 1.0
            self._chosen = self.best
            for scorecard in self.shown if self.state == "complete" else ():
                self._evaluate(scorecard, is_shown=True)
            for kind in SHORTER:
                for scorecard in self.shown:
                    self._find_survival(scorecard, kind)
        except _OutOfTime:
            pass
        except KeyboardInterrupt:
            self.state = "interrupted"

    @property
    def best(self) -> Scorecard:
        """The settings that miss the fewest targets by the least."""

        def rank(scorecard: Scorecard) -> tuple[int, float]:
            ratios, unmet = scorecard.ratios(), scorecard.improvable
            if "false-verdicts" in unmet:
                # The bound mostly reflects the number of trials, which differs between candidates.
                rate = scorecard.figures().false_positives / self.targets.simulated_rate
                ratios["false-verdicts"] = (1 + rate) ** RATE_EXPONENT
            worst = max((ratios[name] for name in unmet), default=1.0)
            return len(unmet), worst * (WORTH_A_CHANGE if scorecard is self.current else 1.0)

        usable = (one for one in self.tried if one.is_usable)
        return self._chosen or min(usable, key=rank, default=self.current)

    @property
    def shown(self) -> list[Scorecard]:
        """The best settings, any other profiles of a product without settings, and the current."""
        profiles = [] if self.targets.tunable else self.tried[1:]
        return [one for one in dict.fromkeys((self.best, *profiles, self.current)) if one.is_usable]

    def trials_of(self, scorecard: Scorecard) -> Trials:
        """Return the factory for the trials of these settings."""
        return Trials(self.targets, scorecard.timings, self._on)

    def _add(self, timings: Timings) -> Scorecard:
        missed = self._estimates.missed_refutation(timings)
        expected = self._estimates.detection(timings)
        self.tried.append(Scorecard(self.targets, timings, missed, expected))
        return self.tried[-1]

    def _search(self) -> None:
        with suppress(_OutOfTime):
            self._evaluate(self.current, is_shown=True)
            if self.targets.has_target and not self.current.unmet:
                return
            if not self.targets.tunable:
                for profile in self.targets.definition.profiles:
                    if profile != self.targets.profile:
                        self._evaluate(self._add(self.targets.timings_of(profile)), is_shown=True)
                return
            candidates = Candidates(self.targets)
            while self.tried[-1].improvable and len(self.tried) <= self._effort.candidates:
                timings = candidates.propose(self.tried)
                if timings is None:
                    return
                self._evaluate(self._add(timings), is_shown=False)

    def _evaluate(self, scorecard: Scorecard, *, is_shown: bool) -> None:
        """Measure traffic, detection and false positives. Stop at a miss, unless `is_shown`."""
        if scorecard.is_complete:
            return

        def is_dropped(*targets: str) -> bool:
            return not is_shown and any(name in scorecard.improvable for name in targets)

        if scorecard.bandwidth is None:
            self._measure_idle(scorecard)
        self._add_crashes(scorecard, self._effort.crashes // 5)
        if is_dropped("bandwidth", "detect-within"):
            return
        self._add_trials(scorecard, dict.fromkeys(scorecard.results, self._effort.first_trials))
        if not is_shown and self._is_hopeless(scorecard):
            return
        self._add_crashes(scorecard, self._effort.crashes // 2)
        margin = (self.targets.detect_within or math.inf) - scorecard.detection
        if 0 <= margin < CLEAR_ROUNDS * scorecard.timings.probe_interval:
            self._add_crashes(scorecard, self._effort.crashes)
        if is_dropped("detect-within"):
            return
        while more := self._more_trials(scorecard, is_shown=is_shown):
            self._add_trials(scorecard, more)
        scorecard.is_complete = is_shown or not scorecard.improvable

    def _measure_idle(self, scorecard: Scorecard) -> None:
        """Measure the traffic, and derive the causes of false positives."""
        trials, network = self.trials_of(scorecard), self.targets.network
        wanted = [trials.quiet(self._seed(0, 0))]
        if self.backend == "model" and any(one.burst for one in (network, *network.links)):
            wanted.append(trials.quiet(self._seed(0, 0), is_for_bursts=True))
        results = self._run(scorecard, wanted)
        scale = self.targets.members / trials.storm_members if len(results) > 1 else 1.0
        rate = self._estimates.suspicion_rate(scorecard.timings)
        if not results[0].burst_rate:
            # The measured rate covers what the formula leaves out, such as a saturated link.
            rate = max(rate, results[0].suspicion_rate)
        causes = [
            *stall_causes(self.targets),
            *double_stall_causes(self.targets, self._estimates.refutation_time(scorecard.timings)),
            *burst_causes(self.targets, scale * results[-1].burst_rate),
            *([FalsePositiveCause("suspicion", rate)] if rate else ()),
        ]
        scorecard.results = {cause: [] for cause in _merged(causes)}
        scorecard.bandwidth = results[0].bandwidth

    def _add_crashes(self, scorecard: Scorecard, total: int) -> None:
        trials = self.trials_of(scorecard)
        size = trials.crashes_per_run
        numbers = range(len(scorecard.crashes) // size, max(math.ceil(total / size), 1))
        results = self._run(scorecard, [trials.crashes(self._seed(1, one)) for one in numbers])
        times = (time for result in results for time in result.detections)
        scorecard.crashes += [math.inf if time is None else time for time in times]

    def _add_trials(self, scorecard: Scorecard, totals: dict[FalsePositiveCause, int]) -> None:
        """Run trials until each of these causes has its total."""
        trials = self.trials_of(scorecard)
        for series, (cause, results) in enumerate(scorecard.results.items(), 4):
            if cause in totals and cause.needs_trials(self.targets):
                seeds = (self._seed(series, one) for one in range(len(results), totals[cause]))
                results += self._run(scorecard, [trials.disturbance(cause, one) for one in seeds])

    def _more_trials(
        self, scorecard: Scorecard, *, is_shown: bool
    ) -> dict[FalsePositiveCause, int]:
        """Return a new total for the cause that adds most to a bound above the target."""
        bounds, most = scorecard.bounds(), self._effort.trials
        wanted = self.targets.simulated_rate
        if math.fsum(bounds.values()) <= wanted:
            return {}
        if self.targets.false_verdicts is None or self._is_hopeless(scorecard):
            # More trials decide nothing, but a shown bound should not be far above the truth.
            if not is_shown:
                return {}
            most = min(most, 4 * self._effort.first_trials)
            wanted = max(wanted, 2 * scorecard.figures().false_positives)
            if math.fsum(bounds.values()) <= wanted:
                return {}
        counts = {cause: len(results) for cause, results in scorecard.results.items()}
        unfinished = [cause for cause, count in counts.items() if 0 < count < most]
        cause = max(unfinished, key=bounds.__getitem__, default=None)
        if cause is None or bounds[cause] < wanted / (2 * len(bounds)):
            return {}
        step = max(self._effort.first_trials, counts[cause] // 4)
        return {cause: min(counts[cause] + step, most)}

    def _is_hopeless(self, scorecard: Scorecard) -> bool:
        """Return whether even the maximum number of trials is unlikely to meet the target."""
        if self.targets.false_verdicts is None:
            return False
        total = 0.0
        for cause, results in scorecard.results.items():
            found = scorecard.probability(cause)
            if any(one.failure_events for one in results):
                total += cause.per_second * found.best
            else:
                counted = upper_bound(0, self._effort.trials, scorecard.confidence)
                total += cause.per_second * (min(counted, found.best) if results else 1.0)
        return total > self.targets.simulated_rate

    def _find_survival(self, scorecard: Scorecard, kind: OutageKind) -> None:
        """Try shorter and shorter outages, until one causes no failure event in any trial."""
        timings, trials = scorecard.timings, self.trials_of(scorecard)
        count = scorecard.survival_trials = self._effort.survival_trials
        if kind == "pause":
            # A probe must fail and the suspicion must expire before anything can happen.
            seconds = timings.probe_interval + timings.suspicion_least(self.targets.members)
        else:
            failed = SHORTER[kind] * min(self._failed_stalls(scorecard), default=math.inf)
            seconds = min(scorecard.survives["pause"], failed)
        series = 2 if kind == "pause" else 3
        while (seconds := _two_digits(seconds)) >= OUTAGE_MIN:
            done = 0
            while done < count:
                numbers = range(done, min(2 * done + 1, count))
                batch = [trials.survival(kind, seconds, self._seed(series, n)) for n in numbers]
                if any(one.failure_events for one in self._run(scorecard, batch)):
                    break
                done = numbers.stop
            else:
                scorecard.survives[kind] = seconds
                return
            seconds *= SHORTER[kind]
        scorecard.survives[kind] = 0.0

    def _failed_stalls(self, scorecard: Scorecard) -> Iterable[float]:
        """Yield the durations of the stalls of the whole network that caused a false positive."""
        for series, (cause, results) in enumerate(scorecard.results.items(), 4):
            if cause.kind == "stall" and cause.stall is not None and cause.is_of_all:
                for number, result in enumerate(results):
                    if result.failure_events:
                        fraction = cause.sample(self._seed(series, number))
                        yield quantile(cause.stall.lasting, fraction)

    def _seed(self, series: int, number: int) -> int:
        return self._first_seed + series * SERIES_APART + number

    def _run(self, scorecard: Scorecard, trials: Sequence[Trial]) -> list[TrialResult]:
        """Return the results of the trials in order, from the cache where possible.

        Raises:
            _OutOfTime: If the time limit is reached first.
        """
        store = self._store
        found = [store.find(one.key, TrialResult) if store else None for one in trials]
        missing = [number for number, result in enumerate(found) if result is None]
        self.runs += len(trials) - len(missing)
        if missing:
            self._check_time()
            with closing(self._engine.run(run_trial, [trials[n] for n in missing])) as results:
                for done, (number, result) in enumerate(results, 1):
                    found[missing[number]] = result
                    if store is not None:
                        store.keep(trials[missing[number]].key, result)
                    self.runs += 1
                    self._on_progress(TuneProgress(scorecard.timings, self.runs))
                    if done < len(missing):
                        self._check_time()
        return [result for result in found if result is not None]

    def _check_time(self) -> None:
        if self._used() >= self._deadline:
            self.state = "time is over"
            raise _OutOfTime


def _merged(causes: Iterable[FalsePositiveCause]) -> list[FalsePositiveCause]:
    """Return the causes without duplicates, adding up the rates of identical ones."""
    counts = Counter(causes)
    return [replace(one, per_second=count * one.per_second) for one, count in counts.items()]


def _two_digits(seconds: float) -> float:
    """Round a duration down to a tenth of a second, or from 10 s to a whole second."""
    return float(math.floor(seconds)) if seconds >= 10 else math.floor(10 * seconds + 1e-9) / 10
