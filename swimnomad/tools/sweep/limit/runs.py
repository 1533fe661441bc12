"""Executes the runs of one search for each combination of settings."""

import math
from collections import deque
from collections.abc import Container, Generator, Iterator, Mapping
from contextlib import closing
from functools import partial
from itertools import count, islice, product, repeat, zip_longest
from statistics import fmean
from time import monotonic  # noqa: TID251 - only for the time limit

from swimnomad.errors import UsageError
from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.forecast import run_cost
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.batch.many import Job
from swimnomad.tools.engines import Engine, JobCrashed
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.limit.search import Request, Search
from swimnomad.tools.sweep.limit.values import Range
from swimnomad.tools.sweep.outcomes import Outcomes
from swimnomad.tools.sweep.settings import Setting
from swimnomad.tools.sweep.sweep import Sweep, run_all

FAR_END_SECONDS_MAX = 30.0
"""Maximum estimated duration of a run that only checks whether the failing end does fail."""
RECENT_RUNS = 8
"""Number of runs from which the duration of the later ones is estimated."""

type Run = tuple[int, int]
"""The position of a value, and a seed."""


class Question:
    """The search for the limit of one combination of settings.

    Attributes:
        choices: The value of each `--set`.
        values: The candidates for the limit, in ascending order.
        results: The runs that the search has used, by position and seed. Runs that were only
            started ahead are left out, so that the number of workers does not affect the answer.
        search: Decides which runs are needed, and has the finding so far.
        has_ended: Whether the search needs no further run.
    """

    def __init__(self, grid: Grid, choices: tuple[str, ...], span: Range, seeds: range) -> None:
        self.choices, self._grid = choices, grid
        self.values = span.values(self._accepts)
        self.results: dict[int, dict[int, Result]] = {}
        self.has_ended = False
        self._scenarios: dict[int, Scenario] = {}
        self._finished: dict[Run, Result] = {}
        # The estimate knows nothing of storms, which can take hours at the sizes of the model.
        costs = [run_cost(self.scenario(end), grid.on) for end in (0, len(self.values) - 1)]
        is_cheap = capabilities(grid.on).is_exact_simulator and max(costs) <= FAR_END_SECONDS_MAX
        self._durations = deque([fmean(costs)], RECENT_RUNS)
        self._new_search = partial(Search, len(self.values), seeds, checks_far_end=is_cheap)
        self.search = self._new_search()
        self._steps = self.search.steps()
        self._request: Request = next(self._steps)

    def _accepts(self, value: str) -> bool:
        try:
            self._grid.scenario((*self.choices, value))
        except UsageError:
            return False
        return True

    def scenario(self, position: int) -> Scenario:
        """Return the scenario with one of the values."""
        if position not in self._scenarios:
            self._scenarios[position] = self._grid.scenario((*self.choices, self.values[position]))
        return self._scenarios[position]

    @property
    def seconds_left(self) -> float:
        """The estimated time that one worker needs for the rest of the search."""
        return 0.0 if self.has_ended else self.search.runs_left * fmean(list(self._durations))

    def wanted(self) -> Iterator[Run]:
        """Yield the run that is needed next, and then those that may be needed after it."""
        position, seeds = self._request
        if len(seeds) > 1:
            runs: Iterator[Run] = ((position, seed) for seed in seeds)
        else:
            runs = self._runs_after_guesses()
        return (run for run in runs if run not in self._finished)

    def _runs_after_guesses(self) -> Iterator[Run]:
        """Yield the runs that follow from each outcome of the earlier ones, breadth first.

        They stay between the values that were needed so far. A run beyond those can be a storm.
        """
        needed = [*self.results, self._request.position]
        guesses: deque[dict[Run, Outcome]] = deque([{}])
        while guesses:
            guess = guesses.popleft()
            run = self._first_missing(guess)
            if run is not None and min(needed) <= run[0] <= max(needed):
                yield run
                guesses += ({**guess, run: "passed"}, {**guess, run: "failed"})

    def _first_missing(self, guess: Mapping[Run, Outcome]) -> Run | None:
        """Repeat the search with some assumed outcomes, and return the first run that it lacks."""
        steps = self._new_search().steps()
        position, seeds = next(steps)
        while (run := (position, seeds[0])) in self._finished or run in guess:
            try:
                position, seeds = steps.send(guess.get(run) or self._finished[run].outcome)
            except StopIteration:
                return None
        return run

    def add(self, position: int, result: Result) -> None:
        """Record a run, and advance the search as far as the finished runs allow."""
        self._finished[position, result.seed] = result
        self._durations.append(result.wall_seconds)
        while not self.has_ended:
            position, seeds = self._request
            if (known := self._finished.get((position, seeds[0]))) is None:
                return
            self.results.setdefault(position, {})[known.seed] = known
            try:
                self._request = self._steps.send(known.outcome)
            except StopIteration:
                self.has_ended = True


class LimitSweep:
    """The searches of `sweep --limit`.

    Args:
        sweep: A sweep whose last setting has the ends of `span`. It supplies the grid and the
            cache, and has validated the ends.
        span: The key and its range.
        seeds: The seeds that each search may use.

    Raises:
        UsageError: If the scenario has no checks.
    """

    def __init__(self, sweep: Sweep, span: Range, seeds: range) -> None:
        self.grid, self.seeds, self.span = sweep.grid, seeds, span
        self.description = sweep.scenarios[0].description
        self._store = sweep.store
        if not all(one.expect or one.cluster.runs_own_code for one in sweep.scenarios):
            raise UsageError(f"{self.grid.path}: --limit needs checks; add them under `expect`")
        combinations = product(*(setting.values for setting in self.grid.settings[:-1]))
        self.questions = [Question(self.grid, one, span, self.seeds) for one in combinations]
        self.finished = self.cached = 0
        """The number of runs so far, and of those that came from the cache."""
        self.crashed = ""
        """The values and seed of the run that hit an internal error, if any."""
        self.is_out_of_time = False
        """Whether the time limit has ended the searches that were still open."""

    def run(self, engine: Engine, time_limit: float = math.inf) -> Generator[tuple[str, Result]]:
        """Execute runs until all searches have ended, yielding each one's values and result.

        After `time_limit` seconds, no further run starts. At least one run is not from the cache,
        so that a repeated search always makes progress.
        """
        deadline = monotonic() + time_limit
        while self._open_questions() and not self.is_out_of_time:
            yield from self._run_while_busy(engine, deadline)
        self.is_out_of_time &= bool(self._open_questions())

    def _open_questions(self) -> list[Question]:
        return [question for question in self.questions if not question.has_ended]

    def _run_while_busy(self, engine: Engine, deadline: float) -> Generator[tuple[str, Result]]:
        """Give each free worker the most urgent run, until there is none that could be needed."""
        options = RunOptions(on=self.grid.on, has_journal=False)
        under_way: dict[int, tuple[Question, Run]] = {}
        from_cache: set[int] = set()

        def jobs() -> Iterator[Job]:
            for number in count():
                if self.finished > self.cached and monotonic() > deadline:
                    self.is_out_of_time = True
                    return
                if (following := self._next_run(under_way.values(), engine.workers)) is None:
                    return
                question, (position, seed) = under_way[number] = following
                job = Job(question.scenario(position), seed, options)
                if self._store and self._store.get(job.scenario, seed, self.grid.on):
                    from_cache.add(number)
                yield job

        try:
            with closing(run_all(engine, jobs(), self._store)) as results:
                for number, result in results:
                    question, (position, _) = under_way.pop(number)
                    question.add(position, result)
                    self.finished += 1
                    self.cached += number in from_cache
                    yield self._describe(question, position), result
                    if not self._open_questions():
                        return
        except JobCrashed as error:
            question, (position, seed) = under_way[error.number]
            self.crashed = f"{self._describe(question, position)}, seed {seed}"
            raise

    def _describe(self, question: Question, position: int) -> str:
        return self.grid.describe((*question.choices, question.values[position]))

    def _next_run(
        self, under_way: Container[tuple[Question, Run]], workers: int
    ) -> tuple[Question, Run] | None:
        """Return the next run of an open search, or a later one for a worker that would idle."""
        questions = self._open_questions()
        wanted = (zip(repeat(one), islice(one.wanted(), workers)) for one in questions)
        by_urgency = (run for runs in zip_longest(*wanted) for run in runs if run is not None)
        likeliest = islice(by_urgency, max(workers, len(questions)))
        return next((run for run in likeliest if run not in under_way), None)

    def seconds_left(self, workers: int) -> float:
        """Estimate how long the searches will still take."""
        return sum(question.seconds_left for question in self.questions) / workers

    def outcomes(self) -> Outcomes:
        """Return the runs so far as those of a sweep over the values that were tried."""
        tried = {one.values[position] for one in self.questions for position in one.results}
        values = sorted(tried, key=lambda value: self.span.number(value) or 0.0)
        grid = self.grid.with_last(Setting(self.span.key, tuple(values)))
        places = {combination: place for place, combination in enumerate(grid)}
        # The table has a cell for every value and seed, and most seeds are never used.
        last = max((result.seed for _, result in self._runs()), default=self.seeds[0])
        outcomes = Outcomes(grid, range(self.seeds[0], last + 1))
        for combination, result in self._runs():
            outcomes.add(places[combination], result)
        return outcomes

    def _runs(self) -> Iterator[tuple[tuple[str, ...], Result]]:
        for question in self.questions:
            for position, results in question.results.items():
                for result in results.values():
                    yield (*question.choices, question.values[position]), result
