"""Console output for a batch of runs: progress, then a summary, then the seeds."""

from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import OPERATION_FAILED
from swimnomad.cli.common.output import echo_wrapped
from swimnomad.cli.simulate.batch_progress import batch_progress, echo_estimate, is_slow, time_left
from swimnomad.cli.simulate.run_summary import (
    LEGEND,
    deciding_checks,
    outcome,
    seed_lines,
    summary_lines,
)
from swimnomad.scenario.forecast import Forecast
from swimnomad.scenario.results.check_text import RUN_STATUS
from swimnomad.scenario.steps.rollout import rollout_of
from swimnomad.tools.batch.sample import first_unpassed
lazy from swimnomad.scenario.facts.events import OnProgress

if TYPE_CHECKING:
    from swimnomad.cli.simulate.scenario_file import ScenarioFile
    from swimnomad.scenario.results.result import Result
    from swimnomad.scenario.steps.base.scenario import Scenario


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
    def is_rollout(self) -> bool:
        """Whether the scenario has a rollout."""
        return rollout_of(self.scenario) is not None

    @property
    def unpassed(self) -> Result | None:
        """The result of the lowest seed that failed or, if none has, that is unknown."""
        return first_unpassed(self.ordered)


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
    """

    cases: Sequence[Case]
    repeat: Callable[[ScenarioFile, int], str]
    report: Callable[[Case, Result], None]
    is_quiet: bool

    def run(self, start: Callable[[OnProgress], Results], forecast: Forecast) -> int:
        """Collect and print the results that `start` yields, and return the exit status.

        On Ctrl-C or SIGTERM, print the results so far and return 1.
        """
        total = sum(len(case.seeds) for case in self.cases)
        prints_results = len(self.cases) > 1 and not self.is_quiet
        if is_slow(forecast):
            echo_estimate(forecast)
        try:
            bar = batch_progress(total, partial(time_left, forecast), prints_results=prints_results)
            with bar as progress, closing(start(progress.bar.set_status)) as results:
                progress.is_long = is_slow(forecast)
                for number, seed, result in results:
                    case = self.cases[number]
                    case.results[seed] = result
                    self.report(case, result)
                    forecast.add(number, result.wall_seconds)
                    progress.bar.finish(result.outcome)
                    if len(self.cases) == 1:
                        progress.report(partial(_brief_line, result))
                    elif prints_results and case.is_complete:
                        _print_outcome(case)
        except KeyboardInterrupt:
            count = len(self.results())
            click.echo(f"swimnomad run: interrupted after {count} of {total} runs", err=True)
        finally:
            # Summarize even if a run crashed: the other results are still useful.
            if not self.is_quiet:
                self._summarize()
        has_passed = all(case.is_complete and case.unpassed is None for case in self.cases)
        return 0 if has_passed else OPERATION_FAILED

    def results(self) -> list[Result]:
        """Return all results, ordered by file and then by seed."""
        return [result for case in self.cases for result in case.ordered]

    def _summarize(self) -> None:
        if len(self.cases) > 1:
            self._summarize_files()
            return
        (case,) = self.cases
        if not case.results:
            return
        for line in summary_lines(case.ordered, is_rollout=case.is_rollout):
            echo_wrapped(line)
        if any(result.checks or result.detection.count for result in case.ordered):
            echo_wrapped(LEGEND)
        click.echo()
        for line in seed_lines(case.ordered):
            echo_wrapped(line)
        if result := case.unpassed:
            click.echo(f"lowest {'unknown' if result.unknown else 'failing'} seed: {result.seed}")
            click.echo(f"  repeat: {self.repeat(case.file, result.seed)}")

    def _summarize_files(self) -> None:
        for case in self.cases:
            if case.results and not case.is_complete:
                _print_outcome(case)
        if len(self.cases[0].seeds) > 1:
            echo_wrapped(LEGEND)
        counts = Counter({"passed": 0, "failed": 0})
        for case in self.cases:
            if (result := case.unpassed) is None:
                counts["passed" if case.is_complete else "not finished"] += 1
                continue
            counts[result.outcome] += 1
            status = f"{RUN_STATUS[result.outcome]}: {deciding_checks(result)}"
            click.echo()
            echo_wrapped(f"{case.file.word}, seed {result.seed}: {status}")
            click.echo(f"  repeat: {self.repeat(case.file, result.seed)}")
        totals = ", ".join(f"{count} {word}" for word, count in counts.items())
        click.echo(f"\n{len(self.cases)} files: {totals}")


def _brief_line(result: Result) -> str:
    return f"seed {result.seed}: {outcome(result)}"


def _print_outcome(case: Case) -> None:
    """Print the outcome of one file: a single line for one seed, or a summary for several."""
    if len(case.seeds) == 1:
        (result,) = case.ordered
        echo_wrapped(f"{case.file.word}: {outcome(result)}")
        return
    click.echo(f"{case.file.word}:")
    for line in summary_lines(case.ordered, is_rollout=case.is_rollout):
        echo_wrapped(line, indent="  ")
