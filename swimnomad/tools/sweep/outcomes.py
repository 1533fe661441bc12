"""Collect the results of a sweep and summarize them in a table."""

import math
from array import array
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import product

import msgspec
lazy import numpy as np
lazy from numpy.typing import NDArray

from swimnomad.base.quantiles import nearest_rank
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results.executed import describe_timings
from swimnomad.scenario.results.measures import FigureDefinition, Quantity
from swimnomad.scenario.results.result import SPREAD_FIELDS, SPREAD_STEPS, Result, SkippedTime
from swimnomad.scenario.steps.base.check_context import some
from swimnomad.tools.batch.check_measures import measures_of_check
from swimnomad.tools.batch.harm import Standing, rank
from swimnomad.tools.batch.measures import (
    CONVERGENCE,
    DETECTION,
    FLAPS,
    LEADERLESS,
    LOST_DATA,
    MEASURES,
    NEVER,
    UNCONVERGED,
    UNKNOWN,
    UNRECOVERED,
    UNSETTLED,
    WRITE_OUTAGE,
    Measure,
    display_order,
    estimate,
    measures_with,
    own_figures,
    show_interval,
    show_number,
)
from swimnomad.tools.batch.runs_summary import describe_skipping
from swimnomad.tools.batch.sample import FAILED, Sample, failed_checks
from swimnomad.tools.batch.statistics import Estimate, is_changed, wilson_interval
from swimnomad.tools.sweep.conclusion import Variant, conclusion
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import Setting

CellValue = str | int | float | bool | None
"""The type of a cell in machine-readable output."""
ARROWS = {-1: " ↓", 0: "", 1: " ↑"}
DIRECTIONS = {-1: "lower", 1: "higher"}
EXAMPLES_MAX = 3
"""Maximum number of failed or unknown checks for which the conclusion quotes a run."""
RANK_LEGEND = "Rank 1 is the least harmful."
LEGEND = (
    "Times and rates are those of the median run, counts and totals"
    " are means per run, and ≥ marks an outage that had not ended. Below each value is its 95%"
    " confidence interval (– if runs are too few, or all agree). ↓ ↑: significantly lower or higher"
    " than the first row, paired by seed. Bytes exclude packet headers."
)


class Combination(Value, frozen=True):
    """Summary statistics for one combination of settings.

    Attributes:
        settings: The value of each setting, by key.
        runs: Number of runs.
        passed: Fraction of runs that passed all checks.
        measures: Estimate of each measure; null if the event did not occur in most runs.
        changes: Measures significantly higher (1) or lower (-1) than in the first combination.
        slowest_seed: The run with the longest write outage. Ties go to the longest time without a
            leader, the slowest detection, and the most flaps, false positives and close calls.
        rank: 1 plus the number of combinations that are less harmful.
        worse_in: The worst harm in which it is behind those of rank 1: a measure, or `failed`.
        worst: The highest value of each time in any run; null if a run has none.
        lower_bounds: The times whose end was not observed in some run.
        spreads: The median `times_s` of the runs' `event_spread` and `failure_spread`.
        figure_definitions: The `unit` and the description of the user's figures among the measures.
    """

    settings: dict[str, str]
    runs: int
    passed: Estimate
    measures: dict[str, Estimate]
    changes: dict[str, int]
    slowest_seed: int
    rank: int
    worse_in: str | None
    worst: dict[str, float]
    lower_bounds: tuple[str, ...]
    spreads: dict[str, tuple[float | None, ...]] = msgspec.field(default_factory=dict)
    figure_definitions: dict[str, FigureDefinition] = msgspec.field(default_factory=dict)

    def measure(self, name: str) -> Measure:
        """Return the definition of a measure."""
        return MEASURES.get(name) or measures_with(self.figure_definitions)[name]

    @property
    def runs_passed(self) -> int:
        """Number of runs in which all checks passed."""
        return round(self.passed.value * self.runs)

    @property
    def runs_unknown(self) -> int:
        """Number of runs in which no check failed, but one is unknown."""
        return round(self.value(UNKNOWN) * self.runs)

    @property
    def has_broken(self) -> bool:
        """Whether a run lost data or did not recover, which may make other figures look good."""
        found = (self.measures.get(name) for name in (LOST_DATA, UNRECOVERED))
        return any(one is not None and 0 < one.value < NEVER for one in found)

    def value(self, name: str) -> float:
        """Return the estimate of a measure without its interval."""
        return self.measures[name].value

    def show(self, name: str) -> str:
        """Format the estimate of a measure."""
        return self._bound(name) + show_number(self.value(name), self.measure(name).quantity)

    def cell(self, name: str) -> list[str]:
        """Return the lines of a measure in a table: its value, its interval and its worst run."""
        quantity = self.measure(name).quantity
        interval = "–" if self._bound(name) else show_interval(self.measures[name], quantity)
        lines = [self.show(name) + ARROWS[self.changes.get(name, 0)], interval]
        if name in self.worst and self.runs > 1:
            lines.append(f"worst {self._bound(name)}{show_number(self.worst[name], quantity)}")
        return lines

    def _bound(self, name: str) -> str:
        return "≥ " if name in self.lower_bounds else ""


class SweepTable(Value, frozen=True):
    """The results of a sweep, as written by `sweep --json`.

    Attributes:
        seeds: The first and last seed.
        settings: The settings that were varied.
        combinations: The combinations with at least one run, in grid order.
        backend: `sim` or `model`.
        skipping: A sentence on the effect of `skip-idle`; null without it.
        conclusion: The summary, starting with the ranking, the trade-off or the trend.
    """

    scenario: str
    seeds: tuple[int, int]
    settings: tuple[Setting, ...]
    combinations: tuple[Combination, ...]
    backend: str = "sim"
    skipping: str | None = None
    conclusion: tuple[str, ...] = ()

    @property
    def shown(self) -> list[str]:
        """The measures to display, in order. Those that are 0 in every run are left out."""
        return list(filter(self._is_notable, display_order(self.combinations[0].measures)))

    def measure(self, name: str) -> Measure:
        """Return the definition of a measure."""
        return self.combinations[0].measure(name)

    def _is_notable(self, name: str) -> bool:
        if name not in MEASURES:  # The user has asked for it.
            return True
        if name in (UNCONVERGED, CONVERGENCE) and self.is_nonzero(UNSETTLED):
            return False
        if least := MEASURES[name].shown_from:
            found = (one.measures[name] for one in self.combinations if name in one.measures)
            return any(least <= estimate.value < NEVER for estimate in found)
        return self.is_nonzero(name) or any(one.worst.get(name, 0) > 0 for one in self.combinations)

    @property
    def is_ranked(self) -> bool:
        """Whether any combination is better than another."""
        return any(combination.rank > 1 for combination in self.combinations)

    @property
    def legend(self) -> str:
        """The explanation of the table."""
        return f"{RANK_LEGEND} {LEGEND}" if self.is_ranked else LEGEND

    def is_nonzero(self, name: str) -> bool:
        """Return whether any combination has a finite value above 0 for a measure."""
        found = (one.measures[name] for one in self.combinations if name in one.measures)
        return any(0 < estimate.value < NEVER for estimate in found)

    def to_json(self) -> bytes:
        """Encode the table as JSON, with keys in field order."""
        return msgspec.json.encode(self)


class Outcomes:
    """The measurements of each run, indexed by combination and seed.

    Args:
        grid: The combinations.
        seeds: The seeds, which are the same for every combination.
    """

    def __init__(self, grid: Grid, seeds: range) -> None:
        self.grid = grid
        self.seeds = seeds
        self.settings = tuple(setting.masked for setting in grid.settings)
        self.combinations = list(product(*(setting.values for setting in self.settings)))
        """The values of each combination as they are shown, with secrets masked."""
        self.scenario_name = ""
        self.checked_measures: set[str] = set()
        """The names of the measures that the checks of the runs judge."""
        self._skipped: set[SkippedTime] = set()
        """The distinct outcomes of `skip-idle`, without their amounts."""
        self._timings: dict[int, tuple[str | None, str | None]] = {}
        """The product and the profile of each combination."""
        self._failed_checks: defaultdict[int, dict[str, None]] = defaultdict(dict)
        self._examples: dict[tuple[str, str], tuple[int, int, CheckResult]] = {}
        """The first combination and seed that each check has decided, by its outcome and name."""
        self._curves: defaultdict[int, dict[str, array[float]]] = defaultdict(dict)
        """The concatenated `times_s` of each combination's runs, by the field of the result."""
        self._figures: dict[str, FigureDefinition] = {}
        """The user's figures in any run so far."""
        self._measures = MEASURES
        shape = (len(grid), len(seeds), len(MEASURES) + 1)
        self._numbers: NDArray[np.float64] = np.full(shape, np.nan)
        """For each run, a pass flag followed by its measures; NaN if it has not run."""

    def add(self, combination: int, result: Result) -> None:
        """Record the result of a run."""
        if (figures := own_figures(result)).keys() - self._figures.keys():
            self._add_columns(figures)
        numbers = [float(result.passed), *(one.value(result) for one in self._measures.values())]
        self._failed_checks[combination].update(dict.fromkeys(failed_checks(result)))
        for check in result.checks:
            self.checked_measures.update(measures_of_check(check.name))
        for check in result.deciding_checks:
            key, example = (check.outcome, check.name), (combination, result.seed, check)
            if key not in self._examples or example[:2] < self._examples[key][:2]:
                self._examples[key] = example
        self._numbers[combination, result.seed - self.seeds[0]] = numbers
        self.scenario_name = result.scenario
        self._timings[combination] = result.product, result.profile
        for field in SPREAD_FIELDS:
            if spread := getattr(result, field, None):  # It may belong to a missing feature.
                times = self._curves[combination].setdefault(field, array("d"))
                times.extend(NEVER if time is None else time for time in spread.times_s)
        if result.skipped:
            self._skipped.add(SkippedTime(0.0, min(result.skipped.jumps, 1), result.skipped.reason))

    def _add_columns(self, figures: Mapping[str, FigureDefinition]) -> None:
        """Add the columns of some figures, for which the runs so far have no value."""
        self._figures = {**self._figures, **figures}
        self._measures = measures_with(self._figures)
        missing = np.where(np.isnan(self._numbers[:, :, :1]), np.nan, NEVER)
        added = [missing] * (len(self._measures) + 1 - self._numbers.shape[2])
        self._numbers = np.concatenate([self._numbers, *added], axis=2)

    def _column(self, name: str) -> int:
        return list(self._measures).index(name) + 1

    def _plain(self, name: str, number: float) -> float | None:
        is_count = self._measures[name].quantity in (Quantity.COUNT, Quantity.FRACTION)
        return int(number) if is_count and math.isfinite(number) else _finite(number)

    def has(self, combination: int, seed: int) -> bool:
        """Return whether this run has been recorded."""
        return not math.isnan(self._numbers[combination, seed - self.seeds[0], 0])

    @property
    def have_all_passed(self) -> bool:
        """Whether every combination has run with every seed, and passed."""
        return bool((self._numbers[:, :, 0] == 1).all())

    @property
    def measured(self) -> list[str]:
        """The names of the measures that have a value in some run, or are always written."""
        return [
            name
            for name, measure in self._measures.items()
            if measure.is_always_written
            or np.isfinite(self._numbers[:, :, self._column(name)]).any()
        ]

    def table(self) -> SweepTable:
        """Summarize the runs recorded so far."""
        names = self.measured
        places = np.flatnonzero(~np.isnan(self._numbers[:, :, 0]).all(axis=1)).tolist()
        samples = [self.sample(place) for place in places]
        variants = self._variants(places)
        standings = rank(samples, [variant.conditions for variant in variants])
        found = [
            self._combination(place, names, sample, standing)
            for place, sample, standing in zip(places, samples, standings, strict=True)
        ]
        sentences = conclusion(samples, variants) if places else []
        sentences += self._own_changes(places, found)
        sentences += self._quoted_checks()
        sentences += describe_timings(self._timings[place] for place in places)
        skipping = describe_skipping(self._skipped)
        return SweepTable(
            self.scenario_name,
            (self.seeds[0], self.seeds[-1]),
            self.settings,
            tuple(found),
            self.grid.on,
            skipping,
            (*sentences, skipping) if skipping else tuple(sentences),
        )

    def _own_changes(self, places: Sequence[int], found: Sequence[Combination]) -> Iterator[str]:
        """Yield how each of the user's figures compares with the first combination."""
        for name in self._figures if places[:1] == [0] and len(places) > 1 else ():
            changed = (pair for pair in zip(places, found, strict=True) if name in pair[1].changes)
            changes = [
                f"{DIRECTIONS[one.changes[name]]} with {self.name(place)} ({one.show(name)})"
                for place, one in changed
            ]
            others = some(changes) if changes else "no other combination differed significantly"
            yield printable(
                f"`{name}` was {found[0].show(name)} with {self.name(0)}, and {others}."
            )

    def _quoted_checks(self) -> Iterator[str]:
        """Yield what the failed checks measured, and what would decide the unknown ones."""
        for outcome, verb in (("failed", "failed"), ("unknown", "is unknown")):
            keys = sorted(key for key in self._examples if key[0] == outcome)
            for place, seed, check in (self._examples[key] for key in keys[:EXAMPLES_MAX]):
                run = f"With {self.name(place)} and seed {seed}"
                yield printable(f"{run}, `{check.name}` {verb}: {check.measured.rstrip('.')}.")

    def sample(self, place: int) -> Sample:
        """Return the runs of a combination so far."""
        runs = self._numbers[place]
        rows = np.flatnonzero(~np.isnan(runs[:, 0]))

        def values(name: str) -> list[float]:
            if name == FAILED:
                return list((1 - runs[rows, 0] - runs[rows, self._column(UNKNOWN)]).tolist())
            if name not in self._measures:  # It belongs to a feature that is missing.
                return [NEVER] * len(rows)
            return list(runs[rows, self._column(name)].tolist())

        return Sample((rows + self.seeds[0]).tolist(), values, sorted(self._failed_checks[place]))

    def name(self, place: int, axes: Container[int] | None = None) -> str:
        """Return a combination's display name, which has the settings that vary among `axes`."""
        settings, values = self.settings, self.combinations[place]
        varied = [axis for axis, setting in enumerate(settings) if len(setting.values) > 1]
        shown = (axis for axis in varied or range(len(settings)) if axes is None or axis in axes)
        return " ".join(f"{self.grid.headings[axis]}={values[axis]}" for axis in shown)

    def _variants(self, places: Sequence[int]) -> list[Variant]:
        numbers = {
            axis: dict(zip(setting.values, setting.numbers or (), strict=True))
            for axis, setting in enumerate(self.settings)
            if setting.is_condition
        }
        others = [axis for axis in range(len(self.settings)) if axis not in numbers]
        variants = []
        for place in places:
            values = self.combinations[place]
            conditions = tuple(numbers[axis][values[axis]] for axis in numbers)
            choices = tuple(values[axis] for axis in others)
            parts = self.name(place, numbers), self.name(place, others)
            variants.append(Variant(self.name(place), conditions, choices, *parts))
        return variants

    def _combination(
        self, place: int, names: Sequence[str], sample: Sample, standing: Standing
    ) -> Combination:
        runs = self._numbers[place]
        first = self._numbers[0]
        is_there = ~np.isnan(runs[:, 0])
        is_paired = is_there & ~np.isnan(first[:, 0])
        passed, count = int(runs[is_there, 0].sum()), int(is_there.sum())
        measures, changes = {}, {}
        for name in names:
            column = self._column(name)
            measures[name] = estimate(sample.values(name), self._measures[name].quantity)
            before, after = first[is_paired, column], runs[is_paired, column]
            if change := is_changed(before.tolist(), after.tolist()):
                changes[name] = change
        keys = (setting.key for setting in self.settings)
        return Combination(
            settings=dict(zip(keys, self.combinations[place], strict=True)),
            runs=count,
            passed=Estimate(passed / count, *wilson_interval(passed, count)),
            measures=measures,
            changes=changes,
            slowest_seed=self._slowest(runs),
            rank=standing.rank,
            worse_in=standing.worse_in,
            worst={
                name: max(sample.values(name)) for name in names if self._measures[name].is_time
            },
            lower_bounds=tuple(filter(sample.is_lower_bound, names)),
            spreads={
                field: _median_curve(times) for field, times in sorted(self._curves[place].items())
            },
            figure_definitions=self._figures,
        )

    def _slowest(self, runs: NDArray[np.float64]) -> int:
        order = (
            "close_calls",
            "false_positives",
            FLAPS,
            DETECTION,
            LEADERLESS,
            WRITE_OUTAGE,
        )  # the last key has the highest priority
        known = np.nan_to_num(runs, nan=-1.0, posinf=np.finfo(float).max)
        ranks = [-known[:, self._column(name)] for name in order if name in MEASURES]
        return int(self.seeds[int(np.lexsort(ranks)[0])])

    def rows(self) -> Iterator[Mapping[str, CellValue]]:
        """Yield one machine-readable row per run."""
        names = self.measured
        for place, values in enumerate(self.combinations):
            settings = dict(zip((setting.key for setting in self.settings), values, strict=True))
            runs = self._numbers[place]
            for seed in np.flatnonzero(~np.isnan(runs[:, 0])):
                numbers = {
                    name: self._plain(name, float(runs[seed, self._column(name)])) for name in names
                }
                passed = bool(runs[seed, 0])
                yield {**settings, "seed": self.seeds[seed], "passed": passed, **numbers}


def _median_curve(times: Sequence[float]) -> tuple[float | None, ...]:
    return tuple(
        _finite(nearest_rank(times[step::SPREAD_STEPS], 0.5)) for step in range(SPREAD_STEPS)
    )


def _finite(number: float | None) -> float | None:
    """Return the number if it is finite, otherwise None."""
    return number if number is not None and math.isfinite(number) else None


def summary_rows(table: SweepTable) -> Iterator[Mapping[str, CellValue]]:
    """Yield one machine-readable row per combination."""
    for one in table.combinations:
        row: dict[str, CellValue] = {**one.settings, "runs": one.runs}
        for name, found in (("passed", one.passed), *one.measures.items()):
            row[name] = _finite(found.value)
            row[f"{name}_low"], row[f"{name}_high"] = _finite(found.low), _finite(found.high)
        worst = {f"{name}_worst": _finite(value) for name, value in one.worst.items()}
        row |= {"slowest_seed": one.slowest_seed, "rank": one.rank, **worst}
        yield row
