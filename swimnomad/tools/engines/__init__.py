"""Engines: many independent jobs at once, on this machine's cores or on a Dask cluster."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from swimnomad.tools.engines.engine import Engine, JobCrashed, WorkerDied, in_order

__all__ = ["Engine", "JobCrashed", "WorkerDied", "core_count", "in_order", "open_engine"]


@contextmanager
def open_engine(
    processes: int | None = None,
    cluster: str | None = None,
    tell: Callable[[str], None] = lambda text: None,
) -> Iterator[Engine]:
    """An engine for the length of the block; no process or job of it outlives that.

    Args:
        processes: How many jobs run at one time on this machine; by default one for each core. With
            1 they run in this process.
        cluster: Address of the scheduler of a Dask cluster, whose workers do the jobs instead.
        tell: Called with a sentence when the user has to know something, as that there are no
            workers yet.

    Raises:
        UsageError: If the cluster is not fit for this program.
        OperationError: If there is no cluster, or nobody in it.
    """
    if cluster is not None:
        from swimnomad.tools.engines.dask_connection import connected, scheduler_address
        from swimnomad.tools.engines.dask_engine import DaskEngine

        address = scheduler_address(cluster)
        with connected(address, tell) as client:
            yield DaskEngine(client, address, tell)
        return
    from swimnomad.tools.engines.local import LocalEngine, SerialEngine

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
    """Processors that this process may use."""
    with suppress(AttributeError):  # not every system can say
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
