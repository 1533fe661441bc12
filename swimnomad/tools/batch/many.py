"""Run many scenarios and seeds in parallel on an engine.

Runs are independent, so their results depend on neither the engine nor the execution order.
"""

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec.structs import replace

from swimnomad.base.output_kinds import SIMULATED_JOURNAL, SIMULATED_RECORD, OutputKind
from swimnomad.base.outputs import write_output
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, error_text
from swimnomad.protocol.cluster_events import RunObserver, ignore
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.isolation import isolated
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.engines.engine import Engine


class Job(Value, frozen=True):
    """One run on `sim` or `model`: the scenario, the seed and the files to write.

    The caller must check that the scenario's `app` is allowed to run.

    Attributes:
        recorder: Factory for the observer that writes to `record_path`. It is called in the worker,
            so it must be a module-level class or function.
    """

    scenario: Scenario
    seed: int
    options: RunOptions = NO_JOURNAL
    record_path: Path | None = None
    recorder: Callable[[Path], RunObserver] | None = None


def run_jobs(
    engine: Engine, jobs: Iterable[Job], on_unwritten: Callable[[str], None] | None = None
) -> Generator[tuple[int, Result]]:
    """Run jobs, yielding each one's index and result once its files have been written.

    Args:
        engine: Executes the jobs.
        jobs: The jobs to run.
        on_unwritten: Called with a message for each journal or record that could not be written.
            If None, an error is raised instead.

    Raises:
        JobCrashed: If a run hit an internal error.
        SwimnomadError: If a cluster failed to start, a write failed, or a worker died.
    """
    under_way: dict[int, Job] = {}

    def noted() -> Iterator[Job]:
        for number, job in enumerate(jobs):
            under_way[number] = job
            yield job

    run = run_job if engine.shares_files else _run_elsewhere
    with closing(engine.run(run, noted())) as answers:
        for number, answer in answers:
            job = under_way.pop(number)
            for message in (
                *answer.unwritten,
                *_write(job.options.journal_path, SIMULATED_JOURNAL, answer.journal),
                *_write(job.record_path, SIMULATED_RECORD, answer.record),
            ):
                if on_unwritten is None:
                    raise OperationError(message, may_have_happened=False)
                on_unwritten(message)
            yield number, answer.result


class Answer(Value, frozen=True):
    """A job's result, its write errors, and any files returned by a remote worker."""

    result: Result
    unwritten: tuple[str, ...]
    journal: bytes | None = None
    record: bytes | None = None


def run_job(job: Job) -> Answer:
    """Run one job on this machine. An `app` leaves no state behind for the next job."""
    return isolated(job.scenario.cluster, partial(_run_here, job), preloads=True)


def _run_here(job: Job) -> Answer:
    watched_by: RunObserver = ignore
    if job.recorder is not None and job.record_path is not None:
        watched_by = job.recorder(job.record_path)
    unwritten: list[str] = []
    options = replace(
        job.options, watched_by=watched_by, on_unwritten=unwritten.append, allow_commands=True
    )
    result = run_scenario(job.scenario, job.seed, options)
    return Answer(result, tuple(unwritten))


def _run_elsewhere(job: Job) -> Answer:
    """Run a job on a worker without a shared file system, and return its output files."""
    if job.options.journal_path is None and job.record_path is None:
        return run_job(job)
    with TemporaryDirectory(prefix="swimnomad-") as folder:
        journal = job.options.journal_path and Path(folder, "journal")
        record = job.record_path and Path(folder, "record")
        options = replace(job.options, journal_path=journal)
        answer = run_job(replace(job, options=options, record_path=record))
        return replace(answer, journal=_read(journal), record=_read(record))


def _read(path: Path | None) -> bytes | None:
    return path.read_bytes() if path is not None and path.exists() else None


def _write(path: Path | None, kind: OutputKind, data: bytes | None) -> list[str]:
    """Write a file from a remote worker; return the error message if that fails."""
    if path is None or data is None:
        return []
    try:
        write_output(path, kind, data)
    except OSError as error:
        return [f"{path} cannot be written: {error_text(error)}"]
    return []
