"""Writes the files that `run` is asked for: JSON, journals and reports."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.base.inputs import check_outputs
from swimnomad.cli.common.failures import STDOUT, Unwritten, write_json
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME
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
from swimnomad.cli.simulate.run_options import write_junit
from swimnomad.cli.simulate.scenario_file import ScenarioFile
from swimnomad.errors import DISK_FULL, error_text

if TYPE_CHECKING:
    from swimnomad.cli.simulate.packet_options import PacketOptions
    from swimnomad.cli.simulate.run_many import Case
    from swimnomad.cli.simulate.run_reports import RunReports
    from swimnomad.scenario.results.result import Result

LARGE_JOURNAL_BYTES = 1_000_000
"""Total journal size above which `--report` prints a notice."""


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

    @property
    def is_quiet(self) -> bool:
        """Whether standard output is reserved for JSON."""
        return STDOUT in (self.json_path, self._trace_path)

    @property
    def needs_journal(self) -> bool:
        """Whether an output is made from the journal, or has its hash."""
        return bool(self.json_path or self.journal or self.report or self.packets)

    @property
    def _trace_path(self) -> Path | None:
        return self.packets.json_path if self.packets else None

    def check(self, inputs: Collection[Path]) -> None:
        """Raise `UsageError` if one of the named files would overwrite an input."""
        named = {"--json": self.json_path, "--journal": self.journal, "--junit": self.junit}
        check_outputs(inputs, {**named, "--packet-json": self._trace_path})

    def start_one(self, inputs: Collection[Path]) -> Path | None:
        """Prepare and return the report directory of a single run, if there is one."""
        if self.report is not None:
            clear_report(self.report, inputs, RUN_FILES)
        return self._create_directory(self.report)

    def finish_one(self, directory: Path | None, result: Result) -> None:
        """Write the files of a single run."""
        if directory is not None:
            self._save(directory, result)
            if (directory / PAGE_NAME).exists():
                self._print_paths("report", directory / PAGE_NAME)
        self.write_json(result.to_json())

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

        stems = [case.file.stem for case in cases] if len(cases) > 1 else []
        clear_report(self.report, inputs, [INDEX], stems)
        self._reports = RunReports(self.report, backend, cases, repeat, self.unwritten)

    def journal_in(self, directory: Path | None) -> Path | None:
        """Return the path of the journal of a run with this report directory, if it is saved."""
        if self.journal is not None or directory is None:
            return self.journal
        return directory / JOURNAL if self.has_journals else None

    def add_run(self, case: Case, result: Result) -> None:
        """Write the files of one of several runs."""
        if self._reports is not None:
            self._save(self._reports.directory_of(case.file, result.seed), result)
            self._reports.add(case, result)

    def _save(self, directory: Path, result: Result) -> None:
        """Write a finished run's report files and remove unwanted journals."""
        with self.unwritten.deferred(directory):
            for journal in journals_in(directory):
                if self.has_journals:
                    self._journal_bytes += journal.stat().st_size
                elif journal.parent.name == AGENTS:
                    journal.unlink()
            _write_report(directory, result)

    def write_json(self, data: bytes) -> None:
        """Write the results to `--json`, if it was given."""
        if self.json_path == STDOUT:
            write_json(data, STDOUT)
        elif self.json_path is not None:
            with self.unwritten.deferred(self.json_path):
                write_json(data, self.json_path)

    def write_junit(
        self,
        results: Sequence[tuple[ScenarioFile, Result]],
        repeat: Callable[[ScenarioFile, int], str],
        total: int = 1,
    ) -> None:
        """Write the results to `--junit`, if it was given. `total` runs were requested."""
        if self.junit is None:
            return
        from swimnomad.base import junit
        from swimnomad.scenario.results.junit import suite_of

        suites = [suite_of(one, file.word, repeat(file, one.seed)) for file, one in results]
        if len(results) < total:
            text = f"only {len(results)} of {total} runs have finished"
            suites.append(
                junit.Suite("swimnomad run", [junit.Case("all runs finish", "error", text)])
            )
        with self.unwritten.deferred(self.junit):
            write_junit(suites, self.junit)

    def create_directory_of(self, file: ScenarioFile, seed: int) -> Path | None:
        """Create and return the report directory for one of several runs."""
        reports = self._reports
        return None if reports is None else self._create_directory(reports.directory_of(file, seed))

    def _create_directory(self, directory: Path | None) -> Path | None:
        """Create the directory of a run; return None if there is none or the disk is full."""
        if directory is None:
            return None
        try:
            directory.mkdir(parents=True, exist_ok=True)
            (directory / RECORD_NAME).touch()  # A run fails if it cannot create its record.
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
        from rich.filesize import decimal

        click.echo(f"{label}: {page}", err=True)
        if self._journal_bytes >= LARGE_JOURNAL_BYTES:
            size = decimal(self._journal_bytes, precision=0)
            click.echo(f"journal size: {size} (omit with --no-journal)", err=True)


def _write_report(directory: Path, result: Result) -> None:
    from rich.console import Console

    from swimnomad.cli.common.output import PIPE_WIDTH
    from swimnomad.scenario.results.terminal import print_report

    (directory / RESULT).write_bytes(result.to_json() + b"\n")
    with (directory / TEXT).open("w", encoding="utf-8") as file:
        print_report(result, Console(file=file, width=PIPE_WIDTH), verbose=True)
