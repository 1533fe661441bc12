"""Executes the runs of one search for each combination of settings."""

import math
from collections.abc import Generator, Iterator
from contextlib import closing
from itertools import islice, product, zip_longest
from time import monotonic  # noqa: TID251 - only for the time limit

from swimnomad.errors import UsageError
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
        self._finished: dict[tuple[int, int], Result] = {}
        # The estimate knows nothing of storms, which can take hours at the sizes of the model.
        costs = [run_cost(self.scenario(end), grid.on) for end in (0, len(self.values) - 1)]
        is_cheap = capabilities(grid.on).is_exact_simulator and max(costs) <= FAR_END_SECONDS_MAX
        self.search = Search(len(self.values), seeds, checks_far_end=is_cheap)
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

    def wanted(self, count: int) -> list[tuple[Question, int, int]]:
        """Return the position and seed of the run that is needed next, and of likely later ones.

        There are at most `count` of them.
        """
        position, seeds = self._request
        missing = (seed for seed in seeds if (position, seed) not in self._finished)
        return [(self, position, seed) for seed in islice(missing, count)]

    def add(self, position: int, result: Result) -> None:
        """Record a run, and advance the search as far as the finished runs allow."""
        self._finished[position, result.seed] = result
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

        After `time_limit` seconds, no further batch of runs starts. At least one run is not from
        the cache, so that a repeated search always makes progress.
        """
        options = RunOptions(on=self.grid.on, has_journal=False)
        deadline = monotonic() + time_limit
        while batch := self._next_batch(engine.workers):
            if self.finished > self.cached and monotonic() > deadline:
                self.is_out_of_time = True
                return
            jobs = [Job(question.scenario(at), seed, options) for question, at, seed in batch]
            names = [self.grid.describe((*one.choices, one.values[at])) for one, at, _ in batch]
            self.cached += sum(map(self._is_cached, jobs))
            try:
                with closing(run_all(engine, jobs, self._store)) as results:
                    for number, result in results:
                        question, position, _ = batch[number]
                        question.add(position, result)
                        self.finished += 1
                        yield names[number], result
            except JobCrashed as error:
                self.crashed = f"{names[error.number]}, seed {jobs[error.number].seed}"
                raise

    def _is_cached(self, job: Job) -> bool:
        return bool(self._store and self._store.get(job.scenario, job.seed, self.grid.on))

    def _next_batch(self, workers: int) -> list[tuple[Question, int, int]]:
        """Return the next run of each open search, and later ones for workers that would idle."""
        wanted = [question.wanted(workers) for question in self.questions if not question.has_ended]
        by_urgency = (run for runs in zip_longest(*wanted) for run in runs if run is not None)
        return list(islice(by_urgency, max(workers, len(wanted))))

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
