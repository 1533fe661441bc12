"""The `sim` backend: runs scenarios deterministically from a seed, in virtual time."""

import math
import random
from collections.abc import Callable, Container, Coroutine, Mapping, Sequence
from copy import copy
from functools import cached_property, partial
from itertools import product
from pathlib import Path
from typing import Any

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import host_of_ip
from swimnomad.errors import OperationError, UsageError
from swimnomad.protocol.serf.inputs import (
    ChangeKeys,
    ForceLeave,
    KeyAction,
    SendQuery,
    SendUserEvent,
    SetTags,
)
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import JoinTarget
from swimnomad.scenario.backends.shared.feature_parts import FeatureParts
from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm, VirtualTasks
from swimnomad.scenario.backends.sim.events import SimEvents
from swimnomad.scenario.backends.sim.limits import guard_memory
from swimnomad.scenario.backends.sim.node_cores import NodeCores
from swimnomad.scenario.backends.sim.operations import Operations, run_until
from swimnomad.scenario.backends.sim.queue_watch import QueueWatch
from swimnomad.scenario.facts.events import StartedConverged
from swimnomad.scenario.facts.lists import AddressSeen, ConvergenceTracked, ListsDescribed
from swimnomad.scenario.facts.messages import AgentWarned, LinksCounted, ViolationFound
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.spec.wiring import default_link, links_of, sites_in_turn
from swimnomad.scenario.steps.base.backend import Backend, Usage, Work, run_to_end
from swimnomad.sim.cluster import BOOT_SPACING, CoreFactory, GossipCore, NodeSpec, SimCluster
from swimnomad.sim.collector import collected_rarely
from swimnomad.sim.core_rest import CoreGossip
from swimnomad.sim.host import Host
from swimnomad.sim.rest import Part
from swimnomad.sim.tcp_packets import TcpPackets, tcp_settings
from swimnomad.sim.traffic import Traffic
from swimnomad.sim.world import World
lazy from swimnomad.base.cpu_quotas import quota_of
lazy from swimnomad.journal.writer import Journal, OnLines
lazy from swimnomad.scenario.backends.sim.junk_sender import JunkSender
lazy from swimnomad.scenario.backends.sim.node_logs import NodeLogs
lazy from swimnomad.scenario.backends.sim.rejoins import Rejoins
lazy from swimnomad.scenario.backends.sim.twins import Twins
lazy from swimnomad.scenario.backends.sim.watch import SimWatch
lazy from swimnomad.scenario.running.repeatability import Trace
lazy from swimnomad.sim import host_faults
lazy from swimnomad.sim.excess import Excess
lazy from swimnomad.sim.idle import IdleSkipper, LateSleepers
lazy from swimnomad.sim.idle_traffic import IdleLoad
lazy from swimnomad.sim.invariants import Invariants

Observe = Callable[[World], None]
"""Callback that receives the world after every simulation step. It may raise to end the run."""


class SimBackend(Backend):
    """Implements `Backend` on top of a `SimCluster`.

    The parts of `features` start with the cluster. That of any other feature starts when a step
    first needs it.
    """

    name = "sim"

    def __init__(
        self,
        stream: EventStream,
        seed: int,
        journal_path: Path | None = None,
        make_core: CoreFactory | None = None,
        *,
        features: Container[str] = (),
        observe: Observe | None = None,
        has_journal: bool = True,
        on_disk_full: Callable[[OSError], None] | None = None,
        on_journal_lines: OnLines | None = None,
        has_invariants: bool = False,
        logs: NodeLogs | None = None,
        trace: Trace | None = None,
    ) -> None:
        self._logs, self._trace = logs, trace
        self.stream, self.facts = stream, stream.facts
        self._journal = None
        if has_journal:
            self._journal = Journal(seed, journal_path, on_disk_full, on_journal_lines)
        self.world = World(seed, self._journal)
        self._observe = partial(observe, self.world) if observe else None
        if logs is not None:
            logs.watch(self.world)
        self.tasks = VirtualTasks(self.world)
        self.invariants: Invariants | None = None
        """Checker that inspects every node after each of its steps; None if disabled."""
        if has_invariants:
            self.invariants = Invariants(
                self.world,
                bound=lambda nodes: (bound := self.spec.bound(nodes)).total + bound.margin,
                patience=lambda nodes: self.spec.bound(nodes).patience,
                address_change=lambda nodes: self.spec.bound(nodes).address_change,
            )
            self.invariants.before_violation = lambda: stream.emit(ViolationFound(self.now))
        self.queues = QueueWatch(self.world, stream)
        self._core_factory = self._followed(make_core or self._make_core)
        self.cluster: SimCluster
        """The simulated cluster, set by `open`."""
        self.spec = ScenarioCluster()
        self._tcp_packets = TcpPackets(self.world.network)
        self._idle: IdleSkipper | None = None
        self.loads: list[IdleLoad] = []
        self.parts: list[Part] = []
        self._features, self._feature_parts = features, FeatureParts(self)
        self._names: dict[str, str] = {}
        self._graces: dict[str, float] = {}
        self.watch: SimWatch | None = None
        """Emits the traffic and the packets; None if the run has no sink."""
        self.cores = NodeCores(self.spec)

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return self.world.now

    def complete[T](self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Return the result of a coroutine, and advance the simulated time while it waits."""
        with collected_rarely():
            return self.tasks.run(coroutine, self._observe)

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Set up the links and boot every node; time counts from the first boot."""
        self.spec, self.cores = cluster, self._make_cores(cluster)
        guard_memory(self.world, sum(cluster.sizes.values()))
        self.cluster = self._make_cluster(cluster)
        self._operations = Operations(self.cluster, cluster.scale)
        self.cluster.join_retry = cluster.agent_values["retry_interval"]
        self.cluster.ignores_old_events = cluster.definition.ignores_old_events
        self._events = events = SimEvents(
            self.stream, self._names, self.host_of, cluster.definition.event_prefix
        )
        self.world.observers.append(events.on_event)
        self.world.remark_observers.append(events.on_remark)
        has_swim = not cluster.has_own_protocol
        self.stream.emit(ListsDescribed(0.0, show_suspicions=has_swim, show_probes=True))
        if self.stream.is_watched:
            self.watch = self._make_watch()
        self._sites = sites_in_turn(network.sites)
        if cluster.zones:
            self.world.network.places.update(cluster.all_places)
        self._assign_sites(*cluster.all_places)
        self.world.network.has_zones = len(network.sites or cluster.zones or cluster.regions) > 1
        self._add_parts(cluster)
        self._start_rejoins(cluster)
        self._feature_parts.add(self._features, cluster)
        for part in self._feature_parts:
            await part.open()
        if cluster.definition.packets == "tcp" and not cluster.runs_commands:
            self.world.network.send_over_tcp = self._tcp_packets.send
        self.world.network.default_link = default_link(network)
        for way, link in links_of(network, cluster.all_places):
            self.world.set_link(way.source, way.target, link, way.transport)
        for name, region in cluster.node_regions.items():
            self._names[self.cores.member_name(name, region)] = name
        await self._boot_nodes(cluster)

    async def _boot_nodes(self, cluster: ScenarioCluster) -> None:
        if cluster.start == "empty":
            await self._boot_in_turn(cluster.member_regions)
            return
        for name, region in cluster.member_regions.items():
            self.cluster.start(self.cores.initial_spec(name, region))
        clusters: dict[str, list[Host]] = {}
        for name, host in self.world.hosts.items():
            clusters.setdefault(cluster.label_of(name), []).append(host)
        for hosts in clusters.values():
            self.cluster.converge(hosts)
            self.stream.emit(StartedConverged(0.0, [host.name for host in hosts]))

    async def _boot_in_turn(self, regions: Mapping[str, str]) -> None:
        """Boot some nodes, each of which joins the first one that has its label."""
        firsts: dict[str, str] = {}
        for name, region in regions.items():
            spec = self.cores.initial_spec(name, region)
            first = firsts.setdefault(self.spec.label_of(name), name)
            self.cluster.start(spec, join=(first,) if name != first else ())
            await self._wait_for_boot(name)

    async def _wait_for_boot(self, name: str) -> None:
        await run_until(self.now + BOOT_SPACING)

    def _add_parts(self, cluster: ScenarioCluster) -> None:
        self._gossip = CoreGossip(self.cluster)
        self.parts.append(self._gossip)

    def _start_rejoins(self, cluster: ScenarioCluster) -> None:
        if cluster.rejoin or cluster.definition.rejoins:
            self.loads.append(rejoins := Rejoins(self.cluster, cluster, self.cores))
            self.parts.append(rejoins)

    def ability(self, kind: type) -> object:
        return self._feature_parts.implementing(kind)

    def _make_cores(self, cluster: ScenarioCluster) -> NodeCores:
        return NodeCores(cluster)

    def _make_watch(self) -> SimWatch:
        return SimWatch(self.world, self.stream, self._names, Traffic(), None, self.queues)

    def _make_cluster(self, cluster: ScenarioCluster) -> SimCluster:
        return SimCluster(self.world, self._core_factory)

    def stop_recording(self) -> None:
        """Stop updating the facts, so that memory does not grow in a run that has no result."""
        self.stream.emit(ConvergenceTracked(self.now, is_tracked=False))
        self.queues.stop()
        self.world.observers.remove(self._events.on_event)
        self.world.remark_observers.remove(self._events.on_remark)

    async def close(self) -> None:
        """Cancel pending tasks, publish the last events and close the journal."""
        self.tasks.close()
        if self.watch is not None:
            self.watch.finish()
        if self._journal is not None:
            self._journal.close()

    def new_alarm(self) -> VirtualAlarm:
        return VirtualAlarm()

    def skip_idle(self, planned: float) -> IdleSkipper:
        self._idle = IdleSkipper(
            self.world, self._gossip, self._tcp_packets, self._late_sleepers(), planned, self.loads
        )
        return self._idle

    def _late_sleepers(self) -> LateSleepers | None:
        return None

    async def start_task(self, work: Work) -> None:
        self.tasks.start(work())

    def do_at(self, time: float, action: Work) -> None:
        self.world.schedule.at(time, lambda: run_to_end(action()))

    async def start(
        self, name: str, settings: NodeSettings, region: str, join: Sequence[str], copy_of: str = ""
    ) -> None:
        """Boot a new node."""
        if (nodes := len(self.facts.nodes.lives)).bit_count() == 1:
            guard_memory(self.world, nodes)  # Check more often whenever the cluster has doubled.
        spec = self.cores.configure(name, settings, region, 0)
        self._names[spec.member_name] = name
        places = self.world.network.places
        if (origin := self.facts.nodes.origins.get(name, "")) in places:
            places[name] = places[origin]
        else:
            self._assign_sites(name)
        self.cluster.start(spec, join)

    def pass_address(self, old: str, new: str) -> None:
        self.cluster.inherited_addresses[new] = self.cluster.host(old).address

    def _assign_sites(self, *names: str) -> None:
        """Assign the nodes to sites, if the network has any."""
        self.world.network.places.update(zip(names, self._sites, strict=False))

    async def announce(self, name: str, count: int) -> None:
        """Announce `count` fake servers to a node from outside the cluster."""
        region = self.cluster.specs[name].region
        self._sender_outside.announce(self.cluster.host(name).address, region, count)

    @cached_property
    def _sender_outside(self) -> JunkSender:
        return JunkSender(self.world)

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        """Restart a dead node. Its link faults ended with its previous process."""
        self.world.clear_faults(name)
        if not same_data:
            self.cores.forget_keys(name)
        if new_address:
            self.cores.note_move(name)
        before = self.cluster.specs[name]
        spec = self.cores.configure(name, settings, before.region, before.expect)
        self.cluster.specs[name] = spec
        if spec.member_name != before.member_name:
            self._rename(name, spec.member_name)
        if self.cores.ignores_key(name):
            self.stream.emit(AgentWarned(self.now, "stored-keyring", (name,)))
        self.cluster.restart(name, same_data=same_data, new_address=new_address, join=join)
        if self._looks_ahead(name, same_data=same_data):
            self.cluster.look_ahead(name, join)

    def _rename(self, name: str, member_name: str) -> None:
        self._names[member_name] = name
        self._events.rename(name, member_name)

    def _looks_ahead(self, name: str, *, same_data: bool) -> bool:
        """Return whether a node that restarts first looks for real Nomad servers."""
        return self.spec.definition.name == "swimnomad"

    def prepare_log(self, name: str, data: str) -> None:
        """Do nothing, since nodes that only gossip have no log; see `Rewiring`."""

    def swap_addresses(self, one: str, other: str, *, renews_other: bool) -> None:
        first, second = self.cluster.host(one), self.cluster.host(other)
        address = self.world.new_address() if renews_other else first.address
        first.move(second.address)
        second.move(address)
        self.cores.note_move(one)
        self.cores.note_move(other)
        for name, peer in product((one, other), self.facts.nodes.lives):  # It may have moved back.
            member = self.cluster.members(peer).get(self.cluster.specs[name].member_name)
            if member is not None and host_of_ip(member.ip) == self.host_of(name):
                self.stream.emit(AddressSeen(self.now, peer, name, is_right=True))

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        await self._join(names, self.cluster.join_targets(to))

    async def _join(self, names: Sequence[str], targets: tuple[JoinTarget, ...]) -> None:
        joins = {name: partial(self.cluster.make_join, name, targets) for name in names}
        outcomes = await self._operations.finish_each(joins, "join")
        for name, outcome in zip(joins, outcomes, strict=True):
            if isinstance(outcome, JoinFinished) and not outcome.joined:
                reasons = "; ".join(reason for _, reason in outcome.failures)
                raise OperationError(f"{name} could not join: {reasons}", may_have_happened=False)

    def limit_leave(self, name: str, seconds: float) -> None:
        """Implement `GracePeriods`."""
        self._graces[name] = seconds

    async def leave(self, names: Sequence[str]) -> None:
        """Make nodes leave gracefully, then stop them as a real agent would."""
        if self._logs is not None:
            self._logs.note_leave(names)
        deadline = self.now + min((self._graces.pop(name, math.inf) for name in names), default=0)
        try:
            await self._leave(names, deadline)
        except OperationError:
            self._stop(names)  # A real agent exits even if its leave times out.
            raise
        for name in names if self.now >= deadline else ():
            if self.cluster.host(name).is_running:
                self.cluster.kill(name)
        self._stop(names)

    async def _leave(self, names: Sequence[str], deadline: float) -> None:
        """Wait until the nodes have left, but not beyond `deadline`."""
        await self._operations.leave(names, deadline)

    def _stop(self, names: Sequence[str]) -> None:
        for name in names:
            # A server with a copied disk may have stopped by itself in the meantime.
            if self.cluster.host(name).is_running:
                self.cluster.stop(name)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        member = self.cluster.specs[name].member_name
        await self._operations.finish(
            [by], lambda number: ForceLeave(number, member, prune), "force-leave"
        )

    async def kill(self, name: str) -> None:
        self.cluster.kill(name)

    async def pause(self, name: str) -> None:
        self.cluster.pause(name)

    async def resume(self, name: str) -> None:
        self.cluster.resume(name)

    async def set_tags(self, name: str, changes: Mapping[str, str], remove: Sequence[str]) -> None:
        tags = {**self._core(name).serf.local_member.tags, **changes}
        kept = tuple((key, value) for key, value in tags.items() if key not in remove)
        await self._operations.finish([name], lambda operation: SetTags(operation, kept), "tags")

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        event, payload = self.spec.definition.user_event(event, payload, self._ids.randbytes(16))
        await self._operations.finish(
            [name], lambda number: SendUserEvent(number, event, payload), "event"
        )

    @cached_property
    def _ids(self) -> random.Random:
        return random.Random(f"{self.world.seed}/event-ids")

    async def take_samples(self) -> None:
        for part in self._feature_parts:
            part.take_samples()

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        await self._operations.finish(
            [name],
            lambda operation: SendQuery(
                operation, query, payload, wants_acks=True, relay_factor=relay
            ),
            "query",
        )

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        await self._operations.finish(
            [name], lambda number: ChangeKeys(number, action, key), action.value
        )

    async def starve(self, name: str, delay: Latency) -> None:
        """Delay a node's processing of its input."""
        host_faults.starve(self.cluster.host(name), delay)

    async def limit_cpu(self, name: str, share: float) -> None:
        """Throttle a node with the quota and period that a cgroup would use."""
        quota, period = quota_of(share)
        host_faults.limit_cpu(self.cluster.host(name), quota / 1e6, period / 1e6)

    async def feed(self, name: str) -> None:
        """End a node's starvation or CPU limit."""
        self.cluster.host(name).feed()

    async def skew(
        self, name: str, *, rate: float | None, jump: float, drift: float, every: float
    ) -> None:
        """Apply a jump, rate or drift to a node's clock."""
        host = self.cluster.host(name)
        if jump:
            host_faults.jump_clock(host, jump)
        if rate is not None:
            host_faults.set_clock_rate(host, rate)
        elif drift:
            host_faults.drift_clock(host, drift, every)

    async def start_twin(self, name: str, join: Sequence[str]) -> None:
        """Boot a second node with the same name at a different address."""
        self._twins.start(name, join)

    async def kill_twin(self, name: str) -> None:
        """Kill the duplicate of a node."""
        self._twins.kill(name)

    @cached_property
    def _twins(self) -> Twins:
        stops_loser = not self.spec.runs_own_code
        return Twins(self.cluster, self.stream, self._assign_sites, stops_loser=stops_loser)

    async def flood(
        self, name: str, rate: int, size: int, duration: float, rng: random.Random
    ) -> None:
        """Start sending junk packets to a node from outside the cluster."""
        self._sender_outside.flood(self.cluster.host(name).address, rate, size, duration, rng)

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        self.world.set_fault(name, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        self.world.clear_faults(name, fault_name)

    def host(self, name: str) -> Host:
        """Return the host of a node, or raise `UsageError`."""
        return self.cluster.host(name)

    @property
    def hosts(self) -> Mapping[str, Host]:
        """The hosts of all nodes."""
        return self.world.hosts

    def host_of(self, name: str) -> str:
        return self.host(name).address.host

    def api_name_of(self, name: str) -> str:
        return self.cluster.specs[name].member_name

    async def usage(self) -> dict[str, Usage]:
        """Return the traffic that each node has sent."""
        if self._idle is not None:
            self._idle.count_traffic()
        return {name: self._usage(name, host.traffic) for name, host in self.world.hosts.items()}

    def _usage(self, name: str, traffic: Traffic) -> Usage:
        added, network = self.cores.added_bytes(name, traffic), self.world.network
        sent = traffic.bytes_sent + added
        connections = traffic.sendings if network.send_over_tcp else traffic.streams_opened
        cross_zone = round(traffic.cross_zone_bytes_sent * sent / (traffic.bytes_sent or 1))
        return Usage(
            *(traffic.sendings, sent, added, connections),
            cross_zone if network.has_zones else None,
            traffic.stream_bytes_sent,
            traffic.update_bytes_sent,
        )

    async def total_usage(self) -> Usage | None:
        """Return the total traffic sent by all nodes."""
        usage = (await self.usage()).values()
        return Usage(sum(one.messages or 0 for one in usage), sum(one.bytes for one in usage))

    def report_counters(self) -> None:
        counts = {mtu: copy(one) for mtu, one in self.world.network.mtu_counts.items()}
        self.stream.emit(LinksCounted(self.now, counts))

    def violations(self) -> Sequence[str]:
        """Return the invariant violations found so far."""
        return [str(one) for one in self.invariants.violations] if self.invariants else ()

    def undecided_invariants(self) -> Mapping[str, float]:
        return self.invariants.times_to_decide() if self.invariants else {}

    def excesses(self) -> Sequence[Excess]:
        return ()

    def journal_sha256(self) -> str | None:
        """Return the hash of the run's journal, or None if there is no journal."""
        return self._journal.sha256() if self._journal is not None else None

    def _make_core(self, spec: NodeSpec, rng: random.Random) -> GossipCore:
        return self.cores.make(spec, rng)

    def _followed(self, make_core: CoreFactory) -> CoreFactory:
        """Wrap a core factory so that its cores report diagnostics to this backend."""

        def make(spec: NodeSpec, rng: random.Random) -> GossipCore:
            core = make_core(spec, rng)
            swim = core.serf.swim
            self._events.follow(self.world, spec.name, core.serf)
            self.queues.follow(spec.name, core.serf, has_serf=self.spec.definition.serf)
            swim.set_remark_listener(partial(self.world.note_remark, spec.name))
            if self.spec.definition.packets == "tcp":
                values = self.cores.settings_of(spec.name).values
                loop = self._tcp_packets.start(spec.name, tcp_settings(values))
                self.world.hosts[spec.name].gossip_loop = loop
            if self.watch is not None:
                self.watch.follow(spec.name, swim)
            if self._logs is not None:
                self._logs.note_start(spec.name, core.serf, self.spec.product)
            return core

        return make

    def _core(self, name: str) -> GossipCore:
        core = self.cluster.core(name)
        if core is None:
            raise UsageError(f"{name} has no running member")
        return core
