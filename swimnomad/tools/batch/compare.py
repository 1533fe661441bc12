"""One scenario on several backends: how we know that the simulator is honest.

The simulator is the yardstick, since it can run a file with hundreds of seeds where a real cluster
runs it once or thrice. What a real run measures is held against what the seeds span, from the
lowest to the highest value, plus an allowance. Whatever lies outside is called a difference.

If both came from one distribution, a real value would lie outside of what n seeds span with a
chance of 2 / (n + 1): one in fifty with the usual 100. Percentiles and confidence intervals
would say more with many real runs, but nobody waits for those. Of several real runs the median
counts, so that a single outlier does not decide; checks, flaps and false positives count in every
run, since a single one matters.

The allowance is for what a real machine adds and a simulator has not, and for nothing else:

- seconds, half of one: steps are done by signals and requests over HTTP, and a busy processor wakes
  processes late. A simulated step takes no time. How long a process takes to start does not count.
- traffic, a twentieth: every timer that is late delays the next one, so a real node does a little
  less in the same time.
- checks, flaps and false positives: nothing.

A difference that comes again with another seed is a mistake of the simulator's model, or of the
agents: to be found, and not to be allowed for.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum
from functools import partial
from operator import attrgetter
from statistics import median

import msgspec

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.units import show_seconds

YARDSTICK = "sim"
SIM_RUNS = 100
"""Seeds that make the span by default."""
SETTLE = 5.0
"""Seconds that every cluster stands before the first step, times the scale of its profile.

Joining is not alike: real agents join three others while their processes still start. What it sets
going (everybody's news of everybody) has died away by then.
"""
AGE_MAX = 10.0
"""Seconds by which the agents of a real cluster may be older when the story begins, scaled too.

Simulated ones are up at once, real ones take their time to start and to find each other. What they
do at intervals from their start on, such as calling the failed every 30 s, then meets the story at
another moment. So each seed has a cluster of another age.
"""
REST = 5.0
"""Seconds that every run lasts beyond the longest of some simulated ones, scaled as well.

What a node sends depends on how long it is watched. A run that ends when its last check is decided
would be watched longer on a real machine, where steps take their time.
"""
TRIAL_RUNS = 20
SECONDS_ALLOWED = 0.5
RATE_ALLOWED = 0.05


class Unit(Enum):
    """What the numbers of a row are."""

    HELD = "1 if it held"
    COUNT = "count"
    SECONDS = "s"
    RATE = "1/s"


COUNTS_IN_EVERY_RUN = (Unit.HELD, Unit.COUNT)


class Cell(Value, frozen=True):
    """What the runs of one backend say; the numbers are None where none of them says anything.

    `middle`: the median; of checks how many runs held them. `differs`: it is not as allowed.
    """

    runs: int
    middle: float | None
    low: float | None
    high: float | None
    differs: bool


class Row(Value, frozen=True):
    """One thing that was measured, by backend; `allowed`: from … to, None if `sim` is silent."""

    name: str
    unit: Unit
    allowed: tuple[float, float] | None
    cells: dict[str, Cell]


class Comparison(Value, frozen=True):
    """What came out of one scenario; `left_out`: backend to the reason why it was not run."""

    scenario: str
    runs: dict[str, int]
    rows: tuple[Row, ...]
    left_out: dict[str, str]

    @property
    def differences(self) -> list[str]:
        """A line for each."""
        return [
            f"{backend} differs: {row.name}: {show_cell(row, backend)}; {_show_allowed(row)}"
            for row in self.rows
            for backend, cell in row.cells.items()
            if cell.differs
        ]


Read = Callable[[Result], float | None]


def standing(scenario: Scenario) -> Scenario:
    """The scenario as it is run everywhere: in a cluster that has settled."""
    return msgspec.structs.replace(scenario, settle=SETTLE * scenario.cluster.scale)


def aged(scenario: Scenario, seed: int) -> Scenario:
    """The scenario as one seed simulates it: see `AGE_MAX`."""
    older = random.Random(f"{seed}/age").uniform(0.0, AGE_MAX * scenario.cluster.scale)
    return msgspec.structs.replace(scenario, settle=scenario.settle + older)


def lasting(scenario: Scenario, trials: Sequence[Result]) -> Scenario:
    """The scenario with runs of one length, by how long some simulated ones took."""
    longest = max(run.cluster_seconds for run in trials)
    duration = max(scenario.duration, math.ceil(longest + REST * scenario.cluster.scale))
    return msgspec.structs.replace(scenario, duration=duration)


def compare(
    scenario: Scenario,
    results: Mapping[str, Sequence[Result]],
    left_out: Mapping[str, str] | None = None,
) -> Comparison:
    """Put the runs of one scenario side by side.

    Args:
        scenario: What was run everywhere.
        results: Backend to its runs, at least one each; `sim` is among them.
        left_out: Backends that were not run, with the reason.
    """
    rows = [
        _row(name, unit, {one: list(map(read, its)) for one, its in results.items()})
        for name, unit, read in _measures(scenario, results[YARDSTICK][0])
    ]
    said = [row for row in rows if any(cell.middle is not None for cell in row.cells.values())]
    runs = {backend: len(its) for backend, its in results.items()}
    return Comparison(scenario.name, runs, tuple(said), dict(left_out or {}))


def _measures(scenario: Scenario, example: Result) -> Iterator[tuple[str, Unit, Read]]:
    """Everything that a run says in a number."""
    for place in range(-len(scenario.expect), 0):  # before them stands a step that failed
        yield example.checks[place].expected, Unit.HELD, partial(_passed, place)
        yield "… after", Unit.SECONDS, partial(_after, place)
    for name in ("p50", "p90", "p99", "max"):
        yield f"detection, {name}", Unit.SECONDS, attrgetter(f"detection.{name}_s")
    yield "flaps", Unit.COUNT, attrgetter("flaps")
    yield "false positives", Unit.COUNT, attrgetter("false_positives")
    yield "messages sent by a node", Unit.RATE, lambda run: run.load.messages if run.load else None
    yield "bytes sent by a node", Unit.RATE, lambda run: run.load.bytes if run.load else None


def _passed(place: int, run: Result) -> float:
    return run.checks[place].passed


def _after(place: int, run: Result) -> float | None:
    return run.checks[place].after_s


def _row(name: str, unit: Unit, values: Mapping[str, Sequence[float | None]]) -> Row:
    allowed = _allowed(unit, _known(values[YARDSTICK]))
    cells = {}
    for backend, its in values.items():
        known = _known(its)
        differs = backend != YARDSTICK and _differs(unit, known, allowed)
        middle = (sum(known) if unit is Unit.HELD else median(known)) if known else None
        low, high = (known[0], known[-1]) if known else (None, None)
        cells[backend] = Cell(len(its), middle, low, high, differs)
    return Row(name, unit, allowed, cells)


def _known(values: Sequence[float | None]) -> list[float]:
    return sorted(value for value in values if value is not None)


def _allowed(unit: Unit, span: Sequence[float]) -> tuple[float, float] | None:
    """From what the seeds span, in ascending order, to what a real run may say."""
    if not span:
        return None
    low, high = span[0], span[-1]
    match unit:
        case Unit.SECONDS:
            return max(low - SECONDS_ALLOWED, 0.0), high + SECONDS_ALLOWED
        case Unit.RATE:
            return low * (1 - RATE_ALLOWED), high * (1 + RATE_ALLOWED)
        case Unit.HELD | Unit.COUNT:
            return low, high


def _differs(unit: Unit, known: Sequence[float], allowed: tuple[float, float] | None) -> bool:
    """Whether real runs, in ascending order, say what the simulator would not."""
    if not known or allowed is None:
        return bool(known)
    judged = known if unit in COUNTS_IN_EVERY_RUN else [median(known)]
    return not all(allowed[0] <= value <= allowed[1] for value in judged)


def show_cell(row: Row, backend: str) -> str:
    """What stands in the table."""
    cell = row.cells[backend]
    if cell.middle is None or cell.low is None or cell.high is None:
        return "–"
    if row.unit is Unit.HELD:
        return f"{cell.middle:g} of {cell.runs}"
    middle = show_number(cell.middle, row.unit)
    if cell.low == cell.high:
        return middle
    return f"{middle} ({show_number(cell.low, row.unit)} … {show_number(cell.high, row.unit)})"


def show_number(value: float, unit: Unit) -> str:
    """A number with its unit."""
    match unit:
        case Unit.SECONDS:
            return show_seconds(value)
        case Unit.RATE:
            return f"{value:.1f}/s"
        case Unit.HELD | Unit.COUNT:
            return f"{value:g}"


def _show_allowed(row: Row) -> str:
    if row.allowed is None:
        return f"{YARDSTICK} measures nothing"
    low, high = row.allowed
    if row.unit is Unit.HELD:
        return f"{YARDSTICK} {show_cell(row, YARDSTICK)}"
    return f"expected {show_number(low, row.unit)} to {show_number(high, row.unit)}"
