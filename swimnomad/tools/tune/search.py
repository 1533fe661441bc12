"""The search: many choices roughly, the best of them thoroughly.

All choices meet the same seeds, so that they differ by their settings and not by luck. Optuna
proposes a generation at a time and learns of all its figures in the order in which it proposed
them, so the outcome depends on the seed alone and not on how many runs go on at one time. A limit
of time is another matter: then the number of choices depends on the machine.

The figures that are shown come from seeds that the search has not seen. Otherwise the winner would
be the one that these seeds happened to favour.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Literal

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.engines import Engine
from swimnomad.tools.sweep.runs import RunRequest, run_all
from swimnomad.tools.sweep.store import RunStore
from swimnomad.tools.tune.causes import VerdictCause
from swimnomad.tools.tune.choices import (
    SPARE,
    VERDICTS_LEAST,
    Choice,
    Judge,
    front,
    rough_figures,
    unmet_wishes,
)
from swimnomad.tools.tune.limits import detection_least
from swimnomad.tools.tune.proposer import Proposer
from swimnomad.tools.tune.starts import first_choices
from swimnomad.tools.tune.timings import Timings, timings_of
from swimnomad.tools.tune.trials import Evidence, Purpose, Trials, choose_simulator
from swimnomad.tools.tune.wishes import Wishes

GENERATION = 8
"""Choices that are proposed at one time."""
HOPELESS = 1.5
"""Times a wish from which on a choice gets no further runs."""
SEEDS_APART = 1_000_000
"""Seeds of the search and those of the figures that are shown do not meet."""
ROUGH_CRASHES = 16
ROUGH_TRIALS = 4
SEARCH_SHARE = 0.4
"""Of a limit of time; the rest is for the best choices."""
FIRST_SHARE = 0.7
"""The same if not even the first choices have been compared yet."""


class Effort(Value, frozen=True):
    """How much is tried.

    Attributes:
        choices: Settings that are compared roughly.
        finalists: Those of them that are looked at thoroughly.
        rounds: How often each of these gets more runs, at most.
        crash_runs: Runs with crashes in a round.
        trials: Stalls, or minutes with raised loss, in a round.
    """

    choices: int = 48
    finalists: int = 4
    rounds: int = 8
    crash_runs: int = 8
    trials: int = 12


class TuneProgress(Value, frozen=True):
    """What the search is at.

    `stage`: what it does. `choices`: how many were compared. `runs`: how many simulations are done.
    """

    stage: Literal["search", "check"]
    choices: int
    runs: int


@dataclass
class _Request:
    """A run that is wanted, and where its result belongs."""

    choice: Choice
    evidence: Evidence
    purpose: Purpose | VerdictCause
    run: RunRequest


class SettingsSearch:
    """One search; `choices` is right at any moment, also after it was interrupted.

    Args:
        wishes: What is wanted.
        engine: Where the runs take place.
        store: Keeps runs, so that the next search need not repeat them.
        seed: Decides on everything.
        on: `sim`, `model` or `auto`, see `trials.choose_simulator`.
        effort: How much is tried.
        used: Tells the share of the time limit that is over; 1 ends the search.
        tell: Called with the state after each run.
    """

    def __init__(
        self,
        wishes: Wishes,
        engine: Engine,
        store: RunStore | None = None,
        *,
        seed: int = 1,
        on: str = "auto",
        effort: Effort | None = None,
        used: Callable[[], float] = lambda: 0.0,
        tell: Callable[[TuneProgress], None] = lambda progress: None,
    ) -> None:
        self.wishes = wishes
        self.on = choose_simulator(wishes, on)
        self.choices: list[Choice] = []
        self.usual = Choice(timings_of(wishes.profile))
        """What the profile has."""
        self.is_cut_short = False
        """Whether the time was over before all was done."""
        self.runs = 0
        self._engine = engine
        self._store = store
        self._seed = seed
        self._effort = effort or Effort()
        self._used = used
        self._tell = tell
        self._stage: Literal["search", "check"] = "search"

    def run(self) -> None:
        """Search, then look at the best."""
        self._compare()
        self._stage = "check"
        self._check()

    @property
    def judge(self) -> Judge:
        """Compares figures, with those of the profile for what nobody has a wish for."""
        return Judge(self.wishes, self.usual.likely_figures)

    @property
    def finalists(self) -> list[Choice]:
        """The choices with the surest figures, the best first."""
        known = [one for one in self.choices if one.is_compared]
        sure = [one for one in known if not one.is_rough]
        judge = self.judge
        return sorted(sure or known, key=lambda one: judge.rank(one, one.likely_figures))

    def _compare(self) -> None:
        """Look at many choices roughly."""
        generation: list[Choice] = []
        for timings in first_choices(self.wishes):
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
        """Whether no formula rules out that all know of a crash in time."""
        least = detection_least(self.wishes.members, timings)
        return least <= (self.wishes.detect_within or math.inf)

    def _try_roughly(self, generation: Sequence[Choice]) -> None:
        def first() -> Iterator[_Request]:
            for choice in generation:
                plan = Trials(self.wishes, choice.timings, self.on, is_rough=True)
                crash_runs = math.ceil(ROUGH_CRASHES / plan.crashes_a_run)
                yield from self._requests(choice, choice.rough, plan, "crashes", crash_runs)
                yield from self._requests(choice, choice.rough, plan, "quiet", 1)

        def second(is_first: bool) -> Iterator[_Request]:
            for choice in generation:
                if choice.is_hopeless:
                    continue
                plan = Trials(self.wishes, choice.timings, self.on, is_rough=True)
                for cause in plan.causes:
                    choice.rough.expect(cause)
                trials = [cause for cause in plan.causes if cause.needs_trials]
                for cause in trials:
                    count = 1 if is_first else ROUGH_TRIALS // len(trials) - 1
                    # Once is enough to see that this is no good.
                    if is_first or not choice.rough.has_failed(cause):
                        yield from self._requests(choice, choice.rough, plan, cause, count)

        share = SEARCH_SHARE if any(one.is_compared for one in self.choices) else FIRST_SHARE
        missing = self._do(first(), share)
        for choice in generation:
            figures = rough_figures(choice.rough)
            too_slow = figures.detection > HOPELESS * (self.wishes.detect_within or math.inf)
            too_much = figures.bandwidth > HOPELESS * (self.wishes.bandwidth or math.inf)
            choice.is_hopeless = choice is not self.usual and (too_slow or too_much)
        missing |= self._do(second(is_first=True), share)
        missing |= self._do(second(is_first=False), share)
        for choice in generation:
            choice.is_compared = id(choice) not in missing

    def _goals(self, choice: Choice) -> tuple[float, ...]:
        """What Optuna makes small; what was not looked at counts as bad.

        Less than a wish needs is no better: suspicions should be long.
        """
        figures = rough_figures(choice.rough)
        verdicts = 1.0 if choice.is_hopeless else figures.verdicts
        # Beyond some point fewer are no better: other figures should count.
        rare = math.log10(max(verdicts, VERDICTS_LEAST))
        detection = max(figures.detection, SPARE * (self.wishes.detect_within or 0.0))
        bandwidth = max(figures.bandwidth, SPARE * (self.wishes.bandwidth or 0.0))
        return detection, rare, bandwidth, -choice.timings.suspicion_least(self.wishes.members)

    def _check(self) -> None:
        """Give the best choices more runs, until their wishes are decided."""
        finalists = self._best_rough()
        if self.usual not in finalists:
            finalists.append(self.usual)
        for number in range(self._effort.rounds):
            if self._is_over(1.0):
                return
            self._do((one for choice in finalists for one in self._round(choice)), 1.0)
            judge = self.judge
            ranked = sorted(finalists, key=lambda one: judge.rank(one, one.likely_figures))
            # The last may be left out: their figures are sure enough to be worse.
            finalists = ranked[: max(len(ranked) - number - 1, 2)]
            if (better := self._better_where_needed(finalists[0])) is not None:
                finalists.append(better)

    def _better_where_needed(self, best: Choice) -> Choice | None:
        """A choice that was not looked at yet, and may meet the wishes that the best does not."""
        unmet = unmet_wishes(self.wishes, best.figures)
        if not unmet:
            return None
        judge = Judge(self.wishes, rough_figures(self.usual.rough))
        now = judge.parts(rough_figures(best.rough))
        found: list[tuple[float, int, Choice]] = []
        for one in self.choices:
            if one.is_compared and one.is_rough and not one.is_hopeless:
                parts = judge.parts(rough_figures(one.rough))
                if all(
                    part < now[name] if name in unmet else part <= 1 for name, part in parts.items()
                ):
                    found.append((max(parts.values()), len(found), one))
        return min(found)[2] if found else None

    def _best_rough(self) -> list[Choice]:
        """The best by their rough figures, and the front's ends among those that will do."""
        judge = Judge(self.wishes, rough_figures(self.usual.rough))
        known = [one for one in self.choices if one.is_compared and not one.is_hopeless]
        ranked = sorted(known, key=lambda one: judge.rank(one, rough_figures(one.rough)))
        wanted = self._effort.finalists
        found = ranked[: max(wanted - 2, 1)]
        fitting = [one for one in ranked if not unmet_wishes(self.wishes, one.likely_figures)]
        ends = front(fitting or ranked)
        cheapest = min(ends, key=lambda one: one.likely_figures.bandwidth, default=None)
        for end in (cheapest, *ends[:1]):
            if end is not None and end not in found:
                found.append(end)
        return found[:wanted]

    def _round(self, choice: Choice) -> Iterator[_Request]:
        """More runs for one choice; most where most false verdicts may come from."""
        plan, evidence = Trials(self.wishes, choice.timings, self.on), choice.full
        for cause in plan.causes:
            evidence.expect(cause)
        yield from self._requests(choice, evidence, plan, "crashes", self._effort.crash_runs)
        if is_first := not evidence.traffic:
            yield from self._requests(choice, evidence, plan, "quiet", 2)
        chances = evidence.chances()
        weights = {
            cause: cause.per_second * chances[cause].upper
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
        purpose: Purpose | VerdictCause,
        count: int,
    ) -> Iterator[_Request]:
        """The next runs of one kind."""
        done = evidence.count(purpose)
        first = 2 * self._seed * SEEDS_APART + (SEEDS_APART if evidence is choice.full else 0)
        for number in range(done, done + count):
            seed = first + number
            run = RunRequest(plan.scenario(purpose, seed), seed, plan.simulator(purpose))
            yield _Request(choice, evidence, purpose, run)

    def _do(self, requests: Iterable[_Request], share: float) -> set[int]:
        """Run them, until so much of the time is over.

        Results are noted in the order of the requests. Returns the identities of the choices that
        lack some.
        """
        wanted = list(requests)
        results: dict[int, Result] = {}
        runs = run_all(self._engine, (one.run for one in wanted), self._store)
        try:
            with closing(runs):
                for number, result in runs:
                    results[number] = result
                    self.runs += 1
                    self._tell(TuneProgress(self._stage, len(self.choices), self.runs))
                    if self._is_over(share):
                        break
        finally:
            for number in sorted(results):
                wanted[number].evidence.add(wanted[number].purpose, results[number])
        return {id(one.choice) for number, one in enumerate(wanted) if number not in results}

    def _is_over(self, share: float) -> bool:
        """Whether so much of the time is used up; the end of the search counts as cut short."""
        is_over = self._used() >= share
        self.is_cut_short = self.is_cut_short or is_over
        return is_over
