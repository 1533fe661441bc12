"""CPU time of `explore` on `examples/cache`: `python -m bench explore [OTHER_CHECKOUT]`.

Run `scripts/compile_core.py` in the other checkout first, so that both have their C modules.
"""

import os
import statistics
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from swimnomad.base.children import module_command

ROOT = Path(__file__).parents[1]
RUNS, ROUNDS = 200, 3


def children_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def cpu_seconds(checkout: Path, scenario: Path) -> float:
    options = "--allow-commands", "--jobs=1", f"--runs={RUNS}"
    start = children_seconds()
    with TemporaryDirectory() as directory:
        done = subprocess.run(
            [*module_command("swimnomad"), "explore", str(scenario), *options],
            cwd=directory,
            env={**os.environ, "PYTHONPATH": str(checkout)},
            capture_output=True,
            text=True,
            check=False,  # It exits with 1 if it finds the example's bug.
        )
    if f"{RUNS} runs" not in done.stdout:
        sys.exit(f"explore failed in {checkout}:\n{done.stderr}")
    return children_seconds() - start


def main() -> None:
    checkouts = [ROOT, *(Path(other).resolve() for other in sys.argv[1:2])]
    for scenario in sorted(ROOT.glob("examples/cache/*.yaml")):
        rounds = [[cpu_seconds(one, scenario) for one in checkouts] for _ in range(ROUNDS)]
        line = f"{scenario.name}, {RUNS} runs: {statistics.median(one[0] for one in rounds):.1f} s"
        if len(checkouts) > 1:
            ratios = ", ".join(f"{ours / theirs:.2f}" for ours, theirs in rounds)
            line += f"; ratio to the other checkout in each round: {ratios}"
        print(line, flush=True)


if __name__ == "__main__":
    main()
