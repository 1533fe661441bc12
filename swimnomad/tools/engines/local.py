"""Engines that run jobs locally, in worker processes or serially in the current process.

The standard library's pools are not used because Ctrl-C must stop a long job immediately.
"""

import signal
from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from multiprocessing import get_context
from multiprocessing.connection import Connection, wait
from multiprocessing.reduction import ForkingPickler
from typing import Any

from swimnomad.base.children import safe_path
from swimnomad.tools.engines.engine import JobFailure, WorkerDied


class SerialEngine:
    """An `Engine` that runs jobs one at a time in the calling process."""

    workers = 1
    shares_files = True

    def run[Job, Answer](
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Call `work` on each job; see `Engine.run`."""
        for number, job in enumerate(jobs):
            answer = _answer(work, job)
            if isinstance(answer, JobFailure):
                answer.reraise(number)
            else:
                yield number, answer


class LocalEngine:
    """An `Engine` that runs jobs in worker processes, which are reused until it is closed."""

    shares_files = True

    def __init__(self, workers: int) -> None:
        self.workers = workers
        self._idle: list[_Worker] = []

    def run[Job, Answer](
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Call `work` on each job; see `Engine.run`."""
        numbered = enumerate(jobs)
        # On Windows, pipes are not instances of `Connection`.
        busy: dict[Any, tuple[_Worker, int]] = {}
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
                # Yield one result at a time: the caller may need it to create the next job.
                connection = ready.pop()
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
        """Stop all worker processes."""
        while self._idle:
            self._idle.pop().end()


class _Worker:
    """A worker process that runs one job at a time."""

    def __init__(self) -> None:
        # Do not fork: the child would inherit locks held by the caller's other threads.
        context = get_context("spawn")
        self.connection, theirs = context.Pipe()
        self._process = context.Process(target=_serve, args=(theirs,), daemon=True)
        with safe_path():
            self._process.start()
        theirs.close()
        self._work: object = None

    def begin(self, work: Callable[[Any], object], job: object) -> None:
        """Send a job to the worker, along with the work function if that has changed."""
        message = (job,) if work is self._work else (job, work)
        data = ForkingPickler.dumps(message)
        self._work = work
        with suppress(ConnectionError):  # the worker died; `receive` reports it
            self.connection.send_bytes(data)

    def receive(self, number: int) -> Any:  # noqa: ANN401 - whatever `work` returns
        """Return the result of job `number`, or a `JobFailure`."""
        try:
            return self.connection.recv()
        except EOFError, ConnectionError:
            self._process.join()
            status = self._process.exitcode
            raise WorkerDied(number, f"a worker process exited with status {status}") from None

    def end(self) -> None:
        """Stop the process, even if it is running a job."""
        self.connection.close()
        self._process.terminate()
        self._process.join()


def _serve(connection: Connection) -> None:
    """Run jobs in a worker process until the parent closes the connection or exits."""
    # Ctrl-C goes to the whole process group; leave it to the parent to stop the workers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    work: Callable[[Any], object] | None = None
    with suppress(EOFError, ConnectionError):
        while True:
            job, *changed = connection.recv()
            (work,) = changed or (work,)
            assert work is not None
            connection.send_bytes(_pickled(_answer(work, job)))


def _answer[Job, Answer](work: Callable[[Job], Answer], job: Job) -> Answer | JobFailure:
    try:
        return work(job)
    except Exception as error:
        return JobFailure(error)


def _pickled(answer: object) -> memoryview:
    """Pickle a result, or a `JobFailure` if the result is not picklable."""
    try:
        return ForkingPickler.dumps(answer)
    except Exception as error:
        return ForkingPickler.dumps(JobFailure(error))
