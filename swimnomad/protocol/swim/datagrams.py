"""Sends UDP packets and piggybacks broadcasts on them.

Pings and acks are sent constantly and leave most of a packet empty. Broadcasts fill that space, so
news spreads without extra packets. The primary message goes first because its round trip is being
measured. Membership broadcasts go before application broadcasts, so that a busy application cannot
delay news of a failure.

Source: memberlist v0.5.1, net.go, sendMsg, rawSendMsgPacket; broadcast.go, getBroadcasts.
"""

from functools import lru_cache
from typing import Final

from swimnomad.base.names import Address
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.effects import SendDatagram
from swimnomad.protocol.swim.members import PROTOCOL_CRC, NodeEntry
from swimnomad.protocol.wire.compound import (
    HEADER_BYTES,
    PART_OVERHEAD_BYTES,
    PARTS_MAX,
    make_compound,
)
from swimnomad.protocol.wire.messages import MessageType
from swimnomad.protocol.wire.packets import PacketCodec

USER_PREFIX: Final = bytes((MessageType.USER,))
_USER_OVERHEAD: Final = PART_OVERHEAD_BYTES + len(USER_PREFIX)


@lru_cache(maxsize=4096)
def _user_message(payload: bytes) -> bytes:
    """Return the same object for each retransmission, so that it is copied and hashed once."""
    return USER_PREFIX + payload


class Sender:
    """Packs messages into UDP packets and requests their transmission."""

    __slots__ = ("_codec", "_context", "_plain_codec")

    def __init__(self, context: SwimContext, codec: PacketCodec, plain_codec: PacketCodec) -> None:
        self._context = context
        self._codec = codec
        self._plain_codec = plain_codec

    def send(
        self,
        to: Address,
        message: bytes,
        entry: NodeEntry | None = None,
        parts: list[bytes] | None = None,
    ) -> None:
        """Send a message without piggybacking.

        Args:
            to: The destination address.
            message: The encoded message, which may be a compound.
            entry: The receiver, if known. Older members cannot parse a checksum, so packets to
                an unknown receiver omit it.
            parts: The component messages. Required for a compound.
        """
        context = self._context
        codec = self._codec if context.is_compressing else self._plain_codec
        if parts and not context.compresses_user_data and parts[-1].startswith(USER_PREFIX):
            codec = self._plain_codec
        data = codec.pack(message, entry is not None and entry.protocol_max >= PROTOCOL_CRC, parts)
        context.udp_sent += len(data)
        context.udp_datagrams += 1
        if context.sent is not None:
            context.sent.add_datagram(message, len(data), parts)
        context.effects.append(SendDatagram(to, data))

    def send_piggybacked(self, to: Address, message: bytes) -> None:
        """Send a message, filling the rest of the packet with piggybacked broadcasts."""
        context = self._context
        if context.queue.count or context.pending:
            budget = context.config.packet_bytes_max - HEADER_BYTES - self._codec.overhead
            self.send_parts(to, [message, *self.fetch(budget - len(message))], None)
        else:
            self.send(to, message)

    def gossip(self, entries: list[NodeEntry]) -> None:
        """Send each member a packet of queued broadcasts, until none are left."""
        budget = self._context.config.packet_bytes_max - HEADER_BYTES - self._codec.overhead
        for entry in entries:
            parts = self.fetch(budget)
            if not parts:
                return
            self.send_parts(entry.address, parts, entry)

    def has_news(self) -> bool:
        """Return whether any broadcast is queued."""
        return bool(self._context.queue.count or self._context.pending)

    def fetch(self, budget: int) -> list[bytes]:
        """Return the broadcasts that fit in `budget` bytes, membership messages first."""
        context = self._context
        parts: list[bytes] = []
        if context.queue.count:
            parts = context.queue.fetch(PART_OVERHEAD_BYTES, budget, len(context.table.order))
        if not context.pending:
            return parts
        left = budget - sum(map(len, parts)) - PART_OVERHEAD_BYTES * len(parts) if parts else budget
        if left > _USER_OVERHEAD:
            payloads = context.delegate.broadcasts(_USER_OVERHEAD, left, context.now)
            parts += map(_user_message, payloads)
        return parts

    def send_parts(self, to: Address, parts: list[bytes], entry: NodeEntry | None) -> None:
        """Send the messages as a compound, without adding broadcasts."""
        while len(parts) > PARTS_MAX:  # only if the application has many tiny messages
            self.send_parts(to, parts[:PARTS_MAX], entry)
            parts = parts[PARTS_MAX:]
        self.send(to, parts[0] if len(parts) == 1 else make_compound(parts), entry, parts)
