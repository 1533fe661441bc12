"""Run the jobs of `sweep` and `tune`, reusing cached results."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from itertools import chain

from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.batch.many import Job, run_job
from swimnomad.tools.engines import Engine, JobCrashed, WorkerDied
from swimnomad.tools.sweep.store import RunStore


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
    return None if store is None else store.get(request.scenario, request.seed, request.on)


def _run_unless_cached(job: Job | Result) -> Result:
    return job if isinstance(job, Result) else run_job(job).result
