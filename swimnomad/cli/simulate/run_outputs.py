"""Writes the files that `run` is asked for: JSON, journals and reports.

The modules for `--report` are imported only with that option, which keeps a plain run quick.
"""

import io
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import click
lazy from rich.console import Console
lazy from rich.filesize import decimal

from swimnomad.base.output_kinds import (
    AGENT_JOURNAL,
    JUNIT,
    OVERVIEW_PAGE,
    PACKET_TRACE,
    RUN_JSON,
    RUN_TEXT,
    SIMULATED_CAPTURE,
    SIMULATED_JOURNAL,
    SIMULATED_RECORD,
    OutputKind,
)
from swimnomad.base.outputs import STDOUT, Output, check_outputs, write_output
from swimnomad.cli.common.failures import Unwritten
from swimnomad.cli.simulate.scenario_file import ScenarioFile
from swimnomad.errors import DISK_FULL, error_text
lazy from swimnomad.base import junit
lazy from swimnomad.base.seals import is_output
lazy from swimnomad.cli.common.output import PIPE_WIDTH
lazy from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME
lazy from swimnomad.cli.simulate.report_directory import (
    AGENTS,
    JOURNAL,
    RESULT,
    TEXT,
    agent_files,
    clear_report,
    report_file,
    run_files,
)
lazy from swimnomad.cli.simulate.run_many import Case
lazy from swimnomad.scenario.files.masking import without_keys
lazy from swimnomad.scenario.results.junit import suite_of
lazy from swimnomad.scenario.results.result import Result
lazy from swimnomad.scenario.results.terminal import print_report
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.scenario.spec.cluster import FIRST_KEY
lazy from swimnomad.scenario.steps.base.scenario import Scenario

if TYPE_CHECKING:
    from swimnomad.cli.simulate.packet_options import PacketOptions
    from swimnomad.cli.simulate.run_reports import RunReports

LARGE_JOURNAL_BYTES = 1_000_000
"""Total journal size above which `--report` prints a notice."""
KEY_NOTICE = "The report has no journal, which would contain a gossip key; see --journal."


@dataclass
class RunOutputs:
    """The files of one command, as options such as `--json` and `--report` name them."""

    json_path: Path | None = None
    journal: Path | None = None
    report: Path | None = None
    has_journals: bool = True
    """Whether to save journals in the report directory."""
    packets: PacketOptions | None = None
    junit: Path | None = None
    unwritten: Unwritten = field(default_factory=Unwritten, init=False)
    """The files that could not be written, which are reported after the results."""
    _reports: RunReports | None = field(default=None, init=False)
    """The report directory, if there are several runs."""
    _journal_bytes: int = field(default=0, init=False)
    _is_simulated: bool = field(default=True, init=False)
    _has_apps: bool = field(default=False, init=False)
    """Whether an `app` may pass its own keys to `join`, which only the journal shows."""

    @property
    def is_quiet(self) -> bool:
        """Whether standard output is reserved for JSON."""
        return STDOUT in (self.json_path, self._trace_path)

    @property
    def needs_journal(self) -> bool:
        """Whether an output is made from the journal."""
        return bool(self.journal or self.report or self.packets)

    @property
    def _trace_path(self) -> Path | None:
        return self.packets.json_path if self.packets else None

    def _of_runs(self, kind: OutputKind) -> OutputKind:
        return kind if self._is_simulated else kind.of_real_agents()

    def check(self, inputs: Collection[Path], backend: str) -> None:
        """Raise `UsageError` if one of the named files cannot be written. Call this first."""
        self._is_simulated = capabilities(backend).is_simulated
        named = [
            Output("--json", self.json_path, self._of_runs(RUN_JSON)),
            Output("--journal", self.journal, SIMULATED_JOURNAL),
            Output("--junit", self.junit, self._of_runs(JUNIT)),
            Output("--packet-json", self._trace_path, PACKET_TRACE),
            Output("--pcap", self.packets.pcap_path if self.packets else None, SIMULATED_CAPTURE),
        ]
        check_outputs(inputs, named)

    def omit_journals_with_keys(self, scenarios: Collection[Scenario]) -> None:
        """Keep a scenario's own gossip key out of the report. A replay needs it in the journal."""
        if self.report is None or self.journal is not None or not self.has_journals:
            return
        if any(without_keys(scenario) != scenario for scenario in scenarios):
            self.has_journals = False
            click.echo(KEY_NOTICE, err=True)
        self._has_apps = any(scenario.cluster.runs_function for scenario in scenarios)

    def start_one(self, inputs: Collection[Path], backend: str, scenario: Scenario) -> Path | None:
        """Prepare and return the report directory of a single run, if there is one."""
        if self.report is None:
            return None
        clear_report(self.report, inputs, self._run_files(self.report, backend, scenario))
        return self._create_directory(self.report)

    def finish_one(self, directory: Path | None, result: Result) -> None:
        """Write the files of a single run."""
        if self.json_path is not None:  # The JSON has the fields of all features, so it loads them.
            self.write_json(result.to_json())
        if directory is None:
            return
        self._save(directory, result)
        if (directory / PAGE_NAME).exists():
            self._print_paths("report", directory / PAGE_NAME)

    def start_many(
        self,
        inputs: Collection[Path],
        backend: str,
        cases: Sequence[Case],
        repeat: Callable[[ScenarioFile, int], str],
    ) -> None:
        """Prepare the report directory of several runs. `repeat` returns the command of one."""
        if self.report is None:
            return
        from swimnomad.cli.simulate.run_reports import RunReports

        reports = self._reports = RunReports(self.report, backend, cases, repeat, self.unwritten)
        outputs = [report_file(path, OVERVIEW_PAGE) for path in reports.overviews()]
        for case in cases:
            for seed in case.seeds:
                if (directory := reports.directory_of(case.file, seed)).exists():
                    outputs += self._run_files(directory, backend, case.scenario)
        stems = [case.file.stem for case in cases] if len(cases) > 1 else []
        clear_report(self.report, inputs, outputs, stems)

    def _run_files(self, directory: Path, backend: str, scenario: Scenario) -> list[Output]:
        features = capabilities(backend)
        agents = () if features.is_simulated else scenario.cluster.node_regions
        has_journal = features.has_journal and self.has_journals and self.journal is None
        return list(run_files(directory, agents, has_journal=has_journal))

    def journal_in(self, directory: Path | None) -> Path | None:
        """Return the path of the journal of a run with this report directory, if it is saved."""
        if self.journal is not None or directory is None:
            return self.journal
        return directory / JOURNAL if self.has_journals else None

    def agents_in(self, directory: Path | None) -> Path | None:
        """Return where a run with this report directory saves the files of real agents."""
        if directory is None:
            return None
        return directory / AGENTS

    def add_run(self, case: Case, result: Result) -> None:
        """Write the files of one of several runs."""
        if self._reports is not None:
            self._save(self._reports.directory_of(case.file, result.seed), result)
            self._reports.add(case, result)

    def _save(self, directory: Path, result: Result) -> None:
        """Write a finished run's report files and remove unwanted journals."""
        with self.unwritten.deferred(directory):
            if self._has_apps and _has_own_key(directory / JOURNAL):
                (directory / JOURNAL).unlink()
                click.echo(KEY_NOTICE, err=True)
            journals = [path for path in agent_files(directory) if is_output(path, AGENT_JOURNAL)]
            if not self.has_journals:
                for journal in journals:
                    journal.unlink()
            else:
                saved = filter(Path.is_file, [directory / JOURNAL, *journals])
                self._journal_bytes += sum(journal.stat().st_size for journal in saved)
        self.unwritten.write(directory / RESULT, self._of_runs(RUN_JSON), result.to_json() + b"\n")
        self.unwritten.write(directory / TEXT, RUN_TEXT, _report_text(result))

    def write_json(self, data: bytes) -> None:
        """Write the results to `--json`, if it was given."""
        self.unwritten.write(self.json_path, self._of_runs(RUN_JSON), data + b"\n")

    def write_junit(
        self,
        results: Sequence[tuple[ScenarioFile, Result]],
        repeat: Callable[[ScenarioFile, int], str],
        total: int = 1,
    ) -> None:
        """Write the results to `--junit`, if it was given. `total` runs were requested."""
        if self.junit is None:
            return
        suites = [
            suite_of(one, file.word, file.own_path, repeat(file, one.seed)) for file, one in results
        ]
        if len(results) < total:
            text = f"only {len(results)} of {total} runs have finished"
            unfinished = junit.Case("all runs finish", "error", text)
            suites.append(junit.Suite("swimnomad run", "swimnomad.run", [unfinished]))
        self.unwritten.write(self.junit, self._of_runs(JUNIT), junit.junit_xml(suites))

    def create_directory_of(self, file: ScenarioFile, seed: int) -> Path | None:
        """Create and return the report directory for one of several runs."""
        reports = self._reports
        return None if reports is None else self._create_directory(reports.directory_of(file, seed))

    def _create_directory(self, directory: Path) -> Path | None:
        """Create the directory of a run; return None if the disk is full."""
        try:
            directory.mkdir(parents=True, exist_ok=True)
            # A run fails if it cannot create its record.
            write_output(directory / RECORD_NAME, SIMULATED_RECORD, b"")
        except OSError as error:
            if error.errno not in DISK_FULL:
                raise click.UsageError(f"--report: {directory}: {error_text(error)}") from None
            self.unwritten.add(f"{directory} cannot be written: {error_text(error)}")
            return None
        return directory

    def write_index(self) -> None:
        """Write the overview of several runs, and print its path."""
        index = None
        if self._reports is not None:
            with self.unwritten.deferred(self._reports.directory):
                index = self._reports.write_index()
        if index is not None:
            self._print_paths("overview", index)

    def _print_paths(self, label: str, page: Path) -> None:
        """Print the report's path to standard error, so that `--json -` stays parseable."""
        click.echo(f"{label}: {page}", err=True)
        if self._journal_bytes >= LARGE_JOURNAL_BYTES:
            size = decimal(self._journal_bytes, precision=0)
            click.echo(f"journal size: {size} (omit with --no-journal)", err=True)


def _has_own_key(journal: Path) -> bool:
    """Return whether a node in a simulation's journal has booted with a key that is not public."""
    if not is_output(journal, SIMULATED_JOURNAL):
        return False
    public = f'"keys":["{FIRST_KEY.hex()}"]'.encode()
    with journal.open("rb") as lines:
        return any(b'"keys":["' in line and public not in line for line in lines)


def _report_text(result: Result) -> str:
    text = io.StringIO()
    print_report(result, Console(file=text, width=PIPE_WIDTH), verbose=True)
    return text.getvalue()
