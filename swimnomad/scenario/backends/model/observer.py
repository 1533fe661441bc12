"""Turns the model's log into the events of a run.

The model changes millions of entries, so the facts get them in batches. Health scores and queue
depths have an event each, as on every other backend.
"""

from collections.abc import Iterator, Sequence
from operator import attrgetter

import numpy as np

from swimnomad.protocol.cluster_events import HealthScoreChanged, LifeChanged, RunEvent
from swimnomad.scenario.backends.model.failures import ModelFailures
from swimnomad.scenario.backends.model.nodes import LIVES, NamesAt, NodeArrays
from swimnomad.scenario.backends.model.queues import ModelQueues
from swimnomad.scenario.backends.model.tables import ArrayTables
from swimnomad.scenario.facts.leaves import LeavesNoticed
from swimnomad.scenario.facts.lists import BatchEnded, BatchStarted, ListsDescribed, TablesProvided
from swimnomad.scenario.facts.messages import EventSpread
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.tables import ReportBatch
from swimnomad.sim.model.arrays import Records, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.log import StatusChanges, rows_of
from swimnomad.sim.model.loops import layout

_NO_CHANGES = StatusChanges._make([np.zeros(0, np.int8)] * len(StatusChanges._fields))


class ModelObserver:
    """The observations of a model run.

    Args:
        user_events: The name and the payload of each user event, by its number.
    """

    def __init__(
        self,
        cluster: ModelCluster,
        nodes: NodeArrays,
        user_events: Sequence[tuple[str, bytes]],
        stream: EventStream,
        *,
        has_serf: bool,
    ) -> None:
        self._cluster, self._nodes, self._stream = cluster, nodes, stream
        tables = ArrayTables(cluster, nodes)
        self._failures = ModelFailures(cluster, nodes, tables, stream)
        self.queues = ModelQueues(cluster, nodes, stream, has_serf=has_serf)
        self._user_events = user_events
        self._is_outdated = False
        """Whether a process has changed since the last batch."""
        stream.note(TablesProvided(0.0, tables))
        stream.note(ListsDescribed(0.0, show_suspicions=True))
        stream.listen(LifeChanged, self._on_life)
        cluster.listeners.append(self._on_rows)

    def update(self) -> None:
        """Bring the facts up to date after a command, even if it has logged nothing."""
        self._cluster.flush()
        if self._is_outdated:
            self._start_batch(_NO_CHANGES)
            self._stream.note(BatchEnded(self._cluster.now))

    def _on_life(self, _: LifeChanged) -> None:
        self._is_outdated = True

    def _start_batch(self, changes: StatusChanges) -> None:
        self._is_outdated = False
        self._stream.note(BatchStarted(ReportBatch(self._cluster.now, changes)))

    def _on_rows(self, rows: Records) -> None:
        kinds = np.ascontiguousarray(rows["kind"])
        present = np.bincount(kinds).nonzero()[0].tolist()
        by_kind = {kind: rows_of(rows, kinds == kind) for kind in present}
        changes = _NO_CHANGES
        if layout.STATUS_CHANGED in by_kind:
            changes = StatusChanges.of(by_kind[layout.STATUS_CHANGED])
            is_peer = changes.observers != changes.subjects
            changes = changes.select(is_peer & self._nodes.running[changes.observers])
        # The checks may be decided at any later event, so their watches come first.
        self._start_batch(changes)
        if layout.ACCUSED in by_kind:
            self._failures.on_accusations(by_kind[layout.ACCUSED])
        if layout.REFUTED in by_kind:
            self._failures.on_refutations(by_kind[layout.REFUTED])
        if len(changes.times):
            self._on_changes(changes)
        if layout.ACCUSED_AGAIN in by_kind:  # Such a row ends its batch.
            self._failures.on_independent_accusations(by_kind[layout.ACCUSED_AGAIN])
        for event in sorted(self._events(by_kind), key=attrgetter("time")):
            # A report has no chart of each node's health, so the sinks get none.
            (self._stream.note if type(event) is HealthScoreChanged else self._stream.emit)(event)
        self._stream.note(BatchEnded(self._cluster.now))

    def _on_changes(self, changes: StatusChanges) -> None:
        lives = self._nodes.lives[changes.subjects]
        is_involved = (changes.after == layout.LISTED_FAILED) | (
            changes.before == layout.LISTED_FAILED
        )
        if (
            is_involved.any()
            and (is_live := is_involved & self._nodes.live[changes.subjects]).any()
        ):
            self._failures.on_changes(changes, is_live)
        if (has_left := lives == LIVES.index("left")).any():
            was_alive = (changes.before > layout.NOT_LISTED) & (
                changes.before < layout.LISTED_FAILED
            )
            is_gone = (changes.after == layout.NOT_LISTED) | (changes.after >= layout.LISTED_FAILED)
            is_noticed = has_left & was_alive & is_gone
            mistaken = changes.subjects[is_noticed & is_involved]
            subjects, counts = np.unique(mistaken, return_counts=True)
            names = map(self._nodes.names.__getitem__, subjects.tolist())
            by_name = dict(zip(names, counts.tolist(), strict=True))
            self._stream.note(LeavesNoticed(int(np.count_nonzero(is_noticed)), by_name))

    def _events(self, by_kind: dict[int, Records]) -> Iterator[RunEvent]:
        if layout.DEPTH_SEEN in by_kind:
            yield from self.queues.events(by_kind[layout.DEPTH_SEEN])
        if layout.HEALTH_CHANGED in by_kind:
            yield from self._health_events(by_kind[layout.HEALTH_CHANGED])
        if layout.DELIVERED in by_kind:
            yield from self._spreads(by_kind[layout.DELIVERED])

    def _spreads(self, rows: Records) -> Iterator[EventSpread]:
        """Yield the deliveries of each user event. A node restarts only between batches."""
        numbers, names = np.ascontiguousarray(rows["subject"]), self._nodes.names
        order = numbers.argsort(kind="stable")
        for its in np.split(order, where(np.diff(numbers[order])) + 1):
            name, payload = self._user_events[numbers[its[0]]]
            observers, is_reached = rows["observer"][its], self._nodes.none()
            is_reached[observers] = True
            nodes, reached = NamesAt(names, observers), self._nodes.set_of(is_reached)
            times, ltime = rows["time"][its].tolist(), int(rows["value"][its[0]])
            yield EventSpread(times[-1], name, ltime, payload, nodes, times, reached)

    def _health_events(self, rows: Records) -> Iterator[HealthScoreChanged]:
        """Yield the new scores, at few distinct times, because a check is evaluated at each.

        A score that is the highest of the batch so far has its own time, and so has the last one.
        Any other gets the time of the next of those.
        """
        scores, names = rows["value"], self._nodes.names
        has_own_time = np.diff(np.maximum.accumulate(scores), prepend=-1) > 0
        has_own_time[-1] = True
        own_times = rows["time"][has_own_time]
        times = own_times[own_times.searchsorted(rows["time"])]
        columns = times.tolist(), map(names.__getitem__, rows["observer"].tolist()), scores.tolist()
        return map(HealthScoreChanged, *columns, strict=True)
