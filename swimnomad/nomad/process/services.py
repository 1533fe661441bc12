"""The interfaces that the `Agent` facade needs, implemented for real and simulated nodes."""

import random
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from typing import Protocol

from swimnomad.base.faults import ApiFault, LinkFault
from swimnomad.base.incremental import Incremental
from swimnomad.base.names import Operation
from swimnomad.base.values import Value
from swimnomad.nomad.api.agents import DiskStats, MemoryStats
from swimnomad.nomad.interfaces.host import HostFacts
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.nomad.telemetry.metrics import Readings
from swimnomad.nomad.telemetry.pprof import Activity, Samples
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event


class FaultPort(Protocol):
    """An agent's fault injection interface."""

    def list_faults(self) -> dict[str, LinkFault]:
        """Return the active faults by name, oldest first."""
        ...

    def set_fault(self, name: str, fault: LinkFault) -> None:
        """Add a fault, replacing any existing fault with that name."""
        ...

    def clear_faults(self, name: str | None = None) -> int:
        """Remove the named fault, or all faults; return the number removed."""
        ...

    def api_faults(self, path: str) -> dict[str, ApiFault]:
        """Return the faults that hit one HTTP request, by name."""
        ...


class CpuTimes(Value, frozen=True):
    """One CPU's cumulative times since boot, in seconds. `total` covers all states."""

    user: float
    system: float
    idle: float
    total: float


class HostReading(Value, frozen=True):
    """A sample of the host's system counters.

    `time_ns` is the Unix time in nanoseconds, `uptime` is in seconds, and `cpu_mhz` is per CPU.
    `folder` describes the file system that holds the node's data directory.
    """

    time_ns: int
    uptime: int
    cpu_mhz: int
    cpus: tuple[CpuTimes, ...]
    memory: MemoryStats
    disks: tuple[DiskStats, ...]
    folder: DiskStats


class LogLines(Protocol):
    """One reader's subscription to the agent's log, buffering up to `monitor.LINES_MAX` lines."""

    async def next_text(self, wanted: int, deadline: float) -> bytes:
        """Return complete lines once `wanted` bytes are buffered or `deadline` is reached.

        Args:
            wanted: The number of bytes, at least 1. Lines beyond that stay in the buffer.
            deadline: A time on the agent's clock.
        """
        ...

    def report_lost(self) -> None:
        """Queue a warning line if any lines were dropped since the last call."""
        ...


class Profiler(Protocol):
    """A profiler for the agent's process. Only one profile of each type can run at a time."""

    async def cpu(self, seconds: float) -> Samples:
        """Record a CPU profile for `seconds`.

        Raises:
            RequestFailed: A CPU profile is already running, or CPU profiling is unavailable.
        """
        ...

    async def trace(self, seconds: float, *, for_go: bool = False) -> bytes:
        """Record an execution trace for `seconds`, as JSON trace events or in Go's format.

        Raises:
            RequestFailed: A trace is already running.
        """
        ...

    async def heap(self, seconds: float, *, collect: bool) -> Samples:
        """Return a heap profile, after a garbage collection if `collect` is set.

        Unless the process already traces allocations, only those made in the next `seconds` count.
        """
        ...

    def tasks(self) -> Sequence[Activity]:
        """Return the state and stack of every task in the event loop."""
        ...

    def threads(self) -> Sequence[Activity]:
        """Return the state and stack of every Python thread."""
        ...


class Services(Protocol):
    """The agent facade's access to its environment. Only the async methods may wait."""

    async def execute(self, make_command: Callable[[Operation], SerfInput]) -> Event:
        """Send a command to the core with a new operation number and wait for its result.

        Raises:
            OperationError: The core stopped before the command finished.
        """
        ...

    async def resolve(self, host: str, port: int) -> list[str]:
        """Resolve a host name to IP addresses. An IP address is returned unchanged.

        Raises:
            OSError: The name does not resolve.
        """
        ...

    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`."""
        ...

    async def all_of[T](self, calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
        """Run calls concurrently and return their results in order."""
        ...

    async def compute[T](self, work: Callable[[], T]) -> T:
        """Run a slow function without blocking the agent. It must not access agent state."""
        ...

    async def run_sliced[T](self, work: Incremental[T]) -> T:
        """Run a computation in time slices. The state may change between slices."""
        ...

    async def offload[T](self, call: Callable[[], T], subject: object, cost: int = 1) -> T:
        """Call a pure function, in a thread if the size of `subject` times `cost` is large."""
        ...

    def now(self) -> float:
        """Return the core's monotonic time in seconds."""
        ...

    def wall_time(self) -> float:
        """Return the Unix time in seconds."""
        ...

    def task_count(self) -> int:
        """Return the number of running tasks in the event loop."""
        ...

    def events(self, *, recent: bool = False) -> AsyncIterator[tuple[float, Event]]:
        """Yield new events with their Unix times. With `recent`, replay recent events first.

        A slow reader never blocks the agent. It loses events instead and receives `EventsLost`.
        """
        ...

    def log_lines(
        self, level: str, *, as_json: bool, recent: bool = False
    ) -> AbstractContextManager[LogLines]:
        """Subscribe to the agent's log at `level`, regardless of the configured log level.

        With `recent`, the most recently logged lines come first. A slow reader loses lines rather
        than blocking the agent.
        """
        ...

    async def host_facts(self) -> HostFacts:
        """Return current information about the host."""
        ...

    async def host_reading(self, folder: str) -> HostReading:
        """Sample the host's system counters, including disk usage for the data directory."""
        ...

    def readings(self) -> Readings:
        """Return the gauges and counters of the process and the driver."""
        ...

    def command_line(self) -> Sequence[str]:
        """Return the command line, starting with the program name."""
        ...

    @property
    def profiler(self) -> Profiler:
        """The profiler for the agent's process."""
        ...

    def request_stop(self, leave: bool) -> None:
        """Ask the agent to stop, after a graceful leave if `leave` is set."""
        ...

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """Report that a step of a graceful leave is starting; see `leaving`."""
        ...

    @property
    def rng(self) -> random.Random:
        """The random number generator for jitter and server selection."""
        ...

    @property
    def remote(self) -> Remote | None:
        """The RPC client for other agents, or None if this agent runs without RPC."""
        ...

    @property
    def faults(self) -> FaultPort | None:
        """The fault injection interface, or None if it is not enabled."""
        ...


@asynccontextmanager
async def open_events(
    services: Services, *, recent: bool = False
) -> AsyncIterator[AsyncIterator[tuple[float, Event]]]:
    """Open `Services.events` as a context manager that unsubscribes on exit."""
    events = services.events(recent=recent)
    try:
        yield events
    finally:
        if isinstance(events, AsyncGenerator):
            await events.aclose()
