"""Compares generated sequences on real servers with the simulator; see tests/README.md."""

import argparse
import json
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from tests.interop.lifecycle.answers import play
from tests.interop.lifecycle.known import AGENTS, NOMAD, unlisted_differences
from tests.interop.lifecycle.sequences import generate

DIRECTORY = Path("build/lifecycle")


def record(program, number):
    """Play a sequence in real time, unless its answers are saved already, and return them."""
    path = DIRECTORY / f"{program}-{number}.json"
    if not path.exists():
        path.write_text(json.dumps(play(number, **(NOMAD if program == "nomad" else AGENTS))))
    return json.loads(path.read_text())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", choices=["nomad", "swimnomad"])
    parser.add_argument("count", type=int)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--jobs", type=int, default=3, help="Sequences that run at once.")
    options = parser.parse_args()
    numbers = range(options.first, options.first + options.count)
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    with ProcessPoolExecutor(options.jobs) as pool:
        runs = list(pool.map(partial(record, options.program), numbers))
        found = dict(zip(numbers, pool.map(unlisted_differences, numbers, runs), strict=True))
    for number, differences in found.items():
        print(f"{number}: {', '.join(map(str, generate(number).phases))}")
        for one in differences:
            print(f"    phase {one.phase}, {one.question}: {one.kind} {one.answer!r} {one.details}")
    print(f"{sum(map(len, found.values()))} unlisted differences in {len(found)} sequences")
    return any(found.values())


if __name__ == "__main__":
    # The workers cannot find a function of `__main__`.
    from tests.interop.lifecycle.__main__ import main as run

    sys.exit(run())
