"""Schedule and execute the runs of a sweep."""

from collections import Counter
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from itertools import chain

from swimnomad.errors import UsageError
from swimnomad.scenario.files.programs import check_commands_allowed
from swimnomad.scenario.forecast import Forecast, run_cost
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.tools.batch.many import Job, run_job
from swimnomad.tools.engines import Engine, JobCrashed, WorkerDied
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.outcomes import Outcomes
from swimnomad.tools.sweep.store import RunStore

RUNS_MAX = 1_000_000


class Sweep:
    """A sweep that runs every combination in a grid with every seed.

    Sharing the seeds gives all combinations the same faults on the same nodes, as far as their
    settings allow, so differences in the results come from the settings.

    Args:
        grid: The combinations.
        seeds: Random seeds.
        store: The result cache, or None to disable caching.
        remedy: How to allow a scenario's `app` or commands to run; empty if it is allowed.

    Raises:
        UsageError: If there are too many runs or a combination is invalid.
    """

    def __init__(
        self,
        grid: Grid,
        seeds: range,
        store: RunStore | None = None,
        remedy: str = "add --allow-commands",
    ) -> None:
        self.total = len(grid) * len(seeds)
        if self.total > RUNS_MAX:
            text = f"{len(grid):,} combinations with {len(seeds):,} seeds need {self.total:,} runs"
            raise UsageError(f"{text}; the limit is {RUNS_MAX:,}")
        self.grid = grid
        self.seeds = seeds
        self.scenarios = [grid.scenario(values) for values in grid]
        self.costs = [run_cost(scenario, grid.on) for scenario in self.scenarios]
        self.outcomes = Outcomes(grid, seeds)
        self.crashed = ""
        """The combination and seed of the run that hit an internal error, if any."""
        self.store = store
        for scenario in self.scenarios if remedy else ():
            check_commands_allowed(scenario, remedy)

    def find_kept(self) -> int:
        """Load cached results and return how many were found."""
        found = 0
        if self.store is not None:
            for combination, scenario in enumerate(self.scenarios):
                for seed in self.seeds:
                    result = self.store.get(scenario, seed, self.grid.on)
                    if result is not None:
                        self.outcomes.add(combination, result)
                        found += 1
        return found

    def missing(self) -> Iterator[tuple[int, int]]:
        """Yield the combination index and seed of each run that has no result yet.

        Runs are ordered by seed, so an interrupted sweep covers all combinations equally. Within a
        seed, the cheapest come first, so that there is an early answer.
        """
        cheapest_first = sorted(range(len(self.scenarios)), key=self.costs.__getitem__)
        for seed in self.seeds:
            for combination in cheapest_first:
                if not self.outcomes.has(combination, seed):
                    yield combination, seed

    def forecast(self, workers: int) -> Forecast:
        """Return an estimate for the missing runs."""
        runs = Counter(combination for combination, _ in self.missing())
        return Forecast(self.costs, [runs[place] for place in range(len(self.costs))], workers)

    def run(self, engine: Engine) -> Generator[tuple[int, Result]]:
        """Execute the missing runs, yielding each combination index and result once recorded."""
        under_way: dict[int, tuple[int, int]] = {}
        """The combination index and seed of each pending request."""

        def requests() -> Iterator[Job]:
            for number, (combination, seed) in enumerate(self.missing()):
                under_way[number] = combination, seed
                options = RunOptions(on=self.grid.on, has_journal=False)
                yield Job(self.scenarios[combination], seed, options)

        results = run_all(engine, requests(), self.store)
        try:
            for number, result in results:
                combination, _ = under_way.pop(number)
                self.outcomes.add(combination, result)
                yield combination, result
        except JobCrashed as error:
            combination, seed = under_way[error.number]
            values = self.outcomes.combinations[combination]
            self.crashed = f"{self.grid.describe(values)}, seed {seed}"
            raise
        finally:
            results.close()


def run_all(
    engine: Engine, requests: Iterable[Job], store: RunStore | None = None
) -> Generator[tuple[int, Result]]:
    """Execute the requests and yield each one's zero-based index with its result.

    Results arrive in any order. Requests are consumed lazily, as in `Engine.run`.

    Args:
        engine: Executes the runs.
        requests: The jobs to run. They must not write files; use `run_jobs` for those.
        store: Cache that is consulted first and receives new results.

    Raises:
        JobCrashed: If a run hit an internal error. The exception carries the request's index.
        WorkerDied: If a worker process died. The exception carries the request's index.
    """
    numbered = enumerate(requests)
    for number, request in numbered:
        known = _find(request, store)
        if known is None:
            break
        yield number, known
    else:
        return  # everything was cached, so do not start any workers
    waiting: dict[int, tuple[int, Job | Result]] = {}

    def jobs() -> Iterator[Job | Result]:
        for job, (place, one) in enumerate(chain([(number, request)], numbered)):
            # Send cached results through the engine too: the caller must see each one before the
            # next request is consumed.
            waiting[job] = place, _find(one, store) or one
            yield waiting[job][1]

    try:
        with closing(engine.run(_run_unless_cached, jobs())) as answers:
            for job, result in answers:
                number, given = waiting.pop(job)
                if store is not None and isinstance(given, Job):
                    store.put(given.scenario, result)
                yield number, result
    except (JobCrashed, WorkerDied) as error:
        error.number, _ = waiting[error.number]
        raise


def _find(request: Job, store: RunStore | None) -> Result | None:
    if store is None:
        return None
    return store.get(request.scenario, request.seed, request.options.on)


def _run_unless_cached(job: Job | Result) -> Result:
    return job if isinstance(job, Result) else run_job(job).result
