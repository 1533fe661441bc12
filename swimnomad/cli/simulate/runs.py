"""Executes the runs of `run` and `demo`, and writes their outputs."""

from __future__ import annotations

import shlex
from collections.abc import Generator, Sequence
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.base.inputs import check_outputs, files_read
from swimnomad.cli.common.attaching import (
    described,
    echo_cluster,
    echo_notes,
)
from swimnomad.cli.common.failures import OPERATION_FAILED, STDOUT, Unwritten, write_json
from swimnomad.cli.simulate.engine_options import opened_engine
from swimnomad.cli.simulate.hash_seed import fix_hash_seed
from swimnomad.cli.simulate.program_options import ProgramChoice
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME, recorded, write_page_in
from swimnomad.cli.simulate.report_directory import (
    AGENTS,
    INDEX,
    JOURNAL,
    RESULT,
    RUN_FILES,
    TEXT,
    clear_report,
    journals_in,
)
from swimnomad.cli.simulate.run_options import (
    echo_model_limits,
)
from swimnomad.cli.simulate.scenario_file import ScenarioFile
from swimnomad.errors import DISK_FULL, UsageError, error_text

if TYPE_CHECKING:
    from swimnomad.cli.simulate.run_many import Case
    from swimnomad.cli.simulate.run_reports import RunReports
    from swimnomad.clusters.cluster import RunningCluster
    from swimnomad.protocol.cluster_events import RunObserver
    from swimnomad.scenario.backends.sim.node_logs import NodeLogs
    from swimnomad.scenario.files.like import Likeness
    from swimnomad.scenario.run import RunOptions
    from swimnomad.scenario.runtime.kinds import Scenario
    from swimnomad.scenario.runtime.observer import OnProgress
    from swimnomad.scenario.runtime.result import Result
    from swimnomad.tools.batch.many import Job
    from swimnomad.tools.engines import Engine
    from swimnomad.tools.sweep.grid import Setting

LARGE_JOURNAL_BYTES = 1_000_000
"""Total journal size above which `--report` prints a notice."""


@dataclass
class Runs:
    """One or more runs and their requested outputs."""

    files: Sequence[ScenarioFile]
    backend: str
    json_path: Path | None = None
    journal: Path | None = None
    report: Path | None = None
    narrate: bool = False
    cluster: str | None = None
    base: str | None = None
    """The first address of the demo's agents; None for any other run."""
    verbose: bool = False
    logs: Path | None = None
    programs: ProgramChoice = field(default_factory=ProgramChoice)
    skip_idle: bool = False
    checks_repeatable: bool = False
    settings: Sequence[Setting] = ()
    running: RunningCluster | None = None
    """The running cluster that `--attach` selects."""
    like: Likeness | None = None
    has_journals: bool = True
    """Whether to save journals in the report directory."""
    reports: RunReports | None = field(default=None, init=False)
    """The report directory, if there are several runs."""

    def __post_init__(self) -> None:
        """Load every scenario up front, so that an invalid file is reported before any run."""
        from msgspec.structs import replace

        from swimnomad.scenario.run import check_machine
        from swimnomad.scenario.spec.capabilities import capabilities

        found = described(self.running)
        with files_read(*(file.path for file in self.files)) as self._inputs:
            self.scenarios = {
                file: self.programs.load(file.path, self.backend, found, self.settings, self.like)
                for file in self.files
            }
        fix_hash_seed(self.scenarios.values(), self._inputs)
        check_outputs(self._inputs, {"--json": self.json_path, "--journal": self.journal})
        for file, scenario in self.scenarios.items() if self.skip_idle else ():
            self.scenarios[file] = replace(scenario, skip_idle=True)
        self._capabilities = capabilities(self.backend)
        if not self._capabilities.is_simulated and self.base is None:  # The demo says so itself.
            for scenario in self.scenarios.values():
                check_machine(self.backend, scenario)
            echo_cluster(self.backend, found)
        self.is_quiet = self.json_path == STDOUT
        self._unwritten = Unwritten()
        self._journal_bytes = 0
        self._needs_hash = any((self.verbose, self.json_path, self.journal, self.report))
        """Whether the journal's hash is shown or stored. Computing it slows a run down."""

    def run_one(self, seed: int) -> int:
        """Run one scenario with one seed and return the exit status."""
        from swimnomad.cli.common.output import console
        from swimnomad.cli.common.progress import run_progress
        from swimnomad.scenario.results.terminal import print_report
        from swimnomad.scenario.skipping import skipping_hint

        ((file, scenario),) = self.scenarios.items()
        if self.backend == "sim" and (hint := skipping_hint(scenario)):
            click.echo(hint, err=True)
        if self.report is not None:
            clear_report(self.report, self._inputs, RUN_FILES)
        directory = self._directory(self.report)
        if self.cluster is not None:
            result = self._run_on_cluster(scenario, seed, directory)
        elif self.backend == "sim" or self.narrate:  # A sim run is too short for a progress bar.
            result = self._run(file, scenario, seed, directory)
        else:
            with run_progress(1) as progress:
                result = self._run(file, scenario, seed, directory, progress.set_status)
        if not self.is_quiet:
            if self.narrate:
                click.echo()
            print_report(result, console(), verbose=self.verbose)
        if directory is not None:
            self._save(directory, result)
            if (directory / PAGE_NAME).exists():
                self._print_paths("report", directory / PAGE_NAME)
        self._write_json(result.to_json())
        self._unwritten.raise_any()
        return 0 if result.passed else OPERATION_FAILED

    def run_many(self, seeds: range, processes: int | None) -> int:
        """Run every scenario with every seed and return the exit status."""
        import msgspec

        from swimnomad.cli.simulate.run_many import Case, ManyRuns
        from swimnomad.tools.batch.forecast import Forecast, run_cost, speed_hints
        from swimnomad.tools.engines import core_count

        echo_notes(max(self.scenarios.values(), key=lambda scenario: len(scenario.notes)))
        if self.backend == "sim":
            echo_model_limits(self.scenarios.values())
            for hint in speed_hints(list(self.scenarios.values()), len(seeds)):
                click.echo(hint, err=True)
        cases = [Case(file, scenario, seeds) for file, scenario in self.scenarios.items()]
        if self.report is not None:
            from swimnomad.cli.simulate.run_reports import RunReports

            stems = [file.stem for file in self.files] if len(cases) > 1 else []
            clear_report(self.report, self._inputs, [INDEX], stems)
            self.reports = RunReports(
                self.report, self.backend, cases, self._repeat, self._unwritten
            )
        many = ManyRuns(cases, self._repeat, self._keep, is_quiet=self.is_quiet)
        total = len(cases) * len(seeds)
        if self.cluster is None:
            processes = min(processes or core_count(), total)
        engine: AbstractContextManager[Engine | None] = nullcontext()
        if self._capabilities.is_simulated:
            engine = opened_engine(processes, self.cluster)
        with engine as opened:

            def start(on_progress: OnProgress) -> Generator[tuple[int, int, Result]]:
                if opened is not None:
                    return self._spread(opened, cases)
                return self._in_turn(cases, on_progress)

            costs = [run_cost(case.scenario, self.backend) for case in cases]
            forecast = Forecast(costs, [len(seeds)] * len(cases), opened.workers if opened else 1)
            try:
                status = many.run(start, forecast)
            finally:
                if self.json_path is not None:
                    self._write_json(msgspec.json.encode(many.results()))
                self._write_index()
        self._unwritten.raise_any()
        return status

    def _in_turn(
        self, cases: Sequence[Case], on_progress: OnProgress
    ) -> Generator[tuple[int, int, Result]]:
        for number, case in enumerate(cases):
            for seed in case.seeds:
                directory = self._directory_of(case.file, seed)
                result = self._run(case.file, case.scenario, seed, directory, on_progress)
                yield number, seed, result

    def _spread(self, engine: Engine, cases: Sequence[Case]) -> Generator[tuple[int, int, Result]]:
        from swimnomad.tools.batch.many import run_jobs
        from swimnomad.tools.engines import JobCrashed, WorkerDied

        seeds = cases[0].seeds  # All cases use the same seeds.

        def place(job: int) -> tuple[int, int]:
            number, rest = divmod(job, len(seeds))
            return number, seeds[rest]

        def make(job: int) -> Job:
            number, seed = place(job)
            return self._job(
                cases[number].scenario, seed, self._directory_of(cases[number].file, seed)
            )

        jobs = map(make, range(len(cases) * len(seeds)))
        try:
            with closing(run_jobs(engine, jobs, self._unwritten.add)) as results:
                for job, result in results:
                    yield *place(job), result
        except (JobCrashed, WorkerDied) as error:
            number, seed = place(error.number)
            why = "internal error" if isinstance(error, JobCrashed) else "a worker died"
            self._report_bug(cases[number].file, seed, why)
            raise

    def _run_on_cluster(self, scenario: Scenario, seed: int, directory: Path | None) -> Result:
        """Execute a single run on the Dask cluster."""
        from swimnomad.cli.common.progress import run_progress
        from swimnomad.tools.batch.many import run_jobs

        with opened_engine(None, self.cluster) as engine, run_progress(1):
            jobs = [self._job(scenario, seed, directory)]
            ((_, result),) = run_jobs(engine, jobs, self._unwritten.add)
        if directory is not None:
            # UsageError: the record could not be written, which is already noted.
            with suppress(UsageError), self._unwritten.deferred(directory / PAGE_NAME):
                write_page_in(directory)
        return result

    def _job(self, scenario: Scenario, seed: int, directory: Path | None) -> Job:
        """Return the engine job for one run."""
        from swimnomad.tools.batch.many import Job
        from swimnomad.tools.report.recorder import Recorder

        record = None if directory is None else directory / RECORD_NAME
        return Job(scenario, seed, self._options(directory), record, Recorder)

    def _options(self, directory: Path | None) -> RunOptions:
        from swimnomad.scenario.run import RunOptions

        return RunOptions(
            on=self.backend,
            running=self.running,
            allow_commands=True,  # Checked when the scenario was loaded.
            keep_in=directory and directory / AGENTS,
            base=self.base,
            has_journal=self._needs_hash,
            journal_path=self._journal_in(directory),
            checks_repeatable=self.checks_repeatable,
        )

    def _run(
        self,
        file: ScenarioFile,
        scenario: Scenario,
        seed: int,
        directory: Path | None,
        on_progress: OnProgress | None = None,
    ) -> Result:
        from msgspec.structs import replace

        from swimnomad.protocol.cluster_events import fan_out, ignore
        from swimnomad.scenario.run import run_scenario

        observers: list[RunObserver] = []
        if self.narrate:
            from swimnomad.cli.common.output import console
            from swimnomad.cli.simulate.narrator import DemoNarrator, Narrator

            observers.append((DemoNarrator if self.base else Narrator)(console()))
        recording: AbstractContextManager[RunObserver | None] = nullcontext()
        if directory is not None:
            recording = recorded(directory, self._unwritten)
        guard: AbstractContextManager[None] = nullcontext()
        if not self._capabilities.is_simulated:  # Stop real agents on SIGTERM too.
            from swimnomad.cli.common.interrupts import endings_as_interrupts

            guard = endings_as_interrupts()
        try:
            with guard, recording as recorder, self._node_logs() as logs:
                if recorder is not None:
                    observers.append(recorder)
                options = replace(
                    self._options(directory),
                    watched_by=fan_out(observers),
                    on_progress=on_progress or ignore,
                    on_unwritten=self._unwritten.add,
                    logs=logs,
                )
                return run_scenario(scenario, seed, options)
        except AssertionError:
            self._report_bug(file, seed)
            raise

    def _node_logs(self) -> AbstractContextManager[NodeLogs | None]:
        if self.logs is None:
            return nullcontext()
        from swimnomad.scenario.backends.sim.log_files import logs_in

        return logs_in(self.logs, self._unwritten.add)

    def _report_bug(self, file: ScenarioFile, seed: int, why: str = "internal error") -> None:
        # The traceback follows, but it lacks the seed needed to reproduce the bug.
        again = self._repeat(file, seed)
        click.echo(f"swimnomad run: {why}; repeat: {again}", err=True)

    def _journal_in(self, directory: Path | None) -> Path | None:
        if self.journal is not None or directory is None or not self._capabilities.has_journal:
            return self.journal
        return directory / JOURNAL if self.has_journals else None

    def _keep(self, case: Case, result: Result) -> None:
        if self.reports is not None:
            self._save(self.reports.directory_of(case.file, result.seed), result)
            self.reports.add(case, result)

    def _save(self, directory: Path, result: Result) -> None:
        """Write a finished run's report files and remove unwanted journals."""
        with self._unwritten.deferred(directory):
            for journal in journals_in(directory):
                if self.has_journals:
                    self._journal_bytes += journal.stat().st_size
                elif journal.parent.name == AGENTS:
                    journal.unlink()
            _write_report(directory, result)

    def _write_json(self, data: bytes) -> None:
        if self.json_path == STDOUT:
            write_json(data, STDOUT)
        elif self.json_path is not None:
            with self._unwritten.deferred(self.json_path):
                write_json(data, self.json_path)

    def _directory_of(self, file: ScenarioFile, seed: int) -> Path | None:
        """Create and return the report directory for one of several runs."""
        reports = self.reports
        return None if reports is None else self._directory(reports.directory_of(file, seed))

    def _directory(self, directory: Path | None) -> Path | None:
        """Create the directory of a run; return None if there is none or the disk is full."""
        if directory is None:
            return None
        try:
            directory.mkdir(parents=True, exist_ok=True)
            (directory / RECORD_NAME).touch()  # A run fails if it cannot create its record.
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise click.UsageError(f"--report: {directory}: {error_text(error)}") from None
            self._unwritten.add(f"{directory} cannot be written: {error_text(error)}")
            return None
        return directory

    def _write_index(self) -> None:
        index = None
        if self.reports is not None:
            with self._unwritten.deferred(self.reports.directory):
                index = self.reports.write_index()
        if index is not None:
            self._print_paths("overview", index)

    def _print_paths(self, label: str, page: Path) -> None:
        """Print the report's path to standard error, so that `--json -` stays parseable."""
        from rich.filesize import decimal

        click.echo(f"{label}: {page}", err=True)
        if self._journal_bytes >= LARGE_JOURNAL_BYTES:
            size = decimal(self._journal_bytes, precision=0)
            click.echo(f"journal size: {size} (omit with --no-journal)", err=True)

    def _repeat(self, file: ScenarioFile, seed: int) -> str:
        """Return the command that reproduces a run."""
        where = ["--attach", self.running.place.target] if self.running else ["--on", self.backend]
        words = ["swimnomad", "run", file.word, *where, *self.programs.arguments]
        if self.running and self.running.selected:
            words += ["--datacenter", self.running.selected]
        words += ["--like", self.like.target] if self.like else []
        words += ["--skip-idle"] if self.skip_idle else []
        words += ["--check-repeatable"] if self.checks_repeatable else []
        for setting in self.settings:
            words += ["--set", f"{setting.key}={setting.values[0]}"]
        return shlex.join([*words, "--seed", str(seed)])


def _write_report(directory: Path, result: Result) -> None:
    from rich.console import Console

    from swimnomad.cli.common.output import PIPE_WIDTH
    from swimnomad.scenario.results.terminal import print_report

    (directory / RESULT).write_bytes(result.to_json() + b"\n")
    with (directory / TEXT).open("w", encoding="utf-8") as file:
        print_report(result, Console(file=file, width=PIPE_WIDTH), verbose=True)
