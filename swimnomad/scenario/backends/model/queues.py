"""Emits the depths of the model's queues, as `backends/sim/queue_watch.py` does."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.facts.events import StepStarted
from swimnomad.scenario.facts.queues import QUEUE_NAMES, QueueDepthSeen, QueueTrimmed
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.model.arrays import Records
from swimnomad.sim.model.cluster import ModelCluster


class ModelQueues:
    """Watches the queues of one modelled cluster."""

    def __init__(
        self, cluster: ModelCluster, nodes: NodeArrays, stream: EventStream, *, has_serf: bool
    ) -> None:
        self._cluster, self._names, self._emit = cluster, nodes.names, stream.emit
        self._dropped = dict.fromkeys(QUEUE_NAMES if has_serf else QUEUE_NAMES[:1], 0)
        """The dropped messages that have been emitted, for each kind of queue that exists."""
        for name in self._dropped:
            self._emit(QueueTrimmed(0.0, name, 0))
        stream.listen(StepStarted, lambda _: self.sample())

    def events(self, rows: Records) -> Iterator[QueueDepthSeen]:
        """Yield a batch of depths: new peaks, and the times at which all queues were empty."""
        columns = (rows[name].tolist() for name in ("time", "observer", "subject", "value"))
        for now, member, queue, depth in zip(*columns, strict=True):
            node = self._names[member] if depth else ""
            yield QueueDepthSeen(now, QUEUE_NAMES[queue], depth, node)

    def report_drops(self) -> None:
        """Emit the messages that were dropped since the last call."""
        for queue, (name, known) in enumerate(self._dropped.items()):
            totals = self._cluster.state.queues[queue]
            if totals.dropped > known:
                self._dropped[name] = totals.dropped
                self._emit(QueueTrimmed(self._cluster.now, name, totals.dropped - known))

    def sample(self) -> None:
        """Emit the current depths, which may be less than the latest that were emitted."""
        self._cluster.flush()
        for queue, totals in enumerate(self._cluster.state.queues):
            if totals.busy:
                depths = self._cluster.depths(queue)
                totals.reported, node = int(depths.max()), self._names[depths.argmax()]
                self._emit(
                    QueueDepthSeen(self._cluster.now, QUEUE_NAMES[queue], totals.reported, node)
                )
