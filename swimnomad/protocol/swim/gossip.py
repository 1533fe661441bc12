"""The gossip tick, which sends queued broadcasts to a few random members.

Probes also carry broadcasts, but reach only one member per second. The gossip tick spreads news
several times faster and costs nothing while the queue is empty.

A late tick is a sign of CPU starvation. Peers then suspect the node, which gives it more messages
to handle, and it falls further behind. Compression is the most expensive part of sending, and every
peer accepts uncompressed messages, so a late node stops compressing until it has caught up.
memberlist has no such rule.

Source: memberlist v0.5.1, state.go, gossip.
"""

from typing import Final

from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.datagrams import Sender
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.ticker import Ticker
from swimnomad.protocol.swim.timers import GossipTick
from swimnomad.protocol.wire.messages import NodeState

LATE_FRACTION = 0.5
"""Delay at which a tick counts as late, as a fraction of the gossip interval."""
_SUSPECT: Final = NodeState.SUSPECT


class Gossiper:
    """Sends broadcasts from the queue at each tick."""

    __slots__ = ("_context", "_may_rest", "_sender", "_ticker", "is_resting")

    _ticker: Ticker

    def __init__(self, context: SwimContext, sender: Sender) -> None:
        self._context = context
        self._sender = sender
        self._may_rest = False
        self.is_resting = False
        """Whether gossip ticks are suspended because there is nothing to send."""

    def start(self) -> None:
        """Start ticking, at a random phase so that nodes do not gossip in lockstep."""
        context = self._context
        interval = context.config.gossip_interval
        if interval > 0 and context.config.gossip_nodes > 0:
            self._ticker = Ticker(context.now + context.rng.random() * interval, interval)
            context.set_timer(GossipTick(), self._ticker.due)

    def on_tick(self) -> None:
        """Gossip to a few random members, with a separate fetch from the queue for each."""
        context = self._context
        is_late = self._check_lateness(context.now - self._ticker.due)
        due = self._ticker.advance(context.now)
        has_news = self._sender.has_news()
        # After a late tick the next one has to show whether we have caught up.
        if self._may_rest and not has_news and not is_late:
            self.is_resting = True
            return
        context.set_timer(GossipTick(), due)
        if not has_news:
            return  # Consume no randomness, so skipping idle ticks cannot change the run.
        count = context.config.gossip_nodes
        self._sender.gossip(context.select("gossip_targets", count, self.gets_gossip))

    def let_rest(self, allowed: bool) -> None:
        """Set whether idle ticks are skipped."""
        self._may_rest = allowed
        if self.is_resting and not allowed:
            self.wake()

    def skip(self) -> None:
        """Move a suspended tick to the present, which `wake` would do one interval at a time."""
        if self.is_resting and self._ticker.due <= self._context.now:
            self._ticker.advance(self._context.now)

    def skip_busy_ticks(self) -> None:
        """Schedule the next tick, as if those that were due had sent their messages."""
        self._context.set_timer(GossipTick(), self._ticker.advance(self._context.now))

    def stop(self) -> None:
        """Prevent a suspended tick from being rearmed."""
        self.is_resting = False

    def keep_up(self) -> None:
        """Move a suspended tick forward, so that `wake` is quick even after months of rest."""
        if self.is_resting:
            self._ticker.catch_up(self._context.now)

    def wake(self) -> None:
        """Rearm the gossip tick. Call only while ticks are suspended."""
        self.is_resting = False
        self._context.set_timer(GossipTick(), self._ticker.catch_up(self._context.now))

    def _check_lateness(self, lateness: float) -> bool:
        config = self._context.config
        is_late = lateness > LATE_FRACTION * config.gossip_interval
        self._context.is_compressing = config.compression and (
            config.compress_when_late or not is_late
        )
        return is_late

    def gets_gossip(self, entry: NodeEntry) -> bool:
        """Return whether a member is a possible target of a tick."""
        if entry.state <= _SUSPECT:
            return entry is not self._context.own
        if entry is self._context.own or entry.state is NodeState.LEFT:
            return False
        # A member declared dead by mistake can refute only if it hears of it.
        keep = self._context.config.gossip_to_the_dead_time
        return self._context.now - entry.state_change <= keep
