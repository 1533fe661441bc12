"""Run scenarios on `sim` and on the real programs, and list each verdict that differs.

    python -m reproduce.verdicts                     # the recorded real runs; updates the table
    python -m reproduce.verdicts consul --seeds 500..539 --runs consul.jsonl
    python -m reproduce.verdicts mimir --file mine.yaml

A product's program must be on PATH; `all` stands for those that are. The exit status is 1 if a
check passes on all seeds and fails on the real program, or if a real run could not be completed.
"""

import argparse
import shutil
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed, wait
from pathlib import Path

from reproduce.measurements import write_section
from reproduce.verdicts.judging import HEAD, Comparison, compare, row
from reproduce.verdicts.real import RECORDED, RealRun, append_runs, read_runs, run_real
from reproduce.verdicts.scenarios import GENERATORS, generated
from swimnomad.products.catalog import product_named
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.writing import to_yaml

STAGGER = 12.0
"""Seconds between the starts of the first clusters."""


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("products", nargs="*", choices=[*GENERATORS, "all"], help="The real programs to run.")
    add("--seeds", type=_seeds, default=range(1, 11), help="Seeds of the scenarios, as in 1..10.")
    add("--file", type=Path, action="append", help="Scenario file to run, instead of those.")
    add("--jobs", type=int, default=6, help="Number of real clusters that run at once.")
    add("--runs", type=Path, help="File to add the real runs to. Without products, it is read.")
    add("--logs", type=Path, help="Directory in which the logs of the real nodes stay.")
    add("--only-real", action="store_true", help="Skip the simulation and the comparison.")
    return parser.parse_args()


def _seeds(text: str) -> range:
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1)


def _is_installed(product: str) -> bool:
    launcher = product_named(product).launcher
    return launcher is not None and any(map(shutil.which, launcher.binaries))


def _scenarios(options: argparse.Namespace) -> Iterator[tuple[str, str, str]]:
    """Yield the name, the product and the text of each scenario."""
    products = filter(_is_installed, GENERATORS) if "all" in options.products else options.products
    for product in products:
        for path in options.file or ():
            yield f"{product}-{path.stem}", product, to_yaml(load_scenario(path))
        for seed in () if options.file else options.seeds:
            yield f"{product}-{seed}", product, generated(product, seed)


def _run_real(options: argparse.Namespace) -> list[RealRun]:
    with ProcessPoolExecutor(options.jobs) as pool:
        runs = []
        for scenario in _scenarios(options):
            runs.append(pool.submit(run_real, *scenario, options.logs))
            if len(runs) < options.jobs:  # Clusters that start at once would saturate the CPU.
                wait(runs[-1:], STAGGER)
        for count, finished in enumerate(as_completed(runs), 1):
            print(f"{count} of {len(runs)}: {finished.result().name}", file=sys.stderr)
            if options.runs:
                append_runs(options.runs, [finished.result()])
    return [run.result() for run in runs]


def _table(comparisons: Sequence[Comparison]) -> list[str]:
    groups = ([one for one in comparisons if one.run.product == name] for name in GENERATORS)
    return [*HEAD, *(row(group) for group in groups if group)]


def main() -> int:
    """Run or read the real runs, and only then simulate, which would take their CPU time."""
    options = _arguments()
    runs = _run_real(options) if options.products else read_runs(options.runs or RECORDED)
    incomplete = [run for run in runs if run.verdicts is None]
    for run in incomplete:
        print(f"{run.name}: the real run could not be completed: {run.measured[0]}")
    if options.only_real:
        return bool(incomplete)
    with ProcessPoolExecutor() as pool:
        comparisons = list(pool.map(compare, [run for run in runs if run.verdicts]))
    print(*(line for one in comparisons for line in one.lines()), *_table(comparisons), sep="\n")
    if not (options.products or options.runs):
        write_section("verdicts", _table(comparisons))
    return bool(incomplete) or any(one.false_passes for one in comparisons)


if __name__ == "__main__":
    sys.exit(main())
