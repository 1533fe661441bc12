"""Compares the model with the exact simulator and updates measurements.md and scale.md.

Exact runs that are stored are not repeated, so the command can be interrupted and started again.
"""

import argparse
import gc
import sys
from collections.abc import Sequence
from pathlib import Path

from reproduce.measurements import write_section
from reproduce.scale import segments, storms
from reproduce.scale.comparison import comparison_lines
from reproduce.scale.exact import run_exact
from reproduce.scale.growth import growth_lines
from reproduce.scale.modelled import run_modelled
from reproduce.scale.stored import FILE, read_stored, write_stored
from reproduce.scale.trials import CASES, Case, trial_of

PAGE = Path(__file__).resolve().parents[2] / "docs" / "explanation" / "scale.md"
TABLES = ("comparison", "storms", "growth", "segments")


def complete(cases: Sequence[Case], path: Path = FILE) -> None:
    """Do the exact runs that are missing, one seed of all cases after the other."""
    stored = read_stored(path)
    for seed in range(max(case.seeds for case in cases)):
        for case in cases:
            runs = stored.setdefault(case.key, [])
            if len(runs) == seed < case.seeds:
                print(f"exact: {case.key}, seed {seed}", file=sys.stderr)
                runs.append(run_exact(trial_of(case, seed), seed))
                write_stored(stored, path)
                gc.collect()  # A world of 10,000 members should be gone before the next is built.


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.scale", description=__doc__)
    parser.add_argument(
        "tables", nargs="*", metavar="TABLE", help=f"of {', '.join(TABLES)}; all by default"
    )
    exact = parser.add_mutually_exclusive_group()
    exact.add_argument("--stored", action="store_true", help="do no exact runs")
    exact.add_argument("--seeds", type=int, metavar="N", help="exact runs wanted in every row")
    options = parser.parse_args()
    if unknown := [name for name in options.tables if name not in TABLES]:
        parser.error(f"unknown table {unknown[0]!r}; expected one of {', '.join(TABLES)}")
    tables = options.tables or TABLES
    if "comparison" in tables:
        if not options.stored:
            complete([case._replace(seeds=options.seeds or case.seeds) for case in CASES])
        _compare()
    if "storms" in tables:
        if not options.stored:
            cases = (case._replace(seeds=options.seeds or case.seeds) for case in storms.CASES)
            storms.complete(list(cases))
        write_section("storms", storms.storm_lines())
    if "growth" in tables:
        write_section("growth", growth_lines(), PAGE)
    if "segments" in tables:
        segments.write_chart()


def _compare() -> None:
    stored, runs = read_stored(), {}
    for case in CASES:
        print(f"model: {case.key}", file=sys.stderr)
        known = enumerate(stored.get(case.key, ()))
        runs[case] = [(its, run_modelled(trial_of(case, seed), seed)) for seed, its in known]
    write_section("comparison", comparison_lines(runs))


if __name__ == "__main__":
    main()
