"""Serf's three broadcast queues, in priority order: intents, queries and user events.

Intents determine membership status, so an application that sends many events must not delay them.

Source: serf v0.9.5, serf/delegate.go, GetBroadcasts; serf.go, checkQueueDepth.
"""

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import QueueTooLong
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.context import NoteSample


def queue_depth_max(config: SerfConfig, members: int) -> int:
    """Return the maximum queue depth for a pool with this many members in any status.

    Source: serf v0.9.5, serf/serf.go, getQueueMax.
    """
    if config.queue_depth_min > 0:
        return max(config.queue_depth_min, 2 * members)
    return config.queue_depth_max


class BroadcastQueues:
    """The Serf messages waiting to be gossiped.

    Serf trims its queues only at periodic checks. Here the gossip layer's `broadcasts_max` also
    applies in between, so that a flood is always bounded.
    """

    __slots__ = ("_config", "_in_order", "events", "intents", "note_sample", "pending", "queries")

    def __init__(self, config: SerfConfig) -> None:
        self._config = config
        multiplier, items_max = config.swim.retransmit_mult, config.swim.broadcasts_max
        self.pending: set[object] = set()
        """The queues that are not empty. A queue of the application may be among them."""
        self.intents = TransmitLimitedQueue(multiplier, items_max, self.pending)
        self.queries = TransmitLimitedQueue(multiplier, items_max, self.pending)
        self.events = TransmitLimitedQueue(multiplier, items_max, self.pending)
        self.note_sample: NoteSample | None = None
        """Optional callback that receives the size of each sent message."""
        self._in_order = (
            ("intent", self.intents),
            ("query", self.queries),
            ("event", self.events),
        )

    def is_waiting(self) -> bool:
        """Whether any queue holds a message."""
        return bool(self.intents.count or self.events.count or self.queries.count)

    def fetch(self, overhead: int, limit: int, members: int) -> list[bytes]:
        """Return the messages that fit in `limit` bytes, at `overhead` extra bytes each."""
        messages: list[bytes] = []
        for _, queue in self._in_order:
            if not queue.count:
                continue
            taken = queue.fetch(overhead, limit, members)
            limit -= sum(map(len, taken)) + overhead * len(taken)
            messages += taken
        if self.note_sample is not None:
            for message in messages:
                self.note_sample("serf.msgs.sent", len(message))
        return messages

    def take_finished(self) -> list[int]:
        """Return the tickets of the intents whose broadcast finished since the last call."""
        return [ticket for ticket in self.intents.take_finished() if isinstance(ticket, int)]

    def check(self, members: int) -> list[QueueTooLong]:
        """Trim the queues to their limits, and return a warning event for each deep queue."""
        depth_max = queue_depth_max(self._config, members)
        warnings: list[QueueTooLong] = []
        for name, queue in self._in_order:
            depth = len(queue)
            if depth > depth_max:
                queue.trim(depth_max)
            if depth >= self._config.queue_depth_warning or depth > depth_max:
                warnings.append(QueueTooLong(name, depth, max(0, depth - depth_max)))
        return warnings
