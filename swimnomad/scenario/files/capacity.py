"""Whether this machine can simulate a cluster: an estimate beforehand, and a guard during the run.

Memory grows with the pairs of nodes. A pair costs little in a cluster that begins converged, whose
nodes share their member table, and much more once a node holds a record of its own about the other:
after a join, a crash or a suspicion. The estimate covers how the cluster begins. What faults add,
and what other processes take meanwhile, is left to the guard.

The costs are measured with `python -m bench large`.
"""

from __future__ import annotations

import resource
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from swimnomad.errors import OperationError
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.sim.world import World

SMALL = 200
"""Up to so many nodes need less memory than the program itself."""
RESERVE_BYTES = 200e6
GUARD_NODE_SECONDS = 500
"""Nodes times virtual seconds between two looks at the free memory."""
_GROUP_LIMITS = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
"""The limit of a container, with control groups of version 2 and 1."""


class RunCost(NamedTuple):
    """Memory, and CPU seconds for the first virtual minute."""

    memory_bytes: float
    seconds: float


_NODE = RunCost(55_000, 0.022)
_JOINING_NODE = RunCost(55_000, 0.12)
_PAIR = RunCost(8, 1e-6)
_JOINING_PAIR = RunCost(650, 60e-6)
_WATCHED_PAIR = RunCost(100, 60e-6)
"""Invariants look at a node's whole table after each of its inputs."""


def estimate(scenario: Scenario) -> RunCost:
    """What the simulator needs for the cluster that a scenario begins with."""
    nodes = sum(scenario.cluster.sizes.values())
    is_converged = scenario.cluster.start == "converged"
    node, pair = (_NODE, _PAIR) if is_converged else (_JOINING_NODE, _JOINING_PAIR)
    parts = [(nodes, node), (nodes**2, pair)]
    if any(one.word == "invariants" for one in scenario.expect):
        parts.append((nodes**2, _WATCHED_PAIR))
    return RunCost(
        sum(count * cost.memory_bytes for count, cost in parts),
        sum(count * cost.seconds for count, cost in parts),
    )


def capacity_problems(scenario: Scenario) -> Problems:
    """That the cluster is too large for the simulator on this machine, if it is."""
    nodes = sum(scenario.cluster.sizes.values())
    if nodes <= SMALL:
        return
    cost, free = estimate(scenario), max(free_bytes() - RESERVE_BYTES, 0)
    if cost.memory_bytes <= free:
        return
    hint = "" if scenario.cluster.start == "converged" else "`start: converged`, "
    yield Problem(
        "cluster",
        f"found {nodes:,} nodes, which need about {cost.memory_bytes / 1e9:,.1f} GB of memory and "
        f"{max(cost.seconds / 60, 1):,.0f} min of CPU time for a virtual minute; "
        f"{free / 1e9:.1f} GB are free. Try {hint}fewer nodes or `run --on model`",
    )


def guard_memory(world: World, nodes: int) -> None:
    """From now on, end a run of so many nodes before memory runs out.

    Raises:
        OperationError: Here or while the world runs, if little is left.
    """
    if nodes <= SMALL:
        return
    world.schedule.at(world.now + GUARD_NODE_SECONDS / nodes, guard_memory, world, nodes)
    if free_bytes() < RESERVE_BYTES:
        text = (
            f"the simulation was stopped after {world.now:.1f} s of virtual time, since memory is "
            "running out. Try fewer nodes, fewer `--jobs` or `--on model`"
        )
        raise OperationError(text, may_have_happened=False)


def free_bytes() -> float:
    """Memory that this process can still get: by the machine, its container and `ulimit -v`."""
    held = psutil.Process().memory_info()
    limits: list[float] = [psutil.virtual_memory().available]
    address_space, _ = resource.getrlimit(resource.RLIMIT_AS)
    if address_space != resource.RLIM_INFINITY:
        limits.append(address_space - held.vms)
    for path in _GROUP_LIMITS:
        with suppress(OSError, ValueError):  # no such group, or `max`
            limits.append(int(Path(path).read_text()) - held.rss)
    return min(limits)
