"""Console output for a batch of runs: each result as it arrives, then a summary."""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import OPERATION_FAILED
from swimnomad.cli.common.output import echo_line, echo_wrapped
from swimnomad.cli.common.progress import run_progress
from swimnomad.cli.simulate.run_summary import (
    LEGEND,
    failed_checks,
    outcome,
    seed_line,
    summary_lines,
)

if TYPE_CHECKING:
    from swimnomad.cli.simulate.scenario_file import ScenarioFile
    from swimnomad.scenario.runtime.kinds import Scenario
    from swimnomad.scenario.runtime.observer import OnProgress
    from swimnomad.scenario.runtime.result import Result


@dataclass
class Case:
    """A scenario file, the seeds to run, and the results so far, keyed by seed."""

    file: ScenarioFile
    scenario: Scenario
    seeds: range
    results: dict[int, Result] = field(default_factory=dict)

    @property
    def ordered(self) -> list[Result]:
        """The results so far, sorted by seed."""
        return [self.results[seed] for seed in sorted(self.results)]

    @property
    def is_complete(self) -> bool:
        """Whether all seeds have finished."""
        return len(self.results) == len(self.seeds)

    @property
    def failure(self) -> Result | None:
        """The result of the lowest seed that failed."""
        return next((result for result in self.ordered if not result.passed), None)


Results = Generator[tuple[int, int, "Result"]]
"""A stream of (case index, seed, result) tuples."""


@dataclass
class ManyRuns:
    """A batch of runs whose results are collected and printed.

    Attributes:
        cases: The scenario files and their seeds.
        repeat: Returns the command that reproduces a run.
        report: Called with each finished run, to save it.
        is_quiet: Whether standard output is reserved for JSON.
        shown: The number of seeds printed so far, if there is a single case.
    """

    cases: Sequence[Case]
    repeat: Callable[[ScenarioFile, int], str]
    report: Callable[[Case, Result], None]
    is_quiet: bool
    shown: int = 0

    def run(self, start: Callable[[OnProgress], Results]) -> int:
        """Collect and print the results that `start` yields, and return the exit status.

        On Ctrl-C, print the results so far and return 1.
        """
        total = sum(len(case.seeds) for case in self.cases)
        try:
            bar = run_progress(total, prints_results=not self.is_quiet)
            with bar as progress, closing(start(progress.set_status)) as results:
                for number, seed, result in results:
                    case = self.cases[number]
                    case.results[seed] = result
                    self.report(case, result)
                    self._show(case)
                    progress.finish(result.passed)
        except KeyboardInterrupt:
            count = len(self.results())
            click.echo(f"swimnomad run: interrupted after {count} of {total} runs", err=True)
        finally:
            # Summarize even if a run crashed: the other results are still useful.
            if not self.is_quiet:
                self._summarize()
        has_passed = all(case.is_complete and case.failure is None for case in self.cases)
        return 0 if has_passed else OPERATION_FAILED

    def results(self) -> list[Result]:
        """Return all results, ordered by file and then by seed."""
        return [result for case in self.cases for result in case.ordered]

    def _show(self, case: Case) -> None:
        """Print new results: in seed order for a single file, otherwise once a file is complete."""
        if self.is_quiet:
            return
        if len(self.cases) > 1:
            if case.is_complete:
                _print_outcome(case)
            return
        while self.shown < len(case.seeds):
            result = case.results.get(case.seeds[self.shown])
            if result is None:
                return
            self.shown += 1
            echo_wrapped(seed_line(result))

    def _summarize(self) -> None:
        if len(self.cases) > 1:
            self._summarize_files()
            return
        (case,) = self.cases
        if not case.results:
            return
        for result in case.ordered[self.shown :]:
            echo_wrapped(seed_line(result))
        click.echo()
        for line in summary_lines(case.ordered):
            echo_wrapped(line)
        if any(result.checks or result.detection.count for result in case.ordered):
            echo_wrapped(LEGEND)
        if failure := case.failure:
            click.echo(f"lowest failing seed: {failure.seed}")
            echo_line(f"  repeat: {self.repeat(case.file, failure.seed)}")

    def _summarize_files(self) -> None:
        for case in self.cases:
            if case.results and not case.is_complete:
                _print_outcome(case)
        if len(self.cases[0].seeds) > 1:
            echo_wrapped(LEGEND)
        failures = [(case, case.failure) for case in self.cases if case.failure]
        for case, failure in failures:
            click.echo()
            echo_wrapped(f"{case.file.word}, seed {failure.seed}: FAILED: {failed_checks(failure)}")
            echo_line(f"  repeat: {self.repeat(case.file, failure.seed)}")
        unfinished = sum(not case.is_complete and not case.failure for case in self.cases)
        passed = len(self.cases) - len(failures) - unfinished
        rest = f", {unfinished} not finished" if unfinished else ""
        click.echo(f"\n{len(self.cases)} files: {passed} passed, {len(failures)} failed{rest}")


def _print_outcome(case: Case) -> None:
    """Print the outcome of one file: a single line for one seed, or a summary for several."""
    if len(case.seeds) == 1:
        (result,) = case.ordered
        echo_wrapped(f"{case.file.word}: {outcome(result)}")
        return
    echo_line(f"{case.file.word}:")
    for line in summary_lines(case.ordered):
        echo_wrapped(line, indent="  ")
