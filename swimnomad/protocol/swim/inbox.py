"""Unpacks UDP packets, skips their stale messages, and passes the others to their handlers.

Packets are handled in arrival order, without memberlist's two handoff queues. The messages within a
packet are handled in memberlist's order; see `docs/explanation/safe-rules.md`.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from swimnomad.base.names import Address
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.effects import Emit
from swimnomad.protocol.swim.events import UserMessageReceived
from swimnomad.protocol.wire.codec import decode_untrusted, known_claims
from swimnomad.protocol.wire.messages import (
    Alive,
    Dead,
    NodeState,
    PacketMessage,
    Suspect,
    UserMessage,
)
from swimnomad.protocol.wire.packets import PacketCodec

_ALIVE: Final = NodeState.ALIVE
_SUSPECT: Final = NodeState.SUSPECT
_LOW_PRIORITY: Final = frozenset((Suspect, Dead, UserMessage))
_find_claim: Final = known_claims.get


class Inbox:
    """The receiver of a node's UDP packets. `handlers` has a function for each class of message."""

    __slots__ = (
        "_context",
        "_duplicates",
        "_on_message",
        "_packets",
        "_skips_stale_alive",
        "reorders_messages",
    )

    def __init__(
        self,
        context: SwimContext,
        packets: PacketCodec,
        handlers: Mapping[type[PacketMessage], Callable[[Any, Address], None]],
    ) -> None:
        self._context, self._packets, self._on_message = context, packets, handlers
        self._duplicates = context.delegate.duplicates
        self.reorders_messages = True
        """Whether a packet's messages are handled in memberlist's order, not in the sender's."""
        # Otherwise even a duplicate may be reported as dropped, or as a name conflict.
        self._skips_stale_alive = (
            not context.allowed.is_restricted and context.config.versions[2] >= 2
        )

    def on_datagram(self, data: bytes, source: Address) -> None:
        """Handle the messages in a UDP packet, and report the parts that cannot be read."""
        context = self._context
        try:
            packet = self._packets.unpack_untrusted(data)
        except MalformedMessage as error:
            context.drop(source, "datagram", str(error), error.category)
            return
        if context.policy is not None:
            context.policy.on_messages(packet.messages, source)
        context.can_remind = True
        if self.reorders_messages:
            self._on_messages(packet.messages, source)
        else:
            for raw in packet.messages:
                self._on_messages((raw,), source)
        context.can_remind = False
        for problem in packet.problems:
            context.drop(source, "message", problem)

    def _on_messages(self, messages: tuple[bytes, ...], source: Address) -> None:
        """Handle the probes in a packet, then its alive messages, then the others.

        The last two groups are each handled in reverse order. A sender puts Serf's messages last,
        so a leave intent takes effect before the dead message in the same packet, and the leave is
        not reported as a failure.

        Source: memberlist v0.7.0, net.go, handleCommand, getNextMessage.
        """
        context = self._context
        find = context.table.get
        alives: list[Alive] = []
        others: list[PacketMessage] = []
        for raw in messages:
            message = _find_claim(raw)
            # Fast path: most messages in a storm are duplicates, which `members.judge` finds stale.
            if type(message) is Alive:
                entry = find(message.node)
                if not (
                    entry is not None
                    and message.incarnation <= entry.incarnation
                    and entry.state is _ALIVE
                    and message.ip == entry.ip
                    and message.port == entry.port
                    and entry is not context.own
                    and self._skips_stale_alive
                ):
                    alives.append(message)
            elif message is not None:
                others.append(message)
            else:
                try:
                    message = decode_untrusted(raw)
                except MalformedMessage as error:  # The rest of the packet is still processed.
                    context.drop(source, "message", str(error), error.category)
                    continue
                if type(message) is Alive:
                    alives.append(message)
                elif type(message) in _LOW_PRIORITY:
                    others.append(message)
                else:
                    self._on_message[type(message)](message, source)
        while alives:
            self._on_message[Alive](alives.pop(), source)
        while others:
            message = others.pop()
            if type(message) is UserMessage:
                if message.payload in self._duplicates:
                    continue
                if message.payload:
                    context.effects.append(
                        Emit(UserMessageReceived(message.payload, source, False))
                    )
                    continue
            elif type(message) is Suspect or type(message) is Dead:
                entry = find(message.node)
                if (
                    entry is None
                    or entry.state > _SUSPECT
                    or message.incarnation < entry.incarnation
                ):
                    continue
                known = entry.suspicion if type(message) is Suspect else None
                if known and (known.is_settled or message.accuser in known.counted):
                    continue
            self._on_message[type(message)](message, source)
