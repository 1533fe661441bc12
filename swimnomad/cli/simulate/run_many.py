"""Several runs of scenario files: over all cores, shown as they come, summed up at the end."""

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
    """One file with its seeds, and the results that are there, by seed."""

    file: ScenarioFile
    scenario: Scenario
    seeds: range
    results: dict[int, Result] = field(default_factory=dict)

    @property
    def ordered(self) -> list[Result]:
        """What is there, in the order of the seeds, whatever finished first."""
        return [self.results[seed] for seed in sorted(self.results)]

    @property
    def is_complete(self) -> bool:
        """Whether every seed has run."""
        return len(self.results) == len(self.seeds)

    @property
    def failure(self) -> Result | None:
        """The result of the lowest seed that failed."""
        return next((result for result in self.ordered if not result.passed), None)


Results = Generator[tuple[int, int, "Result"]]
"""Number of the case, seed, result."""


@dataclass
class ManyRuns:
    """Runs cases and says what came out.

    Attributes:
        cases: The files with their seeds.
        repeat: Gives the one command that repeats a run.
        report: Called with every finished run, to keep it.
        is_quiet: Whether nothing but JSON may be printed on standard output.
        shown: How many seeds of a single case have been printed.
    """

    cases: Sequence[Case]
    repeat: Callable[[ScenarioFile, int], str]
    report: Callable[[Case, Result], None]
    is_quiet: bool
    shown: int = 0

    def run(self, start: Callable[[OnProgress], Results]) -> int:
        """Take in what `start` yields and print; return the exit status.

        Ctrl-C ends it: what is known so far is printed all the same, and the status is 1.
        """
        total = sum(len(case.seeds) for case in self.cases)
        try:
            bar = run_progress(total, prints_results=not self.is_quiet)
            with bar as progress, closing(start(progress.is_at)) as results:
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
            # Also when a run crashed: the others have something to say.
            if not self.is_quiet:
                self._sum_up()
        has_passed = all(case.is_complete and case.failure is None for case in self.cases)
        return 0 if has_passed else OPERATION_FAILED

    def results(self) -> list[Result]:
        """Every result, in the order of the files and then of the seeds."""
        return [result for case in self.cases for result in case.ordered]

    def _show(self, case: Case) -> None:
        """Print what is new: of one file its seeds in their order, of several each as a whole."""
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

    def _sum_up(self) -> None:
        if len(self.cases) > 1:
            self._sum_up_files()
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

    def _sum_up_files(self) -> None:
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
    """One of several files: a line, or some more if it ran with several seeds."""
    if len(case.seeds) == 1:
        (result,) = case.ordered
        echo_wrapped(f"{case.file.word}: {outcome(result)}")
        return
    echo_line(f"{case.file.word}:")
    for line in summary_lines(case.ordered):
        echo_wrapped(line, indent="  ")
