"""The state that the parts of a Serf node share: settings, clocks, members, queues, effects.

A part does no I/O: it changes this state and asks for effects through the methods here.
`SerfNode.handle` returns them.
"""

from __future__ import annotations

import random
from collections import deque

from swimnomad.base.names import Operation
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.coordinates import Coordinates
from swimnomad.protocol.serf.events import MemberReaped
from swimnomad.protocol.serf.lamport import Clocks
from swimnomad.protocol.serf.lifecycle import Lifecycle
from swimnomad.protocol.serf.membership import SerfMembership
from swimnomad.protocol.serf.queues import BroadcastQueues
from swimnomad.protocol.serf.timers import SerfTimer
from swimnomad.protocol.swim.context import NoteSample
from swimnomad.protocol.swim.effects import CancelTimer, Effect, Emit, Event, SetTimer
from swimnomad.protocol.swim.inputs import SwimInput

COUNTERS_MAX = 512
"""Counters a node keeps; names of events and queries beyond that have none of their own."""
COUNTED_NAME_MAX = 128


class SerfContext:
    """The shared state of one node.

    Attributes:
        name: The node's own name.
        coordinates: Its network coordinate and those of others; None if it keeps none.
        lifecycle: Whether the node is alive, leaving, left or shut down.
        orders: Inputs for the gossip layer, given to it once it has returned from its present one.
            It must not be called again while it handles one.
        effects: Asked for so far while an input is handled.
        counters: Name to number, for observers.
        note_sample: Called with each measurement; None: not measured.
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
        """Whether the node neither leaves nor has left."""
        return self.lifecycle is Lifecycle.ALIVE

    def own_operation(self) -> Operation:
        """A number for an order of our own; below 0, so that no caller's can be the same."""
        self._own_operations -= 1
        return self._own_operations

    def count(self, counter: str) -> None:
        """Add one to a counter."""
        self.counters[counter] = self.counters.get(counter, 0) + 1

    def count_named(self, counter: str, name: str) -> None:
        """Add one to a counter and to that of `name`.

        Peers choose the names of events and queries, so the number of counters has a limit.
        """
        self.count(counter)
        own = f"{counter}.{name}"
        if own in self.counters or (
            len(self.counters) < COUNTERS_MAX and len(name) <= COUNTED_NAME_MAX
        ):
            self.count(own)

    def emit(self, event: Event | None) -> None:
        """Announce an event, if there is one."""
        if event is not None:
            self.effects.append(Emit(event))
            if type(event) is MemberReaped and self.coordinates is not None:
                self.coordinates.forget(event.member.name)

    def set_timer(self, timer: SerfTimer, at: float) -> None:
        """Arm a timer, or arm it anew."""
        self._armed[timer] = None
        self.effects.append(SetTimer(timer, at))

    def set_tick(self, timer: SerfTimer, interval: float, now: float) -> None:
        """Arm a timer after an interval; an interval of 0 means never."""
        if interval > 0:
            self.set_timer(timer, now + interval)

    def cancel_timer(self, timer: SerfTimer) -> None:
        """Disarm a timer that may be armed."""
        if timer in self._armed:
            del self._armed[timer]
            self.effects.append(CancelTimer(timer))

    def on_timer_fired(self, timer: SerfTimer) -> None:
        """Note that a timer is not armed any more."""
        self._armed.pop(timer, None)

    def cancel_all_timers(self) -> None:
        """Disarm everything: the node stops."""
        self.effects += [CancelTimer(timer) for timer in self._armed]
        self._armed.clear()
