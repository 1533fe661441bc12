"""Jobs on this machine: in worker processes, or one after another in this process.

Own processes and not a pool of the library's: a job may take minutes, and Ctrl-C shall end it now.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from multiprocessing import get_context
from multiprocessing.connection import Connection, wait
from multiprocessing.reduction import ForkingPickler
from typing import Any

from swimnomad.tools.engines.engine import Answer, Job, JobFailure, WorkerDied


class SerialEngine:
    """Does one job after another in the calling process."""

    workers = 1
    shares_files = True

    def run(
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Do `work` for each job; see `Engine`."""
        for number, job in enumerate(jobs):
            answer = _answer(work, job)
            if isinstance(answer, JobFailure):
                answer.reraise(number)
            else:
                yield number, answer


class LocalEngine:
    """Does jobs in processes that it keeps until it is closed."""

    shares_files = True

    def __init__(self, workers: int) -> None:
        self.workers = workers
        self._idle: list[_Worker] = []

    def run(
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Do `work` for each job; see `Engine`."""
        numbered = enumerate(jobs)
        busy: dict[Connection, tuple[_Worker, int]] = {}
        ready: list[object] = []
        is_more = True
        try:
            while True:
                while is_more and len(busy) < self.workers:
                    following = next(numbered, None)
                    if following is None:
                        is_more = False
                        break
                    number, job = following
                    worker = self._idle.pop() if self._idle else _Worker()
                    busy[worker.connection] = worker, number
                    worker.begin(work, job)
                if not busy:
                    return
                ready = ready or list(wait(list(busy)))
                # One at a time: the caller may want to see it before the next job is made.
                connection = ready.pop()
                assert isinstance(connection, Connection)
                worker, number = busy[connection]
                answer = worker.receive(number)
                del busy[connection]
                self._idle.append(worker)
                if isinstance(answer, JobFailure):
                    answer.reraise(number)
                yield number, answer
        finally:
            for worker, _ in busy.values():
                worker.end()

    def close(self) -> None:
        """End all processes."""
        while self._idle:
            self._idle.pop().end()


class _Worker:
    """A process that does one job after another."""

    def __init__(self) -> None:
        # Not forked: a fork would copy locks that other threads of a caller hold.
        context = get_context("spawn")
        self.connection, theirs = context.Pipe()
        self._process = context.Process(target=_serve, args=(theirs,), daemon=True)
        self._process.start()
        theirs.close()
        self._work: object = None

    def begin(self, work: Callable[[Any], object], job: object) -> None:
        """Hand over a job, and what to do with it if that is new."""
        message = (job,) if work is self._work else (job, work)
        data = ForkingPickler.dumps(message)
        self._work = work
        with suppress(ConnectionError):  # it has died: `receive` tells
            self.connection.send_bytes(data)

    def receive(self, number: int) -> Any:  # noqa: ANN401 - whatever `work` returns
        """The answer to job `number`, or a `JobFailure`."""
        try:
            return self.connection.recv()
        except (EOFError, ConnectionError):
            self._process.join()
            status = self._process.exitcode
            raise WorkerDied(number, f"a worker process ended with status {status}") from None

    def end(self) -> None:
        """End the process, whatever it is at."""
        self.connection.close()
        self._process.terminate()
        self._process.join()


def _serve(connection: Connection) -> None:
    """A worker process: answers each job until the connection ends, as it does with its parent."""
    # Ctrl-C reaches every process of the terminal; the parent ends the workers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    work: Callable[[Any], object] | None = None
    with suppress(EOFError, ConnectionError):
        while True:
            job, *changed = connection.recv()
            (work,) = changed or (work,)
            assert work is not None
            connection.send_bytes(_pickled(_answer(work, job)))


def _answer(work: Callable[[Job], Answer], job: Job) -> Answer | JobFailure:
    try:
        return work(job)
    except Exception as error:
        return JobFailure(error)


def _pickled(answer: object) -> memoryview:
    """The answer as bytes; if it has none, that is what failed."""
    try:
        return ForkingPickler.dumps(answer)
    except Exception as error:
        return ForkingPickler.dumps(JobFailure(error))
