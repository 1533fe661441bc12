"""The health of a hash ring: which entries were unhealthy, and when requests had no quorum.

Every running node has its own copy of the ring, and would route requests by it. An entry is of no
use to a node if its last heartbeat is too old, or if its owner is down, paused or partitioned from
that node. A node is ready from the first time that its copy allows all requests, as a readiness
probe would ensure. Only ready nodes get requests, so all requests fail while no node is ready.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol, runtime_checkable

from swimnomad.features.ring.settings import Request, RingSettings
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.faults import FaultInjected, FaultRemoved
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import ProcessChanged
from swimnomad.scenario.facts.topic import FeatureAspect, on

RING = FeatureAspect("ring")
SAMPLE_INTERVAL = 1.0
"""Timestamps are whole seconds, so an entry can turn unhealthy only at a whole second."""
START_TIME = 10.0
"""Seconds from the start of a run within which an empty ring must reach its first quorum."""


class RingView(NamedTuple):
    """The copy of the ring that `observers` have. Each field is the `bits` of a `NodeSet`."""

    observers: int
    listed: int
    unhealthy: int


class RingSampled(RunEvent, frozen=True):
    """The copies of the ring on all running nodes.

    `oldest_age` is the age of the oldest healthy entry in any copy, in seconds.
    """

    time: float
    settings: RingSettings
    views: Sequence[RingView]
    oldest_age: float


@runtime_checkable
class RingSampling(Protocol):
    """A part of a backend that makes the nodes gossip a ring."""

    def sample_ring(self) -> None:
        """Emit `RingSampled` now, and then at every whole second."""
        ...


@dataclass(eq=False)
class Episode:
    """A time in which something was wrong with the ring."""

    start: float
    end: float | None = None
    peers: int = 0
    """The most nodes on which it was wrong at once."""

    def length(self, now: float) -> float:
        """Return its length so far, in seconds."""
        return (now if self.end is None else self.end) - self.start


@dataclass(eq=False)
class UnhealthyEpisode(Episode):
    """A time in which the entry of `node` was unhealthy."""

    node: str = ""
    was_running: bool = False
    """Whether the node was running when the episode started."""


@dataclass(eq=False)
class QuorumLoss(Episode):
    """A time in which some requests would have failed."""

    failing: tuple[str, ...] = ()
    """The entries that one of the nodes could not use when it started."""


class Ring(FeatureTopic):
    """The hash ring of one run."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        nodes = facts.nodes
        self.settings: RingSettings | None = None
        """None if no ring is simulated."""
        self.unhealthy: list[UnhealthyEpisode] = []
        self.losses: dict[Request, list[QuorumLoss]] = {"writes": [], "reads": []}
        self.had_quorum = False
        """Whether any node's copy has ever allowed all requests."""
        self.has_ready_node = False
        """Whether any running node gets requests. If not, no copy may show an entry's age."""
        self._sample: RingSampled | None = None
        self._sampled = self._ready = nodes.numbering.none()
        """The nodes whose present process is in that sample, and those that have had a quorum."""
        self.entries = nodes.numbering.none()
        """The nodes that any copy has ever listed."""
        self._open: dict[str, UnhealthyEpisode] = {}
        self._zones: dict[str, NodeSet] = {}
        self._zoned_count = 0

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if self._sample is not None:
            if change.is_start:
                self._ready = self._ready.without(change.node)
                self._sampled = self._sampled.without(change.node)
            self._judge(self._sample, change.time)

    @on(FaultInjected)
    @on(FaultRemoved)
    def _on_fault(self, event: FaultInjected | FaultRemoved) -> None:
        if self._sample is not None:
            self._judge(self._sample, event.time)

    @on(RingSampled, RING)
    def _on_sample(self, event: RingSampled) -> None:
        self.settings = event.settings
        self._sample, self._sampled = event, self._nodes.with_life("running")
        self._judge(event, event.time)

    def _judge(self, event: RingSampled, now: float) -> None:
        """Update the episodes from the latest copies, and the processes and faults of now."""
        numbering = self._nodes.numbering
        running = self._nodes.with_life("running")
        counted = self._sampled & running
        sides = list(self._sides(now))
        by_entries: Counter[NodeSet] = Counter()
        lacking: dict[Request, list[tuple[int, NodeSet]]] = {"writes": [], "reads": []}
        for view in event.views:
            everyone, listed, unhealthy = (NodeSet(numbering, bits) for bits in view)
            if not (everyone := everyone & counted):
                continue
            self.entries |= listed
            by_entries[unhealthy] += len(everyone)
            for side, reachable in sides:
                if not (observers := everyone & side):
                    continue
                failing = unhealthy | (listed - reachable)
                requests = self._failing_requests(event.settings, listed, failing)
                if not requests:
                    self._ready, self.had_quorum = self._ready | observers, True
                for request in requests if (count := len(observers & self._ready)) else ():
                    lacking[request].append((count, failing))
        self.has_ready_node = bool(self._ready & counted)
        is_starting = bool(running) and not self.had_quorum and now < START_TIME
        if not (self.has_ready_node or is_starting):
            stopped = numbering.set_of(self._nodes.current) - running
            lacking = {request: [(self._nodes.count, stopped)] for request in lacking}
            by_entries.setdefault(self._timed_out(event.settings, now), 0)
        self._note_unhealthy(by_entries, now)
        for request, groups in lacking.items():
            _note_loss(self.losses[request], groups, now)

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
        """Yield the groups that partitions have formed, each with the nodes that it can reach."""
        running, set_of = self._nodes.with_life("running"), self._nodes.numbering.set_of
        sides = [(running, running)]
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
                    (side & part, reachable - cut_off)
                    for side, reachable in sides
                    for part, cut_off in parts
                    if side & part
                ]
        yield from sides

    def _failing_requests(
        self, settings: RingSettings, listed: NodeSet, failing: NodeSet
    ) -> list[Request]:
        zones = self._nodes_by_zone() if settings.zone_awareness_enabled else []
        if len(zones) < 2:
            return settings.failing_requests(len(listed), len(failing), are_zones=False)
        counts = (sum(bool(zone & nodes) for zone in zones) for nodes in (listed, failing))
        return settings.failing_requests(*counts, are_zones=True)

    def _nodes_by_zone(self) -> list[NodeSet]:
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


def _note_loss(losses: list[QuorumLoss], groups: list[tuple[int, NodeSet]], now: float) -> None:
    """Extend, start or end a loss. Each group is a number of nodes, and the entries they lack."""
    if losses and losses[-1].start == now:  # It was only a state between simultaneous actions.
        losses.pop()
    is_open = bool(losses) and losses[-1].end is None
    if groups:
        if not is_open:
            losses.append(QuorumLoss(now, failing=tuple(max(groups, key=lambda one: one[0])[1])))
        losses[-1].peers = max(losses[-1].peers, sum(count for count, _ in groups))
    elif is_open:
        losses[-1].end = now
