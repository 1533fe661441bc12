"""Time and memory of the largest simulations.

python -m bench large crash              10,000 servers, converged; one is killed
python -m bench large join --nodes 1000  servers boot 10 ms apart and join the first
python -m bench large model              one crash among a million, until the last member knows
"""

import argparse
import math
import resource
import tempfile
import time
from pathlib import Path

from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.crash import crash_one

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
duration: 60s
expect:
  - {status: {of: "*", seen-by: node-1, as: alive}, at: 60s}
  - {false-positives: 0, always: true}
"""
CASES = {
    "crash": (10_000, "wanted: below 600 s and 4 GB"),
    "join": (5_000, "wanted: the first server knows all"),
    "model": (1_000_000, "wanted: below 10 s"),
}


def run_exact(text: str, nodes: int, *, has_journal: bool) -> tuple[float, bool]:
    """Virtual seconds of a scenario, and whether its checks held."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "large.yaml"
        path.write_text(text % nodes)
        scenario = load_scenario(path, "sim")
    result = run_scenario(scenario, options=RunOptions(has_journal=has_journal))
    return result.cluster_seconds, result.passed


def main() -> int:
    """Run one case; 0 if its checks hold."""
    parser = argparse.ArgumentParser(prog="python -m bench large")
    parser.add_argument("case", choices=CASES)
    parser.add_argument("--nodes", type=int)
    parser.add_argument("--journal", action="store_true", help="hash it, as a single `run` does")
    given = parser.parse_args()
    nodes, wanted = (given.nodes, "") if given.nodes else CASES[given.case]
    start = time.process_time()
    if given.case == "model":
        config = SerfConfig(swim=gossip_settings("lan"))
        seconds = crash_one(ModelCluster(nodes, config, 1)).last
        has_passed = math.isfinite(seconds)
    else:
        text = CRASH if given.case == "crash" else JOIN
        seconds, has_passed = run_exact(text, nodes, has_journal=given.journal)
    peak_bytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
    print(
        f"{given.case}, {nodes:,} members, {seconds:.0f} s of virtual time: "
        f"{time.process_time() - start:.1f} s of CPU, {peak_bytes / 1e9:.2f} GB, "
        f"checks {'passed' if has_passed else 'failed'}" + (wanted and f" ({wanted})")
    )
    return 0 if has_passed else 1


if __name__ == "__main__":
    raise SystemExit(main())
