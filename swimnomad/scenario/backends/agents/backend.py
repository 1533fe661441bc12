"""Carries out the steps of a scenario on real agents, whichever fleet runs them."""

import random
import socket  # noqa: TID251 - junk comes from a real socket
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from itertools import starmap
from typing import Any

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import Address
from swimnomad.base.prose import some_names
from swimnomad.clusters.observing.observer import total_sent
from swimnomad.clusters.program_node import ProgramFailed, ProgramNode
from swimnomad.errors import OperationError, UsageError, UserCodeError
from swimnomad.live.agent.host_counters import BusyMeter
from swimnomad.live.runtime.nurseries import plain_nursery, run_for_each
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.watch import AgentsWatch
from swimnomad.scenario.backends.shared.feature_parts import FeatureParts
from swimnomad.scenario.backends.shared.junk import junk
from swimnomad.scenario.backends.shared.quiet_period import ObservedGossip, OwnCode
from swimnomad.scenario.facts.messages import AgentWarned, MessageArrived
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps.base.backend import Backend, Usage, Work
from swimnomad.sim.rest import Part

STATUS_TIMEOUT = 0.5
"""Seconds to wait for an agent's status before skipping it, as it may be starved."""
STARVED_TURN = 0.01
"""Seconds for which a starved process runs between two pauses."""
JUNK_PAUSE = 0.005
"""Seconds between batches of junk packets."""
MakeBackend = Callable[[EventStream, httpx.AsyncClient, trio.Nursery], "AgentsBackend"]
"""Creates a backend from a run's events, its HTTP client and its nursery."""


class _Alarm:
    def __init__(self, backend: Backend) -> None:
        self._backend, self._scope = backend, trio.CancelScope()

    async def wait(self, time: float, condition: object = None) -> None:
        with trio.CancelScope() as self._scope:
            await trio.sleep(max(0.0, time - self._backend.now))

    def ring(self) -> None:
        self._scope.cancel()


class AgentsBackend(Backend):
    """Implements `Backend` on top of a fleet of real agents."""

    def __init__(self, stream: EventStream, fleet: Fleet, nursery: trio.Nursery) -> None:
        self.name = fleet.backend
        self.stream, self.facts = stream, stream.facts
        self.fleet = fleet
        self._nursery = nursery
        self.watch = AgentsWatch(stream, nursery)
        self.spec = ScenarioCluster()
        self.parts: list[Part] = []
        self._feature_parts = FeatureParts(self)
        self._busy = BusyMeter()
        self._starving: dict[str, trio.CancelScope] = {}
        self._scheduled: set[trio.CancelScope] = set()
        """Cancel scopes of the scheduled actions that have not finished."""
        self._tcp_only: dict[tuple[str, float | None], int] = {}
        """The TCP-only probes that were already counted, by node and its last exit."""
        self._turns: defaultdict[str, trio.Lock] = defaultdict(trio.Lock)
        """Orders the changes of each node, since a fault may end while a step acts on it."""
        self._leaving: set[str] = set()
        """The nodes whose leave is in progress, and has their turn."""
        self._addressing = trio.StrictFIFOLock()
        """Held while a node gets an address, so that concurrent ones get theirs in order."""
        self._starting: list[str] = []
        self._has_failed = False
        """Whether a program's failure has been raised."""
        self._policy_error: UserCodeError | None = None

    # --- the run ----------------------------------------------------------------------------------

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return self.watch.now

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Start all agents, wait until they see each other, and subscribe to their events."""
        self.parts.append(ObservedGossip(self, self.facts, cluster))
        self.spec = cluster
        self._feature_parts.add(cluster.features, cluster)
        if cluster.runs_own_code or cluster.tool_nodes:
            self.parts.append(OwnCode(self, self.facts, cluster))
        await self.fleet.up(cluster)
        self._nursery.start_soon(self._busy.run)
        await self._start_watch(cluster)
        if cluster.policies:
            self.watch.keep_running(self._watch_policies)
        for part in self._feature_parts:
            await part.open()

    def ability(self, kind: type) -> object:
        return self._feature_parts.implementing(kind)

    async def _start_watch(self, cluster: ScenarioCluster) -> None:
        await self.watch.start(self.fleet.roster, cluster)

    async def close(self) -> None:
        """Stop all agents, and publish the final traffic and packet events.

        Raises:
            UserCodeError: If a policy has stopped an agent. That explains any other error.
        """
        for scope in (*self._starving.values(), *self._scheduled):
            scope.cancel()
        try:
            with trio.CancelScope(shield=True):
                await self.watch.finish()
                await self._read_policy_error()
        finally:
            await self.fleet.down()
        if self._policy_error:
            raise self._policy_error
        self.watch.publish_packets(self.fleet.journals)

    async def _watch_policies(self) -> None:
        while True:
            await trio.sleep(STATUS_TIMEOUT)
            if self.watch.disconnected:
                await self._read_policy_error()

    async def _read_policy_error(self) -> None:
        if self.spec.policies and not self._policy_error:
            errors = starmap(UserCodeError.in_log, (await self.fleet.logs()).items())
            self._policy_error = next(filter(None, errors), None)

    def new_alarm(self) -> _Alarm:
        return _Alarm(self)

    def inspect_nodes(self) -> None:
        """Raise `ProgramFailed` for the first program that has failed by itself."""
        self.watch.expire()
        if self._policy_error and not self._has_failed:
            self._has_failed = True
            raise self._policy_error
        for node in self.fleet.roster.nodes.values():
            if node.failure and not self._has_failed:
                self._has_failed = True
                raise node.failure

    async def start_task(self, work: Work) -> None:
        has_started = trio.Event()

        async def start() -> None:
            has_started.set()
            await work()

        self.do_at(self.now, start)
        await has_started.wait()

    def do_at(self, time: float, action: Work) -> None:
        """Run `action` in a new task at `time`, unless the backend is closed first."""
        scope = trio.CancelScope()

        async def wait_and_act() -> None:
            with scope:
                await self.wait_until(time)
                await action()
            self._scheduled.discard(scope)

        self._scheduled.add(scope)
        self._nursery.start_soon(wait_and_act)

    async def for_each[T](self, work: Callable[[T], Awaitable[None]], items: Sequence[T]) -> None:
        errors: list[OperationError | UsageError] = []

        async def attempt(item: T, task_status: trio.TaskStatus[None]) -> None:
            task_status.started()
            try:
                await work(item)
            except (OperationError, UsageError) as error:
                errors.append(error)

        async with plain_nursery() as nursery:
            for item in items:  # They start in order, so that a seed gives the same random picks.
                await nursery.start(attempt, item)
        if errors:
            raise errors[0]

    def busy_seconds(self) -> float:
        """Return how long this machine's CPUs were saturated, in seconds."""
        return round(self._busy.seconds, 3)

    # --- queries ----------------------------------------------------------------------------------

    def _node(self, name: str) -> ProgramNode:
        return self.fleet.roster.nodes[name]

    def _running_own_agents(self) -> list[str]:
        return [name for name in self.facts.nodes.running if self._node(name).is_own]

    def host_of(self, name: str) -> str:
        return self._node(name).host

    def api_name_of(self, name: str) -> str:
        node = self._node(name)
        return (node.agent_name or name) if node.is_client else node.member

    def short_name(self, member: str) -> str:
        """Return a member's name in the scenario, or the member name if it has none."""
        return self.watch.names.node_of(member) or member

    async def gossip(self, name: str) -> Any:  # noqa: ANN401 - JSON
        """Return the agent's response to `GET /v1/swimnomad/gossip`."""
        return await self._node(name).call_api("GET", "/v1/swimnomad/gossip")

    async def usage(self) -> dict[str, Usage]:
        """Return the traffic that each running swimnomad agent has sent since it started."""
        usage = {}
        for name in self._running_own_agents():
            async with self._turns[name]:
                if (
                    self.facts.nodes.lives[name] == "running"
                ):  # A step may have stopped it meanwhile.
                    messages, size = total_sent((await self.gossip(name))["Counters"])
                    usage[name] = Usage(int(messages), int(size))
        return usage

    async def take_samples(self) -> None:
        """Read the agents' queue depths, and the members that they list as leaving."""
        await self.watch.take_samples()

    async def collect_warnings(self) -> None:
        """Ask the running agents how many probes succeeded only over TCP."""

        async def ask(name: str) -> None:
            with trio.move_on_after(STATUS_TIMEOUT), suppress(OperationError):
                count = (await self.gossip(name))["Counters"].get("stream_only_contact", 0)
                process = name, self.facts.nodes.ended.get(name)
                before, self._tcp_only[process] = self._tcp_only.get(process, 0), count
                self.stream.emit(AgentWarned(self.now, "tcp-only-probe", count=count - before))

        await run_for_each(ask, self._running_own_agents())

    # --- steps ------------------------------------------------------------------------------------

    async def prepare(self, name: str, settings: NodeSettings) -> None:
        async with self._addressing:
            await self.fleet.add(name, settings)
        self.watch.add(name)

    async def start(
        self, name: str, settings: NodeSettings, region: str, join: Sequence[str], copy_of: str = ""
    ) -> None:
        """Start a node that `prepare` has added."""
        await self.restart(name, settings, same_data=True, new_address=False, join=join)

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        """Restart a dead agent. The fleet picks its join addresses."""
        async with self._turns[name]:
            self._starting.append(name)
            self._report_starting()
            try:
                if new_address:
                    async with self._addressing:
                        await self.fleet.move(name)
                    self.watch.add(name)
                await self.fleet.start(name, settings, wipe=not same_data)
            except ProgramFailed:
                self._has_failed = True  # The step reports it.
                raise
            finally:
                self._starting.remove(name)
                self._report_starting()
            await self.watch.follow(name)

    def _report_starting(self) -> None:
        if self._starting:
            self.stream.on_progress(f"waiting for {some_names(self._starting)} to start")

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        addresses = [str(self._node(peer).addresses.serf) for peer in to]
        for node in map(self._node, names):
            await (_join_own if node.is_own else _join_other)(node, addresses)

    async def leave(self, names: Sequence[str]) -> None:
        """Ask agents to leave concurrently, and wait until they have stopped."""

        async def leave(name: str) -> None:
            async with self._turns[name]:
                await self.feed(name)
                self._leaving.add(name)
                try:
                    await self.fleet.faults.leave(name)
                finally:
                    self._leaving.remove(name)
                self.watch.stopped(name)

        await self.for_each(leave, names)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        step = "prune" if prune else "force-leave"
        self.watch.leaving.is_possible = True
        await self._node(by).request(step, member=self._node(name).member)

    async def kill(self, name: str) -> None:
        async with self._turns[name]:
            await self.feed(name)
            await self.fleet.faults.kill(name)
            self.watch.stopped(name)

    async def pause(self, name: str) -> None:
        async with self._turns[name]:
            await self.feed(name)
            await self.fleet.faults.pause(name)
            self.watch.stopped(name, is_paused=True)

    async def resume(self, name: str) -> None:
        async with self._turns[name]:
            await self.fleet.faults.resume(name)

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        await self._node(name).send_event(event, payload)

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        node = self._node(name)
        if node.is_own:
            parameters = {"name": [query], "relay": [str(relay)]}
            await node.call_api("PUT", "/v1/swimnomad/query", parameters, payload)
            return
        reply = await node.request("query", query=query, payload=payload.decode(), relay=str(relay))
        for member in msgspec.json.decode(reply)["Acks"] or ():
            if subject := self.watch.names.node_of(member):
                self.stream.emit(MessageArrived(self.now, "query", query, subject))

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        node, operation = self._node(name), action.value.removesuffix("-key")
        if node.is_own:
            body = msgspec.json.encode({"Key": encode_key(key)})
            await node.call_api("PUT", f"/v1/agent/keyring/{operation}", content=body)
        else:
            await node.request("key-rotate", action=operation, key=encode_key(key))

    async def starve(self, name: str, delay: Latency) -> None:
        """Pause the process repeatedly for a sampled delay, letting it run briefly in between."""
        await self.feed(name)
        await self.fleet.faults.pause(name)  # Here, a refusal fails only the step.
        scope = self._starving[name] = trio.CancelScope()
        self.watch.slowed.add(name)
        rng = random.Random(f"starve {name}")

        async def pause_repeatedly() -> None:
            turn = 0
            with scope:
                while True:
                    await trio.sleep(delay.sample(rng, turn))
                    await self.fleet.faults.resume(name)
                    await trio.sleep(STARVED_TURN)
                    await self.fleet.faults.pause(name)
                    turn += 1

        self._nursery.start_soon(pause_repeatedly)

    async def feed(self, name: str) -> None:
        """End an agent's starvation, if any."""
        self.watch.slowed.discard(name)
        if scope := self._starving.pop(name, None):
            scope.cancel()
            await self.fleet.faults.resume(name)

    async def flood(
        self, name: str, rate: int, size: int, duration: float, rng: random.Random
    ) -> None:
        """Start sending junk packets to a node from this process."""
        self._nursery.start_soon(
            send_junk, self._node(name).addresses.serf, rate, size, duration, rng
        )

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        async with self._turn_for_links(name):
            await self.fleet.faults.set_fault(name, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        async with self._turn_for_links(name):
            await self.fleet.faults.clear_fault(name, fault_name)

    def _turn_for_links(self, name: str) -> AbstractAsyncContextManager[None]:
        """Return the lock for a change of link faults, which must not wait for a leave to end."""
        return nullcontext() if name in self._leaving else self._turns[name]


async def _join_own(node: ProgramNode, addresses: Sequence[str]) -> None:
    answer = await node.call_api("PUT", "/v1/agent/join", {"address": addresses})
    if not answer.get("num_joined"):
        text = f"{node.name} could not join: {answer.get('error')}"
        raise OperationError(text, may_have_happened=False)


async def _join_other(node: ProgramNode, addresses: Sequence[str]) -> None:
    errors = []
    for address in addresses:
        try:
            await node.request("join", target=address)
        except OperationError as error:
            errors.append(error)
    if errors and len(errors) == len(addresses):
        raise errors[0]


async def send_junk(to: Address, rate: int, size: int, duration: float, rng: random.Random) -> None:
    """Send `rate` UDP packets of `size` bytes per second for `duration` seconds.

    Packets that do not fit in the socket buffer are dropped, as on a congested network.
    """
    family = socket.AF_INET6 if ":" in to.host else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as sender:
        sender.setblocking(False)
        start = trio.current_time()
        sent = 0
        while (elapsed := trio.current_time() - start) < duration:
            for _ in range(int(elapsed * rate) - sent):
                sent += 1
                with suppress(OSError):
                    sender.sendto(junk(rng, size), to)
            await trio.sleep(JUNK_PAUSE)
