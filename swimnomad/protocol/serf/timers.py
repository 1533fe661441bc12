"""Timer keys of the Serf layer. Setting a timer replaces any timer with an equal key.

Idle time is skipped by withholding periodic timers. A new periodic timer must be listed in
`ROUTINE_TIMERS`, or the gossip is never at rest.
"""

from typing import Final

from swimnomad.protocol.swim.inputs import Timer
from swimnomad.protocol.swim.timers import GossipTick, ProbeTick, PushPullTick


class SerfTimer(Timer, frozen=True):
    """Base class of the timers that the Serf layer handles itself."""


class ReapTick(SerfTimer, frozen=True):
    """Periodic timer for reaping expired members and buffered intents."""


class ReconnectTick(SerfTimer, frozen=True):
    """Periodic timer for reconnecting to a failed member."""


class QueueCheckTick(SerfTimer, frozen=True):
    """Periodic timer for checking the depth of the broadcast queues."""


class HeartbeatTick(SerfTimer, frozen=True):
    """Periodic timer for gossiping the node's ring entry."""


class BroadcastTimeout(SerfTimer, frozen=True):
    """Timeout for the broadcast with this ticket."""

    ticket: int


class QueryClosed(SerfTimer, frozen=True):
    """Deadline for responses to the local query with this Lamport time."""

    ltime: int


class PropagationOver(SerfTimer, frozen=True):
    """Timer for the propagation delay after the local node leaves."""


class PruneDue(SerfTimer, frozen=True):
    """Timer for erasing a member that was still leaving when it was pruned."""

    node: str


ROUTINE_TIMERS: Final = (
    *(ProbeTick, PushPullTick, GossipTick),
    *(ReapTick, ReconnectTick, QueueCheckTick, HeartbeatTick),
)
"""The periodic timers of both layers. They change nothing in a pool that is at rest, so a simulator
may then withhold them, and report them with `TimerSkipped`."""
