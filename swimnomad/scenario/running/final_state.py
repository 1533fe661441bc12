"""Compares a cluster with the state that it must reach if no further fault starts or ends."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import chain

from swimnomad.protocol.cluster_events import QueueName
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import Fault
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.spec.cluster import ScenarioCluster


class FinalState:
    """The differences from the final state. Make a new one when a fault starts or ends."""

    def __init__(self, facts: Facts, cluster: ScenarioCluster) -> None:
        self._facts, self._cluster = facts, cluster
        self._nodes, self._lists = facts.nodes, facts.lists
        self._running = facts.nodes.with_life("running")
        self._paused = list(facts.nodes.with_life("paused"))
        self._cuts = facts.faults.active_cuts()
        self._last_wrong: list[str] = []
        """A member that was listed wrongly. Asking about it first spares a large pool a search."""

    @cached_property
    def sides(self) -> list[NodeSet] | None:
        """The groups of running nodes that reach each other; None in a partial partition."""
        return _sides_of(self._nodes, self._cuts)

    @cached_property
    def _side_sizes(self) -> list[tuple[NodeSet, int]]:
        return [(side, len(side)) for side in self.sides or (self._running,)]

    def _count_peers(self, name: str) -> int:
        """Return the number of running peers that a node reaches; 0 if it is not running."""
        return next((size - 1 for side, size in self._side_sizes if name in side), 0)

    # --- gossip -----------------------------------------------------------------------------------

    def has_wrong_lists(self) -> bool:
        """Return whether a node is not listed as alive by exactly the peers that can reach it."""
        lists = self._lists
        if any("alive" in listed.values() for listed in lists.strangers.values()):
            return True
        if not (self._cuts and self.sides):
            return lists.converged_since is None or self._lists_paused_nodes()
        for name in chain(self._last_wrong, self._nodes.lives):
            if len(lists.tables.peers_by_status(name).get("alive", ())) != self._count_peers(name):
                self._last_wrong = [name]
                return True
        return False

    def misjudges_live_nodes(self) -> bool:
        """Return whether an entry about a live node is wrong, other than across a partition."""
        lists = self._lists
        if self._lists_paused_nodes():  # It is about to flap.
            return True
        if self._cuts or lists.converged_since is not None:
            return False
        moved = (name for name, peers in lists.wrong_addresses.items() if peers)
        failed = () if self._nodes.labels else lists.tables.failed_members()
        return any(self._nodes.lives[name] == "running" for name in (*moved, *failed))

    def _lists_paused_nodes(self) -> bool:
        return any("alive" in self._lists.tables.peers_by_status(name) for name in self._paused)

    def may_repair_lists(self) -> bool:
        """Return whether lists are wrong, and a node has a failed member to reconnect to."""
        return self.has_wrong_lists() and self.lists("failed")

    def has_suspicions(self) -> bool:
        """Return whether a running node suspects a peer that it can reach."""
        return any(map(self._lists.tables.has_suspicions, self.sides or (self._running,)))

    def has_disputed_leaves(self) -> bool:
        """Return whether some nodes list a member as left, and others still as failed."""
        nodes = self._nodes
        # Autopilot forces servers out by itself.
        removed = nodes.forced_out | nodes.places.servers
        return any(
            "left" in self._lists.tables.peers_by_status(name)
            for name in self._lists.tables.failed_members()
            if name in removed or nodes.lives[name] == "left"
        )

    def lists(self, status: str) -> bool:
        """Return whether a running node lists a member as `failed`, or as `left`."""
        if status == "failed":
            return bool(self._lists.tables.failed_members())
        gone = (*self._facts.faults.of_process.keys() & self._nodes.lives, *self._nodes.forced_out)
        return any(status in self._lists.tables.peers_by_status(name) for name in gone)

    def has_backlog(self, name: QueueName) -> bool:
        """Return whether messages are queued, unless some node has no peer to send them to."""
        queue = self._facts.queues.read.get(name)
        if queue is None or queue.empty_since is not None:
            return False
        return not self._paused and all(len(side) > 1 for side in self.sides or ())

    def has_unhealthy_nodes(self) -> bool:
        """Return whether a node has a local health score above 0, and peers to lower it with."""
        return any(map(self._count_peers, self._lists.health))

    def lacks_deliveries(self) -> bool:
        """Return whether a user event or a change of tags can still reach a running node."""
        facts = self._facts
        if self._cuts or not (facts.deliveries.by_name or facts.tags.changes):
            return False
        running, buffer = self._nodes.with_life("running"), self._cluster.event_buffer
        for name in facts.deliveries.by_name:
            losses = facts.deliveries.losses(name, running, buffer).values()
            if any(reasons["not-arrived"] or reasons["unknown"] for reasons in losses):
                return True
        return any(
            facts.tags.listed(peer, name) != changes[-1].tags
            for name, changes in facts.tags.changes.items()
            if changes[-1].time >= self._nodes.started.get(name, 0.0)
            for peer in self._lists.tables.peers_by_status(name).get("alive", ())
        )

    # --- servers and clients ----------------------------------------------------------------------

    def has_wrong_leader(self) -> bool:
        """Return whether some servers have yet to elect, follow or depose a leader."""
        return not all(_has_settled(servers, views) for servers, views in self._raft_groups())

    def has_obsolete_peers(self) -> bool:
        """Return whether a leader has yet to remove a peer that has left or failed."""
        nodes, cleans_up = self._nodes, self._cluster.agent_values["cleanup_dead_servers"]
        return any(
            cleans_up or name in nodes.forced_out or nodes.lives.get(name) == "left"
            for servers, views in self._raft_groups()
            for view in views
            if view.leader is not None
            for name in set(view.peers).difference(servers)
        )

    def _raft_groups(self) -> Iterator[tuple[list[str], list[RaftInfo]]]:
        """Yield the servers of a region that reach each other, with the views that they report."""
        nodes, views = self._nodes, self._facts.raft.views
        for side in self.sides or (self._running,):
            for servers in nodes.groups(name for name in side if name in nodes.places.servers):
                yield servers, [views[name] for name in servers if name in views]

    def has_wrong_clients(self) -> bool:
        """Return whether a leader has yet to mark a Nomad client down, or ready again."""
        clients = self._facts.clients
        groups = self._raft_groups()
        led = [
            name for names, views in groups if any(one.leader for one in views) for name in names
        ]

        def is_heard(client: str) -> bool:
            return any(not any(cut.separates(client, one) for cut in self._cuts) for one in led)

        return bool(led) and any(
            (life == "running" and is_heard(name)) != (name in clients.ready)
            for name, life in clients.lives.items()
        )


def _has_settled(servers: Sequence[str], views: Sequence[RaftInfo]) -> bool:
    """Return whether some servers follow one of themselves if, and only if, they have a quorum."""
    leaders = {view.leader for view in views}
    # A server has no peers before it has bootstrapped, and a program need not report them.
    configured = [view for view in views if view.peers]
    has_quorum = [2 * len({*view.voters} & {*servers}) > len(view.voters) for view in configured]
    if leaders == {None}:
        return bool(configured) and not any(has_quorum)
    are_all_peers = all(set(view.peers).issuperset(servers) for view in configured)
    return len(leaders) <= 1 and leaders <= set(servers) and all(has_quorum) and are_all_peers


def _sides_of(nodes: NodeTable, cuts: Sequence[Fault]) -> list[NodeSet] | None:
    """Return the groups into which labels and partitions divide the running nodes.

    Return None for a partial partition, in which a node still reaches both sides.
    """
    if not cuts and not nodes.labels:
        return [nodes.with_life("running")]
    # The faults treat all nodes of a class alike, so only one node per class is compared.
    classes: dict[object, list[str]] = {}
    for name in nodes.running:
        ends = tuple(name in group for cut in cuts for group in cut.links or ())
        classes.setdefault((nodes.labels.get(name, ""), ends), []).append(name)
    by_first = {names[0]: names for names in classes.values()}

    def is_linked(one: str, other: str) -> bool:
        is_cut = one != other and any(cut.separates(one, other) for cut in cuts)
        return not (is_cut or nodes.is_apart(one, other))

    reached = {one: tuple(other for other in by_first if is_linked(one, other)) for one in by_first}
    if any(reached[other] != firsts for firsts in reached.values() for other in firsts):
        return None
    sides = dict.fromkeys(reached.values())
    return [nodes.numbering.set_of(chain(*map(by_first.__getitem__, firsts))) for firsts in sides]
