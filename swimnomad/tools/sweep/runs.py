"""Simulated runs for `sweep` and `tune`: those that were done before are looked up."""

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
    """One run on `sim` or `model`: a checked scenario and its seed."""

    scenario: Scenario
    seed: int
    on: str = "sim"


def run_all(
    engine: Engine, requests: Iterable[RunRequest], store: RunStore | None = None
) -> Generator[tuple[int, Result]]:
    """Run what is asked for; yield the number of each request, from 0, and its result.

    Results arrive in any order. Requests are taken lazily, as `Engine.run` takes jobs.

    Args:
        engine: Where the runs take place.
        requests: What to run.
        store: Results in it are not computed again, and new ones are kept there.

    Raises:
        JobCrashed: If a run was stopped by a mistake of ours; it has the request's number.
        WorkerDied: If the process that did a run ended; so has that.
    """
    numbered = enumerate(requests)
    for number, request in numbered:
        known = _find(request, store)
        if known is None:
            break
        yield number, known
    else:
        return  # no worker has to start
    waiting: dict[int, tuple[int, RunRequest | Result]] = {}

    def jobs() -> Iterator[RunRequest | Result]:
        for job, (place, one) in enumerate(chain([(number, request)], numbered)):
            # A known result takes the way through the engine as well: the maker of the requests
            # must see it before the next one is taken.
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
    """Do one run; a result that is known already is returned as it is."""
    if isinstance(request, Result):
        return request
    # Without a journal: hashing it takes a quarter of the time.
    return run_scenario(request.scenario, request.seed, on=request.on, has_journal=False)
