"""The slowest run of each combination, done again with a record: the pages below a report."""

from __future__ import annotations

import re
import shutil
from collections.abc import Generator, Mapping
from contextlib import closing
from pathlib import Path

from swimnomad.base.names import Value
from swimnomad.errors import OperationError, error_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.tools.engines import Engine
from swimnomad.tools.report.page import write_page
from swimnomad.tools.report.recorder import Recorder
from swimnomad.tools.sweep.store import run_digest

PAGES_MAX = 200
"""Combinations whose slowest run has a page: one may have 3 MB."""
FOLDER, PAGE, SCENARIO = "runs", "report.html", "scenario.yaml"
_OURS = re.compile(r"[0-9a-f]{16}-\d+")


class RecordedRun(Value, frozen=True):
    """A run that gets a page. `about`: what the scenario file says at its head."""

    scenario: Scenario
    seed: int
    folder: Path
    about: str


class SlowestRuns:
    """The pages below the folder of a report.

    Each run has a folder that is named for what determines it. So a page that is there already is
    that of this very run, and needs no other.

    Args:
        report: The folder of the report.
    """

    def __init__(self, report: Path) -> None:
        self._folder = report / FOLDER
        self.pages: dict[int, str] = {}
        """Number of each combination to the address of its page, seen from the report."""

    def write(
        self, engine: Engine, runs: Mapping[int, tuple[Scenario, int, str]]
    ) -> Generator[int]:
        """Make the pages that are missing; yield the number of each combination that has one.

        Args:
            engine: Runs on this machine, since pages are written to its disk.
            runs: Number of each combination to its scenario, the seed, and a text about it.

        Raises:
            OperationError: If the folder cannot be written.
        """
        names = {
            number: f"{run_digest(scenario, seed).hex()[:16]}-{seed}"
            for number, (scenario, seed, _) in runs.items()
        }
        self._remove_others(set(names.values()))
        missing = []
        for number, name in names.items():
            if (self._folder / name / PAGE).exists():
                self.pages[number] = f"{FOLDER}/{name}/{PAGE}"
                yield number
            else:
                missing.append(number)
        jobs = (
            RecordedRun(*runs[one][:2], self._folder / names[one], runs[one][2]) for one in missing
        )
        with closing(engine.run(write_run, jobs)) as done:
            for job, _ in done:
                number = missing[job]
                self.pages[number] = f"{FOLDER}/{names[number]}/{PAGE}"
                yield number

    def _remove_others(self, names: set[str]) -> None:
        """Remove what earlier sweeps left here and nothing leads to any more."""
        for folder in self._folder.glob("*-*"):
            if _OURS.fullmatch(folder.name) and folder.name not in names:
                shutil.rmtree(folder, ignore_errors=True)


def write_run(run: RecordedRun) -> None:
    """Do a run and write its page and its scenario file.

    Raises:
        OperationError: If they cannot be written.
    """
    record, part = run.folder / "record.jsonl", run.folder / f"{PAGE}.part"
    try:
        run.folder.mkdir(parents=True, exist_ok=True)
        (run.folder / SCENARIO).write_text(to_yaml(run.scenario, run.about), encoding="utf-8")
        recorder = Recorder(record)
        run_scenario(run.scenario, run.seed, has_journal=False, watched_by=recorder)
        if recorder.problem is not None:
            raise recorder.problem
        # A page that is there is taken for whole.
        write_page(record, part, is_trusted=True)
        part.replace(run.folder / PAGE)
        record.unlink()
    except OSError as error:
        text = f"{run.folder} cannot be written: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
