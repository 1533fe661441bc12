"""Compare leader kills on real Consul and Nomad with the simulator.

`python -m reproduce.real_elections` writes the table into docs/explanation/accuracy.md. It needs
`consul` and `nomad` on PATH and takes about 15 minutes, mostly idle.
"""

from __future__ import annotations

import argparse
import statistics
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from reproduce.real_consul import write_table
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import run_scenario

SCENARIO = """
cluster: {nodes: 3, product: PRODUCT, raft: true, PROGRAM}
steps:
  - {after: leader, heal: }
  - {after: 20s, kill: leader, id: crash}
expect:
  - {leader: , within: 60s, of: crash}
"""
"""The wait lets the followers' timers lose the phase that the first election gave them."""
PRODUCTS = ("consul", "nomad")
SEEDS = range(1, 201)
HEAD = ("| Product | Real | Simulator | Difference of the medians |", "|---|---|---|---|")


def leaderless(product: str, on: str, seed: int) -> float:
    """Kill the leader of three servers once, and return the seconds without a leader."""
    program = f"program: {product}" if on == "hosts" else ""
    text = SCENARIO.replace("PRODUCT", product).replace("PROGRAM", program)
    seconds = run_scenario(load_text(text, on), seed, on=on, has_journal=False).leaderless_s
    assert seconds is not None
    return seconds


def cell(times: Sequence[float]) -> str:
    """Format the median and the range."""
    return f"{statistics.median(times):.3g} s ({min(times):.3g} s … {max(times):.3g} s)"


def row(product: str, kills: int) -> str:
    """Measure one product, and return its row of the table."""
    with ThreadPoolExecutor(2) as pool:
        real = list(pool.map(partial(leaderless, product, "hosts"), range(kills)))
    simulated = [leaderless(product, "sim", seed) for seed in SEEDS]
    difference = statistics.median(simulated) / statistics.median(real) - 1
    return f"| {product.title()} | {cell(real)} | {cell(simulated)} | {difference:+.0%} |"


def main() -> None:
    """Measure, print the table, and update the page."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.real_elections", description=__doc__)
    parser.add_argument("--kills", type=int, default=20, help="leader kills on each real product")
    kills = parser.parse_args().kills
    write_table("real elections", [*HEAD, *(row(product, kills) for product in PRODUCTS)])


if __name__ == "__main__":
    main()
