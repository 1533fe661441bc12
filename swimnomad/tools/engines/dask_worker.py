"""The code that runs on Dask workers: execute batches of jobs, with cancellation.

Jobs and results are pickled here, so that the Dask scheduler only handles opaque bytes.
"""

import asyncio
import ctypes
import pickle
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

lazy from distributed import get_worker

from swimnomad.base.values import Value
from swimnomad.base.version import __version__
from swimnomad.scenario.files.capacity import limit_memory
from swimnomad.tools.engines.engine import JobFailure
from swimnomad.tools.engines.simulation_code import simulation_version


class Piece(Value, frozen=True):
    """A batch of jobs for one worker, and the function to call on each."""

    work: Callable[[Any], object]
    jobs: Sequence[object]


class PieceDone(Value, frozen=True):
    """A worker's results for one batch of jobs.

    Attributes:
        program: The worker's `program_code`. If it differs from the caller's, no jobs were run.
        answers: The pickled result of each job, up to and including the first `JobFailure`.
        seconds: Time taken to run the jobs.
    """

    program: str
    answers: Sequence[bytes]
    seconds: float


class _Stopped(BaseException):
    """Raised in a worker thread to cancel its piece. Job code must not catch it."""


STOP_ATTEMPTS, STOP_INTERVAL = 50, 0.2
"""Cancellation retry count and interval in seconds; finalizers swallow exceptions."""

_one_at_a_time = threading.Lock()
"""Serializes pieces: a worker's threads would otherwise share one core and the global caches."""
_running: dict[int, str] = {}
"""The ID of the engine run that each busy thread is working for."""
_stopped: deque[str] = deque(maxlen=1000)
"""IDs of cancelled runs, kept because their pieces may arrive after the cancellation."""
_changing = threading.Lock()
"""Protects `_running` and `_stopped`."""


def program_code() -> str:
    """Return the version plus a source digest, since checkouts of one version can differ."""
    return f"{__version__} (code {simulation_version().hex()[:12]})"


def adopt_memory_limit() -> None:
    """Make runs respect the worker's `--memory-limit`, near which Dask kills the worker."""
    with suppress(ValueError):  # No worker has called this.
        limit_memory(get_worker().memory_manager.memory_limit)


def do_piece(run: str, program: str, data: bytes) -> bytes:
    """Execute a pickled `Piece` for an engine run and return a pickled `PieceDone`."""
    if program != program_code():  # check before unpickling classes that may not exist here
        return pickle.dumps(PieceDone(program_code(), (), 0.0))
    adopt_memory_limit()
    thread = threading.get_ident()
    with _changing:
        if run in _stopped:
            return b""
        _running[thread] = run
    try:
        try:
            with _one_at_a_time:
                return _done(data)
        finally:
            _forget(thread)
    except _Stopped:
        _forget(thread)  # `_Stopped` may have interrupted the first call
        return b""


def _forget(thread: int) -> None:
    with _changing:
        _running.pop(thread, None)


def _done(data: bytes) -> bytes:
    start = time.perf_counter()
    answers: list[bytes] = []
    try:
        piece: Piece = pickle.loads(data)
        for job in piece.jobs:
            answers.append(pickle.dumps(piece.work(job)))  # noqa: PERF401 - keep the results before a failure
    except Exception as error:
        answers.append(pickle.dumps(JobFailure(error)))
    return pickle.dumps(PieceDone(program_code(), answers, time.perf_counter() - start))


async def stop_run(run: str) -> None:
    """Cancel an engine run's jobs in this process by raising an asynchronous exception."""
    with _changing:
        _stopped.append(run)
    for _ in range(STOP_ATTEMPTS):
        with _changing:
            threads = [thread for thread, its in _running.items() if its == run]
            for thread in threads:
                stopped = ctypes.py_object(_Stopped)
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), stopped)
        if not threads:
            return
        await asyncio.sleep(STOP_INTERVAL)
