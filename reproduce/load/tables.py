"""Compares the recorded real runs with simulated ones."""

import json
import math
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from statistics import median
from typing import NamedTuple

from reproduce.load import cases
from reproduce.load.cases import CASES, Burst, Figures, RingFault, Steady
from reproduce.load.simulated import simulate
from swimnomad.features.ring.facts import SAMPLE_INTERVAL

RECORDED = Path(__file__).with_name("recorded.json")
CPU_FACTOR = 1.5
RUNS_MIN = 6
"""With fewer runs on a side, almost any difference could be a sampling error."""


class Table(NamedTuple):
    """The cases and the figures of a section of `measurements.md`."""

    names: Sequence[str]
    figures: Sequence[str]
    seeds: int


def _names(kind: type, product: str = "") -> list[str]:
    of_kind = (name for name, case in CASES.items() if isinstance(case, kind))
    return [name for name in of_kind if product in ("", CASES[name].product)]


TABLES = {
    "ring-traffic": Table(_names(Steady, "dskit"), (cases.BYTES, cases.CONNECTIONS), 5),
    "ring-faults": Table(_names(RingFault), (cases.UNHEALTHY, cases.RECOVERED), 40),
    "silences": Table(_names(Burst), (cases.HALF, cases.MOST, cases.BURST_BYTES), 40),
    "cpu": Table(_names(Steady), (cases.CPU,), 5),
}


def recorded_runs() -> dict[str, list[Figures]]:
    """Return the figures of each real run, by the name of its case."""
    runs: dict[str, list[Figures]] = json.loads(RECORDED.read_text(encoding="utf-8"))
    return runs


def record(runs: dict[str, list[Figures]]) -> None:
    """Store real runs with four significant digits, in place of the earlier ones of their cases."""
    stored, lines = recorded_runs() | runs, []
    for name in filter(stored.__contains__, CASES):
        its = [{key: float(f"{one:.4g}") for key, one in run.items()} for run in stored[name]]
        lines.append(f" {json.dumps(name)}: {json.dumps(its)}")
    RECORDED.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")


def agreement(figure: str, theirs: Sequence[float], ours: Sequence[float]) -> str | None:
    """Return the criterion by which the medians of real and simulated runs agree, or None."""
    real, simulated = median(theirs), median(ours)
    if figure == cases.CPU:
        is_close = max(real / simulated, simulated / real) <= CPU_FACTOR
        return f"a factor of {CPU_FACTOR}" if is_close else None
    tolerance = 0.15 if figure == cases.BYTES else 0.25
    if abs(simulated - real) <= tolerance * real:
        return f"{tolerance:.0%}"
    if figure == cases.RECOVERED and abs(simulated - real) <= SAMPLE_INTERVAL:
        return f"{SAMPLE_INTERVAL:g} s"
    return "sampling error" if _could_be_alike(theirs, ours) else None


def _could_be_alike(theirs: Sequence[float], ours: Sequence[float]) -> bool:
    """Return whether enough runs show no difference in a Mann-Whitney U test at the 5% level."""
    pairs = len(theirs) * len(ours)
    greater = sum((one > other) + (one == other) / 2 for one in theirs for other in ours)
    deviation = math.sqrt(pairs * (len(theirs) + len(ours) + 1) / 12)
    return min(len(theirs), len(ours)) >= RUNS_MIN and abs(greater - pairs / 2) < 1.96 * deviation


@cache
def _simulated_runs(name: str, on: str, seeds: int) -> list[Figures]:
    return [simulate(CASES[name], on, seed) for seed in range(1, seeds + 1)]


def _cell(values: Sequence[float]) -> str:
    middle, low, high = (f"{float(f'{one(values):.3g}'):,g}" for one in (median, min, max))
    return middle if low == high else f"{middle} ({low} to {high})"


def lines_of(table: Table) -> Iterator[str]:
    """Simulate the cases of a table, and yield its lines."""
    yield "| Case | Figure | Real | `sim` | Model | Medians within |"
    yield "|---|---|---|---|---|---|"
    for name in table.names:
        real = recorded_runs()[name]
        sides = [real, *(_simulated_runs(name, on, table.seeds) for on in ("sim", "model"))]
        title = f"{CASES[name].title}; {len(real)} real run{'s' * (len(real) > 1)}"
        for figure in table.figures:
            values = [[run[figure] for run in side] for side in sides]
            theirs, *ours = values
            criteria = dict.fromkeys(agreement(figure, theirs, one) or "**no**" for one in ours)
            yield f"| {' | '.join([title, figure, *map(_cell, values), ', '.join(criteria)])} |"
            title = ""
