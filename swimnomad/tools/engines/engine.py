"""What every engine does, and how a job fails.

Jobs owe nothing to each other, so their answers depend on neither the engine nor the number of its
workers. Only the order in which they arrive does.
"""

from __future__ import annotations

import pickle
import traceback
from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from typing import Protocol, TypeVar

from swimnomad.errors import OperationError, SwimnomadError

Job = TypeVar("Job")
Answer = TypeVar("Answer")


class Engine(Protocol):
    """Runs jobs, several at a time.

    Attributes:
        workers: How many jobs run at one time.
        shares_files: Whether jobs can write to files of this machine.
    """

    workers: int
    shares_files: bool

    def run(
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Do `work` for each job; yield the job's number, from 0, and the answer once it is there.

        Jobs are taken from `jobs` lazily, so it may be endless. A local engine takes one only when
        a worker is free and the caller has seen the answers so far; a Dask cluster reads several
        seconds of work ahead. Closing the generator stops the running jobs.

        Args:
            work: A function of a module, or a `functools.partial` of one.
            jobs: Values that can be pickled, as the answers must be.

        Raises:
            SwimnomadError: As raised by `work`.
            JobCrashed: If `work` raised anything else.
            WorkerDied: If the process that did a job ended.
        """
        ...


def in_order(answers: Generator[tuple[int, Answer]]) -> Generator[Answer]:
    """The answers of an engine in the order of the jobs; closes `answers` at the end."""
    early: dict[int, Answer] = {}
    wanted = 0
    with closing(answers):
        for number, answer in answers:
            early[number] = answer
            while wanted in early:
                yield early.pop(wanted)
                wanted += 1


class JobCrashed(Exception):
    """A job was stopped by a mistake of ours. `number` is the job's, the text a traceback."""

    def __init__(self, number: int, text: str) -> None:
        super().__init__(text)
        self.number = number


class WorkerDied(OperationError):
    """The process that did job `number` ended, for instance for want of memory."""

    def __init__(self, number: int, text: str) -> None:
        super().__init__(text, may_have_happened=True)
        self.number = number


class JobFailure:
    """What a worker sends in place of an answer."""

    def __init__(self, error: Exception) -> None:
        self.error = _portable(error) if isinstance(error, SwimnomadError) else None
        self.text = "".join(traceback.format_exception(error))

    def reraise(self, number: int) -> None:
        """Raise in the caller's process what stopped job `number`."""
        if self.error is not None:
            raise self.error
        raise JobCrashed(number, self.text)


def _portable(error: SwimnomadError) -> SwimnomadError:
    """The error itself if `pickle` can carry it, else its text."""
    try:
        copy: object = pickle.loads(pickle.dumps(error))
    except Exception:  # whatever its class does when it is copied
        copy = None
    if type(copy) is type(error):
        return error
    return OperationError(str(error), may_have_happened=False)
