"""Time and memory of the largest exact simulations. Each takes minutes.

python -m bench large crash              10,000 servers, converged; one is killed
python -m bench large join --nodes 1000  servers boot 10 ms apart and join the first
"""

from __future__ import annotations

import argparse
import resource
import tempfile
import time
from pathlib import Path

from swimnomad.scenario.loader import load_scenario
from swimnomad.scenario.run import run_scenario

CRASH = """
description: One of many servers is killed.
cluster: {nodes: %d, profile: lan, start: converged}
steps:
  - {at: 1s, kill: random, id: crash}
expect:
  - {detected: , within: 59s, of: crash}
  - {converged: , within: 59s, of: crash}
  - {agree: , at: 60s}
  - {false-positives: 0, always: true}
"""
JOIN = """
description: Many servers join the first one.
cluster: {nodes: %d, profile: lan}
expect:
  - {status: {of: "*", seen-by: node-1, as: alive}, at: 60s}
  - {false-positives: 0, always: true}
"""
CASES = {"crash": (CRASH, 10_000), "join": (JOIN, 5_000)}


def main() -> int:
    """Run one case; 0 if its checks hold."""
    parser = argparse.ArgumentParser(prog="python -m bench large")
    parser.add_argument("case", choices=CASES)
    parser.add_argument("--nodes", type=int)
    parser.add_argument("--journal", action="store_true", help="hash it, as a single `run` does")
    given = parser.parse_args()
    text, nodes = CASES[given.case]
    nodes = given.nodes or nodes
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / f"{given.case}.yaml"
        path.write_text(text % nodes)
        scenario = load_scenario(path, "sim")
    result = run_scenario(scenario, has_journal=given.journal)
    peak_bytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
    print(
        f"{given.case}, {nodes:,} servers, {result.cluster_seconds:g} s of virtual time: "
        f"{time.process_time():.0f} s of CPU, {peak_bytes / 1e9:.2f} GB, "
        f"checks {'passed' if result.passed else 'failed'}"
    )
    return 0 if result.passed else 1


if __name__ == "__main__":
    raise SystemExit(main())
