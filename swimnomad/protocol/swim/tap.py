"""Picks the packets out of a node's inputs and effects, and decodes them with its keys."""

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Stream
from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.swim.effects import CloseStream, OpenStream, SendDatagram, WriteStream
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    StreamFailed,
    StreamOpened,
    StreamReceived,
)
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.describe import (
    Description,
    Shorten,
    describe,
    describe_bytes,
    undecodable,
)
from swimnomad.protocol.wire.frames import StreamReader

TAPPED = (
    *(SendDatagram, OpenStream, WriteStream, CloseStream),
    *(DatagramReceived, StreamOpened, StreamReceived, StreamFailed),
)
"""The effects and inputs that `Tap.packet_in` must be given."""


class TappedPacket(Value, frozen=True):
    """A packet or a piece of a TCP `stream`, which a node has sent or received."""

    is_sent: bool
    peer: Address
    data: bytes
    stream: Stream | None = None
    transport: Transport = "tcp"


def describe_write(
    swim: SwimNode, data: bytes, shorten: Shorten, *, is_answer: bool
) -> Description:
    """Describe a complete request or answer on a TCP connection."""
    try:
        message = swim.stream_reader(is_answer=is_answer).feed(data)
    except MalformedMessage:
        message = None
    return undecodable(data) if message is None else describe(message, shorten)


class Tap:
    """Follows the connections of one node. It ignores those that were opened before the tap.

    `packets` is the transport of the node's probes and gossip, which dskit sends over TCP.
    """

    def __init__(self, swim: SwimNode, shorten: Shorten = str, packets: Transport = "udp") -> None:
        self._swim, self._shorten, self._packets = swim, shorten, packets
        self._peers: dict[Stream, Address] = {}
        self._readers: dict[Stream, StreamReader] = {}

    def packet_in(self, step: object) -> TappedPacket | None:
        """Return the packet in an input or an effect, if it has one."""
        match step:
            case SendDatagram(to, data):
                return TappedPacket(True, to, data, transport=self._packets)
            case DatagramReceived(data, source):
                return TappedPacket(False, source, data, transport=self._packets)
            case OpenStream(stream, to, data):
                self._peers[stream] = to
                return TappedPacket(True, to, data, stream) if data else None
            case StreamOpened(stream, peer):
                self._peers[stream] = peer
            case WriteStream(stream, data) | StreamReceived(stream, data) if stream in self._peers:
                is_sent = isinstance(step, WriteStream)
                return TappedPacket(is_sent, self._peers[stream], data, stream)
            case CloseStream(stream) | StreamFailed(stream):
                self._peers.pop(stream, None)
                self._readers.pop(stream, None)
            case _:
                pass
        return None

    def messages_in(self, packet: TappedPacket) -> list[Description]:
        """Describe the messages that a packet contains or completes.

        Call this at once for a received piece of a stream. Any other packet can wait.
        """
        swim, stream = self._swim, packet.stream
        if stream is None:
            messages = swim.open_datagram(packet.data)
            described = [describe_bytes(message, self._shorten) for message in messages]
            return described or [undecodable(packet.data)]
        if packet.is_sent:
            return [describe_write(swim, packet.data, self._shorten, is_answer=stream.inbound)]
        if stream not in self._readers:
            self._readers[stream] = swim.stream_reader(is_answer=not stream.inbound)
        try:
            message = self._readers[stream].feed(packet.data)
        except MalformedMessage:
            return [undecodable(packet.data)]
        return [] if message is None else [describe(message, self._shorten)]
