"""Compare the simulator with real Consul agents: `python -m reproduce.real_consul`.

Runs `swimnomad compare` on three built-in scenarios, and writes the table into
reproduce/measurements.md. It needs `consul` on PATH and takes about 15 minutes, mostly idle.
"""

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import msgspec

from reproduce.measurements import write_section
from swimnomad.tools.batch.compare import YARDSTICK, Comparison, Unit, show_cell

SCENARIOS = ("kill-one", "gc-pause", "rolling-restart")
HEAD = (
    "| Scenario | Measurement | Simulator | Consul | In range |",
    "|---|---|---|---|---|",
)


def measure(scenario: str, runs: int) -> Comparison:
    """Run one comparison. Its exit status is 1 for a miss, which belongs in the table."""
    command = [sys.executable, "-m", "swimnomad", "compare", scenario, "--on", "sim,hosts"]
    command += ["--program", "consul", "--runs", str(runs), "--json", "-"]
    done = subprocess.run(command, capture_output=True, text=True)
    if not done.stdout:
        raise SystemExit(done.stderr)
    document = json.loads(done.stdout)
    for row in document["rows"]:  # The bounds of a check are written as booleans.
        row["allowed"] = row["allowed"] and list(map(float, row["allowed"]))
        for cell in row["cells"].values():
            cell |= {key: float(cell[key]) for key in ("low", "high") if cell[key] is not None}
    return msgspec.convert(document, Comparison)


def table_rows(comparison: Comparison) -> Iterator[str]:
    """Yield the rows for times and flaps, and for everything that failed or is out of range."""
    scenario, check = f"`{comparison.scenario}`", ""
    for row in comparison.rows:
        real, name = row.cells["hosts"], row.name
        if row.unit is Unit.HELD:
            check, name = name, f"passed: {name}"
            is_shown = any(cell.middle != cell.runs for cell in row.cells.values())
        elif name == "… after":
            name = f"time until {check.partition(', within')[0]}"
            is_shown = any(cell.high for cell in row.cells.values())
        else:
            is_shown = name in ("detection, p50", "flaps", "false positives")
        if is_shown or real.differs:
            cells = [show_cell(row, backend) for backend in (YARDSTICK, "hosts")]
            name = name.replace("*", r"\*")
            yield f"| {' | '.join([scenario, name, *cells, '**no**' if real.differs else 'yes'])} |"
            scenario = ""


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure, and update the table."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.real_consul", description=__doc__)
    parser.add_argument("--runs", type=int, default=3, help="runs on Consul for each scenario")
    runs = parser.parse_args(arguments).runs
    with ThreadPoolExecutor(len(SCENARIOS)) as pool:
        comparisons = list(pool.map(partial(measure, runs=runs), SCENARIOS))
    write_section("real consul", [*HEAD, *(row for one in comparisons for row in table_rows(one))])


if __name__ == "__main__":
    main()
