"""The search: evaluate the current settings, then one candidate at a time.

A candidate is first screened with a few runs, and dropped as soon as it misses a target. The first
one that passes gets all its runs at once, so that there is an answer if time runs out. After that
only the best one does; if it fails them, the search continues with the others. Runs are requested
in batches whose sizes depend only on earlier results, so the outcome depends on the seed and not on
the number of workers, unless the time limit is reached.
"""

import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import closing, suppress
from typing import Literal, Self

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.scenario.spec.capabilities import capabilities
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
from swimnomad.tools.tune.estimates import ClosedForms
from swimnomad.tools.tune.scorecard import (
    CHECKS,
    CLIENTS_DOWN,
    FLAPS,
    INSTABILITY,
    LEADER_CHANGES,
    STEPS,
    Scorecard,
)
from swimnomad.tools.tune.simulation import Trial, TrialResult, run_trial
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import OutageKind, Trials, choose_simulator, longest_outage

SearchState = Literal["complete", "time is over", "interrupted"]

SEEDS_APART = 10_000_000
"""Distance between the run seeds of two searches."""
SERIES_APART = 10_000
"""Distance between the run seeds of two series of trials within a search."""
IDLE_SERIES, CRASH_SERIES, PAUSE_SERIES, STALL_SERIES, FAULT_SERIES, FAILOVER_SERIES = range(6)
"""The series of trials. `FAULT_SERIES` is the user's scenario or, without one, the first cause of
false positives, which the other causes follow."""
SEARCH_FRACTION, FIGURES_FRACTION = 0.7, 0.9
"""Fractions of the time limit that end the search for candidates, and the runs of the best one.
The rest is for the longest pause and stall."""
CLEAR_ROUNDS = 3
"""Margin in probe intervals above which half of the crashes confirm a detection target. With each
interval, it is e times rarer that no member has probed the crashed one."""
GOSSIP_TARGETS = frozenset({"detect-within", "bandwidth", "false-positives", FLAPS, STEPS, CHECKS})
RAFT_TARGETS = frozenset({LEADER_CHANGES, STEPS, CHECKS})
CLIENT_TARGETS = frozenset({CLIENTS_DOWN, STEPS, CHECKS})
STAGES_MAX = 5
FEW_CRASHES = 6
"""Number of crashes for a candidate's typical detection time."""
FEW_RUNS = 4
"""Number of trials after which a candidate may first be dropped."""
SCENARIO_NODE_SECONDS = 200_000
"""Simulated node-seconds for the runs of a scenario that confirm a candidate."""
SHORTER: dict[OutageKind, float] = {"pause": 0.88, "stall": 0.6}
"""Ratio of each outage that is tried to the previous, failed one."""
SLIGHTLY_SHORTER: dict[OutageKind, float] = {"pause": 0.95, "stall": 0.85}
"""The same above the length of the user's outages, where it determines the margin."""
OUTAGE_MIN = 0.2
"""Shortest outage that is tried, in seconds."""


class Effort(Value, frozen=True):
    """The budget of a search.

    Attributes:
        candidates: Maximum number of candidates to simulate for one set of targets.
        crashes: Maximum number of crashes behind a detection time.
        first_trials: Initial number of trials for each cause of false positives.
        trials: Maximum number of trials for each cause, or of runs of a scenario.
        survival_trials: Number of outages that the settings must survive.
    """

    candidates: int
    crashes: int
    first_trials: int
    trials: int
    survival_trials: int

    @classmethod
    def of(cls, targets: Targets) -> Self:
        """Return the default budget, which has more runs for smaller clusters."""
        members = targets.members
        cost = 0.004 * members + 0.0002 * members**2  # CPU-seconds for one stall

        def runs(seconds: float, least: int, most: int) -> int:
            return min(max(round(seconds / cost), least), most)

        if targets.scenario is not None:
            affordable = SCENARIO_NODE_SECONDS / (members * max(targets.scenario.duration, 120))
            trials = min(max(round(affordable), 20), 100)
            return cls(40, 100, min(12, trials // 2), trials, runs(1.5, 6, 40))
        return cls(40, runs(10, 100, 300), runs(2, 6, 24), runs(35, 48, 400), runs(3, 6, 60))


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
        self.is_exhaustive = False
        """Whether the search for candidates has finished, even if some figures are missing."""
        self.runs = 0
        self._engine = engine
        self._store = store
        self._first_seed = seed * SEEDS_APART
        self._on = on
        self._effort = effort or Effort.of(targets)
        self._used = used
        self._deadline = SEARCH_FRACTION
        self._on_progress = on_progress
        self._estimates = ClosedForms(targets)
        self.tried: dict[Timings, Scorecard] = {}
        """The scorecard of each set of timings, starting with the current ones."""
        self.current = self._scorecard(targets.current)
        self.alternatives: list[Scorecard] = []
        """The product's other profiles, or the best settings that meet all targets but one."""
        self._favourite: Scorecard | None = None
        self._first_confirmed: Scorecard | None = None
        """The first settings that met all targets in all their runs."""

    def run(self) -> None:
        """Run the search. Its results stay consistent if it is interrupted."""
        try:
            with suppress(_OutOfTime):
                self._search()
                self.is_exhaustive = True
            self._deadline = FIGURES_FRACTION
            with suppress(_OutOfTime):
                for scorecard in filter(None, (self._favourite, *self.alternatives)):
                    self._evaluate(scorecard)
            self._deadline = 1.0
            for scorecard in self.shown if self.targets.has_servers else ():
                self._add_failovers(scorecard)
            for kind in self.outage_kinds:
                for scorecard in self.shown:
                    self._find_survival(scorecard, kind)
        except _OutOfTime:
            pass
        except KeyboardInterrupt:
            self.state = "interrupted"

    @property
    def best(self) -> Scorecard:
        """The settings that are confirmed to meet all targets, or else the current ones."""
        one = self._favourite
        return (
            one
            if one and one.is_complete and not one.unmet
            else self._first_confirmed or self.current
        )

    @property
    def unconfirmed(self) -> Scorecard | None:
        """Settings that had missed no target, but lacked some runs, when the search stopped."""
        one = self._favourite
        return one if one and not one.is_complete and not one.missed else None

    @property
    def shown(self) -> list[Scorecard]:
        """The best settings, the alternatives, and the current settings."""
        others = [one for one in self.alternatives if one.is_usable and one is not self.current]
        if self.targets.tunable:
            others = [one for one in others if self.current.is_beaten_somewhere_by(one)]
        return list(dict.fromkeys((self.best, *others, self.current)))

    @property
    def outage_kinds(self) -> list[OutageKind]:
        """The outages whose longest harmless duration is measured."""
        has_stalls = self.targets.scenario is None or longest_outage(self.targets, "stall")
        return ["pause", "stall"] if has_stalls else ["pause"]

    def trials_of(self, scorecard: Scorecard) -> Trials:
        """Return the factory for the trials of these settings."""
        return Trials(self.targets, scorecard.timings, self._on)

    def run_seed(self, number: int) -> int:
        """Return the seed of one of a scorecard's `runs`."""
        return self._seed(FAULT_SERIES, number)

    def _scorecard(self, timings: Timings) -> Scorecard:
        if timings not in self.tried:
            missed = self._estimates.missed_refutation(timings)
            self.tried[timings] = Scorecard(self.targets, timings, missed)
        return self.tried[timings]

    def _search(self) -> None:
        targets = self.targets
        self._evaluate(self.current)
        if targets.has_target and not self.current.unmet:
            return
        if not targets.tunable:
            for profile in targets.definition.profiles:
                self.alternatives.append(self._scorecard(targets.timings_of(profile)))
                self._evaluate(self.alternatives[-1])
        self._first_confirmed = self._solve(is_greedy=True)
        self._favourite = self._first_confirmed and (self._solve() or self._first_confirmed)
        if self._favourite is None and targets.tunable:
            self._find_alternatives()

    def _solve(self, *ignored: str, is_greedy: bool = False) -> Scorecard | None:
        """Return the cheapest or, if greedy, any settings that meet all but the ignored targets."""
        found: Scorecard | None = self.current
        layers = [one - {*ignored} for one in (GOSSIP_TARGETS, RAFT_TARGETS, CLIENT_TARGETS)]
        # Each layer has its own timings, but the runs for one can show a miss of another.
        for _ in range(STAGES_MAX):
            if found is None:
                break
            self._evaluate(found, frozenset().union(*layers))
            if found.missed <= {*ignored}:
                return found
            wanted = next(one for one in layers if found.missed & one)
            found = self._bisect(
                Candidates(found, wanted), wanted, is_final=not ignored, is_greedy=is_greedy
            )
        return None

    def _bisect(
        self, candidates: Candidates, wanted: Collection[str], *, is_final: bool, is_greedy: bool
    ) -> Scorecard | None:
        """Return the cheapest of the candidates that meets these targets in all its runs."""
        limit, is_screening = len(self.tried) + self._effort.candidates, True
        while True:
            misses = {key: one.missed.intersection(wanted) for key, one in self.tried.items()}
            best = candidates.best(misses)
            if is_final:
                self._favourite = None if best is None else self.tried[best]
            may_look = len(self.tried) < limit and not (is_greedy and best)
            if may_look and (timings := candidates.propose(misses)):
                self._evaluate(self._scorecard(timings), wanted, is_screening=is_screening)
                continue
            if best is None:
                return None
            self._evaluate(self.tried[best], wanted)
            if self.tried[best].missed.isdisjoint(wanted):
                return self.tried[best]
            is_screening = False  # The failures are too rare for a few runs to show them.

    def _find_alternatives(self) -> None:
        """Find what the user gets by giving up each target in turn."""
        limits = [name for name in self.current.ratios() if name not in INSTABILITY]
        unstable = sorted(self.current.missed & INSTABILITY)
        choices = [*([name] for name in limits), limits, *([name] for name in unstable)]
        if CHECKS in self.current.missed:
            choices.append([CHECKS])
        for ignored in dict.fromkeys(map(tuple, filter(None, choices))):
            if not self.current.missed <= {*ignored} and (found := self._solve(*ignored)):
                self.alternatives.append(found)
        fitting = [one for one in self.tried.values() if one.missed <= INSTABILITY]
        calmest = min(fitting, key=lambda one: one.instability, default=self.current)
        if calmest.instability < self.current.instability / 2 and not self.targets.scenario:
            self.alternatives.append(calmest)

    def _evaluate(
        self, scorecard: Scorecard, wanted: Collection[str] = (), *, is_screening: bool = False
    ) -> None:
        """Measure traffic, detection and stability, and stop when one of `wanted` is missed.

        Without `wanted`, the settings get the runs that their row in the answer needs.
        """
        effort, targets = self._effort, self.targets

        def is_dropped() -> bool:
            return not scorecard.missed.isdisjoint(wanted)

        if scorecard.bandwidth is None:
            self._measure_idle(scorecard)
        is_timed = not wanted or (targets.detect_within and "detect-within" in wanted)
        self._add_crashes(scorecard, FEW_CRASHES)
        for count in (FEW_RUNS, effort.first_trials):
            if not is_dropped():
                self._add_runs(scorecard, count, wanted)
                self._add_trials(scorecard, dict.fromkeys(scorecard.results, count))
                scorecard.is_flapping |= self._is_hopeless(scorecard)
        if is_timed and not is_dropped():
            self._add_crashes(scorecard, effort.crashes // 5)
        if is_screening or is_dropped():
            return
        if is_timed:
            self._add_crashes(scorecard, effort.crashes // 2)
            margin = (targets.detect_within or math.inf) - scorecard.detection
            if 0 <= margin < CLEAR_ROUNDS * scorecard.timings.probe_interval:
                self._add_crashes(scorecard, effort.crashes)
            if is_dropped():
                return
        self._add_runs(scorecard, effort.trials, wanted or INSTABILITY)
        while more := self._more_trials(scorecard, is_shown=not wanted):
            self._add_trials(scorecard, more)
        scorecard.is_flapping = "false-positives" in scorecard.unmet
        scorecard.is_complete |= not wanted

    def _add_runs(self, scorecard: Scorecard, total: int, wanted: Collection[str]) -> None:
        """Run the user's scenario up to this total, or until one of these targets is missed."""
        trials, runs = self.trials_of(scorecard), scorecard.runs
        while self.targets.scenario and len(runs) < total and scorecard.missed.isdisjoint(wanted):
            end = min(len(runs) + (2 * FEW_RUNS if runs else FEW_RUNS), total)
            seeds = (self.run_seed(number) for number in range(len(runs), end))
            runs += self._run(scorecard, [trials.scenario(seed) for seed in seeds])

    def _add_failovers(self, scorecard: Scorecard) -> None:
        trials, count = self.trials_of(scorecard), self._effort.crashes // 5
        seeds = (self._seed(FAILOVER_SERIES, number) for number in range(count))
        results = self._run(scorecard, [trials.failover(seed) for seed in seeds])
        scorecard.failovers = [one.detections[-1] or math.inf for one in results]

    def _measure_idle(self, scorecard: Scorecard) -> None:
        """Measure the traffic, and derive the causes of false positives."""
        trials, network = self.trials_of(scorecard), self.targets.network
        wanted = [trials.quiet(self._seed(IDLE_SERIES, 0))]
        if capabilities(self.backend).is_approximate and any(
            one.burst for one in (network, *network.links)
        ):
            wanted.append(trials.quiet(self._seed(IDLE_SERIES, 0), is_for_bursts=True))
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
        if self.targets.scenario is None:
            scorecard.results = {cause: [] for cause in _merged(causes)}
        scorecard.bandwidth = results[0].bandwidth

    def _add_crashes(self, scorecard: Scorecard, total: int) -> None:
        trials = self.trials_of(scorecard)
        size = trials.crashes_per_run
        numbers = range(len(scorecard.crashes) // size, max(math.ceil(total / size), 1))
        seeds = (self._seed(CRASH_SERIES, number) for number in numbers)
        results = self._run(scorecard, [trials.crashes(seed) for seed in seeds])
        times = (time for result in results for time in result.detections)
        scorecard.crashes += [math.inf if time is None else time for time in times]

    def _add_trials(self, scorecard: Scorecard, totals: dict[FalsePositiveCause, int]) -> None:
        """Run trials until each of these causes has its total."""
        trials = self.trials_of(scorecard)
        for series, (cause, results) in enumerate(scorecard.results.items(), FAULT_SERIES):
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
        if self.targets.false_positives is None or self._is_hopeless(scorecard):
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
        if self.targets.false_positives is None:
            return False
        total = 0.0
        for cause, results in scorecard.results.items():
            found = scorecard.probability(cause)
            if failed := sum(one.failure_events > 0 for one in results):
                # One failure may be bad luck, and must not rule out the rungs below.
                total += cause.per_second * (failed - 1) / len(results)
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
        outage = longest_outage(self.targets, kind)
        yours = outage.length if outage else math.inf
        if outage and kind == "stall" and self.targets.scenario:
            seconds = max(seconds, 2 * yours)  # Unconfirmed suspicions outlast the longest pause.
        series = PAUSE_SERIES if kind == "pause" else STALL_SERIES
        while (seconds := _in_tenths(seconds)) >= OUTAGE_MIN:
            done = 0
            while done < count:
                numbers = range(done, min(2 * done + 1, count))
                batch = [trials.survival(kind, seconds, self._seed(series, n)) for n in numbers]
                results = self._run(scorecard, batch)
                if any(one.failure_events or one.flaps or one.elections for one in results):
                    break
                done = numbers.stop
            else:
                scorecard.survives[kind] = seconds
                return
            if seconds > yours:
                seconds = max(SLIGHTLY_SHORTER[kind] * seconds, yours)
            else:
                seconds *= SHORTER[kind]
        scorecard.survives[kind] = 0.0

    def _failed_stalls(self, scorecard: Scorecard) -> Iterable[float]:
        """Yield the durations of the stalls of the whole network that caused a false positive."""
        for series, (cause, results) in enumerate(scorecard.results.items(), FAULT_SERIES):
            if cause.kind == "stall" and cause.stall is not None and cause.is_of_all:
                for number, result in enumerate(results):
                    if result.failure_events:
                        fraction = cause.sample(self._seed(series, number))
                        yield cause.stall.lasting.quantile(fraction)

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


def _in_tenths(seconds: float) -> float:
    """Round a duration down to a tenth of a second."""
    return math.floor(10 * seconds + 1e-9) / 10
