"""Checks that the workers of a Dask cluster have the memory and the compiler for some runs."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

lazy from distributed import Worker

from swimnomad.base.prose import some_names
from swimnomad.errors import UsageError
from swimnomad.scenario.files.capacity import backend_problems, free_bytes, limit_memory
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model_limits import is_compiler_disabled
from swimnomad.tools.engines.dask_connection import Notify


class Resources(NamedTuple):
    """What one worker offers.

    Attributes:
        free_bytes: The memory that a run can use.
        numba_error: Why Numba cannot be imported; empty if it can, or is not needed.
    """

    free_bytes: float
    numba_error: str


def own_resources(on: str, dask_worker: Worker) -> Resources:
    """Return a worker's resources for runs on a simulator. `Client.run` passes the worker."""
    limit_memory(dask_worker.memory_manager.memory_limit)
    numba_error = ""
    if capabilities(on).is_approximate and not is_compiler_disabled():
        try:
            import numba  # noqa: F401 - only to find out whether it is there
        except Exception as error:
            numba_error = str(error)
    return Resources(free_bytes(), numba_error)


def check_resources(
    workers: Mapping[str, Resources], scenarios: Iterable[Scenario], on: str, notify: Notify
) -> None:
    """Check that any worker could take any of the runs, and warn of workers without Numba.

    Raises:
        UsageError: If a scenario needs more memory than some worker has.
    """
    if not workers:
        return
    smallest = min(workers, key=lambda name: workers[name].free_bytes)
    for scenario in scenarios:
        for problem in backend_problems(scenario, on, workers[smallest].free_bytes):
            raise UsageError(f"{scenario.name} on Dask worker {smallest}: {problem.text}")
    if uncompiled := [name for name, one in workers.items() if one.numba_error]:
        notify(
            f"warning: the model runs uncompiled on {len(uncompiled)} of {len(workers)} Dask "
            f"workers ({some_names(uncompiled)}), because Numba cannot be imported "
            f"({workers[uncompiled[0]].numba_error}). Their runs take hundreds of times longer; "
            "run `pip install numba` there"
        )
