"""Compare every way to go, to be removed and to return, on real products and in the simulator.

`python -m reproduce.lifecycle` uses the stored real outcomes. `--real serf consul nomad` repeats
them on `hosts`, with those programs on PATH, in about ten minutes for each.
"""

import argparse
import json
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from swimnomad import Cluster, ExpectationFailed, checks

STORED = Path(__file__).with_suffix(".json")
SEEDS = 10
STABLE = 5
"""Nodes without a fault. The first one removes the others, and its list is the outcome."""
WAVE = 10
"""Nodes that go at once."""
PRODUCTS: Mapping[str, Mapping[str, Any]] = {
    "serf": {},
    "consul": {"servers": 3, "version": "1.7.3"},
    # Only its servers gossip. The added ones stay nonvoters, so that the quorum survives.
    "nomad": {
        "raft": True,
        "version": "1.11.3",
        "overrides": {"cleanup_dead_servers": False, "server_stabilization_time": "24h"},
    },
}
QUIET_TIME = {"serf": 70, "consul": 70, "nomad": 120}
"""Seconds after which peers have stopped gossiping to a dead node."""
RECONNECT_TIME = 240
"""Seconds in which peers almost certainly try to reconnect to each failed member."""

STAYS_AWAY, CONTINUES = "stays away", "resumes or is healed"
RESTARTS: Mapping[str, Mapping[str, Any]] = {
    "restarts empty, without a join address": {"join": False, "data": "empty"},
    "restarts without a join address": {"join": False},
    "restarts at a new address": {"address": "new"},
    "restarts": {},
}
REMOVALS = ("none", "force-leave", "prune")


class Lifecycle(NamedTuple):
    """The path of one node."""

    departure: str
    removal: str
    comeback: str

    def __str__(self) -> str:
        return " / ".join(self)


def _paths(departures: Sequence[str], comebacks: Sequence[str]) -> list[Lifecycle]:
    return [
        Lifecycle(departure, removal, comeback)
        for comeback in comebacks
        for departure in departures
        for removal in REMOVALS
    ]


EXITS, OUTAGES = ("leave", "kill"), ("partition", "pause")
GROUPS = (
    _paths(EXITS, list(RESTARTS)) + _paths((*OUTAGES, *EXITS), [STAYS_AWAY]),
    _paths(OUTAGES, [CONTINUES]),
)
"""The paths that share a cluster. A resumed node, with its old list, would affect the others."""


def play(product: str, paths: Sequence[Lifecycle], **options: Any) -> dict[str, str]:  # noqa: ANN401
    """Give each path a node, and return its final status. `leaving` counts as alive."""
    with Cluster(STABLE, product=product, **PRODUCTS[product], **options) as cluster:
        nodes = dict(zip(cluster.start(len(paths)).nodes, paths, strict=True))
        cluster.run(until=checks.converged())
        for first in range(0, len(nodes), WAVE):
            _depart(cluster, dict(list(nodes.items())[first : first + WAVE]))
        for name, path in nodes.items():
            if path.removal != "none":
                _remove(cluster, name, path.removal)
        cluster.run(QUIET_TIME[product])
        # The nodes that know no peer return last, so that no other node's snapshot finds them.
        for name, path in reversed(nodes.items()):
            _come_back(cluster, name, path)
        cluster.run(RECONNECT_TIME)
        listed = {one.name: one.status.replace("leaving", "alive") for one in cluster.members("s1")}
    return {str(path): listed.get(name, "absent") for name, path in nodes.items()}


def _depart(cluster: Cluster, nodes: Mapping[str, Lifecycle]) -> None:
    """Make nodes go, and wait until the stable ones have noticed."""
    leaving = [name for name, path in nodes.items() if path.departure == "leave"]
    for name in leaving:
        cluster.leave(name)
    if failing := [name for name in nodes if name not in leaving]:
        for name in failing:
            getattr(cluster, nodes[name].departure)(name, id=f"fault-of-{name}")
        stable = list(cluster.nodes)[:STABLE]
        cluster.run(until=checks.status(failing, "failed", seen_by=stable), timeout="10m")


def _remove(cluster: Cluster, name: str, removal: str) -> None:
    remove = cluster.prune if removal == "prune" else cluster.force_leave
    try:
        remove(name, by="node-1")
    except ExpectationFailed as error:
        # Serf has applied the removal by then, and keeps gossiping it.
        if "timed out broadcasting" not in str(error):
            raise


def _come_back(cluster: Cluster, name: str, path: Lifecycle) -> None:
    if path.comeback in RESTARTS:
        cluster.restart(name, after="1s", **RESTARTS[path.comeback])
    elif path.comeback == CONTINUES and path.departure == "pause":
        cluster.resume(name)
    elif path.comeback == CONTINUES:
        cluster.heal(f"fault-of-{name}")


def differences(product: str, real: Mapping[str, str]) -> dict[str, set[str]]:
    """Return the simulated outcomes of each path whose real one no seed gives."""
    simulated: dict[str, set[str]] = {}
    for paths in GROUPS:
        unmatched: dict[str, set[str]] = {str(path): set() for path in paths}
        for seed in range(1, SEEDS + 1):
            ours = play(product, paths, seed=seed)
            unmatched = {
                path: {*seen, ours[path]}
                for path, seen in unmatched.items()
                if ours[path] != real[path]
            }
            if not unmatched:
                break
        simulated |= unmatched
    return simulated


def table(outcomes: Mapping[str, Mapping[str, str]]) -> str:
    """Return the real outcomes as the manual shows them, with one row for equal paths."""
    rows: dict[tuple[str, ...], list[str]] = {}
    for departure, removal, comeback in reversed([*GROUPS[1], *GROUPS[0]]):
        if removal == "none":
            cells = (_cell(outcomes, Lifecycle(departure, one, comeback)) for one in REMOVALS)
            rows.setdefault((comeback, *cells), []).append(departure)
    lines = ["| After | The node | No removal | `force-leave` | `prune` |", "|---|---|---|---|---|"]
    lines += [
        f"| {', '.join(departures)} | {' | '.join(row)} |" for row, departures in rows.items()
    ]
    return "\n".join(lines)


def _cell(outcomes: Mapping[str, Mapping[str, str]], path: Lifecycle) -> str:
    return " or ".join(sorted({statuses[str(path)] for statuses in outcomes.values()}))


def _record(product: str) -> None:
    with ThreadPoolExecutor() as pool:
        first, second = pool.map(partial(play, product, on="hosts", program=product), GROUPS)
    outcomes = json.loads(STORED.read_text()) | {product: first | second}
    STORED.write_text(json.dumps(outcomes, indent=1, sort_keys=True) + "\n")


def main() -> None:
    """Print the table, and the paths on which the simulator differs."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.lifecycle", description=__doc__)
    parser.add_argument("--real", nargs="+", choices=PRODUCTS, default=[], help="products to run")
    for product in parser.parse_args().real:
        _record(product)
    outcomes, count = json.loads(STORED.read_text()), 0
    print(table(outcomes))
    for product, real in outcomes.items():
        for path, ours in differences(product, real).items():
            print(f"{product}: {path}: real {real[path]}, simulated {' or '.join(sorted(ours))}")
            count += 1
    print(f"{count} of {sum(map(len, outcomes.values()))} paths differ")
    sys.exit(bool(count))


if __name__ == "__main__":
    main()
