"""The two-stage search: screen many candidates cheaply, then validate the best ones.

All candidates run with the same seeds, so differences between them come from their settings.
Optuna proposes one generation at a time and receives the results in proposal order. The outcome
thus depends only on the seed, not on the number of workers, unless the time limit is reached.

Validation uses fresh seeds. Otherwise the reported results would be biased towards the candidate
that the screening seeds happened to favour.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Literal

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.batch.many import Job
from swimnomad.tools.engines import Engine
from swimnomad.tools.sweep.runs import run_all
from swimnomad.tools.sweep.store import RunStore
from swimnomad.tools.tune.causes import FalsePositiveCause
from swimnomad.tools.tune.choices import (
    NEGLIGIBLE_RATE,
    SPARE,
    Choice,
    Ranking,
    front,
    missed_targets,
    rough_figures,
)
from swimnomad.tools.tune.limits import detection_least
from swimnomad.tools.tune.proposer import Proposer
from swimnomad.tools.tune.starts import first_choices
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings, timings_of
from swimnomad.tools.tune.trials import Evidence, Purpose, Trials, choose_simulator

GENERATION = 8
"""Number of candidates per generation."""
HOPELESS = 1.5
"""A candidate that exceeds a target by this factor gets no further runs."""
SEEDS_APART = 1_000_000
"""Offset that keeps screening seeds and validation seeds disjoint."""
ROUGH_CRASHES = 16
ROUGH_TRIALS = 4
SEARCH_SHARE = 0.4
"""Fraction of the time limit spent on screening; the rest is for validation."""
FIRST_SHARE = 0.7
"""Fraction of the time limit allowed for screening until the first candidate is evaluated."""


class Effort(Value, frozen=True):
    """The budget of a search.

    Attributes:
        choices: Number of candidates to screen.
        finalists: Number of candidates to validate.
        rounds: Maximum number of validation rounds.
        crash_runs: Number of crash runs per round.
        trials: Number of stall and packet loss trials per round.
    """

    choices: int = 48
    finalists: int = 4
    rounds: int = 8
    crash_runs: int = 8
    trials: int = 12


class TuneProgress(Value, frozen=True):
    """The current stage of a search, with the numbers of candidates and completed runs."""

    stage: Literal["search", "check"]
    choices: int
    runs: int


@dataclass
class _Request:
    """A requested run and the evidence to update with its result."""

    choice: Choice
    evidence: Evidence
    purpose: Purpose | FalsePositiveCause
    run: Job


class SettingsSearch:
    """A search for the best settings. `choices` is always consistent, even after an interrupt.

    Args:
        targets: The network and targets.
        engine: Executes the runs.
        store: Cache of run results, shared between searches.
        seed: Random seed.
        on: `sim`, `model` or `auto`; see `trials.choose_simulator`.
        effort: The search budget.
        used: Returns the elapsed fraction of the time limit; the search stops at 1.
        on_progress: Progress callback, called after each run.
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
        self.on = choose_simulator(targets, on)
        self.choices: list[Choice] = []
        self.usual = Choice(timings_of(targets.profile))
        """The candidate with the base profile's settings."""
        self.is_cut_short = False
        """Whether the time limit was reached before the search finished."""
        self.runs = 0
        self._engine = engine
        self._store = store
        self._seed = seed
        self._effort = effort or Effort()
        self._used = used
        self._on_progress = on_progress
        self._stage: Literal["search", "check"] = "search"

    def run(self) -> None:
        """Screen the candidates, then validate the best ones."""
        self._compare()
        self._stage = "check"
        self._check()

    @property
    def ranking(self) -> Ranking:
        """A ranking that uses the base profile's results in place of missing targets."""
        return Ranking(self.targets, self.usual.likely_figures)

    @property
    def finalists(self) -> list[Choice]:
        """The validated candidates, or the screened ones if there are none yet, best first."""
        known = [one for one in self.choices if one.is_compared]
        sure = [one for one in known if not one.is_rough]
        ranking = self.ranking
        return sorted(sure or known, key=lambda one: ranking.rank(one, one.likely_figures))

    def _compare(self) -> None:
        """Screen candidates, one generation at a time."""
        generation: list[Choice] = []
        for timings in first_choices(self.targets):
            if timings not in [one.timings for one in generation]:
                is_usual = timings == self.usual.timings
                generation.append(self.usual if is_usual else Choice(timings))
        proposer = Proposer(self._seed, self._is_possible)
        while generation:
            self.choices += generation
            self._try_roughly(generation)
            if self._is_over(SEARCH_SHARE):
                return
            for choice in generation:
                proposer.learn(choice.timings, self._goals(choice))
            wanted = min(GENERATION, self._effort.choices - len(self.choices))
            generation = [Choice(one) for one in proposer.propose(wanted)]

    def _is_possible(self, timings: Timings) -> bool:
        """Return whether the analytical lower bound on detection time meets the target."""
        least = detection_least(self.targets.members, timings)
        return least <= (self.targets.detect_within or math.inf)

    def _try_roughly(self, generation: Sequence[Choice]) -> None:
        def first() -> Iterator[_Request]:
            for choice in generation:
                plan = Trials(self.targets, choice.timings, self.on, is_rough=True)
                crash_runs = math.ceil(ROUGH_CRASHES / plan.crashes_a_run)
                yield from self._requests(choice, choice.rough, plan, "crashes", crash_runs)
                yield from self._requests(choice, choice.rough, plan, "quiet", 1)

        def second(is_first: bool) -> Iterator[_Request]:
            for choice in generation:
                if choice.is_hopeless:
                    continue
                plan = Trials(self.targets, choice.timings, self.on, is_rough=True)
                for cause in plan.causes:
                    choice.rough.expect(cause)
                trials = [cause for cause in plan.causes if cause.needs_trials]
                for cause in trials:
                    count = 1 if is_first else ROUGH_TRIALS // len(trials) - 1
                    # One false positive is enough to reject a candidate.
                    if is_first or not choice.rough.has_failed(cause):
                        yield from self._requests(choice, choice.rough, plan, cause, count)

        share = SEARCH_SHARE if any(one.is_compared for one in self.choices) else FIRST_SHARE
        missing = self._do(first(), share)
        for choice in generation:
            figures = rough_figures(choice.rough)
            too_slow = figures.detection > HOPELESS * (self.targets.detect_within or math.inf)
            too_much = figures.bandwidth > HOPELESS * (self.targets.bandwidth or math.inf)
            choice.is_hopeless = choice is not self.usual and (too_slow or too_much)
        missing |= self._do(second(is_first=True), share)
        missing |= self._do(second(is_first=False), share)
        for choice in generation:
            choice.is_compared = id(choice) not in missing

    def _goals(self, choice: Choice) -> tuple[float, ...]:
        """Return the objectives that Optuna minimizes; skipped measurements count as bad.

        Beating a target by more than the margin does not improve the score, which favours long
        suspicion timeouts.
        """
        figures = rough_figures(choice.rough)
        false_positives = 1.0 if choice.is_hopeless else figures.false_positives
        # Clamp negligible rates, so that the other objectives decide.
        rare = math.log10(max(false_positives, NEGLIGIBLE_RATE))
        detection = max(figures.detection, SPARE * (self.targets.detect_within or 0.0))
        bandwidth = max(figures.bandwidth, SPARE * (self.targets.bandwidth or 0.0))
        return detection, rare, bandwidth, -choice.timings.suspicion_least(self.targets.members)

    def _check(self) -> None:
        """Validate the best candidates in rounds, dropping the worst after each round."""
        finalists = self._best_rough()
        if self.usual not in finalists:
            finalists.append(self.usual)
        for number in range(self._effort.rounds):
            if self._is_over(1.0):
                return
            self._do((one for choice in finalists for one in self._round(choice)), 1.0)
            ranking = self.ranking
            ranked = sorted(finalists, key=lambda one: ranking.rank(one, one.likely_figures))
            # The last candidates have had enough runs to be ruled out.
            finalists = ranked[: max(len(ranked) - number - 1, 2)]
            if (better := self._better_where_needed(finalists[0])) is not None:
                finalists.append(better)

    def _better_where_needed(self, best: Choice) -> Choice | None:
        """Return an unvalidated candidate that does better on `best`'s missed targets, if any."""
        unmet = missed_targets(self.targets, best.figures)
        if not unmet:
            return None
        ranking = Ranking(self.targets, rough_figures(self.usual.rough))
        now = ranking.parts(rough_figures(best.rough))
        found: list[tuple[float, int, Choice]] = []
        for one in self.choices:
            if one.is_compared and one.is_rough and not one.is_hopeless:
                parts = ranking.parts(rough_figures(one.rough))
                if all(
                    part < now[name] if name in unmet else part <= 1 for name, part in parts.items()
                ):
                    found.append((max(parts.values()), len(found), one))
        return min(found)[2] if found else None

    def _best_rough(self) -> list[Choice]:
        """Select finalists: the top-ranked candidates and the extremes of the Pareto front."""
        ranking = Ranking(self.targets, rough_figures(self.usual.rough))
        known = [one for one in self.choices if one.is_compared and not one.is_hopeless]
        ranked = sorted(known, key=lambda one: ranking.rank(one, rough_figures(one.rough)))
        wanted = self._effort.finalists
        found = ranked[: max(wanted - 2, 1)]
        fitting = [one for one in ranked if not missed_targets(self.targets, one.likely_figures)]
        ends = front(fitting or ranked)
        cheapest = min(ends, key=lambda one: one.likely_figures.bandwidth, default=None)
        for end in (cheapest, *ends[:1]):
            if end is not None and end not in found:
                found.append(end)
        return found[:wanted]

    def _round(self, choice: Choice) -> Iterator[_Request]:
        """Yield one round of runs, with trials weighted by each cause's false positive bound."""
        plan, evidence = Trials(self.targets, choice.timings, self.on), choice.full
        for cause in plan.causes:
            evidence.expect(cause)
        yield from self._requests(choice, evidence, plan, "crashes", self._effort.crash_runs)
        if is_first := not evidence.traffic:
            yield from self._requests(choice, evidence, plan, "quiet", 2)
        probabilities = evidence.probabilities()
        weights = {
            cause: cause.per_second * probabilities[cause].upper
            for cause in plan.causes
            if cause.needs_trials
        }
        total = math.fsum(weights.values())
        for cause, weight in weights.items():
            share = 1 / len(weights) if is_first else weight / total
            yield from self._requests(
                choice, evidence, plan, cause, round(share * self._effort.trials)
            )

    def _requests(
        self,
        choice: Choice,
        evidence: Evidence,
        plan: Trials,
        purpose: Purpose | FalsePositiveCause,
        count: int,
    ) -> Iterator[_Request]:
        """Yield requests for the next `count` runs of one kind."""
        done = evidence.count(purpose)
        first = 2 * self._seed * SEEDS_APART + (SEEDS_APART if evidence is choice.full else 0)
        for number in range(done, done + count):
            seed = first + number
            run = Job(
                plan.scenario(purpose, seed), seed, on=plan.simulator(purpose), has_journal=False
            )
            yield _Request(choice, evidence, purpose, run)

    def _do(self, requests: Iterable[_Request], share: float) -> set[int]:
        """Execute the requests in order until `share` of the time limit has elapsed.

        Record the results in request order; return the `id()` of each candidate with missing runs.
        """
        wanted = list(requests)
        results: dict[int, Result] = {}
        runs = run_all(self._engine, (one.run for one in wanted), self._store)
        try:
            with closing(runs):
                for number, result in runs:
                    results[number] = result
                    self.runs += 1
                    self._on_progress(TuneProgress(self._stage, len(self.choices), self.runs))
                    if self._is_over(share):
                        break
        finally:
            for number in sorted(results):
                wanted[number].evidence.add(wanted[number].purpose, results[number])
        return {id(one.choice) for number, one in enumerate(wanted) if number not in results}

    def _is_over(self, share: float) -> bool:
        """Return whether `share` of the time limit has elapsed; if so, set `is_cut_short`."""
        is_over = self._used() >= share
        self.is_cut_short = self.is_cut_short or is_over
        return is_over
