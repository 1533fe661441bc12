"""The memory that a simulation may use."""

import math
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from pkgutil import resolve_name
lazy import resource

lazy import psutil

from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problems
from swimnomad.scenario.steps.base.scenario import Scenario

RESERVE_BYTES = 200e6
_GROUP_LIMITS = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
"""The files with a container's memory limit, for cgroup v2 and v1."""
_runs_elsewhere = ContextVar("runs_elsewhere", default=False)
_process_limit = math.inf


@contextmanager
def running_elsewhere() -> Iterator[None]:
    """Validate scenarios without regard to this machine's memory. Runs are still guarded."""
    token = _runs_elsewhere.set(True)
    try:
        yield
    finally:
        _runs_elsewhere.reset(token)


def usable_bytes(available: float | None) -> float:
    """Return the bytes that a run may need, if `available` are free; by default, as free now."""
    if available is None and _runs_elsewhere.get():
        return math.inf
    return max((free_bytes() if available is None else available) - RESERVE_BYTES, 0)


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


def backend_problems(scenario: Scenario, on: str, available: float | None = None) -> Problems:
    """Yield what a backend cannot run of a scenario, with `available` bytes of free memory."""
    if path := capabilities(on).limits:
        yield from resolve_name(f"swimnomad.scenario.backends.{path}")(scenario, available)
