"""What `run --report` keeps of several runs: a folder for each, and the overview of all."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from swimnomad.cli.common.failures import Unwritten, writing
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME, write_page_in
from swimnomad.cli.simulate.report_directory import INDEX, TEXT
from swimnomad.errors import UsageError
from swimnomad.tools.report.overview import RunSet, overview_page, run_address, scenarios_page
from swimnomad.tools.report.worst_runs import WorstRuns

if TYPE_CHECKING:
    from swimnomad.cli.simulate.run_many import Case
    from swimnomad.cli.simulate.scenario_file import ScenarioFile
    from swimnomad.scenario.runtime.result import Result


@dataclass
class RunReports:
    """The folder of several runs.

    Attributes:
        folder: Where it is.
        backend: Where the runs take place.
        cases: The files with their seeds.
        repeat: Gives the one command that repeats a run.
        unwritten: Collects the pages that could not be written.
    """

    folder: Path
    backend: str
    cases: Sequence[Case]
    repeat: Callable[[ScenarioFile, int], str]
    unwritten: Unwritten

    def __post_init__(self) -> None:
        """Nothing has run yet."""
        self._worst = {case.file: WorstRuns(len(case.seeds)) for case in self.cases}

    def folder_of(self, file: ScenarioFile, seed: int) -> Path:
        """Where one run is kept."""
        return self._above(file) / _name_of(seed)

    def _above(self, file: ScenarioFile) -> Path:
        return self.folder / file.stem if len(self.cases) > 1 else self.folder

    def add(self, case: Case, result: Result) -> None:
        """Take in a finished run; records that nobody needs are deleted."""
        for seed in self._worst[case.file].add(result):
            (self.folder_of(case.file, seed) / RECORD_NAME).unlink(missing_ok=True)
            (self.folder_of(case.file, seed) / PAGE_NAME).unlink(missing_ok=True)

    def write_index(self) -> Path | None:
        """Write the overview of what has run; return its path, or None if nothing has."""
        self._write_pages()
        sets, addresses = [], []
        for case in self.cases:
            if not case.results:
                continue
            runs = self._run_set(case)
            sets.append(runs)
            if len(case.seeds) > 1 or len(self.cases) == 1:
                self._write(self._above(case.file) / INDEX, overview_page(runs))
                addresses.append(run_address(case.file.stem, INDEX))
            else:
                (seed,) = case.results
                addresses.append(run_address(case.file.stem, runs.address_of(seed)))
        if len(self.cases) > 1 and sets:
            self._write(self.folder / INDEX, scenarios_page(sets, addresses))
        return self.folder / INDEX if sets else None

    def _write_pages(self) -> None:
        """Make the pages of all records that were kept, also of runs that were cut short."""
        for case in self.cases:
            for record in self._above(case.file).glob(f"{_name_of('*')}/{RECORD_NAME}"):
                page = record.with_name(PAGE_NAME)
                if not page.exists():
                    # UsageError: the run was interrupted before its first line was written.
                    with suppress(UsageError), self.unwritten.deferred(page):
                        write_page_in(record.parent)

    def _run_set(self, case: Case) -> RunSet:
        return RunSet(
            name=case.scenario.name,
            description=case.scenario.description,
            backend=self.backend,
            total=len(case.seeds),
            results=case.ordered,
            reasons=self._worst[case.file].reasons(),
            pages=frozenset(seed for seed in case.results if self._has_page(case.file, seed)),
            address_of=lambda seed: self._address_of(case.file, seed),
            repeat=lambda seed: self.repeat(case.file, seed),
        )

    def _address_of(self, file: ScenarioFile, seed: int) -> str:
        return f"{_name_of(seed)}/{PAGE_NAME if self._has_page(file, seed) else TEXT}"

    def _has_page(self, file: ScenarioFile, seed: int) -> bool:
        return (self.folder_of(file, seed) / PAGE_NAME).exists()

    def _write(self, path: Path, text: str) -> None:
        with writing(path):
            path.write_text(text, encoding="utf-8")


def _name_of(seed: int | str) -> str:
    return f"seed-{seed}"
