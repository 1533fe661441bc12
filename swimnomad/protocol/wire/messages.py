"""The gossip protocol's message types and their type numbers.

Field names are Pythonic; memberlist's spellings (SeqNo, SourceAddr) appear only in the codec. Node
names are strings, with invalid UTF-8 bytes preserved as surrogate escapes. `None` in a bytes field
is nil on the wire, which means the same as empty but is encoded differently.

Source: memberlist v0.5.1, net.go, the message types.
"""

import enum

from swimnomad.base.values import Value


class MessageType(enum.IntEnum):
    """First byte of a message."""

    PING = 0
    INDIRECT_PING = 1
    ACK = 2
    SUSPECT = 3
    ALIVE = 4
    DEAD = 5
    PUSH_PULL = 6
    COMPOUND = 7
    USER = 8
    COMPRESS = 9
    ENCRYPT = 10
    NACK = 11
    HAS_CRC = 12
    ERROR = 13
    HAS_LABEL = 244


class NodeState(enum.IntEnum):
    """A node's state in the gossip layer. The values match the wire format."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3


class Ping(Value, frozen=True, gc=False):
    """A request for an ack. `node` is the expected receiver's name, or empty for any node.

    The `source_*` fields give the reply address.
    """

    sequence: int
    node: str
    source_ip: bytes | None = None
    source_port: int = 0
    source_node: str = ""


class IndirectPing(Value, frozen=True):
    """A request to ping a third node, and to send a nack on timeout if `wants_nack` is set."""

    sequence: int
    node: str
    target_ip: bytes | None
    target_port: int
    wants_nack: bool
    source_ip: bytes | None = None
    source_port: int = 0
    source_node: str = ""


class Ack(Value, frozen=True, gc=False):
    """The reply to the ping with the same sequence number, with an application `payload`."""

    sequence: int
    payload: bytes | None = None


class Nack(Value, frozen=True):
    """A helper's report that the target of an indirect ping did not answer in time."""

    sequence: int


class Suspect(Value, frozen=True):
    """A claim by `accuser` that `node` may have failed at the given `incarnation`."""

    node: str
    incarnation: int
    accuser: str


class Dead(Value, frozen=True):
    """A claim that `node` is dead at `incarnation`. If `accuser` is `node`, it left gracefully."""

    node: str
    incarnation: int
    accuser: str


class Alive(Value, frozen=True, gc=False):
    """A claim that `node` is alive at this address. `versions` is not validated on decoding."""

    node: str
    incarnation: int
    ip: bytes | None
    port: int
    meta: bytes | None
    versions: bytes | None


class NodeRecord(Value, frozen=True):
    """One node's entry in a push/pull. `state` is a `NodeState` or an unrecognized number."""

    name: str
    incarnation: int
    ip: bytes | None
    port: int
    meta: bytes | None
    versions: bytes | None
    state: int


class PushPull(Value, frozen=True):
    """A node's full state: its entire member table and the application state."""

    is_join: bool
    nodes: tuple[NodeRecord, ...]
    user_state: bytes = b""


class UserMessage(Value, frozen=True, gc=False):
    """An opaque application message. Framed differently in packets and on streams."""

    payload: bytes


class ErrorReply(Value, frozen=True):
    """A peer's error message explaining why it rejected our TCP request."""

    text: str


PacketMessage = Ping | IndirectPing | Ack | Nack | Suspect | Dead | Alive | UserMessage
"""Union of the messages sent over UDP, without any wrapping."""

StreamMessage = Ping | Ack | PushPull | UserMessage | ErrorReply
"""Union of the messages sent over TCP, without any wrapping."""
