"""A sweep at work: which runs are still missing, and in which order they are done."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterator

from swimnomad.errors import UsageError
from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.engines import Engine, JobCrashed
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.outcomes import Outcomes
from swimnomad.tools.sweep.runs import RunRequest, run_all
from swimnomad.tools.sweep.store import RunStore

RUNS_MAX = 1_000_000


class Sweep:
    """Every combination of a grid with every seed.

    All combinations have the same seeds: the same faults at the same nodes, as far as the settings
    leave them alone. So their differences are those of the settings.

    Args:
        grid: The combinations.
        seeds: What chance is drawn from.
        store: Where results are kept; None: nowhere.

    Raises:
        UsageError: If there are too many runs, or a combination is refused.
    """

    def __init__(self, grid: Grid, seeds: range, store: RunStore | None = None) -> None:
        self.total = len(grid) * len(seeds)
        if self.total > RUNS_MAX:
            text = f"{len(grid):,} combinations with {len(seeds):,} seeds are {self.total:,} runs"
            raise UsageError(f"{text}; allowed are {RUNS_MAX:,}")
        self.grid = grid
        self.seeds = seeds
        self.scenarios = [grid.scenario(values) for values in grid]
        self.outcomes = Outcomes(grid, seeds)
        self.crashed = ""
        """The combination and the seed of a run that was stopped by a mistake of ours."""
        self._store = store

    def find_kept(self) -> int:
        """Take in the results that are in the store; return how many there are."""
        found = 0
        if self._store is not None:
            for combination, scenario in enumerate(self.scenarios):
                for seed in self.seeds:
                    result = self._store.get(scenario, seed, self.grid.on)
                    if result is not None:
                        self.outcomes.add(combination, result)
                        found += 1
        return found

    def missing(self) -> Iterator[tuple[int, int]]:
        """Number of the combination, and seed, of each run that is not there yet.

        The first seed of all combinations comes first: a sweep that ends early has as many runs
        of each.
        """
        for seed in self.seeds:
            for combination in range(len(self.scenarios)):
                if not self.outcomes.has(combination, seed):
                    yield combination, seed

    def time_some(self, engine: Engine) -> float:
        """Seconds that a run takes, as the first and the last that are missing say."""
        last = deque(self.missing(), maxlen=1)
        tried = dict.fromkeys((next(self.missing()), *last))
        results = list(self._run(engine, iter(tried)))
        return sum(result.wall_seconds for result in results) / len(results)

    def run(self, engine: Engine) -> Generator[Result]:
        """Do what is missing; yield each result once it is taken in."""
        yield from self._run(engine, self.missing())

    def _run(self, engine: Engine, places: Iterator[tuple[int, int]]) -> Generator[Result]:
        under_way: dict[int, tuple[int, int]] = {}
        """Number of each request to that of its combination, and the seed."""

        def requests() -> Iterator[RunRequest]:
            for number, (combination, seed) in enumerate(places):
                under_way[number] = combination, seed
                yield RunRequest(self.scenarios[combination], seed, self.grid.on)

        results = run_all(engine, requests(), self._store)
        try:
            for number, result in results:
                self.outcomes.add(under_way.pop(number)[0], result)
                yield result
        except JobCrashed as error:
            combination, seed = under_way[error.number]
            values = self.outcomes.combinations[combination]
            self.crashed = f"{self.grid.describe(values)}, seed {seed}"
            raise
        finally:
            results.close()
