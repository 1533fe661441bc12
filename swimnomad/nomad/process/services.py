"""What the Agent facade needs from its driver; `live` provides it, tests fake it."""

from __future__ import annotations

import random
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from typing import Protocol, TypeVar

from swimnomad.base.faults import LinkFault
from swimnomad.base.incremental import Incremental
from swimnomad.base.names import Operation, Value
from swimnomad.nomad.api.agents import DiskStats, MemoryStats
from swimnomad.nomad.interfaces.host import HostFacts
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.nomad.telemetry.metrics import Readings
from swimnomad.nomad.telemetry.pprof import Activity, Samples
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event

T = TypeVar("T")


class EventsLost(Event, frozen=True):
    """Stands in `Services.events` where `count` events were lost: the reader was too slow."""

    count: int


class FaultPort(Protocol):
    """Access to the fault shim of an agent that was started with fault injection allowed."""

    def list_faults(self) -> dict[str, LinkFault]:
        """Faults in force by name, oldest first."""
        ...

    def set_fault(self, name: str, fault: LinkFault) -> None:
        """Add a fault or replace the one of that name."""
        ...

    def clear_faults(self, name: str | None = None) -> int:
        """Remove one fault, or all; return how many there were."""
        ...


class CpuTimes(Value, frozen=True):
    """Seconds that one processor has spent since the host was started; `total` on anything."""

    user: float
    system: float
    idle: float
    total: float


class HostReading(Value, frozen=True):
    """What a system counts, at one moment.

    `time_ns` is nanoseconds since the epoch, `uptime` seconds, `cpu_mhz` the speed of one
    processor. `folder` is the file system that the node's data are on.
    """

    time_ns: int
    uptime: int
    cpu_mhz: int
    cpus: tuple[CpuTimes, ...]
    memory: MemoryStats
    disks: tuple[DiskStats, ...]
    folder: DiskStats


class LogLines(Protocol):
    """The log of this agent from now on, for one reader; at most `monitor.LINES_MAX` lines wait."""

    async def next_text(self, wanted: int, deadline: float) -> bytes:
        """Whole lines, as soon as so many bytes of them wait; at `deadline` whatever there is.

        Args:
            wanted: Bytes; at least 1. Lines behind those that make them up wait on.
            deadline: On the agent's clock.
        """
        ...

    def report_lost(self) -> None:
        """Put a line that says so among those waiting, if lines were lost since the last time."""
        ...


class Profiler(Protocol):
    """Takes profiles of the process; of each kind only one at a time, a second is refused."""

    async def cpu(self, seconds: float) -> Samples:
        """Where the processor spends its time, from now on for so long.

        Raises:
            RequestFailed: Such a profile is being taken, or cannot be in this process.
        """
        ...

    async def trace(self, seconds: float, *, for_go: bool = False) -> bytes:
        """What tasks do, from now on for so long: trace events in JSON, or Go's format.

        Raises:
            RequestFailed: A trace is being taken.
        """
        ...

    async def heap(self, seconds: float, *, collect: bool) -> Samples:
        """Where memory in use was allocated; after a garbage collection if `collect`.

        Unless the process keeps track of that anyway, only what it allocates from now on for so
        long counts.
        """
        ...

    def tasks(self) -> Sequence[Activity]:
        """Every task of the event loop."""
        ...

    def threads(self) -> Sequence[Activity]:
        """Every thread that runs Python."""
        ...


class Services(Protocol):
    """The world as the facade sees it. Everything that waits is async; nothing else blocks."""

    async def execute(self, make_command: Callable[[Operation], SerfInput]) -> Event:
        """Give the core a command under a fresh operation number; wait for its outcome event.

        Raises:
            OperationError: If the core stopped before the outcome was known.
        """
        ...

    async def resolve(self, host: str, port: int) -> list[str]:
        """Addresses (text) of a host name; an IP address is returned as it is.

        Raises:
            OSError: With the resolver's words, if there is none.
        """
        ...

    async def sleep(self, seconds: float) -> None:
        """Wait."""
        ...

    async def all_of(self, calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
        """Make calls side by side; their results in the order of the calls."""
        ...

    async def compute(self, work: Callable[[], T]) -> T:
        """Do work that takes long and touches nothing of the agent, while the agent goes on."""
        ...

    async def run_sliced(self, work: Incremental[T]) -> T:
        """Run a computation in time slices, between which the state may change."""
        ...

    async def offload(self, call: Callable[[], T], subject: object, cost: int = 1) -> T:
        """Call a pure function, in a thread if the size of `subject` times `cost` is large."""
        ...

    def now(self) -> float:
        """The clock that the core is given (seconds, monotonic)."""
        ...

    def wall_time(self) -> float:
        """Seconds since the epoch."""
        ...

    def task_count(self) -> int:
        """Tasks alive in this process' event loop."""
        ...

    def events(self, *, recent: bool = False) -> AsyncIterator[tuple[float, Event]]:
        """Every event from now on with its wall time; with `recent` the latest come first.

        A slow reader loses events and never stalls the agent; an `EventsLost` stands where they
        are missing.
        """
        ...

    def log_lines(
        self, level: str, *, as_json: bool, recent: bool = False
    ) -> AbstractContextManager[LogLines]:
        """The agent's log from now on, at that level (`monitor.LEVELS`) whatever the agent's is.

        With `recent` the last lines that the agent itself has logged come first. A slow reader
        loses lines and never stalls the agent.
        """
        ...

    async def host_facts(self) -> HostFacts:
        """What the host says of itself now."""
        ...

    async def host_reading(self, folder: str) -> HostReading:
        """What the host counts now; `folder` is where a node keeps its data."""
        ...

    def readings(self) -> Readings:
        """What the process and the driver count."""
        ...

    def command_line(self) -> Sequence[str]:
        """The program's arguments, its name first."""
        ...

    @property
    def profiler(self) -> Profiler:
        """What looks at the process that the agent runs in."""
        ...

    def request_stop(self, leave: bool) -> None:
        """Stop the agent soon, after a graceful leave if `leave`."""
        ...

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """Told of each step of a leave before it begins; see `nomad.leaving`."""
        ...

    @property
    def rng(self) -> random.Random:
        """Draws what must not be the same everywhere: pauses, choices among servers."""
        ...

    @property
    def remote(self) -> Remote | None:
        """The way to other agents; None if this one was started without RPC."""
        ...

    @property
    def faults(self) -> FaultPort | None:
        """The fault shim; None unless the agent was started with fault injection allowed."""
        ...


@asynccontextmanager
async def open_events(
    services: Services, *, recent: bool = False
) -> AsyncIterator[AsyncIterator[tuple[float, Event]]]:
    """`Services.events` for the length of the block: nothing is kept for its reader behind it."""
    events = services.events(recent=recent)
    try:
        yield events
    finally:
        if isinstance(events, AsyncGenerator):
            await events.aclose()
