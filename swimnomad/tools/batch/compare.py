"""Run one scenario on several backends to validate the simulator against real agents.

The simulator is the baseline, because it can run hundreds of seeds where a real cluster runs only a
few. A real measurement counts as a difference if it lies outside the range of the simulated values,
plus a tolerance.

If both came from the same distribution, a real value would fall outside the range of n seeds with
probability 2 / (n + 1): about 2% for the default of 100. Comparing distributions would need too
many real runs. Several real runs are reduced to their median, so that one outlier cannot skew the
result. Checks and counts are compared in every run, since a single occurrence matters.

The tolerances cover only the overhead of a real machine:

- Times: 0.5 s. Real steps use signals and HTTP requests, and a busy CPU wakes processes late,
  whereas simulated steps are instantaneous. Process startup time is excluded.
- Traffic: 5%. Each late timer delays the next, so a real node sends slightly less.
- Checks and counts, such as flaps and leader changes: none.

A difference that recurs with another seed is a bug in the simulator or the agents. Fix it rather
than widening a tolerance.

Each cluster first settles for five seconds, and its nodes have different ages, so that simulated
and real runs are comparable.
"""

import math
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum
from functools import partial
from operator import attrgetter
from statistics import median

import msgspec

from swimnomad.base.values import Value
from swimnomad.scenario.results.result import Result, figure_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.scenario import Scenario

YARDSTICK = "sim"
SIM_RUNS = 100
"""Default number of simulated seeds."""
SETTLE = 5.0
"""Seconds that a cluster idles before the first step, multiplied by its profile's time scale.

Real agents join differently from simulated ones, contacting three peers while still starting up.
This delay lets the resulting gossip die down.
"""
AGE_MAX = 10.0
"""Maximum extra uptime of real agents at the first step, in seconds before time scaling.

Real agents take time to start and join, which shifts the phase of periodic tasks such as the
reconnect every 30 s. To cover this, each simulated seed gets a different cluster age.
"""
REST = 5.0
"""Seconds added to the longest trial run to get the common run length, before time scaling.

Measured traffic depends on the run length. If runs ended at their last check, real runs would be
longer than simulated ones, because real steps take time.
"""
TRIAL_RUNS = 20
SECONDS_ALLOWED = 0.5
RATE_ALLOWED = 0.05


class Unit(Enum):
    """The unit of the values in a row."""

    HELD = "1 if it held"
    COUNT = "count"
    SECONDS = "s"
    RATE = "1/s"


COUNTS_IN_EVERY_RUN = (Unit.HELD, Unit.COUNT)


class Cell(Value, frozen=True):
    """One backend's values for one metric; the numbers are None if no run measured it.

    Attributes:
        middle: The median or, for a check, the number of runs that passed.
        differs: Whether the values are outside the accepted range.
        unknown: For a check, the number of runs in which it is unknown. They are not compared.
    """

    runs: int
    middle: float | None
    low: float | None
    high: float | None
    differs: bool
    unknown: int = 0


class Row(Value, frozen=True):
    """One metric across backends. `allowed` is the accepted range, or None if `sim` has no data."""

    name: str
    unit: Unit
    allowed: tuple[float, float] | None
    cells: dict[str, Cell]


class Comparison(Value, frozen=True):
    """The comparison for one scenario. `left_out` maps each skipped backend to the reason."""

    scenario: str
    runs: dict[str, int]
    rows: tuple[Row, ...]
    left_out: dict[str, str]

    @property
    def differences(self) -> list[str]:
        """A one-line description of each difference."""
        return [
            f"{backend} differs: {row.name}: {show_cell(row, backend)}; {_show_allowed(row)}"
            for row in self.rows
            for backend, cell in row.cells.items()
            if cell.differs
        ]


Read = Callable[[Result], float | None]


def standing(scenario: Scenario) -> Scenario:
    """Return the scenario with a settling period before its first step."""
    return msgspec.structs.replace(scenario, settle=SETTLE * scenario.cluster.scale)


def aged(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario with the cluster age for this seed; see `AGE_MAX`."""
    older = random.Random(f"{seed}/age").uniform(0.0, AGE_MAX * scenario.cluster.scale)
    return msgspec.structs.replace(scenario, settle=scenario.settle + older)


def lasting(scenario: Scenario, trials: Sequence[Result]) -> Scenario:
    """Return the scenario with a fixed duration, derived from simulated trial runs."""
    longest = max(run.cluster_seconds for run in trials)
    duration = max(scenario.duration, math.ceil(longest + REST * scenario.cluster.scale))
    return msgspec.structs.replace(scenario, duration=duration)


def compare(
    scenario: Scenario,
    results: Mapping[str, Sequence[Result]],
    left_out: Mapping[str, str] | None = None,
) -> Comparison:
    """Compare the results of one scenario across backends.

    Args:
        scenario: The scenario that all backends ran.
        results: One or more results per backend. Must include `sim`.
        left_out: The reason each skipped backend was not run.
    """
    rows = [
        _row(name, unit, {one: list(map(read, its)) for one, its in results.items()})
        for name, unit, read in _measures(scenario, results[YARDSTICK][0], set(results))
    ]
    said = [
        row
        for row in rows
        if any(cell.middle is not None or cell.unknown for cell in row.cells.values())
    ]
    runs = {backend: len(its) for backend, its in results.items()}
    return Comparison(scenario.name, runs, tuple(said), dict(left_out or {}))


def _measures(
    scenario: Scenario, example: Result, backends: set[str]
) -> Iterator[tuple[str, Unit, Read]]:
    """Yield the name, unit and getter of each metric to compare."""
    for place in range(-len(scenario.expect), 0):  # failed steps precede the checks
        yield example.checks[place].expected, Unit.HELD, partial(_passed, place)
        yield "… after", Unit.SECONDS, partial(_after, place)
    for name in ("p50", "p90", "p99", "max"):
        yield f"detection, {name}", Unit.SECONDS, attrgetter(f"detection.{name}_s")
    yield "flaps", Unit.COUNT, attrgetter("flaps")
    yield "false positives", Unit.COUNT, attrgetter("false_positives")
    yield "failed members at the end", Unit.COUNT, attrgetter("failed_members")
    yield "clients marked down", Unit.COUNT, partial(figure_of, field="clients_down")
    yield "… while running", Unit.COUNT, partial(figure_of, field="running_clients_down")
    yield "leader changes", Unit.COUNT, partial(figure_of, field="leader_changes")
    yield "longest time without a leader", Unit.SECONDS, partial(figure_of, field="leaderless_s")
    yield "longest write outage", Unit.SECONDS, partial(figure_of, field="write_outage_s")
    yield "messages sent by a node", Unit.RATE, lambda run: run.load.messages if run.load else None
    # Our real agents have Nomad's tags, even with the settings of a product that has others.
    has_same_tags = scenario.cluster.definition.has_nomad_core or scenario.cluster.raft
    if has_same_tags or backends <= {YARDSTICK, "model"}:
        yield "bytes sent by a node", Unit.RATE, partial(_bytes, "model" in backends)


def _bytes(has_model: bool, run: Result) -> float | None:
    if run.load is None:
        return None
    # The model counts a product's message sizes as `sim` does, but our real agents do not.
    return run.load.bytes if has_model else run.load.bytes - run.load.added_bytes


def _passed(place: int, run: Result) -> float | None:
    check = run.checks[place]
    return None if check.unknown else check.passed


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
        unknown = len(its) - len(known) if unit is Unit.HELD else 0
        cells[backend] = Cell(len(its), middle, low, high, differs, unknown)
    return Row(name, unit, allowed, cells)


def _known(values: Sequence[float | None]) -> list[float]:
    return sorted(value for value in values if value is not None)


def _allowed(unit: Unit, span: Sequence[float]) -> tuple[float, float] | None:
    """Return the accepted range for real runs, given the sorted simulated values."""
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
    """Return whether the sorted values of real runs fall outside the accepted range."""
    if not known or allowed is None:
        return bool(known)
    judged = known if unit in COUNTS_IN_EVERY_RUN else [median(known)]
    return not all(allowed[0] <= value <= allowed[1] for value in judged)


def show_cell(row: Row, backend: str) -> str:
    """Format one backend's cell of a row."""
    cell = row.cells[backend]
    if row.unit is Unit.HELD:
        passed = f"{cell.middle or 0:g} of {cell.runs}"
        return f"{passed}, {cell.unknown} unknown" if cell.unknown else passed
    if cell.middle is None or cell.low is None or cell.high is None:
        return "–"
    middle = show_number(cell.middle, row.unit)
    if cell.low == cell.high:
        return middle
    return f"{middle} ({show_number(cell.low, row.unit)} … {show_number(cell.high, row.unit)})"


def show_number(value: float, unit: Unit) -> str:
    """Format a number with its unit."""
    match unit:
        case Unit.SECONDS:
            return show_seconds(value)
        case Unit.RATE:
            return f"{value:.1f}/s"
        case Unit.HELD | Unit.COUNT:
            return f"{value:g}"


def _show_allowed(row: Row) -> str:
    if row.unit is Unit.HELD:
        return f"{YARDSTICK} {show_cell(row, YARDSTICK)}"
    if row.allowed is None:
        return f"not measured on {YARDSTICK}"
    low, high = row.allowed
    return f"expected {show_number(low, row.unit)} to {show_number(high, row.unit)}"
