"""Engines run independent jobs in parallel, on local CPU cores or on a Dask cluster.

Start with the `Engine` protocol in `engine.py`. `open_engine` selects an implementation.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress

from swimnomad.tools.engines.engine import Engine, JobCrashed, WorkerDied, in_order
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.engines.dask_connection import connected, scheduler_address
lazy from swimnomad.tools.engines.dask_engine import DaskEngine
lazy from swimnomad.tools.engines.dask_resources import check_resources, own_resources
lazy from swimnomad.tools.engines.local import LocalEngine, SerialEngine

__all__ = ["Engine", "JobCrashed", "WorkerDied", "core_count", "in_order", "open_engine"]


@contextmanager
def open_engine(
    processes: int | None = None,
    cluster: str | None = None,
    notify: Callable[[str], None] = lambda text: None,
    scenarios: Iterable[Scenario] = (),
    on: str = "sim",
) -> Iterator[Engine]:
    """Open an engine as a context manager. All its processes and jobs are stopped on exit.

    Args:
        processes: Number of local worker processes; by default, one per core. With 1, jobs run in
            the current process.
        cluster: Address of a Dask scheduler to use instead of local processes.
        notify: Called with status messages for the user, such as when waiting for workers.
        scenarios: The scenarios for which each worker of a Dask cluster must have the memory.
        on: The simulator on which they will run.

    Raises:
        UsageError: If the Dask cluster is incompatible with this installation, or too small.
        OperationError: If the Dask cluster is unreachable or has no workers.
    """
    if cluster is not None:
        address = scheduler_address(cluster)
        with connected(address, notify) as client:
            check_resources(client.run(own_resources, on, on_error="ignore"), scenarios, on, notify)
            yield DaskEngine(client, address, notify)
        return
    count = core_count() if processes is None else processes
    if count == 1:
        yield SerialEngine()
        return
    engine = LocalEngine(count)
    try:
        yield engine
    finally:
        engine.close()


def core_count() -> int:
    """Return the number of CPU cores available to this process."""
    with suppress(AttributeError):  # not available on every platform
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
