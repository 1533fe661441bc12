"""Emits the depths of the simulated nodes' queues, without polling them.

A queue calls back when it becomes empty, drops messages, or grows past its mark. The mark of an
empty queue is 0, and that of any other is a depth that has been reported. So idle nodes cost
nothing, and a backlog costs little.
"""

from functools import partial

from swimnomad.protocol.cluster_events import QueueName
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.scenario.facts.events import ClusterReady, StepStarted
from swimnomad.scenario.facts.queues import QueueDepthSeen, QueueTrimmed
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.world import World


def queues_of(member: SerfNode, *, has_serf: bool) -> dict[QueueName, TransmitLimitedQueue]:
    """Return the gossip queues that a node's product uses."""
    queues: dict[QueueName, TransmitLimitedQueue] = {"broadcasts": member.swim.queue}
    if has_serf:
        queues |= {"intents": member.queues.intents, "events": member.queues.events}
    elif member.updates is not None:
        queues["updates"] = member.updates.queue
    return queues


class QueueWatch:
    """Watches the queues of one simulated cluster."""

    def __init__(self, world: World, stream: EventStream) -> None:
        self._world, self._emit = world, stream.emit
        self._busy: dict[QueueName, dict[str, TransmitLimitedQueue]] = {}
        """The queues that are not empty, by kind and node."""
        self._reported: dict[QueueName, int] = {}
        """The latest depth that was emitted for each kind."""
        self._is_stopped = False
        stream.listen(StepStarted, lambda _: self.sample())
        world.exit_observers.append(self.forget)
        stream.listen(ClusterReady, self._on_ready)

    def follow(self, node: str, member: SerfNode, *, has_serf: bool) -> None:
        """Watch the queues of a node that is booting, in place of those of its previous member."""
        self.forget(node)
        for name, queue in queues_of(member, has_serf=has_serf).items():
            if name not in self._busy:
                self._busy[name], self._reported[name] = {}, 0
                self._emit(QueueTrimmed(self._world.now, name, 0))
            queue.mark, queue.on_change = 0, partial(self._on_change, name, node, queue)

    def forget(self, node: str) -> None:
        """Stop counting the queues of a process that has exited."""
        for name, busy in self._busy.items():
            if (queue := busy.pop(node, None)) is not None:
                queue.on_change = None
                if not busy:
                    self._report(name, 0, "")

    def sample(self) -> None:
        """Emit the current depths, which may be less than the latest that were emitted."""
        for name, busy in self._busy.items():
            if busy:
                node, deepest = max(busy.items(), key=lambda item: item[1].count)
                for queue in busy.values():
                    queue.mark = deepest.count
                self._report(name, deepest.count, node)

    def stop(self) -> None:
        """Emit nothing from now on."""
        self._is_stopped = True

    def _on_ready(self, event: ClusterReady) -> None:
        self.sample()
        if event.origin > self._world.now:
            self._world.schedule.at(event.origin, self.sample)

    def _on_change(
        self, name: QueueName, node: str, queue: TransmitLimitedQueue, dropped: int
    ) -> None:
        busy = self._busy[name]
        if dropped and not self._is_stopped:
            self._emit(QueueTrimmed(self._world.now, name, dropped))
        if queue.count:
            busy[node] = queue
            if queue.count > self._reported[name]:
                self._report(name, queue.count, node)
            queue.mark = self._reported[name]
        elif busy.pop(node, None) is not None:
            queue.mark = 0
            if not busy:
                self._report(name, 0, "")

    def _report(self, name: QueueName, depth: int, node: str) -> None:
        self._reported[name] = depth
        if not self._is_stopped:
            self._emit(QueueDepthSeen(self._world.now, name, depth, node))
