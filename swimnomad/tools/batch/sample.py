"""The values of the measures in a set of runs, which every summary is written from."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from functools import cache

from swimnomad.scenario.results.measures import Quantity
from swimnomad.scenario.results.result import Result
from swimnomad.tools.batch.measures import MEASURES, NEVER, estimate
from swimnomad.tools.batch.statistics import is_changed

FAILED = "failed"
"""The name of the value that is 1 if a check failed in a run, and 0 otherwise."""


@dataclass(frozen=True)
class Sample:
    """One or more runs.

    Attributes:
        seeds: The seed of each run.
        values: Returns each run's value of a measure, or of `FAILED`; `NEVER` if it has none.
        failed_checks: The names of the checks that failed in any of the runs.
        cites_seeds: Whether a summary names the seed of the worst run.
        parts: The samples that it was `pooled` from, if any.
    """

    seeds: Sequence[int]
    values: Callable[[str], Sequence[float]]
    failed_checks: Collection[str] = ()
    cites_seeds: bool = False
    parts: Sequence[Sample] = ()

    def span(self, figure: Callable[[Sample], float | None], show: Callable[[float], str]) -> str:
        """Return a figure as text, or its range over the `parts` that have one.

        A table has the figure of each part, so a sentence must not quote that of the whole.
        """
        values = [value for part in self.parts or (self,) if (value := figure(part)) is not None]
        return " to ".join(dict.fromkeys(map(show, (min(values), max(values)))))

    def observed(self, name: str) -> list[float]:
        """Return the values of the runs that have one."""
        return [value for value in self.values(name) if value < NEVER]

    def runs_with(self, name: str) -> int:
        """Return the number of runs in which a measure is above 0."""
        return sum(map(bool, self.observed(name)))

    def mean(self, name: str) -> float:
        """Return the mean over all runs. A run without a value counts as 0."""
        return sum(self.observed(name)) / len(self.seeds)

    def change_to(self, other: Sample, name: str) -> int:
        """Return 1 or -1 if a measure is significantly higher or lower in other runs, else 0.

        The runs are paired by seed.
        """
        before, after = (
            dict(zip(one.seeds, one.values(name), strict=True)) for one in (self, other)
        )
        seeds = [seed for seed in before if seed in after]
        return is_changed([before[seed] for seed in seeds], [after[seed] for seed in seeds])

    def has_separate_interval(self, other: Sample, name: str) -> bool:
        """Return whether a measure has confidence intervals in both samples that do not overlap."""
        quantity = Quantity.FRACTION if name == FAILED else MEASURES[name].quantity
        one, two = (estimate(sample.values(name), quantity) for sample in (self, other))
        return any(
            lower.high is not None and upper.low is not None and lower.high < upper.low
            for lower, upper in ((one, two), (two, one))
        )

    def is_lower_bound(self, name: str) -> bool:
        """Return whether a time is unknown in some run, because its end was not observed."""
        unended = name in MEASURES and MEASURES[name].unended
        return bool(unended and self.runs_with(unended))


def failed_checks(result: Result) -> list[str]:
    """Return the names of a run's failed checks and steps."""
    return [check.name for check in result.checks if check.outcome == "failed"]


def first_unpassed(results: Sequence[Result]) -> Result | None:
    """Return the first run that failed or, if none has, the first that is unknown."""
    unpassed = (result for result in results if not result.passed)
    return min(unpassed, key=lambda result: result.unknown, default=None)


def sample_of(results: Sequence[Result], *, cites_seeds: bool = False) -> Sample:
    """Return the sample of one or more results."""

    @cache
    def values(name: str) -> list[float]:
        if name == FAILED:
            return [float(result.outcome == "failed") for result in results]
        return [MEASURES[name].value(result) for result in results]

    names = dict.fromkeys(name for result in results for name in failed_checks(result))
    return Sample([result.seed for result in results], values, names, cites_seeds)


def pooled(samples: Sequence[Sample]) -> Sample:
    """Return the runs of several samples as one."""
    return Sample(
        seeds=[seed for sample in samples for seed in sample.seeds],
        values=cache(lambda name: [value for sample in samples for value in sample.values(name)]),
        failed_checks=dict.fromkeys(name for sample in samples for name in sample.failed_checks),
        parts=samples,
    )
