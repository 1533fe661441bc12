"""A simulated cluster that follows a real clock, and whose nodes have real ports."""

import math
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager, closing
from functools import partial
from ipaddress import IPv4Address
from typing import Any

import outcome
import trio

from swimnomad.errors import UsageError
from swimnomad.features.api.on_sim import api_of
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.features.api.sim.listeners import Listeners
from swimnomad.features.api.sim.rpc_ports import RpcPort
from swimnomad.live.cluster.state import Condition
from swimnomad.live.runtime.loop import TRIO
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.live.runtime.open_files import allow_open_files
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.scenario.facts.nodes import ClientLifeChanged
from swimnomad.scenario.launching.building import DEFAULTS, RunOptions, build_run
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.nodes import KillStep, PauseStep, ResumeStep
from swimnomad.sim.collector import collected_rarely
from swimnomad.sim.host import Host
from swimnomad.tools.pacing import (
    BACKLOG_MAX,
    SLICE,
    YIELD_SECONDS,
    RealTimePacer,
    check_speed,
    time_budget,
)
from swimnomad.tools.served.gossip.backend import ServedBackend, ServedServers
from swimnomad.tools.served.gossip.connections import CONNECTIONS_MAX
from swimnomad.tools.served.gossip.gateway import GossipGateway
from swimnomad.tools.served.gossip.options import PortOptions

TICK_MIN, TICK_MAX = 0.001, 0.04
"""Real seconds between two advances: short after a request, whose response may be due soon."""
START_SECONDS = 10.0
"""How far in the past the nodes' clocks start, since the start-up is faster than real time."""
SETTLE_SECONDS = 0.25
"""Simulated time for the followers to apply the last write of the start-up."""
CLOCK_SLACK = 0.5
"""Seconds by which those clocks may lag before they are set forward."""


class ServedCluster:
    """The nodes of a scenario at consecutive loopback addresses. Use it inside `running`.

    Args:
        scenario: A valid scenario without steps. With `has_outside`, the gossip ports open too.
        ports: Where the nodes listen, and what they join.
        speed: Simulated seconds per real second.
        configure: See `SimApi`.
        seed: Random seed.
        options: Those of the run. Without an observer, it records nothing.

    Attributes:
        names: The servers, the clients, and then the nodes that were added.
        on_boot: Receives the agent of each new process.
        listeners: The HTTP ports, while it is running.
    """

    def __init__(
        self,
        scenario: Scenario,
        ports: PortOptions,
        speed: float = 1.0,
        configure: Callable[[AgentConfig], AgentConfig] = lambda config: config,
        *,
        seed: int = 1,
        options: RunOptions = DEFAULTS,
    ) -> None:
        check_speed(speed)
        ports.check(scenario.cluster)
        self._join = ports.join_addresses(scenario.cluster)
        self.speed, self.pacer = speed, RealTimePacer()
        self.names = dict.fromkeys(scenario.cluster.all_places)
        self.on_boot: Callable[[SimAgent], None] = lambda _: None
        kind = ServedServers if scenario.cluster.raft else ServedBackend
        self.run = build_run(
            scenario,
            seed,
            options,
            partial(kind, seed=seed, tags=ports.tags),
        )
        self.backend = self.run.backend
        self._world = world = self.backend.world
        world.first_address, world.epoch = IPv4Address(ports.base), time.time() - START_SECONDS
        self.api = api_of(self.backend)
        self.api.configure = configure
        world.boot_observers.append(self._on_boot)
        self.listeners: Listeners
        self._has_rpc = ports.has_rpc
        self._nursery: trio.Nursery | None = None
        self._advanced = trio.lowlevel.ParkingLot()
        self._requested = TRIO.signal()
        self._advanced_at = self._requested_at = 0.0

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Start the nodes, wait until they are ready, and serve them during the block.

        Afterwards, they leave the pool of their outside members.

        Raises:
            UsageError: If there are too many nodes for this machine, or a port is in use.
        """
        backend, scenario = self.backend, self.run.scenario
        gossip_files = 2 * sum(scenario.cluster.sizes.values()) + CONNECTIONS_MAX
        rpc_files = len(scenario.cluster.server_names) if self._has_rpc else 0
        allow_open_files(len(self.names), rpc_files + (gossip_files if scenario.has_outside else 0))
        async with AsyncExitStack() as stack:
            self.listeners = stack.enter_context(closing(Listeners(self.api, self._on_request)))
            backend.complete(self.run.open())
            if not self.run.stream.is_watched:
                backend.stop_recording()
                for overseer in self.run.overseers:
                    overseer.stop()
            backend.tasks.advance(backend.now + SETTLE_SECONDS)
            if scenario.has_outside:
                backend.gateway = GossipGateway(
                    self._world, backend.admission, backend.outside_faults
                )
                stack.push_async_callback(backend.gateway.leave_and_close)
            async with plain_nursery() as nursery:
                self._nursery = nursery
                for name in self.names:
                    self._listen(name, nursery)
                self._advanced_at = trio.current_time()
                nursery.start_soon(self.listeners.serve)
                nursery.start_soon(self._keep_pace)
                if backend.gateway:
                    nursery.start_soon(self._wake_on_gossip, backend.gateway)
                yield
                nursery.cancel_scope.cancel()

    async def join(self) -> None:
        """Join the real members in the port options, if any, or raise `OperationError`."""
        if self._join:
            await self.complete(self.backend.join_outside(self._join))

    async def complete[T](self, coroutine: Coroutine[Any, Any, T], *, skips: bool = False) -> T:
        """Run a coroutine as a task of the simulation, and wait for its result in real time.

        If it `skips`, the simulated time passes as fast as possible until then.
        """
        results: list[outcome.Outcome[T]] = []
        is_done = trio.Event()

        async def keep_result() -> None:
            try:
                results.append(outcome.Value(await coroutine))
            except Exception as error:
                results.append(outcome.Error(error))
            is_done.set()

        self.backend.tasks.start(keep_result())
        if not results:
            self._on_request()
        while skips and not results:
            self._advance_to(math.inf, is_done.is_set)
            await trio.lowlevel.checkpoint()  # Requests are still served.
        await is_done.wait()
        return results[0].unwrap()

    # --- processes --------------------------------------------------------------------------------

    def condition(self, name: str) -> Condition:
        """Return the state of a node's process, or raise `UsageError` for an unknown node."""
        host = self.backend.host(name)
        return "paused" if host.is_paused else "running" if host.is_running else "stopped"

    def kill(self, name: str) -> None:
        """Kill a node. As the other actions, it raises `UsageError` in the wrong state."""
        self._check_not_stopped(name)
        self._submit(KillStep((name,)))

    def pause(self, name: str) -> None:
        self._check_not_stopped(name)
        if self.condition(name) == "running":
            self._submit(PauseStep((name,)))

    def resume(self, name: str) -> None:
        self._check_not_stopped(name)
        if self.condition(name) == "paused":
            self._submit(ResumeStep((name,)))

    def start(self, name: str, host: str = "", *, joins: bool = True) -> None:
        """Restart a stopped node with its data, at its previous address unless `host` is given."""
        if (condition := self.condition(name)) != "stopped":
            raise UsageError(f"node {name} is {condition}: it must be stopped first")
        if host in ("", self.backend.host_of(name)):
            self._submit(RestartStep((name,), join=joins))
        else:
            self._assign(name, host)
            self._submit(RestartStep((name,), address="new", join=joins))

    def add(self, name: str, host: str, *, is_client: bool, joins: bool = True) -> None:
        """Start a new node at an address. It may have the name of one that was removed."""
        self._assign(name, host)
        self.names[name] = None
        if is_client:
            assert isinstance(self.backend, ServedServers), "clients need servers"
            self.run.stream.emit(ClientLifeChanged(self.backend.now, name, "running"))
            self.backend.client_nodes.start(name, as_ready=True)
        elif name in self.run.facts.nodes.lives:
            self._submit(RestartStep((name,), data="empty", address="new", join=joins))
        else:
            self._submit(StartStep((name,), next(iter(self.run.scenario.cluster.by_region)), joins))

    def remove(self, name: str) -> None:
        """Forget a stopped node."""
        self.names.pop(name, None)

    def _assign(self, name: str, host: str) -> None:
        self._world.next_ip = IPv4Address(host)
        self.api.bound.pop(name, None)

    def _submit(self, step: StepKind) -> None:
        """Run a step that acts before it first waits."""
        action = Action(self.backend.now, TimedStep(step), str(len(self.run.actions) + 1))
        self.backend.tasks.start(self.run.submit(action))
        if action.problem:
            raise UsageError(action.problem)

    def _check_not_stopped(self, name: str) -> None:
        if self.condition(name) == "stopped":
            raise UsageError(f"node {name} is not running")

    def _on_boot(self, host: Host) -> None:
        agent = self.api[host.name]
        if agent.server and agent.core:  # Doing that for thousands of other nodes would be slow.
            agent.core.serf.swim.count_kinds()
        self.on_boot(agent)
        if self._nursery is None:  # The ports open together, once the cluster is ready.
            return
        try:
            self._listen(host.name, self._nursery)
        except UsageError:
            self.kill(host.name)
            raise

    def _listen(self, name: str, nursery: trio.Nursery) -> None:
        agent = self.api[name]
        if self.backend.gateway and agent.core:
            self.api.bound.pop(name, None)  # It may have restarted at a new address.
            self.backend.gateway.bridge.open(self.backend.host(name))
        self.listeners.open(name)
        if agent.server:
            agent.count_events()
            if self._has_rpc:
                RpcPort(self.api, agent, nursery, self._on_request).open()

    # --- time -------------------------------------------------------------------------------------

    async def _keep_pace(self) -> None:
        while True:
            self._catch_up()
            if self.pacer.backlog > TICK_MIN:
                await trio.sleep(YIELD_SECONDS)
                continue
            now = trio.current_time()
            tick = min(max((now - self._requested_at) / 2, TICK_MIN), TICK_MAX)
            if await self._requested.wait(now + tick):
                await trio.sleep(TICK_MIN)

    async def _wake_on_gossip(self, gateway: GossipGateway) -> None:
        while True:
            await trio.lowlevel.wait_readable(gateway.bridge.selector.fileno())
            self._on_request()
            await self._advanced.park()

    def _on_request(self) -> None:
        self._requested_at = trio.current_time()
        if self.pacer.backlog <= TICK_MIN:  # Otherwise each request would wait for a whole slice.
            self._catch_up()
        self._requested.notify()

    def _catch_up(self) -> None:
        world, now = self._world, trio.current_time()
        elapsed, self._advanced_at = now - self._advanced_at, now
        if self.speed == 1 and time.time() - world.epoch - world.now > CLOCK_SLACK:
            world.epoch = time.time() - world.now - min(elapsed + self.pacer.backlog, BACKLOG_MAX)
        self.pacer.catch_up(elapsed, self.speed, lambda due: self._advance_to(world.now + due))
        if self.backend.gateway:
            self.backend.gateway.poll()
        self._advanced.unpark_all()

    def _advance_to(self, end: float, is_enough: Callable[[], bool] = lambda: False) -> float:
        """Advance for at most one slice of real time, and return the simulated seconds."""
        world, is_spent = self._world, time_budget(SLICE)
        start = world.now
        if self.backend.gateway:  # After a longer leap, a real peer's reply would look late.
            end = min(end, start + 2 * TICK_MAX)
        with collected_rarely():
            self.backend.tasks.advance(end, lambda: is_enough() or is_spent())
        return world.now - start
