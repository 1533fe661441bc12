"""Complete agents in a simulated world, with real cores and facades but no sockets.

Commands and waits advance virtual time until they complete.
"""

import ipaddress
import random
import uuid
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NoReturn

import trio

from swimnomad.base.incremental import Incremental
from swimnomad.base.names import Address, Operation
from swimnomad.errors import OperationError
from swimnomad.live.gossip.shim import FaultShim
from swimnomad.live.rpc.failures import RpcFailed, no_connection, relayed
from swimnomad.live.rpc.methods import METHODS, AgentMethods
from swimnomad.live.rpc.remote import PoolRemote
from swimnomad.live.rpc.service import Peer
from swimnomad.live.runtime.timeslices import offload, run_sliced
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.api.agents import AgentMonitor, DiskStats, MemoryStats
from swimnomad.nomad.api.fields import codec_of
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import no_leader
from swimnomad.nomad.interfaces.host import FileSystem, HostFacts
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.nomad.process.services import CpuTimes, HostReading
from swimnomad.nomad.requests.monitor import lost_line
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.telemetry.metrics import Readings
from swimnomad.nomad.telemetry.pprof import Activity, CodeFrame, Samples
from swimnomad.nomad.timings import HeartbeatSettings
from swimnomad.protocol.gossip_keys import decode_key
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.sim.host import Host
from swimnomad.sim.world import World
from tests.nomad.consensus_fakes import WatchedState

EPOCH = 1_700_000_000.0
"""The wall-clock time at which every simulated world starts."""
OPERATION_MAX = 60.0
"""Command timeout in virtual seconds; exceeding it fails the test."""

NAMES = {"localhost": ["127.0.0.1"], "both.test": ["127.0.0.1", "127.0.0.2"]}
"""The records of the simulated DNS resolver."""

FACTS = HostFacts(
    uname=("x86_64", "host-1", "5.10.0", "Linux", "#1 SMP"),
    interfaces=(("127.0.0.1", 8), ("::1", 128)),
    resolv_conf="nameserver 192.0.2.53\n",
    hosts="127.0.0.1 localhost\n",
    environment={"PATH": "/usr/bin:/bin", "VAULT_TOKEN": "s3cret", "EMPTY": ""},
    file_systems=(FileSystem("/", 10_000 << 20, 8_000 << 20),),
)
"""The host that all simulated agents run on."""

COMMAND_LINE = ("swimnomad", "agent", "--dev")


@dataclass
class SimLog:
    """A log with a single reader. Waiting for a line advances virtual time."""

    world: World
    lines: deque[bytes] = field(default_factory=deque)
    lost: int = 0
    level: str = ""
    as_json: bool = False

    async def next_text(self, wanted: int, deadline: float) -> bytes:
        """Wait for `wanted` bytes or the deadline, then return all buffered lines."""
        await trio.lowlevel.checkpoint()
        if deadline > self.world.now:
            self.world.run_while(lambda: sum(map(len, self.lines)) < wanted, deadline)
        text = b"".join(self.lines)
        self.lines.clear()
        return text

    def report_lost(self) -> None:
        """Return the number of lost lines."""
        if self.lost:
            self.lines.append(lost_line(self.lost))
            self.lost = 0


@dataclass
class SimProfiler:
    """A profiler with fixed results. Sampling advances virtual time."""

    world: World
    looks: list[tuple[str, float]] = field(default_factory=list)

    async def cpu(self, seconds: float) -> Samples:
        """Return two stacks with a 3:1 sample ratio."""
        await self._look("cpu", seconds)
        kinds = (("samples", "count"), ("cpu", "nanoseconds"))
        stacks = {(HANDLE, RUN): (3, 30_000_000), (RUN,): (1, 10_000_000)}
        return Samples(kinds, stacks, kinds[1], 10_000_000)

    async def trace(self, seconds: float, *, for_go: bool = False) -> bytes:
        """Return an empty trace."""
        await self._look("go trace" if for_go else "trace", seconds)
        return b'{"traceEvents":[]}'

    async def heap(self, seconds: float, *, collect: bool) -> Samples:
        """Return four objects from one allocation site."""
        await self._look("collected heap" if collect else "heap", seconds)
        kinds = (("inuse_objects", "count"), ("inuse_space", "bytes"))
        return Samples(kinds, {(HANDLE, RUN): (4, 256)}, ("space", "bytes"))

    def tasks(self) -> Sequence[Activity]:
        """Return two tasks that wait at the same line, and one that is running."""
        waiting = [Activity(name, "waiting", (RUN,)) for name in ("reader", "writer")]
        return [Activity("main", "running", (HANDLE, RUN)), *waiting]

    def threads(self) -> Sequence[Activity]:
        """Return the main thread."""
        return [Activity("MainThread", "running", (HANDLE, RUN))]

    async def _look(self, what: str, seconds: float) -> None:
        await trio.lowlevel.checkpoint()
        self.looks.append((what, seconds))
        self.world.run_for(seconds)


RUN = CodeFrame("swimnomad.live.run", "live.py", 12, 10)
HANDLE = CodeFrame("swimnomad.swim.node.SwimNode.handle", "node.py", 34, 30)


@dataclass
class SimServices:
    """`Services` on a simulated world."""

    world: World
    host: Host | None
    faults: FaultShim | None
    remote: Remote | None = None
    rng: random.Random = field(default_factory=lambda: random.Random("services"))
    log: SimLog | None = None
    on_sleep: Callable[[float], None] = lambda seconds: None
    stop_requests: list[bool] = field(default_factory=list)
    slept: list[float] = field(default_factory=list)
    _operation: Operation = 0
    _outcomes: dict[Operation, Event] = field(default_factory=dict)
    _readers: list[trio.MemorySendChannel[tuple[float, Event]]] = field(default_factory=list)

    def observe(self, now: float, node: str, event: Event) -> None:
        """Handle an event from the world."""
        if self.host is None or node != self.host.name:
            return
        operation = getattr(event, "operation", None)
        if operation is not None:
            self._outcomes[operation] = event
        for reader in self._readers:
            reader.send_nowait((EPOCH + now, event))

    async def execute(self, make_command: Callable[[Operation], SerfInput]) -> Event:
        """Send the core a command, and advance time until it completes."""
        await trio.lowlevel.checkpoint()
        assert self.host is not None
        if not self.host.is_running:
            raise OperationError("the agent has stopped", may_have_happened=False)
        self._operation = operation = self._operation + 1
        self.host.give(make_command(operation))
        until = self.world.now + OPERATION_MAX
        assert self.world.run_while(lambda: operation not in self._outcomes, until)
        return self._outcomes.pop(operation)

    async def resolve(self, host: str, port: int) -> list[str]:
        """Look up a name in `NAMES`."""
        await trio.lowlevel.checkpoint()
        if host not in NAMES:
            raise OSError(-2, "Name or service not known")
        return NAMES[host]

    async def sleep(self, seconds: float) -> None:
        """Advance virtual time."""
        await trio.lowlevel.checkpoint()
        self.slept.append(seconds)
        self.on_sleep(seconds)
        self.world.run_for(seconds)

    async def all_of[T](self, calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
        """Run the calls sequentially."""
        return [await call() for call in calls]

    async def compute[T](self, work: Callable[[], T]) -> T:
        """Run the function immediately."""
        await trio.lowlevel.checkpoint()
        return work()

    async def run_sliced[T](self, work: Incremental[T]) -> T:
        """Run the computation in time slices, as a live agent does."""
        return await run_sliced(work)

    async def offload[T](self, call: Callable[[], T], subject: object, cost: int = 1) -> T:
        """See `timeslices.offload`."""
        return await offload(call, subject, cost)

    @contextmanager
    def log_lines(self, level: str, *, as_json: bool, recent: bool = False) -> Iterator[SimLog]:
        """The agent's log."""
        self.log = SimLog(self.world, level=level, as_json=as_json)
        yield self.log

    async def host_facts(self) -> HostFacts:
        """Return fixed host information."""
        await trio.lowlevel.checkpoint()
        return FACTS

    async def host_reading(self, folder: str) -> HostReading:
        """Return a host with one CPU at 25% load."""
        await trio.lowlevel.checkpoint()
        now = self.world.now
        return HostReading(
            time_ns=int((EPOCH + now) * 1e9),
            uptime=int(now),
            cpu_mhz=2000,
            cpus=(CpuTimes(now / 8, now / 8, now * 3 / 4, now),),
            memory=MemoryStats(total=4096, available=3072, used=1024, free=2048),
            disks=(DiskStats("/dev/vda", "/", 1000, 250, 750, 25.0, 1.0),),
            folder=DiskStats(size=1000, used=250, available=750, used_percent=25.0),
        )

    def readings(self) -> Readings:
        """Return process counters that grow by one every virtual second."""
        return Readings("host-1", {"runtime.num_goroutines": 7}, {"driver.turns": int(self.now())})

    def command_line(self) -> Sequence[str]:
        """Return a fixed command line."""
        return COMMAND_LINE

    @cached_property
    def profiler(self) -> SimProfiler:
        """A fake profiler with fixed results."""
        return SimProfiler(self.world)

    def now(self) -> float:
        """Virtual seconds."""
        return self.world.now

    def wall_time(self) -> float:
        """Virtual seconds since the epoch."""
        return EPOCH + self.world.now

    def task_count(self) -> int:
        """Return an arbitrary number."""
        return 7

    async def events(self, *, recent: bool = False) -> AsyncGenerator[tuple[float, Event]]:
        """Subscribe to future events."""
        sender, receiver = trio.open_memory_channel[tuple[float, Event]](1000)
        self._readers.append(sender)
        try:
            with receiver:
                async for item in receiver:
                    yield item
        finally:
            self._readers.remove(sender)

    def end_events(self) -> None:
        """End all event streams, as a stopping agent does."""
        for reader in self._readers:
            reader.close()

    def request_stop(self, leave: bool) -> None:
        """Record the request."""
        self.stop_requests.append(leave)

    async def begin_leave_step(self, step: LeaveStep) -> None:
        """Do nothing."""


@dataclass
class SimAgent:
    """A simulated agent."""

    agent: Agent
    core: NomadCore | None
    services: SimServices

    @property
    def is_running(self) -> bool:
        """Whether the agent is still running."""
        return self.services.host is None or self.services.host.is_running


_LEADER = RaftStatus(
    role="Leader", last_log_index=21, last_log_term=2, applied_index=1, settled_index=1
)
_SILENT = RaftStatus(applied_index=1, settled_index=1)


@dataclass
class FakeRaft:
    """A read-only `Consensus` whose state the test sets."""

    leads: bool = False
    is_ready: bool = True
    leader: Address | None = None
    configuration: tuple[RaftPeer, ...] = ()
    status: RaftStatus = _LEADER

    @classmethod
    def alone(cls, address: Address) -> FakeRaft:
        """Return the Raft state of a single-server region's leader."""
        return cls(leads=True, leader=address, configuration=(RaftPeer(str(address), address),))

    async def _refuse(self, *_: object, **__: object) -> NoReturn:
        raise no_leader()

    propose = read_index = add_server = remove_server = transfer_leadership = _refuse
    save_snapshot = restore_snapshot = _refuse

    def replicated(self, services: SimServices) -> Replicated:
        """An empty, read-only state."""
        state = StateStore()
        return Replicated(
            state=state,
            consensus=self,
            watch=WatchedState(state, services.sleep),
            heartbeats=HeartbeatDeadlines(HeartbeatSettings(), services.rng),
            new_id=lambda: uuid_of(services.rng),
        )


class SimPool:
    """A connection pool that calls the real RPC methods of other agents, without delay."""

    def __init__(self, world: AgentWorld) -> None:
        self._world = world

    async def call(
        self,
        to: Address,
        region: str,
        method: str,
        arguments: bytes,
        *,
        timeout: float | None = None,
    ) -> bytes:
        """Call the agent that serves RPC at that address."""
        self._world.calls.append((to, region, method))
        self._world.requests.append(METHODS[method].arguments.decode_untrusted(arguments))
        methods = self._methods(to)
        try:
            return await methods.answer(method, arguments, PEER)
        except RpcFailed as error:
            raise RpcFailed(relayed(error.text)) from None

    @asynccontextmanager
    async def stream(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AsyncIterator[AsyncIterator[bytes | None]]:
        """Open a stream to the agent at that address."""
        self._world.calls.append((to, region, method))
        self._world.requests.append(codec_of(AgentMonitor).decode_untrusted(request))
        handler = self._methods(to).streaming(method)
        assert handler is not None
        writer = SimWriter()
        async with trio.open_nursery() as nursery:

            async def serve() -> None:
                await handler(request, writer, PEER)
                writer.sender.close()

            nursery.start_soon(serve)
            async with aclosing(writer.pieces()) as pieces:
                yield pieces
            nursery.cancel_scope.cancel()

    @asynccontextmanager
    async def transfer(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AsyncIterator[SimTransfer]:
        """Open a file transfer to the agent at that address."""
        self._world.calls.append((to, region, method))
        handler = self._methods(to).transfer(method)
        assert handler is not None
        near, far = transfer_pair()
        async with trio.open_nursery() as nursery:

            async def serve() -> None:
                await handler(request, far, PEER)
                far.close()

            nursery.start_soon(serve)
            yield near
            nursery.cancel_scope.cancel()

    def _methods(self, to: Address) -> AgentMethods:
        agent = self._world.listeners.get(to)
        if agent is None or not agent.is_running:
            raise RpcFailed(no_connection(f"dial tcp {to}: connect: connection refused"))
        return AgentMethods(agent.agent)


PEER = Peer(Address("127.0.0.1", 40_000))


@dataclass
class SimTransfer:
    """One end of a file transfer."""

    sender: trio.MemorySendChannel[bytes]
    receiver: trio.MemoryReceiveChannel[bytes]

    async def receive(self) -> bytes:
        """Return the next chunk, or empty bytes at EOF."""
        try:
            return await self.receiver.receive()
        except trio.EndOfChannel:
            return b""

    async def send(self, data: bytes) -> None:
        """Send bytes to the other end."""
        await self.sender.send(data)

    def close(self) -> None:
        """Close both directions."""
        self.sender.close()
        self.receiver.close()


def transfer_pair() -> tuple[SimTransfer, SimTransfer]:
    """Return the two ends of one transfer."""
    there, here = trio.open_memory_channel[bytes](0), trio.open_memory_channel[bytes](0)
    return SimTransfer(there[0], here[1]), SimTransfer(here[0], there[1])


class SimWriter:
    """The sending end of a stream, which records what was sent."""

    def __init__(self) -> None:
        self.sender, self._receiver = trio.open_memory_channel[bytes | RpcFailed | None](0)

    async def send(self, payload: bytes | None) -> None:
        """Send a chunk to the reader."""
        await self.sender.send(payload)

    async def fail(self, code: int | None, message: str) -> None:
        """Send an error to the reader."""
        await self.sender.send(RpcFailed(message, code=code))

    async def pieces(self) -> AsyncGenerator[bytes | None]:
        """Return what was sent, or raise the error."""
        async for piece in self._receiver:
            if isinstance(piece, RpcFailed):
                raise piece
            yield piece


class AgentWorld:
    """Agents that share a network and a clock.

    `calls` has the address, region and method of each RPC, and `requests` has its arguments.
    """

    def __init__(self, seed: str = "agents") -> None:
        self.world = World(seed)
        self.listeners: dict[Address, SimAgent] = {}
        self.calls: list[tuple[Address, str, str]] = []
        self.requests: list[Any] = []

    def start(
        self,
        config: AgentConfig,
        raft: FakeRaft | None = None,
        replicated: Replicated | None = None,
        node: ClientNode | None = None,
    ) -> SimAgent:
        """Start an agent at its configured gossip address. A client-only agent does not listen."""
        config.validate()
        faults = FaultShim(random.Random(0)) if config.gossip.allow_faults else None
        if not config.server.enabled:
            services = SimServices(self.world, None, faults, PoolRemote(SimPool(self)))
            return SimAgent(Agent(config, None, services, node=node), None, services)
        address = config.advertised("serf")
        ipaddress.ip_address(address.host)
        name = f"{config.member_name} {len(self.world.hosts)}"
        host = self.world.add_host(name, config.region)
        host.move(Address(address.host, config.ports.serf))
        services = SimServices(self.world, host, faults, PoolRemote(SimPool(self)))
        self.world.observers.append(services.observe)
        key = decode_key(config.server.encrypt) if config.server.encrypt else None
        keyring = Keyring([key], primary=key) if key else None
        rng = self.world.rng_for(name)
        node_id = str(uuid.UUID(int=rng.getrandbits(128)))
        core = NomadCore(config, rng, node_id=node_id, keyring=keyring)
        host.boot(core)
        replicated = replicated or (raft or FakeRaft(status=_SILENT)).replicated(services)
        facade = Agent(config, core, services, replicated, node)
        agent = SimAgent(facade, core, services)
        for rpc in (config.bind("rpc"), config.advertised("rpc")):
            self.listeners[rpc] = agent
        return agent

    async def cluster(self, *configs: AgentConfig) -> list[SimAgent]:
        """Start agents and let each join the first."""
        agents = [self.start(config) for config in configs]
        await self.join(*agents)
        return agents

    async def join(self, *agents: SimAgent) -> None:
        """Join every agent to the first, and wait until membership converges."""
        for agent in agents[1:]:
            report = await agent.agent.join([str(agents[0].agent.config.advertised("serf"))])
            assert report.joined == 1, report
        self.world.run_for(5.0)

    def kill(self, agent: SimAgent) -> None:
        """Kill an agent without notifying its peers."""
        assert agent.services.host is not None
        agent.services.host.kill()
