"""What a worker of a Dask cluster does for an engine: a few jobs at a time, until it is stopped.

Everything crosses the network as bytes made here, so that Dask's scheduler need not read them.
"""

from __future__ import annotations

import asyncio
import ctypes
import pickle
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any

from swimnomad import __version__
from swimnomad.base.names import Value
from swimnomad.tools.engines.engine import JobFailure
from swimnomad.tools.engines.simulation_code import simulation_version


class Piece(Value, frozen=True):
    """Jobs that a worker does one after another, and what to do with them."""

    work: Callable[[Any], object]
    jobs: Sequence[object]


class PieceDone(Value, frozen=True):
    """Answers of a worker.

    Attributes:
        program: What `program_code` says there; if it is not what the caller's says, there are no
            answers.
        answers: One for each job, pickled; after a `JobFailure` there are no more.
        seconds: How long they took.
    """

    program: str
    answers: Sequence[bytes]
    seconds: float


class _Stopped(BaseException):
    """Nobody waits for the answers any more. Code under way must not catch it."""


STOP_ATTEMPTS, STOP_INTERVAL = 50, 0.2
"""How often a thread is asked to stop, and seconds between: in a finalizer, exceptions are lost."""

_one_at_a_time = threading.Lock()
"""A worker may have several threads, which would share one core and the program's caches."""
_running: dict[int, str] = {}
"""Each thread that does a piece, and the run of an engine that it belongs to."""
_stopped: deque[str] = deque(maxlen=1000)
"""Runs that nobody waits for: a piece of them may arrive after the word to stop."""
_changing = threading.Lock()
"""Held while one of the two changes."""


def program_code() -> str:
    """The version of this program with a digest of its code: checkouts of one version differ."""
    return f"{__version__} (code {simulation_version().hex()[:12]})"


def do_piece(run: str, program: str, data: bytes) -> bytes:
    """Do a pickled `Piece` of an engine's `run`; return a pickled `PieceDone`."""
    if program != program_code():  # before anything is read that this version may not know
        return pickle.dumps(PieceDone(program_code(), (), 0.0))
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
        _forget(thread)  # it may have been raised while this was done the first time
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
            answers.append(pickle.dumps(piece.work(job)))  # noqa: PERF401 - those before a failure count
    except Exception as error:
        answers.append(pickle.dumps(JobFailure(error)))
    return pickle.dumps(PieceDone(program_code(), answers, time.perf_counter() - start))


async def stop_run(run: str) -> None:
    """End what this process does for an engine's `run`, at the next line of Python."""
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
