"""The trio implementation of the `Services` interface used by the agent facade."""

import random
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractContextManager

import trio

from swimnomad.base.incremental import Incremental
from swimnomad.base.names import Operation
from swimnomad.errors import OperationError
from swimnomad.live.agent.host import read_command_line, read_host, read_process
from swimnomad.live.agent.host_counters import read_counters
from swimnomad.live.gossip.endpoint import GossipEndpoint
from swimnomad.live.gossip.shim import FaultShim
from swimnomad.live.logs.log import AgentLog, LogSubscription, level_of
from swimnomad.live.profiling.profiler import ProcessProfiler
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.live.runtime.timeslices import offload, run_sliced
from swimnomad.nomad.interfaces.host import HostFacts
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.nomad.process.services import HostReading
from swimnomad.nomad.telemetry.metrics import Readings
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event

CALLS_AT_ONCE = 64
"""Maximum number of concurrent calls in `all_of`."""


class StopSwitch:
    """A one-shot shutdown request.

    Attributes:
        leave: Whether to leave the pool first.
        status: The process's exit status if the shutdown succeeds.
    """

    def __init__(self) -> None:
        self.leave = False
        self.status = 0
        self._requested = trio.Event()

    @property
    def is_requested(self) -> bool:
        """Whether a shutdown has been requested."""
        return self._requested.is_set()

    def request(self, *, leave: bool, status: int) -> None:
        """Ask the agent to stop; only the first request has an effect."""
        if not self._requested.is_set():
            self.leave, self.status = leave, status
            self._requested.set()

    async def wait(self) -> None:
        """Wait until a shutdown is requested."""
        await self._requested.wait()


class LiveServices:
    """I/O, time and process services for one live agent."""

    def __init__(
        self,
        endpoint: GossipEndpoint | None,
        shim: FaultShim | None,
        stop: StopSwitch,
        *,
        log: AgentLog | None = None,
        remote: Remote | None = None,
    ) -> None:
        """Create the services.

        Args:
            endpoint: The gossip endpoint; None on a client-only agent.
            shim: The fault shim; None unless fault injection is enabled.
            stop: The switch that stop requests trigger.
            log: The agent's log, or None for an empty one.
            remote: The RPC client for other agents, or None without RPC. May be set later.
        """
        self._endpoint = endpoint
        self._shim = shim
        self._stop = stop
        self._log = log or AgentLog()
        self.on_leave_step: Callable[[LeaveStep], Awaitable[None]] | None = None
        """A callback that is awaited before each step of a graceful leave."""
        self.remote = remote
        self.rng = random.Random()
        self.profiler = ProcessProfiler()
        self._computing = trio.CapacityLimiter(1)

    async def execute(self, make_command: Callable[[Operation], SerfInput]) -> Event:
        """See `GossipEndpoint.execute`."""
        if self._endpoint is None:
            raise OperationError("this agent is not in a gossip pool", may_have_happened=False)
        return await self._endpoint.execute(make_command)

    async def resolve(self, host: str, port: int) -> list[str]:
        """Return a host name's distinct addresses in the system's order of preference.

        Raises:
            OSError: If the name does not resolve.
        """
        found = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        return list(dict.fromkeys(str(entry[4][0]) for entry in found))

    async def sleep(self, seconds: float) -> None:
        await trio.sleep(seconds)

    async def all_of[T](self, calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
        """Run the calls concurrently and return their results in order."""
        results: dict[int, T] = {}
        limit = trio.CapacityLimiter(CALLS_AT_ONCE)

        async def make(number: int, call: Callable[[], Awaitable[T]]) -> None:
            async with limit:
                results[number] = await call()

        async with plain_nursery() as nursery:
            for number, call in enumerate(calls):
                nursery.start_soon(make, number, call)
        return [results[number] for number in range(len(calls))]

    async def compute[T](self, work: Callable[[], T]) -> T:
        """Run work in a thread, one call at a time, to keep threads free for Raft's writes."""
        return await trio.to_thread.run_sync(work, limiter=self._computing)

    async def run_sliced[T](self, work: Incremental[T]) -> T:
        """See `timeslices.run_sliced`."""
        return await run_sliced(work)

    async def offload[T](self, call: Callable[[], T], subject: object, cost: int = 1) -> T:
        """See `timeslices.offload`."""
        return await offload(call, subject, cost)

    def now(self) -> float:
        """Return the monotonic time in seconds, as passed to the core."""
        return trio.current_time()

    def wall_time(self) -> float:
        """Return the seconds since the Unix epoch."""
        return time.time()

    def task_count(self) -> int:
        """Return the number of live tasks in the event loop."""
        return trio.lowlevel.current_statistics().tasks_living

    async def events(self, *, recent: bool = False) -> AsyncIterator[tuple[float, Event]]:
        """Yield new events with their wall-clock time, and `EventsLost` for any gaps."""
        if self._endpoint is None:
            return
        with self._endpoint.hub.subscribe(recent=recent) as subscription:
            async for item in subscription:
                yield item

    def log_lines(
        self, level: str, *, as_json: bool, recent: bool = False
    ) -> AbstractContextManager[LogSubscription]:
        """Subscribe to the agent's log at `level`, regardless of the configured level."""
        return self._log.subscribe(level_of(level), as_json=as_json, recent=recent)

    async def host_facts(self) -> HostFacts:
        """Read the host facts in a thread, so that a hung file system blocks only the caller."""
        return await trio.to_thread.run_sync(read_host, abandon_on_cancel=True)

    async def host_reading(self, folder: str) -> HostReading:
        """Read host statistics in a thread, so that a hung file system blocks only the caller."""
        return await trio.to_thread.run_sync(read_counters, folder, abandon_on_cancel=True)

    def readings(self) -> Readings:
        """Return the metrics of the process and the gossip driver."""
        return read_process(None if self._endpoint is None else self._endpoint.counters)

    def command_line(self) -> Sequence[str]:
        """Return the command line, starting with the program name."""
        return read_command_line()

    def request_stop(self, leave: bool) -> None:
        """Request a shutdown, preceded by a graceful leave if `leave` is true."""
        self._stop.request(leave=leave, status=0)

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """See `on_leave_step`."""
        if self.on_leave_step is not None:
            await self.on_leave_step(step)

    @property
    def faults(self) -> FaultShim | None:
        """The fault shim; None unless the agent was started with fault injection allowed."""
        return self._shim
