"""Compare runs with and without `skip-idle`; see docs/explanation/speed.md.

    python -m reproduce.skip_idle [--seeds 200]

Each run is one sample, because the failure events within a run are not independent. The two
samples have different seeds, since runs with the same seed share their timer phases.
"""

import argparse
import sys
from collections.abc import Callable, Mapping, Sequence
from statistics import fmean

import numpy as np
from msgspec.structs import replace

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario

SIGNIFICANCE = 0.05
"""Probability that any of the tests rejects equal distributions (Bonferroni)."""
PERMUTATIONS = 5000

# Every fault follows a jump, and is sized so that the number of flaps varies between seeds.
SCENARIOS = {
    "pause": """
        cluster: {nodes: 8, product: consul, start: converged}
        steps:
          - {at: 100s, pause: {target: random, for: 6s, every: 70s, times: 2}}
          - {at: 250s, kill: random}
    """,
    "loss": """
        cluster: {nodes: 6, product: serf}
        steps:
          - {at: 120s, loss: {rate: 65%, transport: both, for: 20s}}
          - {at: 280s, kill: random}
    """,
    "partition": """
        cluster: {nodes: 7, product: consul, start: converged}
        steps:
          - {at: 40s, leave: node-7}
          - {at: 120s, partition: {side: [node-1, node-2], for: 11s}}
          - {at: 260s, kill: random}
    """,
    "stalls": """
        cluster: {nodes: 8, product: consul, start: converged, overrides: {reconnect_timeout: 2m}}
        network:
          latency: {lognormal: [10ms, 0.3]}
          stalls: {every: 100s, for: {uniform: [4s, 9s]}, of: one}
        steps:
          - {at: 60s, kill: node-8}
          - {at: 260s, kill: random}
    """,
    "dskit": """
        cluster: {nodes: 8, product: loki, start: converged}
        steps:
          - {at: 5m, pause: {target: random, for: 30s}}
          - {at: 10m, kill: random, id: crash}
          - {at: 15m, restart: {target: of crash, address: new}}
          - {at: 20m, kill: random}
    """,
    "two live members": """
        cluster: {nodes: 3, product: consul}
        steps:
          - {at: 10s, kill: node-3}
          - {at: 200s, pause: {target: random, for: 6s}}
          - {at: 400s, kill: random}
    """,
    "a fault every minute": """
        cluster: {nodes: 6, product: consul}
        steps:
          - {at: 20s, pause: {target: random, for: 6s, every: 1m, times: 4}}
          - {at: 260s, kill: random}
    """,
    "0.5% loss": """
        cluster: {nodes: 8, product: consul, start: converged}
        network: {loss: 0.5%}
        steps:
          - {at: 100s, pause: {target: random, for: 6s, every: 70s, times: 2}}
          - {at: 250s, kill: random}
    """,
    "0.1% loss, leader dies": """
        cluster: {nodes: 5, servers: 3, product: consul}
        network: {loss: 0.1%}
        steps:
          - {at: 200s, kill: leader}
        duration: 235s
    """,
    "Consul leader dies": """
        cluster: {nodes: 5, servers: 3, product: consul}
        steps:
          - {at: 300s, kill: leader}
    """,
    "Nomad leader dies": """
        cluster: {nodes: 3, clients: 4, product: nomad}
        steps:
          - {at: 250s, kill: client-1}
          - {at: 600s, kill: leader}
        duration: 650s
    """,
}
MEASURES: Mapping[str, Callable[[Result], float]] = {
    "detection": lambda result: result.detection.p50_s or 0.0,
    "flaps": lambda result: result.flaps,
    "leaderless": lambda result: result.leaderless_s or 0.0,
    "client down": lambda result: sum(one.start_s for one in result.client_down_periods),
}


def run_seeds(name: str, seeds: range, *, skip_idle: bool) -> list[Result]:
    """Run one of the `SCENARIOS` with each seed."""
    scenario = replace(load_text(SCENARIOS[name], source=name), skip_idle=skip_idle)
    return [run_scenario(scenario, seed, NO_JOURNAL) for seed in seeds]


def p_value(first: Sequence[float], second: Sequence[float]) -> float:
    """Return the p-value of the two-sample Kolmogorov-Smirnov test.

    It is computed by permutation, because the usual formula is too lenient for counts with ties.
    """
    values = np.array([*first, *second])
    order = np.argsort(values)
    steps = np.where(order < len(first), len(second), -len(first))
    is_last_of_tie = np.append(np.diff(values[order]) > 0, True)
    shuffled = np.random.default_rng(1).permuted(np.tile(steps, (PERMUTATIONS, 1)), axis=1)
    distances = np.abs(np.vstack([steps, shuffled]).cumsum(axis=1)[:, is_last_of_tie]).max(axis=1)
    return float(np.mean(distances >= distances[0]))


def main() -> int:
    """Print the comparison; return 1 if a test can tell the samples apart."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.skip_idle", description=__doc__)
    parser.add_argument("--seeds", type=int, default=200, help="runs per sample")
    parser.add_argument("--only", default="", help="text that the names of the scenarios contain")
    arguments = parser.parse_args()
    count = arguments.seeds
    print("| Scenario | Skipped | Means without / with skipping (p) | Messages | Bytes |")
    print("|---|---|---|---|---|")
    found: list[float] = []
    for name in (name for name in SCENARIOS if arguments.only in name):
        full = run_seeds(name, range(1, count + 1), skip_idle=False)
        fast = run_seeds(name, range(count + 1, 2 * count + 1), skip_idle=True)
        skipped = fmean(one.skipped.seconds / one.cluster_seconds for one in fast if one.skipped)
        means = []
        for title, measure in MEASURES.items():
            first, second = ([measure(one) for one in runs] for runs in (full, fast))
            if any(first + second):
                found.append(p := p_value(first, second))
                means.append(f"{title} {fmean(first):.3g} / {fmean(second):.3g} ({p:.2f})")
        cells = [name, f"{skipped:.0%}", ", ".join(means)]
        for field in ("messages", "bytes"):
            sent = [fmean(getattr(one, field) for one in runs) for runs in (full, fast)]
            cells.append(f"{sent[1] / sent[0] - 1:+.1%}")
        print(f"| {' | '.join(cells)} |", flush=True)
    return int(min(found) < SIGNIFICANCE / len(found))


if __name__ == "__main__":
    sys.exit(main())
