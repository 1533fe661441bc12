"""Encodes and decodes gossip messages in their packet form: a type byte followed by the body.

`packets` adds the layers around them: compound, compression, checksum, encryption, label.

Source: memberlist v0.5.1, net.go.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.dialect import BOOL, BYTES, I64, TEXT, U16, U32, Field, Schema, pack
from swimnomad.protocol.wire.messages import (
    Ack,
    Alive,
    Dead,
    ErrorReply,
    IndirectPing,
    MessageType,
    Nack,
    NodeRecord,
    PacketMessage,
    Ping,
    Suspect,
    UserMessage,
)

_SOURCE: Final = (
    Field("SourceAddr", "source_ip", BYTES, omit_empty=True),
    Field("SourcePort", "source_port", U16, omit_empty=True),
    Field("SourceNode", "source_node", TEXT, omit_empty=True),
)

PING: Final = Schema(
    Ping,
    "SeqNo Node SourceAddr SourcePort SourceNode",
    Field("SeqNo", "sequence", U32),
    Field("Node", "node", TEXT),
    *_SOURCE,
)
INDIRECT_PING: Final = Schema(
    IndirectPing,
    "SeqNo Target Port Node Nack SourceAddr SourcePort SourceNode",
    Field("SeqNo", "sequence", U32),
    Field("Node", "node", TEXT),
    Field("Target", "target_ip", BYTES),
    Field("Port", "target_port", U16),
    Field("Nack", "wants_nack", BOOL),
    *_SOURCE,
)
ACK: Final = Schema(
    Ack,
    "SeqNo Payload",
    Field("SeqNo", "sequence", U32),
    Field("Payload", "payload", BYTES),
)
NACK: Final = Schema(Nack, "SeqNo", Field("SeqNo", "sequence", U32))
SUSPECT: Final = Schema(
    Suspect,
    "Incarnation Node From",
    Field("Node", "node", TEXT),
    Field("Incarnation", "incarnation", U32),
    Field("From", "accuser", TEXT),
)
DEAD: Final = Schema(
    Dead,
    "Incarnation Node From",
    Field("Node", "node", TEXT),
    Field("Incarnation", "incarnation", U32),
    Field("From", "accuser", TEXT),
)
ALIVE: Final = Schema(
    Alive,
    "Incarnation Node Addr Port Meta Vsn",
    Field("Node", "node", TEXT),
    Field("Incarnation", "incarnation", U32),
    Field("Addr", "ip", BYTES),
    Field("Port", "port", U16),
    Field("Meta", "meta", BYTES),
    Field("Vsn", "versions", BYTES),
)
NODE_RECORD: Final = Schema(
    NodeRecord,
    "Name Addr Port Meta Incarnation State Vsn",
    Field("Name", "name", TEXT),
    Field("Incarnation", "incarnation", U32),
    Field("Addr", "ip", BYTES),
    Field("Port", "port", U16),
    Field("Meta", "meta", BYTES),
    Field("Vsn", "versions", BYTES),
    Field("State", "state", I64),
)
ERROR_REPLY: Final = Schema(ErrorReply, "Error", Field("Error", "text", TEXT))

_SCHEMAS: Final[dict[MessageType, Schema[Any]]] = {
    MessageType.PING: PING,
    MessageType.INDIRECT_PING: INDIRECT_PING,
    MessageType.ACK: ACK,
    MessageType.SUSPECT: SUSPECT,
    MessageType.ALIVE: ALIVE,
    MessageType.DEAD: DEAD,
    MessageType.NACK: NACK,
}
_CLASSES: Final[dict[type, MessageType]] = {
    Ping: MessageType.PING,
    IndirectPing: MessageType.INDIRECT_PING,
    Ack: MessageType.ACK,
    Suspect: MessageType.SUSPECT,
    Alive: MessageType.ALIVE,
    Dead: MessageType.DEAD,
    Nack: MessageType.NACK,
}
_ENCODERS: Final[dict[type, tuple[bytes, Callable[[Any], bytes]]]] = {
    message: (bytes((number,)), _SCHEMAS[number].encode) for message, number in _CLASSES.items()
}

NUMBER_KEY: Final = pack("SeqNo")
"""The encoded map key of the sequence number."""
ACK_START: Final = b"\x02" + ACK.encode(Ack(0))[:-1]
"""The encoding of an ack without a payload, up to its trailing sequence number."""
_ACK_HEAD: Final = ACK_START.removesuffix(pack(None) + NUMBER_KEY)
_DECODERS: Final[dict[int, Callable[[bytes], Any]]] = {
    int(number): schema.decode_untrusted for number, schema in _SCHEMAS.items()
}

_REPEATED: Final = frozenset(
    map(int, (MessageType.SUSPECT, MessageType.ALIVE, MessageType.DEAD, MessageType.USER))
)
_REPEATED_PROBES: Final = (ACK_START, bytes((MessageType.INDIRECT_PING,)))
"""The prefixes of the probe messages that several nodes receive with the same bytes."""
_REPEATED_BYTES_MAX: Final = 1024
_PROBES_KNOWN_MAX: Final = 1024

known_claims: Final[dict[bytes, PacketMessage]] = {}
"""Cache of decoded gossip messages, which often repeat. Other modules must not modify it."""
known_probes: Final[dict[bytes, PacketMessage]] = {}
"""Cache of decoded pings and acks. In a simulation, the receiver of a ping is in the same process,
and all nodes use the same sequence numbers."""


def encode(message: PacketMessage) -> bytes:
    """Encode a message in its packet form, starting with the type byte."""
    if type(message) is Ping:
        return encode_ping(message)
    if type(message) is UserMessage:
        return b"\x08" + message.payload
    is_claim = type(message) in _CLAIMS
    if is_claim and (known := _written_claims.get(message)):
        return known
    prefix, encode_body = _ENCODERS[type(message)]
    data = prefix + encode_body(message)
    if is_claim and len(data) <= _REPEATED_BYTES_MAX:
        if len(_written_claims) >= MEMBERS_CACHED:
            _written_claims.clear()
        _written_claims[message] = data
    return data


_CLAIMS: Final = (Alive, Suspect, Dead)
_written_claims: Final[dict[PacketMessage, bytes]] = {}
"""Cache of encoded claims, so that the queues of simulated nodes share the same bytes."""


# Pings and acks make up almost all traffic in a quiet pool. Only their sequence numbers change, so
# they are assembled from pre-encoded parts.


def encode_ping(ping: Ping) -> bytes:
    """Encode a ping. Equivalent to `encode`, but faster."""
    if not (ping.source_ip and ping.source_port and ping.source_node):
        return b"\x00" + PING.encode(ping)
    tail = ping_tail(ping.source_ip, ping.source_port, ping.source_node)
    data = ping_head(ping.node) + pack(ping.sequence) + tail
    if len(known_probes) >= _PROBES_KNOWN_MAX:
        known_probes.clear()
    known_probes[data] = ping
    return data


@lru_cache(maxsize=MEMBERS_CACHED)
def ping_head(node: str) -> bytes:
    """Return the bytes that precede the sequence number in a ping to this node."""
    ping = PING.encode(Ping(0, node, b"ip", 1, "source"))
    return b"\x00" + ping[: ping.rindex(NUMBER_KEY) + len(NUMBER_KEY)]


@lru_cache(maxsize=MEMBERS_CACHED)
def ping_tail(ip: bytes, port: int, node: str) -> bytes:
    """Return the bytes that follow the sequence number in a ping from this node."""
    return PING.encode(Ping(0, "", ip, port, node)).partition(NUMBER_KEY + b"\x00")[2]


def encode_ack(sequence: int, payload: bytes = b"") -> bytes:
    """Encode an ack. An empty payload is sent as nil."""
    if payload:
        return b"".join((_ACK_HEAD, pack(payload), NUMBER_KEY, pack(sequence)))
    return ACK_START + pack(sequence)


def decode_untrusted(data: bytes) -> PacketMessage:
    """Decode one of the messages returned by `PacketCodec.unpack_untrusted`.

    Raises:
        MalformedMessage: If the type is not valid in a packet or the body cannot be decoded.
    """
    if not data:
        raise MalformedMessage("empty message")
    is_claim = data[0] in _REPEATED
    known = known_claims if is_claim else known_probes
    if (message := known.get(data)) is not None:
        return message
    message = _decode(data)
    if (is_claim or data.startswith(_REPEATED_PROBES)) and len(data) <= _REPEATED_BYTES_MAX:
        if len(known) >= (MEMBERS_CACHED if is_claim else _PROBES_KNOWN_MAX):
            known.clear()
        known[data] = message
    return message


def _decode(data: bytes) -> PacketMessage:
    if data[0] == MessageType.USER:
        return UserMessage(data[1:])
    decode_body = _DECODERS.get(data[0])
    if decode_body is None:
        raise MalformedMessage(f"message type {data[0]} is not supported in a packet")
    message: PacketMessage = decode_body(data[1:])
    return message
