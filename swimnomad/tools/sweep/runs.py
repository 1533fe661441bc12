"""Execute simulated runs for `sweep` and `tune`, reusing cached results."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from itertools import chain

from swimnomad.base.names import Value
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.engines import Engine, JobCrashed, WorkerDied
from swimnomad.tools.sweep.store import RunStore


class RunRequest(Value, frozen=True):
    """A request to run a validated scenario with one seed, on `sim` or `model`."""

    scenario: Scenario
    seed: int
    on: str = "sim"


def run_all(
    engine: Engine, requests: Iterable[RunRequest], store: RunStore | None = None
) -> Generator[tuple[int, Result]]:
    """Execute the requests and yield each one's zero-based index with its result.

    Results arrive in any order. Requests are consumed lazily, as in `Engine.run`.

    Args:
        engine: Executes the runs.
        requests: The runs to execute.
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
    waiting: dict[int, tuple[int, RunRequest | Result]] = {}

    def jobs() -> Iterator[RunRequest | Result]:
        for job, (place, one) in enumerate(chain([(number, request)], numbered)):
            # Send cached results through the engine too: the caller must see each one before the
            # next request is consumed.
            waiting[job] = place, _find(one, store) or one
            yield waiting[job][1]

    try:
        with closing(engine.run(run_request, jobs())) as answers:
            for job, result in answers:
                number, given = waiting.pop(job)
                if store is not None and isinstance(given, RunRequest):
                    store.put(given.scenario, result)
                yield number, result
    except (JobCrashed, WorkerDied) as error:
        error.number, _ = waiting[error.number]
        raise


def _find(request: RunRequest, store: RunStore | None) -> Result | None:
    return None if store is None else store.get(request.scenario, request.seed, request.on)


def run_request(request: RunRequest | Result) -> Result:
    """Execute one run, or pass a cached result through unchanged."""
    if isinstance(request, Result):
        return request
    # Skip the journal: hashing it takes a quarter of the run time.
    return run_scenario(request.scenario, request.seed, on=request.on, has_journal=False)
