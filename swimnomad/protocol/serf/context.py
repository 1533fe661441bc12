"""State shared by the components of a Serf node: settings, clocks, members, queues and effects.

Components do no I/O. They update this state and request effects, which `SerfNode.handle` returns.
"""

import random
from collections import deque

from swimnomad.base.names import Operation
from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.coordinates import Coordinates
from swimnomad.protocol.serf.events import Lifecycle, MemberReaped
from swimnomad.protocol.serf.lamport import Clocks
from swimnomad.protocol.serf.membership import SerfMembership
from swimnomad.protocol.serf.queues import BroadcastQueues
from swimnomad.protocol.serf.timers import SerfTimer
from swimnomad.protocol.swim.context import NoteSample
from swimnomad.protocol.swim.effects import Effect, Emit, Event
from swimnomad.protocol.swim.inputs import SwimInput

COUNTERS_MAX = 512
"""Maximum number of counters per node. Additional event and query names are not counted."""
COUNTED_NAME_MAX = 128


class SerfContext:
    """The shared state of one node.

    Attributes:
        name: The node's own name.
        coordinates: The network coordinates of this node and its peers, or None if disabled.
        lifecycle: Whether the node is alive, leaving, left or shut down.
        orders: Inputs queued for the gossip layer. It is not reentrant, so they are delivered
            after it returns from the current input.
        effects: Effects requested so far for the current input.
        counters: Counters by name.
        note_sample: Optional callback for metric samples.
    """

    __slots__ = (
        "_armed",
        "_own_operations",
        "clocks",
        "config",
        "coordinates",
        "counters",
        "effects",
        "lifecycle",
        "membership",
        "name",
        "note_sample",
        "orders",
        "queues",
        "table",
    )

    def __init__(self, config: SerfConfig, rng: random.Random) -> None:
        self.config = config
        self.name = config.swim.name
        self.clocks = Clocks()
        self.membership = SerfMembership(config, self.clocks.member)
        self.table = self.membership.table
        self.queues = BroadcastQueues(config)
        self.coordinates = Coordinates(self.name, rng) if config.coordinates else None
        self.lifecycle = Lifecycle.ALIVE
        self.orders: deque[SwimInput] = deque()
        self.effects: list[Effect] = []
        self.counters: dict[str, int] = {}
        self.note_sample: NoteSample | None = None
        self._armed: dict[SerfTimer, None] = {}
        self._own_operations = 0

    @property
    def is_alive(self) -> bool:
        """Whether the node is running and has not started to leave."""
        return self.lifecycle is Lifecycle.ALIVE

    def own_operation(self) -> Operation:
        """Return an ID for an internal operation. It is negative to avoid callers' IDs."""
        self._own_operations -= 1
        return self._own_operations

    def count(self, counter: str) -> None:
        self.counters[counter] = self.counters.get(counter, 0) + 1

    def count_named(self, counter: str, name: str) -> None:
        """Increment a counter and its per-name counter.

        Peers choose event and query names, so the number of counters is capped.
        """
        self.count(counter)
        own = f"{counter}.{name}"
        if own in self.counters or (
            len(self.counters) < COUNTERS_MAX and len(name) <= COUNTED_NAME_MAX
        ):
            self.count(own)

    def emit(self, event: Event | None) -> None:
        """Emit the event unless it is None."""
        if event is not None:
            self.effects.append(Emit(event))
            if type(event) is MemberReaped and self.coordinates is not None:
                self.coordinates.forget(event.member.name)

    def set_timer(self, timer: SerfTimer, at: float) -> None:
        """Set or reset a timer."""
        self._armed[timer] = None
        self.effects.append(SetTimer(timer, at))

    def set_tick(self, timer: SerfTimer, interval: float, now: float) -> None:
        """Set a timer to fire after `interval` seconds, unless the interval is 0."""
        if interval > 0:
            self.set_timer(timer, now + interval)

    def cancel_timer(self, timer: SerfTimer) -> None:
        """Cancel the timer if it is set."""
        if timer in self._armed:
            del self._armed[timer]
            self.effects.append(CancelTimer(timer))

    def on_timer_fired(self, timer: SerfTimer) -> None:
        """Record that a timer has fired and is no longer set."""
        self._armed.pop(timer, None)

    def cancel_all_timers(self) -> None:
        self.effects += [CancelTimer(timer) for timer in self._armed]
        self._armed.clear()
