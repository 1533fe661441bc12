"""The engine interface and the errors that a job can raise.

Jobs are independent, so the engine and its number of workers affect only the order in which results
arrive, never the results themselves.
"""

import pickle
import traceback
from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from typing import Protocol

from swimnomad.errors import OperationError, SwimnomadError


class Engine(Protocol):
    """An executor that runs jobs in parallel.

    Attributes:
        workers: Number of jobs that can run concurrently.
        shares_files: Whether jobs can write to the local file system.
    """

    workers: int
    shares_files: bool

    def run[Job, Answer](
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Call `work` on each job, yielding its zero-based index and result as it completes.

        `jobs` is consumed lazily and may be infinite. A local engine takes the next job only when a
        worker is free and the caller has received all results so far; a Dask engine reads several
        seconds of work ahead. Closing the generator stops the running jobs.

        Args:
            work: A module-level function, or a `functools.partial` of one.
            jobs: The arguments for `work`. Jobs and results must be picklable.

        Raises:
            SwimnomadError: As raised by `work`.
            JobCrashed: If `work` raised anything else.
            WorkerDied: If a worker process died while running a job.
        """
        ...


def in_order[Answer](answers: Generator[tuple[int, Answer]]) -> Generator[Answer]:
    """Yield an engine's results in job order, and close `answers` afterwards."""
    early: dict[int, Answer] = {}
    wanted = 0
    with closing(answers):
        for number, answer in answers:
            early[number] = answer
            while wanted in early:
                yield early.pop(wanted)
                wanted += 1


class JobCrashed(Exception):
    """A job hit an internal error. `number` is the job's index and the message is a traceback."""

    def __init__(self, number: int, text: str) -> None:
        super().__init__(text)
        self.number = number


class WorkerDied(OperationError):
    """The process running job `number` died, for example because it ran out of memory."""

    def __init__(self, number: int, text: str) -> None:
        super().__init__(text, may_have_happened=True)
        self.number = number


class JobFailure:
    """The error that a worker sends in place of a result."""

    def __init__(self, error: Exception) -> None:
        self.error = _portable(error) if isinstance(error, SwimnomadError) else None
        self.text = "".join(traceback.format_exception(error))

    def reraise(self, number: int) -> None:
        """Re-raise the error from job `number` in the calling process."""
        if self.error is not None:
            raise self.error
        raise JobCrashed(number, self.text)


def _portable(error: SwimnomadError) -> SwimnomadError:
    """Return the error if it is picklable, otherwise a generic error with the same message."""
    try:
        copy: object = pickle.loads(pickle.dumps(error))
    except Exception:  # unpickling runs the exception's constructor, which may raise anything
        copy = None
    if type(copy) is type(error):
        return error
    return OperationError(str(error), may_have_happened=False)
