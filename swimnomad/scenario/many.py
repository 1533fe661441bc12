"""Many runs at once: jobs for an engine, each a scenario with a seed.

A run owes nothing to others, so results depend on neither the engine nor their order.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from swimnomad.engines.engine import Engine
from swimnomad.errors import OperationError, error_text
from swimnomad.names import Value
from swimnomad.scenario.model import Scenario
from swimnomad.scenario.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.watching import NOBODY, RunObserver


class Job(Value, frozen=True):
    """One run on `sim` or `model`: what, with which seed, and what is kept of it.

    Without `has_journal` it is not hashed either, which takes a quarter of the time.
    `recorder`: makes the observer that writes to `record_path`. It is called where the run takes
    place, so it must be a class or a function of a module.
    """

    scenario: Scenario
    seed: int
    journal_path: Path | None = None
    has_journal: bool = True
    record_path: Path | None = None
    recorder: Callable[[Path], RunObserver] | None = None
    on: str = "sim"


def run_jobs(engine: Engine, jobs: Iterable[Job]) -> Generator[tuple[int, Result]]:
    """Run jobs; yield the number of each and its result as soon as it is there.

    By then its files are in its folder, wherever the run took place.

    Raises:
        JobCrashed: If a run was stopped by a mistake of ours.
        SwimnomadError: If a cluster could not be started, a file not written, or a worker died.
    """
    if engine.shares_files:
        yield from engine.run(run_job, jobs)
        return
    under_way: dict[int, Job] = {}

    def noted() -> Iterator[Job]:
        for number, job in enumerate(jobs):
            under_way[number] = job
            yield job

    with closing(engine.run(_run_elsewhere, noted())) as answers:
        for number, (result, journal, record) in answers:
            job = under_way.pop(number)
            _write(job.journal_path, journal)
            _write(job.record_path, record)
            yield number, result


def run_job(job: Job) -> Result:
    """Carry out one job."""
    watched_by = NOBODY
    if job.recorder is not None and job.record_path is not None:
        watched_by = job.recorder(job.record_path)
    return run_scenario(
        job.scenario,
        job.seed,
        on=job.on,
        journal_path=job.journal_path,
        has_journal=job.has_journal,
        watched_by=watched_by,
    )


def _run_elsewhere(job: Job) -> tuple[Result, bytes, bytes]:
    """Carry out a job on another machine than the caller's; return its journal and record, too."""
    if job.journal_path is None and job.record_path is None:
        return run_job(job), b"", b""
    with TemporaryDirectory(prefix="swimnomad-") as folder:
        journal = job.journal_path and Path(folder, "journal")
        record = job.record_path and Path(folder, "record")
        here = msgspec.structs.replace(job, journal_path=journal, record_path=record)
        return run_job(here), _read(journal), _read(record)


def _read(path: Path | None) -> bytes:
    return b"" if path is None else path.read_bytes()


def _write(path: Path | None, data: bytes) -> None:
    if path is None:
        return
    try:
        path.write_bytes(data)
    except OSError as error:
        text = f"{path} cannot be written: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
