"""Executes the runs of `run` and `demo`."""

import shlex
from collections.abc import Callable, Generator, Sequence
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import click
lazy import msgspec
lazy from msgspec.structs import replace

from swimnomad.base.inputs import files_read
from swimnomad.cli.common.attaching import described, echo_cluster, echo_notes
from swimnomad.cli.common.failures import OPERATION_FAILED
from swimnomad.cli.simulate.engine_options import opened_engine
from swimnomad.cli.simulate.hash_seed import fix_hash_seed
from swimnomad.cli.simulate.packet_options import opened_trace
from swimnomad.cli.simulate.program_options import ProgramChoice
from swimnomad.cli.simulate.run_options import echo_model_limits
from swimnomad.cli.simulate.run_outputs import RunOutputs
from swimnomad.cli.simulate.scenario_file import ScenarioFile
from swimnomad.errors import UsageError
lazy from swimnomad.cli.common.interrupts import endings_as_interrupts
lazy from swimnomad.cli.common.output import console
lazy from swimnomad.cli.common.progress import run_progress
lazy from swimnomad.cli.simulate.narrator import DemoNarrator, Narrator
lazy from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME, recorded, write_page_in
lazy from swimnomad.cli.simulate.run_many import Case, ManyRuns
lazy from swimnomad.cli.simulate.single_progress import single_progress
lazy from swimnomad.protocol.cluster_events import RunObserver, fan_out, ignore
lazy from swimnomad.scenario.backends.sim.log_files import check_log_directory, logs_in
lazy from swimnomad.scenario.backends.sim.node_logs import NodeLogs
lazy from swimnomad.scenario.facts.events import OnProgress
lazy from swimnomad.scenario.forecast import (
    PROGRESS_SECONDS,
    Forecast,
    advice_before_run,
    run_cost,
    speed_hints,
)
lazy from swimnomad.scenario.launching.building import RunOptions, launcher_of
lazy from swimnomad.scenario.results.result import Result, flat_fields
lazy from swimnomad.scenario.results.terminal import print_report
lazy from swimnomad.scenario.run import run_scenario
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.batch.many import Job, run_jobs
lazy from swimnomad.tools.engines import Engine, JobCrashed, WorkerDied, core_count
lazy from swimnomad.tools.report.recorder import Recorder

if TYPE_CHECKING:
    from swimnomad.clusters.cluster import RunningCluster
    from swimnomad.scenario.files.like import Likeness
    from swimnomad.tools.sweep.settings import Setting


@dataclass
class Runs:
    """The runs of one command. Most fields are the options of `run` with the same name."""

    files: Sequence[ScenarioFile]
    backend: str
    outputs: RunOutputs = field(default_factory=RunOutputs)
    narrate: bool = False
    cluster: str | None = None
    """The Dask cluster that executes the runs; None for this machine."""
    base: str | None = None
    """The first address of the demo's agents; None for any other run."""
    verbose: bool = False
    has_hash: bool = True
    logs: Path | None = None
    programs: ProgramChoice = field(default_factory=ProgramChoice)
    skip_idle: bool = False
    checks_repeatable: bool = False
    settings: Sequence[Setting] = ()
    running: RunningCluster | None = None
    """The running cluster that `--attach` selects."""
    like: Likeness | None = None

    def __post_init__(self) -> None:
        """Load every scenario up front, so that an invalid file is reported before any run."""
        found = described(self.running)
        with files_read(*(file.path for file in self.files)) as self._inputs:
            self.scenarios = {
                file: self.programs.load(file.path, self.backend, found, self.settings, self.like)
                for file in self.files
            }
        fix_hash_seed(self.scenarios.values(), self._inputs)
        self.outputs.check(self._inputs, self.backend)
        if capabilities(self.backend).has_journal:
            self.outputs.omit_journals_with_keys(self.scenarios.values())
        if self.logs is not None:
            for scenario in self.scenarios.values():
                check_log_directory(self.logs, self._inputs, scenario.cluster.node_regions)
        if self.skip_idle:
            for file, scenario in self.scenarios.items():
                self.scenarios[file] = replace(scenario, skip_idle=True)
        self._capabilities = capabilities(self.backend)
        if not self._capabilities.is_simulated and self.base is None:  # The demo says so itself.
            for scenario in self.scenarios.values():
                launcher_of(self.backend).check_machine(scenario)
            echo_cluster(self.backend, found)

    def run_one(self, seed: int) -> int:
        """Run one scenario with one seed and return the exit status."""
        ((file, scenario),) = self.scenarios.items()
        if capabilities(self.backend).is_exact_simulator:
            for advice in advice_before_run(scenario):
                click.echo(advice, err=True)
        directory = self.outputs.start_one(self._inputs, self.backend, scenario)
        packets = self.outputs.packets
        is_streamed = self.narrate or (packets is not None and packets.uses_stdout)
        if packets is not None and scenario.skip_idle:
            click.echo("The trace omits the packets of the idle time that is skipped.", err=True)
        if self.cluster is not None:
            result = self._run_on_cluster(scenario, seed, directory)
        elif is_streamed or (self._capabilities.is_simulated and scenario.cluster.runs_own_code):
            # The user's own code may fork, which is unsafe beside the thread of a display.
            result = self._run(file, scenario, seed, directory)
        elif self._capabilities.is_simulated:
            has_bar = run_cost(scenario, self.backend) >= PROGRESS_SECONDS
            with single_progress(scenario, has_bar=has_bar) as progress:
                hooks = progress.set_status, progress.set_clock, progress.is_stopped
                result = self._run(file, scenario, seed, directory, *hooks)
        else:
            with run_progress(1) as bar:
                result = self._run(file, scenario, seed, directory, bar.set_status, bar.set_clock)
        if not self.outputs.is_quiet:
            if is_streamed:
                click.echo()
            print_report(result, console(), verbose=self.verbose)
        self.outputs.finish_one(directory, result)
        self.outputs.write_junit([(file, result)], self._repeat_command)
        self.outputs.unwritten.raise_any()
        return 0 if result.passed else OPERATION_FAILED

    def run_many(self, seeds: range, processes: int | None) -> int:
        """Run every scenario with every seed and return the exit status."""
        echo_notes(max(self.scenarios.values(), key=lambda scenario: len(scenario.notes)))
        if capabilities(self.backend).is_exact_simulator:
            echo_model_limits(self.scenarios.values())
            for hint in speed_hints(list(self.scenarios.values()), len(seeds)):
                click.echo(hint, err=True)
        cases = [Case(file, scenario, seeds) for file, scenario in self.scenarios.items()]
        self.outputs.start_many(self._inputs, self.backend, cases, self._repeat_command)
        many = ManyRuns(
            cases, self._repeat_command, self.outputs.add_run, is_quiet=self.outputs.is_quiet
        )
        total = len(cases) * len(seeds)
        if self.cluster is None:
            processes = min(processes or core_count(), total)
        engine: AbstractContextManager[Engine | None] = nullcontext()
        if self._capabilities.is_simulated:
            engine = opened_engine(processes, self.cluster, self.scenarios.values(), self.backend)
        with engine as opened:

            def start(on_progress: OnProgress) -> Generator[tuple[int, int, Result]]:
                if opened is not None:
                    return self._run_in_parallel(opened, cases)
                return self._run_in_turn(cases, on_progress)

            costs = [run_cost(case.scenario, self.backend) for case in cases]
            forecast = Forecast(costs, [len(seeds)] * len(cases), opened.workers if opened else 1)
            try:
                status = many.run(start, forecast)
            finally:
                if self.outputs.json_path is not None:
                    results = list(map(flat_fields, many.results()))
                    self.outputs.write_json(msgspec.json.encode(results))
                finished = [(case.file, one) for case in cases for one in case.ordered]
                self.outputs.write_junit(finished, self._repeat_command, total)
                self.outputs.write_index()
        self.outputs.unwritten.raise_any()
        return status

    def _run_in_turn(
        self, cases: Sequence[Case], on_progress: OnProgress
    ) -> Generator[tuple[int, int, Result]]:
        """Execute one run after another, and yield each case's index, seed and result."""
        for number, case in enumerate(cases):
            for seed in case.seeds:
                directory = self.outputs.create_directory_of(case.file, seed)
                result = self._run(case.file, case.scenario, seed, directory, on_progress)
                yield number, seed, result

    def _run_in_parallel(
        self, engine: Engine, cases: Sequence[Case]
    ) -> Generator[tuple[int, int, Result]]:
        """Like `_run_in_turn`, but on an engine's workers."""
        seeds = cases[0].seeds  # All cases use the same seeds.

        def case_and_seed(job: int) -> tuple[int, int]:
            number, rest = divmod(job, len(seeds))
            return number, seeds[rest]

        def make_job(job: int) -> Job:
            number, seed = case_and_seed(job)
            return self._job(
                cases[number].scenario,
                seed,
                self.outputs.create_directory_of(cases[number].file, seed),
            )

        jobs = map(make_job, range(len(cases) * len(seeds)))
        try:
            with closing(run_jobs(engine, jobs, self.outputs.unwritten.add)) as results:
                for job, result in results:
                    yield *case_and_seed(job), result
        except (JobCrashed, WorkerDied) as error:
            number, seed = case_and_seed(error.number)
            why = "internal error" if isinstance(error, JobCrashed) else "a worker died"
            self._report_bug(cases[number].file, seed, why)
            raise

    def _run_on_cluster(self, scenario: Scenario, seed: int, directory: Path | None) -> Result:
        """Execute a single run on the Dask cluster."""
        with opened_engine(None, self.cluster, [scenario], self.backend) as engine, run_progress(1):
            jobs = [self._job(scenario, seed, directory)]
            ((_, result),) = run_jobs(engine, jobs, self.outputs.unwritten.add)
        if directory is not None:
            # UsageError: the record could not be written, which is already noted.
            with suppress(UsageError), self.outputs.unwritten.deferred(directory / PAGE_NAME):
                write_page_in(directory)
        return result

    def _job(self, scenario: Scenario, seed: int, directory: Path | None) -> Job:
        """Return the engine job for one run."""
        record = None if directory is None else directory / RECORD_NAME
        return Job(scenario, seed, self._options(directory), record, Recorder)

    def _options(self, directory: Path | None) -> RunOptions:
        shows_hash = self.verbose or self.outputs.json_path is not None
        return RunOptions(
            on=self.backend,
            running=self.running,
            allow_commands=True,  # Checked when the scenario was loaded.
            keep_in=self.outputs.agents_in(directory),
            base=self.base,
            # Hashing the journal slows a run down, so do it only if the hash is shown or stored.
            has_journal=self.outputs.needs_journal or (self.has_hash and shows_hash),
            journal_path=self.outputs.journal_in(
                directory if self._capabilities.has_journal else None
            ),
            checks_repeatable=self.checks_repeatable,
        )

    def _run(
        self,
        file: ScenarioFile,
        scenario: Scenario,
        seed: int,
        directory: Path | None,
        on_progress: OnProgress | None = None,
        on_clock: Callable[[Callable[[], float]], None] | None = None,
        is_stopped: Callable[[], bool] = bool,
    ) -> Result:
        """Execute one run in this process."""
        observers: list[RunObserver] = []
        if self.narrate:
            observers.append((DemoNarrator if self.base else Narrator)(console()))
        recording: AbstractContextManager[RunObserver | None] = nullcontext()
        if directory is not None:
            recording = recorded(directory, self.outputs.unwritten)
        packets = self.outputs.packets
        tracing = (
            nullcontext() if packets is None else opened_trace(packets, self.outputs.unwritten)
        )
        guard: AbstractContextManager[None] = nullcontext()
        if not self._capabilities.is_simulated:  # Stop real agents on SIGTERM too.
            guard = endings_as_interrupts()
        try:
            with guard, recording as recorder, self._node_logs() as logs, tracing as trace:
                if recorder is not None:
                    observers.append(recorder)
                options = replace(
                    self._options(directory),
                    watched_by=fan_out(observers),
                    on_progress=on_progress or ignore,
                    on_clock=on_clock or ignore,
                    is_stopped=is_stopped,
                    on_unwritten=self.outputs.unwritten.add,
                    logs=logs,
                    on_journal_lines=trace.feed if trace else None,
                )
                return run_scenario(scenario, seed, options)
        except AssertionError:
            self._report_bug(file, seed)
            raise

    def _node_logs(self) -> AbstractContextManager[NodeLogs | None]:
        if self.logs is None:
            return nullcontext()
        return logs_in(self.logs, self.outputs.unwritten.add)

    def _report_bug(self, file: ScenarioFile, seed: int, why: str = "internal error") -> None:
        # The traceback follows, but it lacks the seed needed to reproduce the bug.
        again = self._repeat_command(file, seed)
        click.echo(f"swimnomad run: {why}; repeat: {again}", err=True)

    def _repeat_command(self, file: ScenarioFile, seed: int) -> str:
        """Return the command that reproduces a run."""
        where = ["--attach", self.running.place.target] if self.running else ["--on", self.backend]
        words = ["swimnomad", "run", file.word, *where, *self.programs.arguments]
        if self.running and self.running.selected:
            words += ["--datacenter", self.running.selected]
        words += ["--like", self.like.target] if self.like else []
        words += ["--skip-idle"] if self.skip_idle else []
        words += ["--check-repeatable"] if self.checks_repeatable else []
        for setting in self.settings:
            words += ["--set", setting.argument]
        return shlex.join([*words, "--seed", str(seed)])
