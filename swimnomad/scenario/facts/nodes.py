"""The nodes of a run: their processes, where they run, and which steps have acted on them.

Nodes with different labels are in different clusters.
"""

import math
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import reduce
from itertools import chain, count, filterfalse, islice
from operator import or_
from typing import NamedTuple

from swimnomad.base.names import OUTSIDE
from swimnomad.protocol.cluster_events import Life, LifeChanged, RunEvent
from swimnomad.scenario.facts.node_set import NodeSet, Numbering
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import Change, on
from swimnomad.scenario.spec.targets import NodePlaces, OfStep


class ClusterDeclared(RunEvent, frozen=True):
    """The initial nodes are about to start. The fields match the attributes of `NodeTable`."""

    time: float
    regions: Mapping[str, str]
    places: NodePlaces
    labels: Mapping[str, str] = {}
    tools: Collection[str] = ()
    has_outside: bool = False


class ClientLifeChanged(RunEvent, frozen=True):
    """The process of a node that is no member has changed state. The first such event adds it."""

    time: float
    node: str
    life: Life


class NodeAdded(RunEvent, frozen=True):
    """A new node is about to start, in place of the node that it `replaces`, if any.

    It `is_up` already if no step starts it, as in an attached cluster that is scaled up.
    """

    time: float
    node: str
    region: str
    is_server: bool
    replaces: str = ""
    is_up: bool = False
    group: str = ""


class LabelChanged(RunEvent, frozen=True):
    """A stopped node will start with this label."""

    time: float
    node: str
    label: str


class NodeMoving(RunEvent, frozen=True):
    """A stopped node gives up the IP address `host`, and will start at another."""

    time: float
    node: str
    host: str


class LeavePending(RunEvent, frozen=True):
    """Nodes that count as left are still stopping, or no longer are."""

    time: float
    nodes: Collection[str]
    is_pending: bool


class ForcedOut(RunEvent, frozen=True):
    """A step has requested that a node is forced to leave, or pruned."""

    time: float
    node: str
    is_pruned: bool = False
    has_left: bool = False
    """Whether a peer already lists it as left."""


class NameVoteLost(RunEvent, frozen=True):
    """One of two processes with a node's name has lost the vote on it, and is shutting down."""

    time: float
    node: str
    is_duplicate: bool


class CpuLimited(RunEvent, frozen=True):
    """A node's process may use only this fraction of one CPU."""

    time: float
    share: float


class NodesChosen(RunEvent, frozen=True):
    """The step with the ID `step` acts on these nodes."""

    time: float
    step: str
    nodes: tuple[str, ...]


class AllStarted(RunEvent, frozen=True):
    """All the declared nodes are running. This replaces a `LifeChanged` for each of them."""

    time: float


class ProcessChanging(Change, frozen=True):
    """The process of a member is about to change."""

    node: str


class ProcessChanged(Change, frozen=True):
    """The process of a member has changed; see `LifeChanged`."""

    time: float
    node: str
    life: Life
    before: Life
    place: str

    @property
    def is_start(self) -> bool:
        """Whether the node has a new process. A record may first see that process paused."""
        if self.life == "paused":
            return self.before not in ("running", "paused")
        return self.life == "running" and self.before != "paused"

    @property
    def is_exit(self) -> bool:
        """Whether the node was killed, or has started to leave."""
        return self.life in ("killed", "left")


class RulesChanged(Change, frozen=True):
    """A step has chosen its nodes, or the correct entries of member lists have changed."""

    time: float
    is_step: bool


class Split(NamedTuple):
    """A period in which the live nodes formed up to `parts` separate pools."""

    start: float
    parts: int
    end: float | None = None


class NodeTable:
    """The processes of the members, and their roles."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self.lives: dict[str, Life] = {}
        """The process of each member of the gossip pool."""
        self.clients: dict[str, Life] = {}
        """The process of each node that is no member, such as a Nomad client or a tool."""
        self.numbering = Numbering()
        self._by_life: dict[str, NodeSet] = {}
        self.boots: dict[str, int] = {}
        """The number of each node's latest start among all starts, unless that was `AllStarted`."""
        self.boot_count = 0
        self.started: dict[str, float] = {}
        """When the latest process of each node started, unless that was `AllStarted`."""
        self.ended: dict[str, float] = {}
        """When the process of each node last exited, even if it is running again."""
        self.leaving: set[str] = set()
        """The nodes that count as left, but whose process has not stopped yet."""
        self.labels: dict[str, str] = {}
        """The label of each node that has one."""
        self.label_splits: list[Split] = []
        """The periods in which labels divided nodes that had started as one pool."""
        self.regions: dict[str, str] = {}
        self.places = NodePlaces()
        """Zone of every node, or its region if it is in no zone."""
        self.successors: dict[str, str] = {}
        """The node that has replaced each replaced node."""
        self.origins: dict[str, str] = {}
        """For each replacement, the first node in its line."""
        self.former_hosts: dict[str, str] = {}
        """The node that had each IP address before it restarted at another."""
        self.tools: Collection[str] = ()
        """The nodes that run tests or other tools. Globs and random picks do not stop them."""
        self.has_outside = False
        self.hits: dict[str, tuple[str, ...]] = {}
        """The nodes that each step with an ID acted on most recently."""
        self.forced_out: set[str] = set()
        """The targets of `force-leave` and `prune` steps."""
        self.pruned: set[str] = set()
        self.pruned_at = -math.inf
        """The time of the latest `prune` step."""
        self.second_leave: ForcedOut | None = None
        """The first time that a node was forced to leave although it had left."""
        self.name_votes: dict[str, NameVoteLost] = {}
        """The latest lost vote on each name."""
        self.peak_count = 0
        """The largest `count` so far, plus the replaced nodes that were still running then."""
        self.lowest_cpu_limit = math.inf
        """The smallest fraction of a CPU to which any node has been limited."""
        self._all_down_for = 0.0
        self._all_down_since: float | None = None
        self._overlapping: set[str] = set()
        self._was_one_pool = False

    @property
    def count(self) -> int:
        """The number of nodes that have not been replaced, whether they run or not."""
        return len(self.lives) - len(self.successors)

    @property
    def processes(self) -> Mapping[str, Life]:
        """The process of each member and of each of `clients`."""
        return {**self.lives, **self.clients} if self.clients else self.lives

    @on(ClientLifeChanged, "nodes")
    def _on_client(self, event: ClientLifeChanged) -> None:
        self.clients[event.node] = event.life

    @property
    def link_ends(self) -> Mapping[str, Life]:
        """The `processes`, and the outside of a simulated cluster with real gossip ports."""
        return {**self.processes, OUTSIDE: "running"} if self.has_outside else self.processes

    @property
    def running(self) -> list[str]:
        """The nodes that are running and not paused, in order of first boot."""
        return [name for name, life in self.lives.items() if life == "running"]

    @property
    def running_servers(self) -> list[str]:
        """The running nodes that take part in Raft."""
        return [name for name in self.running if name in self.places.servers]

    @property
    def current(self) -> list[str]:
        """The nodes that have not been replaced, in order of first boot."""
        return [name for name in self.lives if name not in self.successors]

    def all_down_time(self, now: float) -> float:
        """Return the total seconds in which every node was stopped or paused."""
        since = self._all_down_since
        return self._all_down_for + (0.0 if since is None else now - since)

    def with_life(self, life: Life) -> NodeSet:
        """Return the members whose process is in this state."""
        return self._by_life.get(life) or self.numbering.none()

    def existing(self) -> NodeSet:
        """Return the members that have had a process."""
        return reduce(or_, self._by_life.values(), self.numbering.none())

    def started_after(self, boot_count: int) -> NodeSet:
        """Return the members that have started since `boot_count` had this value."""
        boots = self.boots.items() if self.boot_count > boot_count else ()
        return self.numbering.set_of(name for name, boot in boots if boot > boot_count)

    def same_cluster(self, name: str, nodes: NodeSet) -> NodeSet:
        """Return those of some nodes that have the same label as a node."""
        if not self.labels:
            return nodes
        return self.numbering.set_of(one for one in nodes if not self.is_apart(one, name))

    def peers_of(self, name: str) -> NodeSet:
        """Return the other running nodes in the same cluster as a node."""
        return self.same_cluster(name, self.with_life("running")).without(name)

    def pools(self) -> list[NodeSet]:
        """Return the running nodes of each cluster."""
        rest, pools = self.with_life("running"), []
        while rest:
            pools.append(self.same_cluster(rest[0], rest) if self.labels else rest)
            rest -= pools[-1]
        return pools

    def is_live(self, name: str) -> bool:
        """Return whether a node is running or paused."""
        return self.lives.get(name) in ("running", "paused")

    def server_regions(self, names: Iterable[str]) -> list[str]:
        """Return the region of each server among some nodes."""
        return [self.regions[name] for name in names if name in self.places.servers]

    def successor(self, name: str) -> str:
        """Return the node that has a node's place now."""
        while name in self.successors:
            name = self.successors[name]
        return name

    def successor_name(self, name: str) -> str:
        """Return the name for the node that replaces this one."""
        origin = self.origins.get(name, name)
        return next(one for turn in count(1) if (one := f"{origin}-r{turn}") not in self.lives)

    def is_apart(self, one: str, other: str) -> bool:
        """Return whether two nodes have different labels, and so are in different clusters."""
        labels = self.labels
        return bool(labels) and labels.get(one, "") != labels.get(other, "")

    def count_labels(self, names: Collection[str]) -> int:
        """Return the number of clusters that some nodes are in."""
        labels = self.labels
        return len({labels.get(name, "") for name in names}) if labels else min(len(names), 1)

    def running_with(self, name: str) -> list[str]:
        """Return the running nodes in the same cluster as a node, which may be among them."""
        return list(self._running_with(name))

    def seeds_for(self, name: str, limit: int, started_by: float) -> list[str]:
        """Return the first of those nodes. The ones that started after `started_by` come last."""

        def is_new(peer: str) -> bool:
            return self.started.get(peer, -math.inf) > started_by

        established = filterfalse(is_new, self._running_with(name))
        return list(islice(chain(established, filter(is_new, self._running_with(name))), limit))

    def _running_with(self, name: str) -> Iterator[str]:
        running = (one for one, life in self.lives.items() if life == "running")
        return (one for one in running if not self.is_apart(one, name))

    def hit_by(self, step: OfStep) -> list[str]:
        """Return the nodes that `of STEP` or `not of STEP` selects; none before the step."""
        hit = self.hits.get(step.step)
        if hit is None:
            return []
        chosen = set(hit)
        return [name for name in self.processes if (name in chosen) != step.others]

    def pool_of(self, name: str) -> str:
        """Return the name of a node's Raft cluster, derived from its region and label."""
        return "/".join(filter(None, (self.regions.get(name), self.labels.get(name))))

    def groups(self, names: Iterable[str]) -> list[list[str]]:
        """Group nodes by region and label, that is, into Raft clusters."""
        found: dict[tuple[str, str], list[str]] = {}
        for name in names:
            key = self.regions.get(name, ""), self.labels.get(name, "")
            found.setdefault(key, []).append(name)
        return list(found.values())

    @on(ClusterDeclared)
    def _on_declared(self, event: ClusterDeclared) -> None:
        self.regions.update(event.regions)
        self.numbering.extend(event.regions)
        self.places = event.places.copy()
        self.labels.update(event.labels)
        self._was_one_pool = self.count_labels(event.regions) == 1
        self.tools, self.has_outside = event.tools, event.has_outside

    @on(NodeAdded, "nodes")
    def _on_added(self, event: NodeAdded) -> None:
        name, old = event.node, event.replaces
        if old:
            self._timeline.put(self.successors, old, name)
            self.origins[name] = self.origins.get(old, old)
            if self.is_live(old):
                self._overlapping.add(old)
        self.numbering.add(name)
        self.regions[name] = event.region
        self.places[name] = self.places.get(old, event.region)
        if event.is_server:
            self.places.servers.add(name)
        if event.group:
            self.places.groups[name] = event.group

    @on(LifeChanged, "nodes")
    def _announce_life(self, event: LifeChanged) -> Change:
        return ProcessChanging(event.node)

    @on(LifeChanged)
    def _on_life(self, event: LifeChanged) -> Change:
        name, put = event.node, self._timeline.put
        before = self.lives.get(name, "absent")
        change = ProcessChanged(event.time, name, event.life, before, event.place)
        put(self.lives, name, event.life)
        node = NodeSet(self.numbering, 1 << self.numbering.add(name))
        put(self._by_life, before, self.with_life(before) - node)
        put(self._by_life, event.life, self.with_life(event.life) | node)
        self._all_down_for = self.all_down_time(event.time)
        self._all_down_since = None if self.with_life("running") else event.time
        if change.is_start:
            self.boot_count += 1
            put(self.boots, name, self.boot_count)
            put(self.started, name, event.time)
        elif change.is_exit:
            put(self.ended, name, event.time)
            self._overlapping.discard(name)
        self.peak_count = max(self.peak_count, self.count + len(self._overlapping))
        if self._was_one_pool and (self.labels or self.label_splits):
            self._note_split(event.time)
        return change

    def _note_split(self, now: float) -> None:
        parts = len({self.labels.get(name, "") for name in self.lives if self.is_live(name)})
        splits = self.label_splits
        if splits and splits[-1].end is None:
            splits[-1] = Split(
                splits[-1].start, max(splits[-1].parts, parts), None if parts > 1 else now
            )
        elif parts > 1:
            splits.append(Split(now, parts))

    @on(LabelChanged, "nodes")
    def _on_label(self, event: LabelChanged) -> None:
        assert not self.is_live(event.node)
        self._timeline.put(self.labels, event.node, event.label or None)

    @on(NodeMoving)
    def _on_moving(self, event: NodeMoving) -> None:
        self.former_hosts[event.host] = event.node

    @on(LeavePending)
    def _on_leave(self, event: LeavePending) -> None:
        if event.is_pending:
            self.leaving.update(event.nodes)
        else:
            self.leaving.difference_update(event.nodes)

    @on(ForcedOut)
    def _on_forced_out(self, event: ForcedOut) -> None:
        self.forced_out.add(event.node)
        if event.is_pruned:
            self.pruned.add(event.node)
            self.pruned_at = event.time
        elif event.has_left and self.second_leave is None:
            self.second_leave = event

    @on(CpuLimited)
    def _on_cpu_limited(self, event: CpuLimited) -> None:
        self.lowest_cpu_limit = min(self.lowest_cpu_limit, event.share)

    @on(NameVoteLost)
    def _on_vote_lost(self, event: NameVoteLost) -> None:
        self.name_votes[event.node] = event

    @on(NodesChosen, "nodes")
    def _on_chosen(self, event: NodesChosen) -> Change | None:
        if self.hits.get(event.step) == event.nodes:
            return None
        self._timeline.put(self.hits, event.step, event.nodes)
        return RulesChanged(event.time, is_step=True)

    @on(AllStarted)
    def _on_all_started(self, event: AllStarted) -> None:
        self.lives.update(dict.fromkeys(self.regions, "running"))
        self._by_life["running"] = self.numbering.everyone()
        self.peak_count = self.count
