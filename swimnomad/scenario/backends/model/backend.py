"""The `model` backend: the processes of a modelled cluster, and its clock."""

import math
import random
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from itertools import starmap

import numpy as np

from swimnomad.base.cpu_quotas import quota_of
from swimnomad.base.latency import Latency
from swimnomad.base.names import OPERATION_TIMEOUT
from swimnomad.errors import OperationError
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.scenario.backends.model.building import build_cluster, member_config
from swimnomad.scenario.backends.model.leaves import LeaveWaits
from swimnomad.scenario.backends.model.links import ModelLinks
from swimnomad.scenario.backends.model.memory import check_key_memory, check_model_memory
from swimnomad.scenario.backends.model.network import ModelPlaces
from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.backends.model.observer import ModelObserver
from swimnomad.scenario.backends.model.requests import ModelRequests
from swimnomad.scenario.backends.model.samples import PoolSampler
from swimnomad.scenario.backends.model.user_events import ModelUserEvents
from swimnomad.scenario.backends.shared.feature_parts import FeatureParts
from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm, VirtualTasks
from swimnomad.scenario.expect.load import LoadCheck
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.files.storms import skips_joins, storm_of
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.backend import Backend, Usage, Work, run_to_end
from swimnomad.scenario.steps.base.links import LinkRule
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.cluster import BOOT_SPACING
from swimnomad.sim.model.loops import layout
from swimnomad.sim.model.rest import ModelGossip
from swimnomad.sim.rest import Part
lazy from swimnomad.scenario.backends.model.rejoins import ModelRejoins
lazy from swimnomad.sim.model.application import ModelApplication


class ModelBackend(Backend):
    """Implements `Backend` on top of a `ModelCluster`."""

    name = "model"

    def __init__(self, scenario: Scenario, stream: EventStream, seed: int) -> None:
        self.spec = spec = scenario.cluster
        self.stream, self.seed, self._settle = stream, seed, scenario.settle
        storm, has_serf = storm_of(scenario), spec.definition.serf
        self.nodes = nodes = NodeArrays(stream, storm.nodes)
        self._places = ModelPlaces(scenario.network, spec.node_places, storm.nodes)
        self._starts_empty = spec.start == "empty" and not skips_joins(scenario)
        count = 0 if self._starts_empty else sum(spec.sizes.values())
        self.cluster = cluster = build_cluster(
            scenario, count, storm.nodes, self._places.paths(), seed
        )
        cluster.tables.check_memory = check_model_memory
        cluster.tables.check_key_memory = check_key_memory
        cluster.tables.reserve(storm.in_flux)
        has_load_check = any(isinstance(one.args, LoadCheck) for one in scenario.expect)
        if (
            has_load_check
            or scenario.cluster.zones
            or (self._places.count > 1 and not scenario.steps)
        ):
            cluster.count_members(self._places.zones)
        self._user_events = ModelUserEvents(cluster)
        sent = self._user_events.sent
        self.observer = ModelObserver(cluster, nodes, sent, stream, has_serf=has_serf)
        self._links = ModelLinks(cluster.network, nodes)
        self._leaves = LeaveWaits(cluster)
        self._graces: dict[str, float] = {}
        self._requests = ModelRequests(cluster, nodes, self.wait_until)
        self._configs: list[tuple[Mapping[str, object], SerfConfig]] = []
        """The configuration for each combination of settings that a node has had."""
        self._actions = Agenda()
        if stream.is_watched:
            self._sampler = PoolSampler(cluster, nodes, has_serf=has_serf)
            self.do_at(0.0, self._sample)
        self._node_nanoseconds = 0
        """Total running time of all nodes. A float's rounding would depend on an observer."""
        self.tasks = VirtualTasks(self)
        stream.listen(NodeAdded, self._on_added)
        self._event_ids = random.Random(seed)
        self.phases = np.random.default_rng(seed)
        """Gives the phases of the application's timers in a cluster that starts converged."""
        self.parts: list[Part] = [ModelGossip(cluster, nodes.numbers_of)]
        self._rejoins = None
        if spec.rejoin_interval:
            self._rejoins = ModelRejoins(self.application, spec, nodes, stream)
            self.parts.append(self._rejoins)
        self._feature_parts = FeatureParts(self)
        self._feature_parts.add(scenario.features, spec)

    @cached_property
    def application(self) -> ModelApplication:
        """What the members gossip besides membership. Its first use must precede their start."""
        if self._places.count > 1:
            self.cluster.count_members(self._places.zones)
        return ModelApplication(self.cluster)

    def ability(self, kind: type) -> object:
        return self._feature_parts.implementing(kind)

    @property
    def now(self) -> float:
        """Seconds since the first node started."""
        return self.cluster.now

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Boot the nodes one after the other, unless the cluster starts converged."""
        self.do_at(self._settle, self._sample_queues)
        for group in (name for name, its in cluster.groups.items() if its.overrides):
            names = [name for name, its in cluster.node_groups.items() if its == group]
            self._tune(names, cluster.node_settings(names[0]))
        if self._rejoins is not None:
            self._rejoins.open(self.phases)
        for part in self._feature_parts:
            await part.open()
        names = list(self.nodes.names) if self._starts_empty else []
        for member, name in enumerate(names):
            self._boot(name, names[:1] if member else [])
            await self.wait_until(self.now + BOOT_SPACING)

    async def close(self) -> None:
        """End all tasks, and remove all listeners from the cluster."""
        self.tasks.close()
        self.cluster.listeners.clear()

    def new_alarm(self) -> VirtualAlarm:
        return VirtualAlarm()

    async def start_task(self, work: Work) -> None:
        self.tasks.start(work())

    def do_at(self, time: float, action: Work) -> None:
        self._actions.add(time, "", action)

    def run(self, until: float, must_stop: Callable[[], object] | None, /) -> bool:
        """Advance to `until` and return True, unless a task is ready before that."""
        if self._leaves.wake_finished():  # A leave may end at the time of a command.
            return False
        running = int(np.count_nonzero(self.nodes.running))

        def is_needed() -> bool:
            return self._leaves.wake_finished() | bool(must_stop and must_stop())

        while True:
            if (stop := min(until, self._actions.next_time)) > self.now:
                self.stream.end_moment(self.now)
            start, has_arrived = self.now, self.cluster.run_until(stop, is_needed)
            self._node_nanoseconds += (round(self.now * 1e9) - round(start * 1e9)) * running
            while entry := self._actions.take(self.now):
                run_to_end(entry.action())
            if not has_arrived or self.now >= until:
                break
        self.observer.queues.report_drops()
        return has_arrived

    async def _sample(self) -> None:
        self.stream.emit(self._sampler.sample())
        self.do_at(self.now + self.spec.scale, self._sample)

    async def _sample_queues(self) -> None:
        self.observer.queues.sample()

    def set_rules(self, rules: Mapping[str, LinkRule]) -> None:
        """Replace all active link rules."""
        self._links.set_rules(rules)

    def _on_added(self, added: NodeAdded) -> None:
        replaced = self.nodes.number_of(added.replaces) if added.replaces else None
        member = self.nodes.number_of(added.node)
        self.cluster.network.place(member, self._places.add(member, added.region, replaced))

    async def start(
        self, name: str, settings: NodeSettings, region: str, join: Sequence[str], copy_of: str = ""
    ) -> None:
        """Boot a new node."""
        self._tune([name], settings)
        self._boot(name, join)
        self.observer.update()

    def _boot(self, name: str, join: Sequence[str], snapshot: int = layout.NO_SNAPSHOT) -> None:
        self.cluster.start(self.nodes.number_of(name), self._numbers(join), snapshot)

    def _tune(self, names: Sequence[str], settings: NodeSettings) -> None:
        config = next((its for values, its in self._configs if values == settings.values), None)
        if config is None:
            config = member_config(self.spec, settings.gossip)
            self._configs.append((settings.values, config))
        self.cluster.tune(self._numbers(names), config)

    def pass_address(self, old: str, new: str) -> None:
        self.cluster.pass_address(*self._numbers([old, new]))

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        member, product = self.nodes.number_of(name), self.spec.definition
        self._tune([name], settings)
        values = {**settings.values, **product.fixed_values(self.spec.version)}
        has_left = self.cluster.members["leave_phase"][member] != layout.NOT_LEAVING
        rejoins = not (product.serf and has_left) or values["rejoin_after_leave"]
        snapshot = layout.FULL_SNAPSHOT if rejoins else layout.CLOCK_ONLY
        self._boot(name, join, snapshot if same_data else layout.NO_SNAPSHOT)
        self.observer.update()

    def limit_leave(self, name: str, seconds: float) -> None:
        """Implement `GracePeriods`."""
        self._graces[name] = seconds

    async def leave(self, names: Sequence[str]) -> None:
        """Make nodes leave gracefully, then stop them as a real agent would."""
        deadline = self.now + min((self._graces.pop(name, math.inf) for name in names), default=0)
        try:
            await self._leave(names, deadline)
        except OperationError:
            self._stop(names)  # A real agent exits even if its leave times out.
            raise
        self._stop(names)

    async def _leave(self, names: Sequence[str], deadline: float) -> None:
        """Wait until the nodes have left, but not beyond `deadline`."""
        members, timeout = self._numbers(names), self.now + OPERATION_TIMEOUT * self.spec.scale
        self.cluster.leave(members)
        self.observer.update()
        has_left = [await self._leaves.wait_for(one, min(timeout, deadline)) for one in members]
        if not all(has_left) and timeout < deadline:
            text = (
                f"leave at {names[has_left.index(False)]} timed out after {OPERATION_TIMEOUT:g} s"
            )
            raise OperationError(text, may_have_happened=True)

    def _stop(self, names: Sequence[str]) -> None:
        self.cluster.kill(self._numbers(names))
        self.observer.update()

    async def kill(self, name: str) -> None:
        self._stop([name])

    async def pause(self, name: str) -> None:
        self.cluster.pause(self._numbers([name]))
        self.observer.update()

    async def resume(self, name: str) -> None:
        self.observer.update()  # Its outdated list counts, although its input repairs it at once.
        self.cluster.resume(self._numbers([name]))
        self.observer.update()

    async def starve(self, name: str, delay: Latency) -> None:
        self.cluster.starve(self.nodes.number_of(name), delay)
        self.observer.update()

    async def limit_cpu(self, name: str, share: float) -> None:
        quota, period = quota_of(share)
        self.cluster.limit_cpu(self.nodes.number_of(name), quota / 1e6, period / 1e6)
        self.observer.update()

    async def feed(self, name: str) -> None:
        self.cluster.feed(self.nodes.number_of(name))
        self.observer.update()

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        await self._requests.join(names, to)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        await self._requests.force_leave(by, name, prune=prune)

    async def set_tags(self, name: str, changes: Mapping[str, str], remove: Sequence[str]) -> None:
        """Announce new tags. Their size is a part of the mean size of the scenario's messages."""
        await self._requests.set_tags(name)

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        wire = self.spec.definition.user_event(event, payload, self._event_ids.randbytes(16))
        self._user_events.send(name, self.nodes.number_of(name), event, *wire)
        self.observer.update()

    async def take_samples(self) -> None:
        for part in self._feature_parts:
            part.take_samples()

    async def usage(self) -> dict[str, Usage]:
        """Return the traffic of each node. It is counted only if the scenario needs it."""
        if not self.cluster.tables.pool.settings.counts_members:
            return {}
        rows = self.cluster.tables["sent_by"][: len(self.nodes.names)].tolist()
        return dict(zip(self.nodes.names, starmap(self._usage, rows), strict=True))

    async def total_usage(self) -> Usage:
        """Return the total traffic sent by all nodes."""
        return self.pool_traffic()[0]

    def pool_traffic(self) -> tuple[Usage, float]:
        """Return the traffic so far, and the seconds for which all nodes together have run."""
        state, tables, cross_zone = self.cluster.state, self.cluster.tables, None
        if tables.pool.settings.counts_members:
            cross_zone = float(tables["sent_by"]["cross_zone_bytes"].sum())
        usage = self._usage(state.datagrams, state.streams, state.bytes, cross_zone)
        return usage, self._node_nanoseconds / 1e9

    def _usage(self, datagrams: int, streams: int, size: float, cross_zone: float | None) -> Usage:
        connections = streams + datagrams * (self.spec.definition.packets == "tcp")
        between_zones = None if cross_zone is None or self._places.count < 2 else round(cross_zone)
        return Usage(datagrams + streams, round(size), 0, connections, between_zones)

    def _numbers(self, names: Sequence[str]) -> list[int]:
        return list(map(self.nodes.number_of, names))
