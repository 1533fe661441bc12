"""The `Services` of a simulated agent. Whatever would describe a real machine is refused."""

import random
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractContextManager
from functools import partial
from ipaddress import IPv4Address, ip_address
from typing import NoReturn

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import ApiFault, LinkFault
from swimnomad.base.names import OUTSIDE_HOST, Operation
from swimnomad.errors import UsageError
from swimnomad.features.api.sim.machine import idle_reading
from swimnomad.features.api.sim.tasks import SimTasks
from swimnomad.features.servers.sim.waits import Wait
from swimnomad.live.logs.log import LogSubscription, level_of
from swimnomad.live.runtime.hub import EventHub
from swimnomad.nomad.interfaces.failures import coded
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.nomad.process.services import HostReading
from swimnomad.nomad.telemetry.metrics import Readings
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.sim.host import Host
from swimnomad.sim.world import World


def _refuse(missing: str) -> NoReturn:
    raise coded(501, f"a simulated node has no {missing}; use real agents for this request")


class HostFaults:
    """The faults of a simulated host."""

    def __init__(self, world: World, host: str, table: FaultTable) -> None:
        self._world, self._host, self._table = world, host, table

    def list_faults(self) -> dict[str, LinkFault]:
        return self._table.list_faults()

    def set_fault(self, name: str, fault: LinkFault) -> None:
        self._table.set_fault(name, fault)
        self._world.network.release(self._host)

    def clear_faults(self, name: str | None = None) -> int:
        count = self._table.clear_faults(name)
        self._world.network.release(self._host)
        return count


class AgentFaults(HostFaults):
    """The `FaultPort` of a simulated agent. `rng` picks the requests that a fault hits."""

    def __init__(self, world: World, host: Host, rng: random.Random) -> None:
        super().__init__(world, host.name, host.faults)
        self._rng = rng

    def api_faults(self, path: str) -> dict[str, ApiFault]:
        return self._table.api_faults(path, self._rng)

    def set_fault(self, name: str, fault: LinkFault) -> None:
        """Refuse a fault that names one outside peer, since it would match no traffic."""
        fault.validate()
        hosts = fault.hosts if self._world.network.gateway else ()
        for ip in map(ip_address, hosts):
            if isinstance(ip, IPv4Address) and ip.is_loopback and not self._world.has_used(ip):
                text = f"hosts: {ip} is not simulated; {OUTSIDE_HOST} stands for all outside peers"
                raise UsageError(text)
        super().set_fault(name, fault)


class SimServices:
    """Implements `Services` for the current process of a host."""

    def __init__(self, backend: SimBackend, host: Host, tasks: SimTasks, hub: EventHub) -> None:
        self._backend, self._world, self._host = backend, backend.world, host
        self._tasks, self._hub = tasks, hub
        # A generator of its own, so that a request does not change what the cores sample.
        self.rng = random.Random(f"{self._world.seed}/{host.name}/api/{host.boots}")
        self.remote: Remote | None = None
        self.faults: AgentFaults | None = None
        self.now, self.run_sliced, self.offload = tasks.now, tasks.run_sliced, tasks.offload

    async def execute(self, make_command: Callable[[Operation], SerfInput]) -> Event:
        command = self._backend.cluster.command
        event: Event = await Wait(partial(command, self._host.name, make_command))
        return event

    async def resolve(self, host: str, port: int) -> list[str]:
        """Resolve the name of a node. The machine's resolver is never asked."""
        if node := self._world.hosts.get(host):
            return [node.address.host]
        try:
            return [str(ip_address(host))]
        except ValueError:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known") from None

    async def sleep(self, seconds: float) -> None:
        await self._tasks.signal().wait(self.now() + seconds)

    async def all_of[T](self, calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
        results = await self._tasks.gather(calls, len(calls))
        return [results[position] for position in range(len(calls))]

    async def compute[T](self, work: Callable[[], T]) -> T:
        return work()

    def wall_time(self) -> float:
        return self._world.epoch + self._host.clock_time

    async def events(self, *, recent: bool = False) -> AsyncIterator[tuple[float, Event]]:
        with self._hub.subscribe(recent=recent) as subscription:
            async for item in subscription:
                yield item

    def log_lines(
        self, level: str, *, as_json: bool, recent: bool = False
    ) -> AbstractContextManager[LogSubscription]:
        return self._tasks.log.subscribe(level_of(level), as_json=as_json, recent=recent)

    def readings(self) -> Readings:
        """Return the host name and the uptime: there is no process or socket to measure."""
        return Readings(self._host.name, {}, {}, int(self._world.now - self._host.booted_at))

    async def begin_leave_step(self, step: LeaveStep) -> None:
        if step is LeaveStep.RECORD:
            self._backend.stream.set_life(self._world.now, self._host.name, "left")

    def request_stop(self, leave: bool) -> None:
        """Stop the process once the current request has its response."""
        assert not leave, "only the Serf RPC of a real agent asks for that"
        stop = partial(self._backend.cluster.stop, self._host.name)
        self._tasks.process.set_timer("stop", self.now(), stop)

    async def host_facts(self) -> NoReturn:
        _refuse("operating system to describe")

    async def host_reading(self, folder: str) -> HostReading:
        return idle_reading(self.wall_time(), self._world.now - self._host.booted_at)

    def task_count(self) -> NoReturn:
        _refuse("runtime")

    def command_line(self) -> NoReturn:
        _refuse("command line")

    @property
    def profiler(self) -> NoReturn:
        _refuse("process to profile")
