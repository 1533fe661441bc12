"""State shared by the components of a node, and the effects they request.

Components do no I/O and never read a clock. They read `now`, update the shared state and request
effects, which `SwimNode.handle` returns. This is why a journal of inputs can replay a node, and
why a test can compare lists instead of waiting for packets.
"""

import random
from collections.abc import Callable
from typing import Final

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.errors import DropReason
from swimnomad.protocol.swim.addresses import AllowedNetworks
from swimnomad.protocol.swim.awareness import Awareness
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.delegate import Delegate, NoDelegate
from swimnomad.protocol.swim.effects import Effect, Emit, Event
from swimnomad.protocol.swim.events import HealthChanged, InputDropped
from swimnomad.protocol.swim.inputs import Timer
from swimnomad.protocol.swim.members import MemberTable, NodeEntry, Rules
from swimnomad.protocol.swim.remarks import NoteRemark, Remark
from swimnomad.protocol.swim.selection import Accept, Decisions, Purpose, select_random
from swimnomad.protocol.swim.sent_kinds import SentCounts

SEQUENCE_MASK: Final = 0xFFFF_FFFF
REASON_CHARS_MAX: Final = 400
"""Maximum length of a drop reason, which may quote peer input and ends up in logs."""


NoteSample = Callable[[str, float], None]
"""Callback that receives a metric name (as in HashiCorp's agents) and a sample."""


class SwimContext:
    """The shared state of one node.

    Attributes:
        now: The node's clock in seconds while an input is being handled.
        own: The local node's table entry. Set by `Start`.
        effects: Effects requested so far for the current input.
        counters: Counters by name. Per-packet counters are attributes; see `udp_counters`.
        policy: The user's decisions; None if the node makes all of them as memberlist does.
        note_sample: Optional callback for metric samples.
        note_remark: Optional callback for diagnostics.
        sent: Optional counters of sent messages by kind; see `sent_kinds`.
        state_bytes: Size of the last push/pull message sent.
        timers: Armed timers. A dict rather than a set, because shutdown cancels them in
            iteration order and that order must be deterministic.
        is_stopped: Whether the node has been shut down.
        is_compressing: Whether outgoing messages are currently compressed; see `gossip`.
        compresses_user_data: False if the application's data only stands for data of that size.
        pending: See `Delegate.pending`.
        has_application: Whether there is a delegate. If not, probes skip calling it.
        can_remind: Whether the next stale claim triggers a reminder. Reset for each packet, so
            that a packet full of stale claims triggers only one.
    """

    __slots__ = (
        "allowed",
        "awareness",
        "can_remind",
        "compresses_user_data",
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
        "pending",
        "policy",
        "protocol",
        "queue",
        "rng",
        "rules",
        "sent",
        "sequence",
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
        self.pending = delegate.pending
        self.has_application = type(delegate) is not NoDelegate
        self.can_remind = False
        self.rules = Rules(
            config.name,
            is_safe=config.compat == "safe",
            dead_node_reclaim_time=config.dead_node_reclaim_time,
        )
        self.table = MemberTable(rng)
        self.policy: Decisions | None = None
        self.queue = TransmitLimitedQueue(config.retransmit_mult, config.membership_broadcasts_max)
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
        self.compresses_user_data = True
        self.now = 0.0
        self.state_bytes = 0
        self.sequence = 0

    def emit(self, event: Event) -> None:
        self.effects.append(Emit(event))

    def set_timer(self, timer: Timer, at: float) -> None:
        self.timers[timer] = True
        self.effects.append(SetTimer(timer, at))

    def cancel_timer(self, timer: Timer) -> None:
        if self.timers.pop(timer, False):
            self.effects.append(CancelTimer(timer))

    def count(self, counter: str, by: int = 1) -> None:
        self.counters[counter] = self.counters.get(counter, 0) + by

    def udp_counters(self) -> dict[str, int]:
        """Return the non-zero UDP counters: bytes received, bytes sent and packets sent."""
        found = {
            "udp.received": self.udp_received,
            "udp.sent": self.udp_sent,
            "udp.datagrams": self.udp_datagrams,
        }
        return {name: number for name, number in found.items() if number}

    def sample(self, metric: str, value: float) -> None:
        """Record a metric sample."""
        if self.note_sample is not None:
            self.note_sample(metric, value)

    def measure(self, metric: str, since: float) -> None:
        """Record the milliseconds elapsed since `since` as a metric sample."""
        if self.note_sample is not None:
            self.note_sample(metric, (self.now - since) * 1000)

    def remark(self, remark: Remark) -> None:
        """Pass a diagnostic to the listener, if there is one."""
        if self.note_remark is not None:
            self.note_remark(remark)

    def drop(
        self, source: Address, kind: str, reason: str, category: DropReason = "invalid"
    ) -> None:
        """Count a dropped peer input and emit `InputDropped`.

        Args:
            source: The sender's address.
            kind: The name of the counter.
            reason: A human-readable description of the problem.
            category: The reason under which a result counts the message.
        """
        self.count(f"dropped.{kind}")
        self.emit(InputDropped(source, reason[:REASON_CHARS_MAX], kind, category))

    def apply_health(self, delta: int) -> None:
        """Adjust the health score and emit `HealthChanged` if it changed."""
        if self.awareness.apply_delta(delta):
            self.emit(HealthChanged(self.awareness.score))

    def next_sequence(self) -> int:
        """Return the next sequence number, starting at 1."""
        self.sequence = (self.sequence + 1) & SEQUENCE_MASK
        return self.sequence

    def port_of(self, port: int) -> int:
        """Return a member's effective port. Before protocol 2, all members shared one port."""
        return port if port and self.protocol >= 2 else self.own.port

    def select(self, purpose: Purpose, count: int, accept: Accept) -> list[NodeEntry]:
        """Return up to `count` random members that `accept` allows, or those of the policy."""
        if self.policy is None:
            return select_random(self.table, count, accept, self.rng)
        return self.policy.select(purpose, count, accept)

    def has_others(self) -> bool:
        """Return whether any other member is alive or suspect."""
        return self.table.live_count > (1 if self.own.is_live else 0)
