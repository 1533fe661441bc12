"""Passes the model's log to the parts that derive a run's facts from it.

The model changes millions of entries, so they are not emitted one by one. Processes, faults, flaps,
queues and user events go to the run's stream, as on every other backend.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from weakref import WeakSet

import numpy as np

from swimnomad.protocol.cluster_events import LifeChanged
from swimnomad.scenario.backends.model.failures import ModelFailures
from swimnomad.scenario.backends.model.lists import NamedLists, ViewWatch, Wanted, correct_views
from swimnomad.scenario.backends.model.nodes import MaskedNames, NodeNumbers
from swimnomad.scenario.backends.model.outages import ModelOutages
from swimnomad.scenario.backends.model.queues import ModelQueues
from swimnomad.scenario.facts.faults import FaultInjected, FaultKind, FaultRemoved
from swimnomad.scenario.facts.leaves import LeaveNoticed
from swimnomad.scenario.facts.lists import ModelAdvancing
from swimnomad.scenario.facts.messages import MessageArrived
from swimnomad.scenario.facts.nodes import ModelObserved, ModelStarted, NodesChosen
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.model.arrays import Mask, Records
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.log import StatusChanges, rows_of
from swimnomad.sim.model.loops import layout


class ModelFacts:
    """The observations of a model run.

    Attributes:
        listeners: Functions that get each batch of changes in the lists of running nodes.
        user_events: The name and the payload of each user event, by its number.
    """

    def __init__(
        self, cluster: ModelCluster, nodes: NodeNumbers, stream: EventStream, *, has_serf: bool
    ) -> None:
        self.cluster, self.nodes, self._stream = cluster, nodes, stream
        self.outages = ModelOutages(cluster, nodes)
        self.failures = ModelFailures(cluster, nodes, stream)
        self.queues = ModelQueues(cluster, nodes, stream, has_serf=has_serf)
        self.listeners: list[Callable[[StatusChanges], None]] = []
        self.user_events: list[tuple[str, bytes]] = []
        # Weak references, so that a watch stops counting once its step no longer waits.
        self._watches: WeakSet[ViewWatch] = WeakSet()
        self._is_outdated = False
        self.converged = self.watch(partial(correct_views, nodes))
        stream.emit(ModelStarted(0.0, NamedLists(cluster, nodes, self.converged)))
        stream.listen(LifeChanged, self._on_life)
        stream.listen(NodesChosen, self._on_chosen)
        cluster.listeners.append(self._on_rows)
        self.report()

    def watch(self, wanted: Callable[[], Wanted], similar: ViewWatch | None = None) -> ViewWatch:
        """Return a `ViewWatch` that counts until it is garbage-collected."""
        self.cluster.flush()
        watch = ViewWatch(self.cluster, self.nodes, wanted, similar)
        self._watches.add(watch)
        return watch

    def update(self) -> None:
        """Bring the facts up to date, after steps that may have changed the expected entries."""
        self.cluster.flush()
        if self._is_outdated:
            self._is_outdated = False
            for watch in self._watches:
                watch.update()
            self.report()

    def before_restart(self, member: int) -> None:
        """Stop counting the list of a node, which its new process is about to replace."""
        if any(watch.wanted.observers[member] for watch in self._watches):
            is_running, self.nodes.running[member] = self.nodes.running[member], False
            self._is_outdated = True
            self.update()
            self.nodes.running[member], self._is_outdated = is_running, True

    def report(self) -> None:
        """Emit whether the cluster is converged, and the totals that the summary needs."""
        since, detected = self.converged.holds_since, self.outages.detected_kills
        self._stream.emit(ModelObserved(self.cluster.now, since, detected))
        self.queues.report_drops()

    def log_fault(
        self,
        kind: FaultKind,
        nodes: Mask,
        other_side: Mask | None = None,
        blocked: tuple[Mask, Mask] | None = None,
        end: float = math.inf,
    ) -> int:
        """Emit a fault of the network that starts now, and return its number; see `Fault`."""
        names = partial(MaskedNames, self.nodes)
        is_everywhere = other_side is None and nodes[self.nodes.all_nodes].all()
        faulty = None if is_everywhere else names(nodes)
        far = None if other_side is None else names(other_side)
        links = None if blocked is None else (names(blocked[0]), names(blocked[1]))
        self._stream.emit(FaultInjected(self.cluster.now, kind, faulty, far, end, links))
        self.failures.forget_verdicts()
        return len(self._stream.facts.faults.all) - 1

    def end_fault(self, number: int) -> None:
        """Emit the end of a fault."""
        self._stream.emit(FaultRemoved(self.cluster.now, number))
        self.failures.forget_verdicts()

    def _on_life(self, event: LifeChanged) -> None:
        nodes, now, life = self.nodes, event.time, event.life
        member = nodes.number_of(event.node)
        nodes.running[member], nodes.paused[member] = life == "running", life == "paused"
        nodes.killed[member], self._is_outdated = life == "killed", True
        self.failures.forget_verdicts()
        if life == "running":
            self.outages.end(member)
            self.failures.flaps.on_running(now, member)
            return
        self.failures.flaps.on_stopped(now, member, is_paused=life == "paused")
        if life != "left":
            self.outages.begin("kill" if life == "killed" else "pause", event.place, member)

    def _on_chosen(self, _: NodesChosen) -> None:
        self._is_outdated = True

    def _on_rows(self, rows: Records) -> None:
        self._stream.emit(ModelAdvancing(self.cluster.now))
        kinds = np.ascontiguousarray(rows["kind"])
        for kind, listen in (
            (layout.ACCUSED, self.failures.on_accusations),
            (layout.REFUTED, self.failures.on_refutations),
            (layout.DEPTH_SEEN, self.queues.listen),
            (layout.DELIVERED, self._on_deliveries),
        ):
            if len(its := rows_of(rows, kinds == kind)):
                listen(its)
        if len(its := rows_of(rows, kinds == layout.STATUS_CHANGED)):
            self._on_changes(StatusChanges.of(its))

    def _on_changes(self, changes: StatusChanges) -> None:
        changes = changes.select(changes.observers != changes.subjects)
        for watch in self._watches:
            watch.listen(changes)
        changes = changes.select(self.nodes.running[changes.observers])
        is_failed = changes.after == layout.LISTED_FAILED
        if is_failed.any():
            self.outages.listen(changes.select(is_failed))
        is_involved = is_failed | (changes.before == layout.LISTED_FAILED)
        is_live = self.nodes.running[changes.subjects] | self.nodes.paused[changes.subjects]
        if len((live := changes.select(is_involved & is_live)).times):
            self.failures.on_changes(live)
        if (has_left := ~(is_live | self.nodes.killed[changes.subjects])).any():
            self._on_leaves(changes.select(has_left))
        for listener in self.listeners:
            listener(changes)

    def _on_leaves(self, changes: StatusChanges) -> None:
        listed = layout.LISTED_ALIVE, layout.LISTED_LEAVING
        is_noticed = np.isin(changes.before, listed) & ~np.isin(changes.after, listed)
        subjects, is_failed = changes.subjects, changes.after == layout.LISTED_FAILED
        peers = np.bincount(subjects[is_noticed])
        mistaken = np.bincount(subjects[is_noticed & is_failed], minlength=len(peers))
        for member in np.flatnonzero(peers).tolist():
            counts = int(peers[member]), int(mistaken[member])
            self._stream.emit(LeaveNoticed(self.cluster.now, self.nodes.names[member], *counts))

    def _on_deliveries(self, rows: Records) -> None:
        columns = (rows[name].tolist() for name in ("time", "observer", "subject", "value"))
        for now, member, number, ltime in zip(*columns, strict=True):
            (name, payload), node = self.user_events[number], self.nodes.names[member]
            self._stream.emit(MessageArrived(now, "event", name, node, ltime, payload))
