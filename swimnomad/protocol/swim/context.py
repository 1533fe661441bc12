"""The state that the parts of a node share, and the effects that they ask for.

A part does no I/O and reads no clock: it looks at `now`, changes the shared state, and asks for
effects through the methods here. `SwimNode.handle` returns them. That is why a journal of inputs
replays a node, and why a test can compare a list instead of waiting for packets.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from swimnomad.base.names import Address
from swimnomad.protocol.swim.addresses import AllowedNetworks
from swimnomad.protocol.swim.awareness import Awareness
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.delegate import Delegate, NoDelegate
from swimnomad.protocol.swim.effects import CancelTimer, Effect, Emit, Event, SetTimer
from swimnomad.protocol.swim.events import HealthChanged, InputDropped
from swimnomad.protocol.swim.inputs import Timer
from swimnomad.protocol.swim.members import MemberTable, NodeEntry, Rules
from swimnomad.protocol.swim.remarks import NoteRemark, Remark
from swimnomad.protocol.swim.sent_kinds import SentCounts

SEQUENCE_MASK: Final = 0xFFFF_FFFF
REASON_CHARS_MAX: Final = 400
"""A reason may quote what a peer sent; logs must not grow with it."""


NoteSample = Callable[[str, float], None]
"""Called with the name of a metric, as in HashiCorp's agents, and a new value of it."""


class SwimContext:
    """The shared state of one node.

    Attributes:
        now: The node's clock (seconds) while an input is handled.
        own: Our own entry in the table; set by `Start`.
        effects: Asked for so far while an input is handled.
        counters: Name to number, for observers. Those that change with every datagram are
            attributes, see `udp_counters`.
        note_sample: Called with each measurement; None: not measured.
        note_remark: Called with each remark; None: not made.
        sent: Counters of sent messages by kind, see `sent_kinds`; None: not counted.
        state_bytes: Size of the last push/pull message sent.
        timers: Armed timers, in the order of their arming. A dict, because the order of a set
            differs from process to process, and a shutdown cancels them in this order.
        is_stopped: Whether the node was shut down.
        is_compressing: Whether the node has the time to compress, see `gossip`.
        has_application: Whether there is a delegate; if not, a probe saves the time to ask it.
        can_remind: Whether the next claim that is too old draws a reminder. Set for each datagram,
            so that a crowd of such claims draws one and not a flood.
    """

    __slots__ = (
        "_sequence",
        "allowed",
        "awareness",
        "can_remind",
        "config",
        "counters",
        "delegate",
        "effects",
        "has_application",
        "is_compressing",
        "is_stopped",
        "note_remark",
        "note_sample",
        "now",
        "own",
        "protocol",
        "queue",
        "rng",
        "rules",
        "sent",
        "state_bytes",
        "table",
        "timers",
        "udp_datagrams",
        "udp_received",
        "udp_sent",
    )

    own: NodeEntry

    def __init__(self, config: SwimConfig, rng: random.Random, delegate: Delegate) -> None:
        self.config = config
        self.rng = rng
        self.delegate = delegate
        self.has_application = type(delegate) is not NoDelegate
        self.can_remind = False
        self.rules = Rules(
            config.name,
            is_safe=config.compat == "safe",
            dead_node_reclaim_time=config.dead_node_reclaim_time,
        )
        self.table = MemberTable(rng)
        self.queue = TransmitLimitedQueue(config.retransmit_mult, config.broadcasts_max)
        self.awareness = Awareness(config.awareness_max_multiplier)
        self.allowed = AllowedNetworks(config.cidrs_allowed)
        self.protocol = config.versions[2]
        self.effects: list[Effect] = []
        self.counters: dict[str, int] = {}
        self.udp_received = 0
        self.udp_sent = 0
        self.udp_datagrams = 0
        self.note_sample: NoteSample | None = None
        self.note_remark: NoteRemark | None = None
        self.sent: SentCounts | None = None
        self.timers: dict[Timer, bool] = {}
        self.is_stopped = False
        self.is_compressing = config.compression
        self.now = 0.0
        self.state_bytes = 0
        self._sequence = 0

    def emit(self, event: Event) -> None:
        """Announce an event."""
        self.effects.append(Emit(event))

    def set_timer(self, timer: Timer, at: float) -> None:
        """Arm a timer."""
        self.timers[timer] = True
        self.effects.append(SetTimer(timer, at))

    def cancel_timer(self, timer: Timer) -> None:
        """Disarm a timer."""
        if self.timers.pop(timer, False):
            self.effects.append(CancelTimer(timer))

    def count(self, counter: str, by: int = 1) -> None:
        """Add to a counter."""
        self.counters[counter] = self.counters.get(counter, 0) + by

    def udp_counters(self) -> dict[str, int]:
        """Bytes received and sent, and datagrams sent; as with all counters, 0 is left out."""
        found = {
            "udp.received": self.udp_received,
            "udp.sent": self.udp_sent,
            "udp.datagrams": self.udp_datagrams,
        }
        return {name: number for name, number in found.items() if number}

    def sample(self, metric: str, value: float) -> None:
        """Report a measured value."""
        if self.note_sample is not None:
            self.note_sample(metric, value)

    def measure(self, metric: str, since: float) -> None:
        """Report the milliseconds since `since`."""
        if self.note_sample is not None:
            self.note_sample(metric, (self.now - since) * 1000)

    def remark(self, remark: Remark) -> None:
        """Pass a remark to the listener."""
        if self.note_remark is not None:
            self.note_remark(remark)

    def drop(self, source: Address, kind: str, reason: str) -> None:
        """Announce and count that a peer's input was dropped.

        Args:
            source: Where it came from.
            kind: One of a few words, each with a counter of its own.
            reason: What exactly was wrong, for people.
        """
        self.count(f"dropped.{kind}")
        self.emit(InputDropped(source, reason[:REASON_CHARS_MAX], kind))

    def apply_health(self, delta: int) -> None:
        """Move the health score and announce a change."""
        if self.awareness.apply_delta(delta):
            self.emit(HealthChanged(self.awareness.score))

    def next_sequence(self) -> int:
        """A fresh sequence number; the first is 1."""
        self._sequence = (self._sequence + 1) & SEQUENCE_MASK
        return self._sequence

    def port_of(self, port: int) -> int:
        """The port of a member: before protocol 2 messages had none, and a pool shared one."""
        return port if port and self.protocol >= 2 else self.own.port

    def has_others(self) -> bool:
        """Whether any other member is alive or suspect."""
        return self.table.live_count > (1 if self.own.is_live else 0)
