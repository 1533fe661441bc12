"""Compare an application's gossip with real programs, and update the tables in measurements.md.

The real runs are stored in `recorded.json`. `--real` repeats some of them, which takes two minutes
for each. That needs Linux, and the programs of `reproduce.testbed` on PATH. To build the program on
plain memberlist, run `go build -C reproduce/load/member -o DIRECTORY/memberlist-node`.
"""

import argparse
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from reproduce.load.cases import CASES
from reproduce.load.real import measure
from reproduce.load.tables import TABLES, lines_of, record
from reproduce.measurements import write_section
from reproduce.testbed import run_isolated

CLUSTERS_AT_ONCE = 4


def main() -> None:
    """Record the requested real runs, and write the tables."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.load", description=__doc__)
    parser.add_argument(
        "--only", nargs="+", choices=TABLES, default=TABLES, help="Tables to write."
    )
    parser.add_argument("--real", nargs="+", choices=CASES, default=(), help="Cases to record.")
    parser.add_argument("--runs", type=int, default=5, help="Real runs of each of those cases.")
    options = parser.parse_args()
    if options.runs < 1:
        parser.error(f"--runs: expected at least 1, got {options.runs}")
    with ThreadPoolExecutor(CLUSTERS_AT_ONCE) as pool:
        run = partial(run_isolated, measure)
        started = {name: pool.map(run, [name] * options.runs) for name in options.real}
        for name, runs in started.items():
            record({name: list(runs)})
    for name in options.only:
        write_section(name, lines_of(TABLES[name]))


if __name__ == "__main__":
    main()
