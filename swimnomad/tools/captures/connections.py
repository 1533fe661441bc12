"""Joins the TCP segments of one direction of a connection, and decodes their message.

memberlist sends one request and at most one answer on each connection. dskit's transport starts a
connection with a byte that announces either such a request or a packet.
"""

import heapq
from contextlib import suppress
from typing import Final

from swimnomad.base.names import Address
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import dskit
from swimnomad.protocol.wire.frames import StreamReader
from swimnomad.protocol.wire.messages import Ping, PushPull, StreamMessage
from swimnomad.tools.captures.decoding import (
    MALFORMED,
    NO_START,
    SNAP_LENGTH,
    TLS,
    UNFINISHED,
    Decoded,
    Decoder,
)
from swimnomad.tools.captures.segments import SEQUENCES, Segment

_TLS_HANDSHAKE: Final = b"\x16"


class Direction:
    """The bytes that one end of a connection sends.

    Attributes:
        start: The sequence number of the first byte.
        has_syn: Whether `start` is known from a SYN. Otherwise it is that of the first segment.
        size: The number of bytes that were captured until the message ended.
        is_over: Whether the message was decoded or given up. Later bytes are ignored.
        label: The label of the connection's request, which also authenticates the answer.
        sender: The gossip address of the sender, if it is a packet of dskit.
    """

    def __init__(self, decoder: Decoder, start: int, *, has_syn: bool, is_answer: bool) -> None:
        self.start, self.has_syn, self.is_answer = start, has_syn, is_answer
        self.size, self.is_over = 0, False
        self.label = b""
        self.sender: Address | None = None
        self._decoder = decoder
        self._position = 0
        self._early: list[tuple[int, bytes]] = []
        """A heap of the segments that wait for an earlier one, with their positions."""
        self._reader: StreamReader | None = None
        self._packet: bytearray | None = None

    def add(self, sequence: int, segment: Segment) -> Decoded | None:
        """Add a segment with data, and return the result if it ends the message."""
        position = (sequence - self.start) % SEQUENCES
        if self.is_over or position >= SEQUENCES // 2:  # The latter is a keep-alive probe.
            return None
        self.size += max(min(segment.size, position + segment.size - self._position), 0)
        if len(segment.data) < segment.size:
            return self._end(Decoded(reason=SNAP_LENGTH))
        heapq.heappush(self._early, (position, segment.data))
        while self._early and self._early[0][0] <= self._position:
            position, data = heapq.heappop(self._early)
            if data := data[self._position - position :]:
                self._position += len(data)
                if (decoded := self._feed(data)) is not None:
                    return self._end(decoded)
        return None

    def close(self, *, is_final: bool) -> Decoded | None:
        """Return the result, if one is left. After a FIN, a lost segment can still follow."""
        if self.is_over or not self.size:
            return None
        if self._packet is not None and (parts := dskit.split_packet(bytes(self._packet))):
            self.sender, packet = parts
            return self._end(self._decoder.decode_packet(packet)._replace(is_gossip=True))
        return self._end(Decoded(reason=UNFINISHED)) if is_final else None

    def _feed(self, data: bytes) -> Decoded | None:
        if self._reader is None and self._packet is None:
            if data.startswith(_TLS_HANDSHAKE):
                return Decoded(reason=TLS)
            if self.is_answer or not data.startswith(dskit.PACKET):
                self._reader = self._decoder.stream_reader(self.label, is_answer=self.is_answer)
                data = data if self.is_answer else data.removeprefix(dskit.STREAM)
            else:
                self._packet = bytearray()
        if self._packet is not None:
            self._packet += data
            return None
        assert self._reader is not None
        try:
            message = self._reader.feed(data)
        except MalformedMessage as error:
            return self._decoder.failure(str(error), is_for_key=error.category == "wrong-key")
        self.label = self._reader.label
        return None if message is None else Decoded([message], _proves_gossip(message))

    def _end(self, decoded: Decoded) -> Decoded:
        if self._reader is not None:
            with suppress(MalformedMessage):
                self._reader.finish()
        self.is_over, self._early, self._reader, self._packet = True, [], None, None
        # Bytes from the middle of a connection can look like the start of anything.
        is_doubtful = decoded.reason in (None, MALFORMED, UNFINISHED, TLS)
        if is_doubtful and not (self.has_syn or decoded.is_gossip):
            return Decoded(reason=NO_START)
        return decoded


def _proves_gossip(message: StreamMessage) -> bool:
    """Return whether a message names a member. Consul's RPC, for one, reads as an empty ping."""
    if isinstance(message, PushPull):
        return bool(message.nodes)
    return isinstance(message, Ping) and bool(message.node)
