"""Emits the depths of the model's queues, as `backends/sim/queue_watch.py` does."""

from collections.abc import Iterator

from swimnomad.protocol.cluster_events import QueueName
from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.facts.events import StepStarted
from swimnomad.scenario.facts.queues import QueueDepthSeen, QueueTrimmed
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.model.arrays import Records
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops.layout import BROADCASTS, EVENTS, INTENTS


def queue_names(*, has_serf: bool) -> dict[int, QueueName]:
    """Return the name of each queue that a pool has, by its number in the model."""
    if has_serf:
        return {BROADCASTS: "broadcasts", INTENTS: "intents", EVENTS: "events"}
    return {BROADCASTS: "broadcasts", EVENTS: "updates"}


class ModelQueues:
    """Watches the queues of one modelled cluster."""

    def __init__(
        self, cluster: ModelCluster, nodes: NodeArrays, stream: EventStream, *, has_serf: bool
    ) -> None:
        self._cluster, self._names, self._emit = cluster, nodes.names, stream.emit
        self._queues = queue_names(has_serf=has_serf)
        self._dropped = dict.fromkeys(self._queues.values(), 0)
        """The dropped messages that have been emitted, for each kind of queue that exists."""
        for name in self._dropped:
            self._emit(QueueTrimmed(0.0, name, 0))
        stream.listen(StepStarted, lambda _: self.sample())

    def events(self, rows: Records) -> Iterator[QueueDepthSeen]:
        """Yield a batch of depths: new peaks, and the times at which all queues were empty."""
        columns = (rows[name].tolist() for name in ("time", "observer", "subject", "value"))
        for now, member, queue, depth in zip(*columns, strict=True):
            node = self._names[member] if depth else ""
            yield QueueDepthSeen(now, self._queues[queue], depth, node)

    def report_drops(self) -> None:
        """Emit the messages that were dropped since the last call."""
        for queue, name in self._queues.items():
            totals, known = self._cluster.state.queues[queue], self._dropped[name]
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
                    QueueDepthSeen(self._cluster.now, self._queues[queue], totals.reported, node)
                )
