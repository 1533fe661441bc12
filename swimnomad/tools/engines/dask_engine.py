"""An engine that runs jobs on a Dask cluster.

A piece of work is one job, or several short ones. Pieces queue on the scheduler, because an
adaptive cluster sizes itself by that backlog.

When a worker dies, Dask retries its pieces on other workers, up to four times. A piece that fails
all four may merely have shared a worker with the faulty one. Its jobs are therefore retried one by
one with nothing else running, and the job that still kills its workers is reported.

Short jobs travel in batches of half a second, because a task costs 20 ms. Workers verify a digest
of the simulator's code.
"""

import math
import pickle
import time
import uuid
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import CancelledError
from contextlib import suppress
from itertools import islice
from operator import length_hint
from queue import Empty, SimpleQueue
from typing import Any

lazy from dask.typing import Key
lazy from distributed import Client, Future, KilledWorker

from swimnomad.base.prose import plural
from swimnomad.errors import OperationError, UsageError
from swimnomad.tools.engines.dask_connection import WORKERS_TIMEOUT, Notify, no_workers
from swimnomad.tools.engines.dask_worker import Piece, PieceDone, do_piece, program_code, stop_run
from swimnomad.tools.engines.engine import JobFailure, WorkerDied

CHECK_INTERVAL = 2.0
"""Seconds between checks of the worker count."""
PIECE_SECONDS = 0.5
"""Target duration of a batch of short jobs in seconds, well above the 20 ms overhead per batch."""
PIECE_JOBS_MAX = 256
BACKLOG_SECONDS = 10.0
"""Target backlog per worker thread. An adaptive cluster asks for one thread per
`distributed.adaptive.target-duration` (5 s) of backlog, so it doubles while jobs remain."""
BACKLOG_PIECES_MIN = 2
"""Minimum pieces per thread: Dask never asks for more threads than it has tasks."""

Numbered = list[tuple[int, Any]]
"""A list of jobs with their indexes."""


class DaskEngine:
    """An `Engine` that runs jobs on a Dask cluster."""

    shares_files = False

    def __init__(self, client: Client, address: str, notify: Notify) -> None:
        self._client = client
        self._address = address
        self._notify = notify
        self._looked = time.monotonic()
        self._missing_since: float | None = None
        self.workers = self._threads = 1
        self._count()

    def run[Job, Answer](
        self, work: Callable[[Job], Answer], jobs: Iterable[Job]
    ) -> Generator[tuple[int, Answer]]:
        """Call `work` on each job; see `Engine.run`."""
        run = _Run(self._client, work, jobs)
        try:
            while run.hand_out(self.workers, self._threads):
                future = self._next(run.ended)
                try:
                    yield from run.take(future)
                except CancelledError:
                    raise self._lost() from None
        finally:
            run.stop()

    def _next(self, ended: SimpleQueue[Future]) -> Future:
        """Wait for the next piece to finish, checking periodically that workers remain."""
        while True:
            if time.monotonic() > self._looked + CHECK_INTERVAL:
                self._look()
            with suppress(Empty):
                return ended.get(timeout=CHECK_INTERVAL)

    def _look(self) -> None:
        """Refresh the worker count, which changes as workers die or join."""
        count = self._count()
        self._looked = now = time.monotonic()
        if count:
            self._missing_since = None
        elif self._missing_since is None:
            self._missing_since = now
            text = f"the Dask cluster at {self._address} lost all its workers; waiting for new ones"
            self._notify(text)
        elif now > self._missing_since + WORKERS_TIMEOUT:
            raise no_workers(self._address)

    def _count(self) -> int:
        """Return the number of workers, and update the cluster's size unless there are none."""
        try:
            threads = self._client.nthreads()
        except Exception:  # a broken connection raises many different exceptions
            raise self._lost() from None
        if threads:
            self.workers, self._threads = len(threads), sum(threads.values())
        return len(threads)

    def _lost(self) -> OperationError:
        text = f"the connection to the Dask scheduler at {self._address} was lost"
        return OperationError(text, may_have_happened=True)


class _Run:
    """The scheduling state of one call to `DaskEngine.run`."""

    def __init__(
        self, client: Client, work: Callable[[Any], object], jobs: Iterable[object]
    ) -> None:
        self.ended: SimpleQueue[Future] = SimpleQueue()
        """Pieces that have finished, failed or been cancelled."""
        self._client = client
        self._work = work
        self._id = uuid.uuid4().hex
        self._jobs = iter(jobs)
        self._taken = 0
        self._size = 1
        """Number of jobs per piece."""
        self._backlog = BACKLOG_PIECES_MIN
        """Target number of pending pieces per worker thread."""
        self._submitted = 0
        self._pending: dict[Key, tuple[Future, Numbered]] = {}
        """Submitted pieces, by the key of their future."""
        self._suspects: deque[Numbered] = deque()
        """Jobs suspected of crashing workers, one per piece."""
        self._alone: Key | None = None
        """The key of the suspect piece that was submitted last."""

    def hand_out(self, workers: int, threads: int) -> bool:
        """Refill the backlog; return whether any piece is still pending."""
        if self._suspects or self._alone in self._pending:
            if not self._pending:
                self._alone = self._submit(self._suspects.popleft())
            return True
        while len(self._pending) < threads * self._backlog and (piece := self._next_piece(workers)):
            self._submit(piece)
        return bool(self._pending)

    def _submit(self, piece: Numbered) -> Key:
        data = pickle.dumps(Piece(self._work, [job for _, job in piece]))
        self._submitted += 1
        # Keys with the same first element form a task group. The scheduler holds back the tasks of
        # a large group until a worker is free, so workers that join later get their part.
        key = f"swimnomad-{self._id}", self._submitted
        future = self._client.submit(do_piece, self._id, program_code(), data, key=key, pure=False)
        self._pending[key] = future, piece
        future.add_done_callback(self.ended.put)
        return key

    def _next_piece(self, workers: int) -> Numbered:
        left = length_hint(self._jobs)  # 0 if unknown
        share = -(-left // workers) or self._size  # spread the last few jobs over all workers
        piece = list(enumerate(islice(self._jobs, min(self._size, share)), self._taken))
        self._taken += len(piece)
        return piece

    def take(self, future: Future) -> Iterator[tuple[int, Any]]:
        """Yield the index and result of each job in a finished piece."""
        _, piece = self._pending[future.key]
        try:
            done: PieceDone = pickle.loads(future.result(timeout=WORKERS_TIMEOUT))
        except TimeoutError:  # the worker died with the results; the others are busy or gone
            future.add_done_callback(self.ended.put)
            return
        except KilledWorker as error:
            del self._pending[future.key]
            if future.key != self._alone:
                self._suspects.extend([one] for one in piece)
                return
            deaths = error.allowed_failures + 1
            text = f"a job crashed {plural(deaths, 'worker')} in a row"
            raise WorkerDied(piece[0][0], text) from None
        except Exception as error:
            # The scheduler reports a missing module or function with a different exception.
            cause = error.__cause__ or error
            if not isinstance(cause, (ImportError, AttributeError)):
                raise
            text = f"the Dask cluster runs a different swimnomad version than this machine: {cause}"
            raise UsageError(text) from None
        del self._pending[future.key]
        if done.program != program_code():
            text = f"a Dask worker has swimnomad {done.program}, but this machine has"
            raise UsageError(f"{text} {program_code()}; versions must match")
        for (number, _), data in zip(piece, done.answers, strict=False):
            answer = pickle.loads(data)
            if isinstance(answer, JobFailure):
                answer.reraise(number)
            yield number, answer
        fitting = PIECE_SECONDS * len(piece) / max(done.seconds, 1e-6)
        self._size = max(1, min(int(fitting), 2 * self._size, PIECE_JOBS_MAX))
        seconds = max(done.seconds, PIECE_SECONDS / 2)
        self._backlog = max(BACKLOG_PIECES_MIN, math.ceil(BACKLOG_SECONDS / seconds))

    def stop(self) -> None:
        """Cancel all pending and running pieces."""
        if self._pending:
            with suppress(Exception):  # the cluster may be gone
                futures = [future for future, _ in self._pending.values()]
                self._client.cancel(futures, force=True)
                self._client.run(stop_run, self._id, wait=False)
