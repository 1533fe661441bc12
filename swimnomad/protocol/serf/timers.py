"""The timers of the Serf layer. Each is a key: setting an equal one again replaces it."""

from __future__ import annotations

from swimnomad.protocol.swim.inputs import Timer


class SerfTimer(Timer, frozen=True):
    """Base of the timers that belong to the Serf layer and not to the gossip layer below."""


class ReapTick(SerfTimer, frozen=True):
    """Time to forget members and buffered intents that are too old."""


class ReconnectTick(SerfTimer, frozen=True):
    """Time to try a failed member again."""


class QueueCheckTick(SerfTimer, frozen=True):
    """Time to check the length of the broadcast queues."""


class BroadcastTimeout(SerfTimer, frozen=True):
    """The wait for the broadcast of this ticket is over, sent or not."""

    ticket: int


class QueryClosed(SerfTimer, frozen=True):
    """This node's query of this Lamport time accepts no more answers."""

    ltime: int


class PropagationOver(SerfTimer, frozen=True):
    """The others had time to tell each other that this node has left."""


class PruneDue(SerfTimer, frozen=True):
    """A member that was leaving when it was pruned may be erased now."""

    node: str
