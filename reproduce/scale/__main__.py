"""Compares the model with the exact simulator and updates measurements.md and scale.md.

Exact runs that are stored are not repeated, so the command can be interrupted and started again.
"""

from __future__ import annotations

import argparse
import gc
import sys
from collections.abc import Sequence
from pathlib import Path

from reproduce.measurements import write_section
from reproduce.scale.comparison import comparison_lines
from reproduce.scale.exact import run_exact
from reproduce.scale.growth import growth_lines
from reproduce.scale.modelled import run_modelled
from reproduce.scale.stored import FILE, read_stored, write_stored
from reproduce.scale.trials import CASES, Case, trial_of

PAGE = Path(__file__).resolve().parents[2] / "docs" / "explanation" / "scale.md"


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
    exact = parser.add_mutually_exclusive_group()
    exact.add_argument("--stored", action="store_true", help="do no exact runs")
    exact.add_argument("--seeds", type=int, metavar="N", help="exact runs wanted in every row")
    options = parser.parse_args()
    if not options.stored:
        complete([case._replace(seeds=options.seeds or case.seeds) for case in CASES])
    stored, runs = read_stored(), {}
    for case in CASES:
        print(f"model: {case.key}", file=sys.stderr)
        known = enumerate(stored.get(case.key, ()))
        runs[case] = [(its, run_modelled(trial_of(case, seed), seed)) for seed, its in known]
    write_section("comparison", comparison_lines(runs))
    write_section("growth", growth_lines(), PAGE)


if __name__ == "__main__":
    main()
