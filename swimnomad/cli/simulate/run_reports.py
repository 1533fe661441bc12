"""The `run --report` output for several runs: one directory per run, and an overview page."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from swimnomad.base.output_kinds import OVERVIEW_PAGE
from swimnomad.cli.common.failures import Unwritten
from swimnomad.cli.simulate.recording import PAGE_NAME, RECORD_NAME, write_page_in
from swimnomad.cli.simulate.report_directory import INDEX, TEXT, seed_name
from swimnomad.errors import UsageError
from swimnomad.tools.report.overview import RunSet, overview_page, run_address, scenarios_page
from swimnomad.tools.report.worst_runs import WorstRuns
lazy from swimnomad.scenario.results.result import Result

if TYPE_CHECKING:
    from swimnomad.cli.simulate.run_many import Case
    from swimnomad.cli.simulate.scenario_file import ScenarioFile


@dataclass
class RunReports:
    """The report directory for a batch of runs.

    Attributes:
        directory: The path of the directory.
        backend: The name of the backend.
        cases: The scenario files and their seeds.
        repeat: Returns the command that reproduces a run.
        unwritten: Collects the pages that could not be written.
    """

    directory: Path
    backend: str
    cases: Sequence[Case]
    repeat: Callable[[ScenarioFile, int], str]
    unwritten: Unwritten

    def __post_init__(self) -> None:
        self._worst = {case.file: WorstRuns(len(case.seeds)) for case in self.cases}

    def directory_of(self, file: ScenarioFile, seed: int) -> Path:
        """Return the directory of one run."""
        return self._above(file) / seed_name(seed)

    def overviews(self) -> set[Path]:
        """Return the overview pages that will be written."""
        several = (self._above(case.file) for case in self.cases if len(case.seeds) > 1)
        return {directory / INDEX for directory in (self.directory, *several)}

    def _above(self, file: ScenarioFile) -> Path:
        return self.directory / file.stem if len(self.cases) > 1 else self.directory

    def add(self, case: Case, result: Result) -> None:
        """Add a finished run, and delete the records of runs that are no longer among the worst."""
        for seed in self._worst[case.file].add(result):
            (self.directory_of(case.file, seed) / RECORD_NAME).unlink(missing_ok=True)
            (self.directory_of(case.file, seed) / PAGE_NAME).unlink(missing_ok=True)

    def write_index(self) -> Path | None:
        """Write the overview page and return its path, or return None if no run has finished."""
        self._write_pages()
        sets, addresses = [], []
        for case in self.cases:
            if not case.results:
                continue
            runs = self._run_set(case)
            sets.append(runs)
            if len(case.seeds) > 1 or len(self.cases) == 1:
                index = self._above(case.file) / INDEX
                self.unwritten.write(index, OVERVIEW_PAGE, overview_page(runs))
                addresses.append(run_address(case.file.stem, INDEX))
            else:
                (seed,) = case.results
                addresses.append(run_address(case.file.stem, runs.address_of(seed)))
        if len(self.cases) > 1 and sets:
            page = scenarios_page(sets, addresses)
            self.unwritten.write(self.directory / INDEX, OVERVIEW_PAGE, page)
        return self.directory / INDEX if sets and (self.directory / INDEX).exists() else None

    def _write_pages(self) -> None:
        """Generate a report for every remaining record, including those of interrupted runs."""
        for case in self.cases:
            for record in self._above(case.file).glob(f"{seed_name('*')}/{RECORD_NAME}"):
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
            is_rollout=case.is_rollout,
        )

    def _address_of(self, file: ScenarioFile, seed: int) -> str:
        return f"{seed_name(seed)}/{PAGE_NAME if self._has_page(file, seed) else TEXT}"

    def _has_page(self, file: ScenarioFile, seed: int) -> bool:
        return (self.directory_of(file, seed) / PAGE_NAME).exists()
