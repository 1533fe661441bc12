"""The health of a hash ring: which entries were unhealthy, and when requests had no quorum.

Every running node has its own copy of the ring, and would route requests by it. An entry is of no
use to a node if its last heartbeat is too old, if it is not `ACTIVE`, or if its owner is down,
starting, paused or partitioned from that node. On real programs, requests are sent instead.

A node is ready from the first time that it can serve all requests, as a readiness probe would
ensure. Only ready nodes get requests, so all requests fail while no node is ready.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol, runtime_checkable

from swimnomad.features.ring.outages import Episode, Outages, QuorumLoss, RingState, Shortage
from swimnomad.features.ring.quorums import Zone, failing_with_zones, failing_without_zones
from swimnomad.features.ring.settings import REQUESTS, Request, RingSettings
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.faults import FaultInjected, FaultRemoved
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import ProcessChanged
from swimnomad.scenario.facts.topic import FeatureAspect, on

RING = FeatureAspect("ring")
SAMPLE_INTERVAL = 1.0
"""Timestamps are whole seconds, so an entry can turn unhealthy only at a whole second."""
START_TIME = 10.0
"""Seconds within which an empty ring must reach its first quorum, besides the configured waits."""


class RingView(NamedTuple):
    """The copy of the ring that `observers` have. Each field is the `bits` of a `NodeSet`."""

    observers: int
    listed: int
    unhealthy: int
    joining: int = 0
    leaving: int = 0


class RingSampled(RunEvent, frozen=True):
    """The copies of the ring on all running nodes.

    Attributes:
        oldest_age: The age of the oldest healthy entry in any copy, in seconds.
        failures: The nodes on which each kind of real request has failed, as the `bits` of a
            `NodeSet`; None if no requests were sent.
        sent: The time at which those were sent, and the copies were read.
        slow_reads: The number of reads without an answer that are not known to lack a quorum.
    """

    time: float
    settings: RingSettings
    views: Sequence[RingView]
    oldest_age: float
    failures: Mapping[Request, int] | None = None
    sent: float | None = None
    slow_reads: int = 0


class IngesterChanged(RunEvent, frozen=True):
    """An ingester serves other requests than the life of its process implies; None ends that."""

    time: float
    node: str
    serves: tuple[Request, ...] | None


class ReplayAssumed(RunEvent, frozen=True):
    """These ingesters will need at least `seconds` to replay their logs at their next start."""

    nodes: Sequence[str]
    seconds: float


@runtime_checkable
class RingSampling(Protocol):
    """A part of a backend that reads the nodes' copies of the ring."""

    def sample_ring(self) -> None:
        """Emit `RingSampled` now, and then once per second."""
        ...


@dataclass(eq=False)
class UnhealthyEpisode(Episode):
    """A time in which the entry of `node` was unhealthy."""

    node: str = ""
    was_running: bool = False
    """Whether the node was running when the episode started."""


class Ring(FeatureTopic):
    """The hash ring of one run."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        nodes = facts.nodes
        self.sample: RingSampled | None = None
        """The latest copies; None if there is no ring."""
        self.unhealthy: list[UnhealthyEpisode] = []
        self.states: list[RingState] = []
        """Each change of the nodes on which requests fail."""
        self.slow_reads = 0
        """The sum of `RingSampled.slow_reads`."""
        self.had_quorum = False
        """Whether any node could ever serve all requests."""
        self.has_ready_node = False
        """Whether running nodes get each kind of request. If not, no copy may show an entry."""
        self.serves: dict[str, tuple[Request, ...]] = {}
        """The requests that each ingester serves while it is starting or leaving."""
        self._sampled = nodes.numbering.none()
        """The nodes whose present process is in that sample."""
        self._ready = dict.fromkeys(REQUESTS, self._sampled)
        """The nodes whose present process has had a quorum for each kind of request."""
        self.entries = nodes.numbering.none()
        """The nodes that any copy has ever listed."""
        self._opened = math.inf
        """The time from which real requests count. `start: ready` waits until they succeed."""
        self._open: dict[str, UnhealthyEpisode] = {}
        self._outages = Outages(self.states)
        self._zones: dict[str, NodeSet] = {}
        self._zoned_count = 0
        self._partitions: tuple[NodeSet, list[NodeSet]] = self.entries, []

    @property
    def losses(self) -> Mapping[Request, Sequence[QuorumLoss]]:
        """The times in which requests failed on any node."""
        return self._outages.on(self._nodes.numbering.everyone())

    def why_unready(self, name: str) -> str:
        """Return why an ingester's `/ready` fails, apart from its `min_ready_duration`; or nothing.

        Source: grafana/dskit, ring/lifecycler.go, checkRingHealthForReadiness.
        """
        numbering = self._nodes.numbering
        own = numbering.set_of((name,))
        views = self.sample.views if self.sample and name in self._sampled else ()
        view = next((one for one in views if one.observers & one.listed & own.bits), None)
        if view is None or self.sample is None:
            return "it has no entry in the ring"
        needed = view.listed if self.sample.settings.readiness_check_ring_health else own.bits
        states = {"unhealthy": view.unhealthy, "JOINING": view.joining, "LEAVING": view.leaving}
        for state, bits in states.items():
            if nodes := NodeSet(numbering, bits & needed):
                return f"the ring entry of {nodes[0]} is {state}"
        return ""

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if change.is_start or change.life == "killed":
            self.serves.pop(change.node, None)
        if change.is_start:
            self._ready = {kind: its.without(change.node) for kind, its in self._ready.items()}
            self._sampled = self._sampled.without(change.node)
        self._judge(change.time)

    @on(IngesterChanged)
    def _on_ingester(self, event: IngesterChanged) -> None:
        if event.serves is None:
            self.serves.pop(event.node, None)
        else:
            self.serves[event.node] = event.serves
        self._judge(event.time)

    @on(FaultInjected)
    @on(FaultRemoved)
    def _on_fault(self, event: FaultInjected | FaultRemoved) -> None:
        self._judge(event.time)

    @on(ClusterReady)
    def _on_ready(self, event: ClusterReady) -> None:
        self._opened = event.time

    @on(RingSampled, RING)
    def _on_sample(self, event: RingSampled) -> None:
        self.sample, self._sampled = event, self._nodes.with_life("running")
        self.slow_reads += event.slow_reads
        if event.sent is None or event.sent >= self._opened:
            self._judge(event.time if event.sent is None else event.sent, is_fresh=True)

    def _judge(self, now: float, *, is_fresh: bool = False) -> None:
        """Update the episodes from the latest copies, and the processes and faults of now."""
        # The outcome of real requests says nothing about a later time.
        if (sample := self.sample) is None or not (is_fresh or sample.failures is None):
            return
        numbering, settings = self._nodes.numbering, sample.settings
        running = self._nodes.with_life("running")
        counted = self._sampled & running
        by_entries: Counter[NodeSet] = Counter()
        views = [view._replace(observers=view.observers & counted.bits) for view in sample.views]
        views = [view for view in views if view.observers]
        for view in views:
            self.entries |= NodeSet(numbering, view.listed)
            by_entries[NodeSet(numbering, view.unhealthy)] += view.observers.bit_count()
        shortages: dict[Request, list[Shortage]] = {request: [] for request in REQUESTS}
        for observers, found in self._shortages(sample, views, now):
            self.had_quorum |= not found
            for request in REQUESTS:
                if request not in found:
                    self._ready[request] |= observers
                elif ready := observers & self._ready[request]:
                    shortages[request].append(found[request]._replace(observers=ready))
        serving = (self._ready["writes"] | self._ready["reads"]) & counted
        self.has_ready_node = all(ready & counted for ready in self._ready.values())
        waits = settings.join_after + settings.observe_period
        is_starting = bool(running) and not self.had_quorum and now < START_TIME + waits
        if not (self.has_ready_node or is_starting):
            by_entries.setdefault(self._timed_out(settings, now), 0)
        for request in REQUESTS:
            if not (self._ready[request] & counted or is_starting):
                serving = numbering.set_of(self._nodes.current)
                shortages[request] = [Shortage(serving, serving - running, 1.0)]
        self._note_unhealthy(by_entries, now)
        was = self.states[-1] if self.states else None
        if (
            was is None
            or was.shortages != shortages
            or (was.serving != serving and any(shortages.values()))
        ):
            self.states.append(RingState(now, serving, shortages))

    def _shortages(
        self, sample: RingSampled, views: Sequence[RingView], now: float
    ) -> Iterator[tuple[NodeSet, dict[Request, Shortage]]]:
        """Yield groups of nodes, each with the requests that fail on them."""
        numbering, running = self._nodes.numbering, self._nodes.with_life("running")
        changed = numbering.set_of(self.serves)
        serving = {
            request: (running - changed)
            | numbering.set_of(name for name, its in self.serves.items() if request in its)
            for request in REQUESTS
        }
        sides = list(self._sides(now))
        for view in views:
            listed = NodeSet(numbering, view.listed)
            for side, cut_off in sides:
                if not (observers := NodeSet(numbering, view.observers) & side):
                    continue
                found = {}
                for request in REQUESTS:
                    # While an ingester leaves, `serves` says whether it is read.
                    leaving = view.leaving & ~(changed.bits * (request == "reads"))
                    unusable = NodeSet(numbering, view.unhealthy | view.joining | leaving)
                    failing = listed & (unusable | cut_off | (listed - serving[request]))
                    if sample.failures is None:
                        if fraction := self._fraction(request, sample.settings, listed, failing):
                            found[request] = Shortage(observers, failing, fraction)
                    elif observers.bits & sample.failures[request]:
                        found[request] = Shortage(observers, failing, None)
                yield observers, found

    def _fraction(
        self, request: Request, settings: RingSettings, listed: NodeSet, failing: NodeSet
    ) -> float:
        """Return the fraction of some requests that fail by a copy of the ring."""
        if settings.ingest_storage:
            usable, partitions = (
                listed - failing,
                self._owners(settings) if request == "reads" else (),
            )
            return float(not listed or not all(owners & usable for owners in partitions))
        factor, zones = settings.replication_factor, self._zones_of(settings)
        if len(zones) < 2:
            return failing_without_zones(request, factor, len(listed), len(failing))
        counts = [Zone(len(zone & listed), len(zone & failing)) for zone in zones]
        return failing_with_zones(request, factor, counts)

    def _owners(self, settings: RingSettings) -> list[NodeSet]:
        """Return the owners of each Kafka partition, which have the same ordinal in their zones."""
        if self._partitions[0] != self.entries:
            numbering, origins = self._nodes.numbering, self._nodes.origins
            owners: dict[int, list[str]] = {}
            for zone in self._zones_of(settings) or [self.entries]:
                ordinals: dict[str, int] = {}
                for name in zone & self.entries:
                    ordinal = ordinals.setdefault(origins.get(name, name), len(ordinals))
                    owners.setdefault(ordinal, []).append(name)
            self._partitions = self.entries, list(map(numbering.set_of, owners.values()))
        return self._partitions[1]

    def _timed_out(self, settings: RingSettings, now: float) -> NodeSet:
        """Return the entries whose owners have been down for at least `heartbeat_timeout`."""
        down = self._nodes.numbering.set_of(
            name
            for name, fault in self._faults.of_process.items()
            if now - fault.start >= settings.heartbeat_timeout and name in self._nodes.lives
        )
        if settings.unregister_on_shutdown:
            down -= self._nodes.with_life("left")
        return down & self.entries

    def _sides(self, now: float) -> Iterator[tuple[NodeSet, NodeSet]]:
        """Yield the groups that partitions have formed, each with the nodes it cannot reach."""
        running, set_of = self._nodes.with_life("running"), self._nodes.numbering.set_of
        sides = [(running, self._nodes.numbering.none())]
        for fault in self._faults.since(now):
            if fault.end > now and fault.nodes is not None and fault.other_side is not None:
                one, other = set_of(fault.nodes), set_of(fault.other_side)
                parts = (
                    (one - other, other),
                    (other - one, one),
                    (one & other, one | other),
                    (running - one - other, self._nodes.numbering.none()),
                )
                sides = [
                    (side & part, unreachable | cut_off)
                    for side, unreachable in sides
                    for part, cut_off in parts
                    if side & part
                ]
        yield from sides

    def _zones_of(self, settings: RingSettings) -> list[NodeSet]:
        """Return the nodes of each zone; none unless the ring is zone-aware."""
        if not settings.zone_awareness_enabled:
            return []
        numbering, places = self._nodes.numbering, self._nodes.places
        for name in numbering.names[self._zoned_count :]:
            known = self._zones.get(places[name], numbering.none())
            self._zones[places[name]] = known | numbering.set_of((name,))
        self._zoned_count = len(numbering.names)
        return list(self._zones.values())

    def _note_unhealthy(self, by_entries: Counter[NodeSet], now: float) -> None:
        peers: Counter[str] = Counter()
        for entries, count in by_entries.items():
            peers.update(dict.fromkeys(entries, count))
        for name in self._open.keys() - peers.keys():
            episode = self._open.pop(name)
            episode.end = now
            if episode.start == now:  # It was only a state between simultaneous actions.
                self.unhealthy.remove(episode)
        for name, count in peers.items():
            if name not in self._open:
                is_running = self._nodes.lives[name] == "running"
                self._open[name] = UnhealthyEpisode(now, node=name, was_running=is_running)
                self.unhealthy.append(self._open[name])
            self._open[name].peers = max(self._open[name].peers, count)
