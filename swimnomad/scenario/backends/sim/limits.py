"""Protects the machine from runs on `sim` that need too much memory.

Memory grows with the number of node pairs. A pair is cheap in a cluster that starts converged,
because its nodes share one member table. It costs much more once a node has its own record of the
other, after a join, crash or suspicion. An estimate before the run covers the initial cluster; a
guard during the run covers what faults and other processes add.

The costs are measured with `python -m bench large`.
"""

from typing import NamedTuple

from swimnomad.errors import OperationError
from swimnomad.scenario.files.capacity import RESERVE_BYTES, free_bytes, usable_bytes
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.world import World

SMALL = 200
"""Clusters up to this size need less memory than the program itself."""
GUARD_NODE_SECONDS = 500
"""Interval between free memory checks, in simulated node-seconds."""


class RunCost(NamedTuple):
    """Memory in bytes, and CPU seconds for the first simulated minute."""

    memory_bytes: float
    seconds: float


_NODE = RunCost(55_000, 0.022)
_JOINING_NODE = RunCost(55_000, 0.12)
_PAIR = RunCost(8, 1e-6)
_JOINING_PAIR = RunCost(650, 60e-6)
_WATCHED_PAIR = RunCost(100, 60e-6)
"""Extra cost per pair of checking invariants, which scan a node's table after every input."""


def estimate(scenario: Scenario) -> RunCost:
    """Estimate the cost of simulating a scenario's initial cluster."""
    nodes = sum(scenario.cluster.sizes.values())
    is_converged = scenario.cluster.start != "empty"
    node, pair = (_NODE, _PAIR) if is_converged else (_JOINING_NODE, _JOINING_PAIR)
    parts = [(nodes, node), (nodes**2, pair)]
    if any(one.word == "invariants" for one in scenario.expect):
        parts.append((nodes**2, _WATCHED_PAIR))
    return RunCost(
        sum(count * cost.memory_bytes for count, cost in parts),
        sum(count * cost.seconds for count, cost in parts),
    )


def sim_problems(scenario: Scenario, available: float | None) -> Problems:
    """Yield an error if a scenario needs too much memory; see `usable_bytes`."""
    nodes = sum(scenario.cluster.sizes.values())
    if nodes <= SMALL:
        return
    cost, free = estimate(scenario), usable_bytes(available)
    if cost.memory_bytes <= free:
        return
    hint = "" if scenario.cluster.start != "empty" else "`start: converged`, "
    yield Problem(
        "cluster",
        f"{nodes:,} nodes need about {cost.memory_bytes / 1e9:,.1f} GB of memory, and "
        f"{max(cost.seconds / 60, 1):,.0f} min of CPU time per simulated minute; only "
        f"{free / 1e9:.1f} GB are free. Try {hint}fewer nodes or `run --on model`",
    )


def guard_memory(world: World, nodes: int) -> None:
    """Make the simulation stop before the machine runs out of memory.

    Raises:
        OperationError: If little memory is left, now or later while the world runs.
    """
    if nodes <= SMALL:
        return
    world.schedule.at(world.now + GUARD_NODE_SECONDS / nodes, guard_memory, world, nodes)
    if free_bytes() < RESERVE_BYTES:
        text = (
            f"the simulation was stopped at {world.now:.1f} s of simulated time because memory is "
            "running out. Try fewer nodes, fewer `--jobs` or `--on model`"
        )
        raise OperationError(text, may_have_happened=False)
