"""Protects the machine from simulations that need too much memory.

Memory grows with the number of node pairs. A pair is cheap in a cluster that starts converged,
because its nodes share one member table. It costs much more once a node has its own record of the
other, after a join, crash or suspicion. An estimate before the run covers the initial cluster; a
guard during the run covers what faults and other processes add.

The costs are measured with `python -m bench large`.
"""

import math
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import NamedTuple
lazy import resource

import psutil

from swimnomad.errors import OperationError
from swimnomad.scenario.expect.nodes import InvariantsCheck
from swimnomad.scenario.files.storms import skips_joins, storm_of
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model_limits import CELL_BYTES, KEY_BYTES, MEMBER_BYTES, MEMBERS_MAX, SLOTS_MAX
from swimnomad.sim.world import World

SMALL = 200
"""Clusters up to this size need less memory than the program itself."""
RESERVE_BYTES = 200e6
GUARD_NODE_SECONDS = 500
"""Interval between free memory checks, in simulated node-seconds."""
_GROUP_LIMITS = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
"""The files with a container's memory limit, for cgroup v2 and v1."""
_runs_elsewhere = ContextVar("runs_elsewhere", default=False)
_process_limit = math.inf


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
    if any(isinstance(one.args, InvariantsCheck) for one in scenario.expect):
        parts.append((nodes**2, _WATCHED_PAIR))
    return RunCost(
        sum(count * cost.memory_bytes for count, cost in parts),
        sum(count * cost.seconds for count, cost in parts),
    )


@contextmanager
def running_elsewhere() -> Iterator[None]:
    """Validate scenarios without regard to this machine's memory. Runs are still guarded."""
    token = _runs_elsewhere.set(True)
    try:
        yield
    finally:
        _runs_elsewhere.reset(token)


def memory_problems(scenario: Scenario, on: str, available: float | None = None) -> Problems:
    """Yield an error if a scenario is too large for a simulator.

    `available` is the free memory in bytes, and defaults to that of this machine.
    """
    if available is None and _runs_elsewhere.get():
        available = math.inf
    if on == "model":
        yield from _model_problems(scenario, available)
    elif on == "sim":
        yield from _sim_problems(scenario, available)


def _usable_bytes(available: float | None) -> float:
    return max((free_bytes() if available is None else available) - RESERVE_BYTES, 0)


def _sim_problems(scenario: Scenario, available: float | None) -> Problems:
    nodes = sum(scenario.cluster.sizes.values())
    if nodes <= SMALL:
        return
    cost, free = estimate(scenario), _usable_bytes(available)
    if cost.memory_bytes <= free:
        return
    hint = "" if scenario.cluster.start != "empty" else "`start: converged`, "
    yield Problem(
        "cluster",
        f"{nodes:,} nodes need about {cost.memory_bytes / 1e9:,.1f} GB of memory, and "
        f"{max(cost.seconds / 60, 1):,.0f} min of CPU time per simulated minute; only "
        f"{free / 1e9:.1f} GB are free. Try {hint}fewer nodes or `run --on model`",
    )


def _model_problems(scenario: Scenario, available: float | None) -> Problems:
    storm = storm_of(scenario)
    if storm.nodes > MEMBERS_MAX:
        yield Problem(
            "steps", f"expected at most {MEMBERS_MAX:,} nodes in all, got {storm.nodes:,}"
        )
        return
    needed = storm.nodes * (MEMBER_BYTES + storm.in_flux * CELL_BYTES)
    free = _usable_bytes(available) if needed > RESERVE_BYTES else needed
    if needed > free or storm.in_flux >= SLOTS_MAX:
        limit = f"only {free / 1e9:.1f} GB are free"
        if needed <= free:
            limit = f"the model's limit is {SLOTS_MAX - 1:,} at once"
        is_empty = scenario.cluster.start == "empty" and not skips_joins(scenario)
        yield Problem(
            "cluster.start" if is_empty else "steps",
            f"starting or stopping {storm.in_flux:,} of {storm.nodes:,} nodes at once needs about"
            f" {needed / 1e9:,.1f} GB of memory on the model; {limit}."
            f" Try {'`start: converged`' if is_empty else 'smaller batches'} or fewer nodes",
        )


def check_model_memory(members: int, slots: int) -> None:
    """Check that the model can follow this many members or events at once, before it tries.

    Raises:
        OperationError: If too little memory is free.
    """
    what = f"{slots:,} of {members:,} members whose status is changing"
    _check_free(members * slots * CELL_BYTES, what, "milder faults")


def check_key_memory(members: int, keys: int) -> None:
    """Like `check_model_memory`, for the updates and ring entries that each member can hold."""
    what = f"{keys:,} updates or ring entries on each of {members:,} members"
    _check_free(members * keys * KEY_BYTES, what, "fewer updates, a smaller `ring`")


def _check_free(needed: float, what: str, remedy: str) -> None:
    if needed > RESERVE_BYTES and needed > (free := max(free_bytes() - RESERVE_BYTES, 0)):
        text = (
            f"the model was stopped, because it needs about {needed / 1e9:,.1f} GB of memory for"
            f" {what}; only {free / 1e9:.1f} GB are free. Try fewer nodes, {remedy} or fewer"
            " `--jobs`"
        )
        raise OperationError(text, may_have_happened=False)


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


def limit_memory(total: float | None) -> None:
    """Declare the bytes at which a supervisor would kill this process; None for no limit."""
    global _process_limit
    _process_limit = total or math.inf


def free_bytes() -> float:
    """Return the memory available to this process, given its container and its limits."""
    held = psutil.Process().memory_info()
    limits: list[float] = [psutil.virtual_memory().available, _process_limit - held.rss]
    if sys.platform == "linux":
        address_space, _ = resource.getrlimit(resource.RLIMIT_AS)
        if address_space != resource.RLIM_INFINITY:
            limits.append(address_space - held.vms)
        for path in _GROUP_LIMITS:
            with suppress(OSError, ValueError):  # The file is missing, or says `max`.
                limits.append(int(Path(path).read_bytes()) - held.rss)
    return min(limits)
