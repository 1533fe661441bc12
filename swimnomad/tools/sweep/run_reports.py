"""Repeat some runs of a sweep with recording, and write a report for each."""

import re
from collections.abc import Generator, Mapping
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from swimnomad.base.output_kinds import RUN_PAGE, SCENARIO
from swimnomad.base.outputs import write_output
from swimnomad.base.seals import is_output
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, error_text
from swimnomad.scenario.files.masking import shareable_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.isolation import isolated
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.engines import Engine
from swimnomad.tools.report.page import write_page
from swimnomad.tools.report.recorder import Recorder
from swimnomad.tools.sweep.store import run_digest

PAGES_MAX = 200
"""Maximum number of per-run reports, each of which can be 3 MB."""
FOLDER, PAGE, SCENARIO_NAME = "runs", "report.html", "scenario.yaml"
_OURS = re.compile(r"[0-9a-f]{16}-\d+")


class RecordedRun(Value, frozen=True):
    """A run that needs a report. `about` is the header comment of its scenario file."""

    scenario: Scenario
    seed: int
    on: str
    directory: Path
    about: str


class RunReports:
    """The per-run reports in a sweep's report directory.

    Each run's directory is named after a digest of its inputs, so an existing report can be reused.

    Args:
        report: The sweep's report directory.
        on: The sweep's backend.
    """

    def __init__(self, report: Path, on: str) -> None:
        self._directory, self._on = report / FOLDER, on
        self.pages: dict[int, str] = {}
        """URL of each report relative to the sweep's page, by the number of its run."""

    def write(
        self, engine: Engine, runs: Mapping[int, tuple[Scenario, int, str]]
    ) -> Generator[int]:
        """Write the missing reports, yielding each run's number once its report exists.

        Args:
            engine: A local engine, since the reports are written to the local disk.
            runs: The scenario, seed and description, by the number of its run.

        Raises:
            OperationError: If the directory is not writable.
        """
        names = {
            number: f"{run_digest(scenario, seed, self._on).hex()[:16]}-{seed}"
            for number, (scenario, seed, _) in runs.items()
        }
        self._remove_others(set(names.values()))
        missing = []
        for number, name in names.items():
            if is_output(self._directory / name / PAGE, RUN_PAGE):
                self.pages[number] = f"{FOLDER}/{name}/{PAGE}"
                yield number
            else:
                missing.append(number)
        jobs = (
            RecordedRun(*runs[one][:2], self._on, self._directory / names[one], runs[one][2])
            for one in missing
        )
        with closing(engine.run(write_run, jobs)) as done:
            for job, _ in done:
                number = missing[job]
                self.pages[number] = f"{FOLDER}/{names[number]}/{PAGE}"
                yield number

    def _remove_others(self, names: set[str]) -> None:
        """Remove the pages that are no longer linked. Scenarios stay, as they may be edited."""
        for page in self._directory.glob(f"*-*/{PAGE}"):
            if _OURS.fullmatch(page.parent.name) and page.parent.name not in names:
                with suppress(OSError):
                    if is_output(page, RUN_PAGE):
                        page.unlink()


def write_run(run: RecordedRun) -> None:
    """Execute a run and write its report and scenario file.

    Raises:
        OperationError: If a file cannot be written.
    """
    isolated(run.scenario.cluster, partial(_write_run, run), preloads=True)


def _write_run(run: RecordedRun) -> None:
    scenario = run.directory / SCENARIO_NAME
    try:
        run.directory.mkdir(parents=True, exist_ok=True)
        if not scenario.exists():
            write_output(scenario, SCENARIO, shareable_yaml(run.scenario, run.about))
        with TemporaryDirectory(prefix=".record-", dir=run.directory) as temporary:
            recorder = Recorder(Path(temporary, "record.jsonl"))
            options = RunOptions(
                on=run.on, has_journal=False, watched_by=recorder, allow_commands=True
            )
            run_scenario(run.scenario, run.seed, options)
            if recorder.problem is not None:
                raise recorder.problem
            write_page(recorder.path, run.directory / PAGE, is_trusted=True)
    except OSError as error:
        text = f"cannot write to {run.directory}: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
