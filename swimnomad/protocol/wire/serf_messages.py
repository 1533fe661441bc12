"""Encodes and decodes Serf messages and query filters, which `serf_bodies` defines.

Source: serf v0.9.5, serf/messages.go, encodeMessage, encodeRelayMessage, encodeFilter.
"""

from functools import lru_cache
from typing import Any, Final, NamedTuple

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import serf_bodies as bodies
from swimnomad.protocol.wire.dialect import (
    BOOL,
    BYTES,
    I64,
    TEXT,
    U8,
    U16,
    U32,
    U64,
    Field,
    Kind,
    Schema,
    list_of,
    load_untrusted,
    map_of,
    pack,
    scan_untrusted,
)


def _tuple_of(item: Kind) -> Kind:
    """Return the field type for a list of `item`, read as a tuple. Nil reads as empty."""
    kind = list_of(item)
    return Kind(lambda value: kind.read(value) or (), kind.write)


_BUFFERED_EVENT = Schema(
    bodies.BufferedEvent,
    "Name Payload",
    Field("Name", "name", TEXT),
    Field("Payload", "payload", BYTES),
)
_EVENT_SLOT = Schema(
    bodies.EventSlot,
    "LTime Events",
    Field("LTime", "ltime", U64),
    Field("Events", "events", _tuple_of(_BUFFERED_EVENT.nested)),
)
_CONFLICT_MEMBER = Schema(
    bodies.ConflictMember,
    "Name Addr Port Tags Status ProtocolMin ProtocolMax ProtocolCur "
    "DelegateMin DelegateMax DelegateCur",
    Field("Name", "name", TEXT),
    Field("Addr", "ip", BYTES),
    Field("Port", "port", U16),
    Field("Tags", "tags", map_of(TEXT)),
    Field("Status", "status", I64),
    Field("ProtocolMin", "protocol_min", U8),
    Field("ProtocolMax", "protocol_max", U8),
    Field("ProtocolCur", "protocol_current", U8),
    Field("DelegateMin", "delegate_min", U8),
    Field("DelegateMax", "delegate_max", U8),
    Field("DelegateCur", "delegate_current", U8),
)

_SCHEMAS: Final[dict[type, tuple[bodies.SerfType, Schema[Any]]]] = {
    bodies.LeaveIntent: (
        bodies.SerfType.LEAVE,
        Schema(
            bodies.LeaveIntent,
            "LTime Node Prune",
            Field("LTime", "ltime", U64),
            Field("Node", "node", TEXT),
            Field("Prune", "prune", BOOL),
        ),
    ),
    bodies.JoinIntent: (
        bodies.SerfType.JOIN,
        Schema(
            bodies.JoinIntent,
            "LTime Node",
            Field("LTime", "ltime", U64),
            Field("Node", "node", TEXT),
        ),
    ),
    bodies.MemberState: (
        bodies.SerfType.PUSH_PULL,
        Schema(
            bodies.MemberState,
            "LTime StatusLTimes LeftMembers EventLTime Events QueryLTime",
            Field("LTime", "ltime", U64),
            Field("StatusLTimes", "status_ltimes", map_of(U64)),
            Field("LeftMembers", "left_members", _tuple_of(TEXT)),
            Field("EventLTime", "event_ltime", U64),
            Field("Events", "events", _tuple_of(_EVENT_SLOT.nullable)),
            Field("QueryLTime", "query_ltime", U64),
        ),
    ),
    bodies.UserEvent: (
        bodies.SerfType.USER_EVENT,
        Schema(
            bodies.UserEvent,
            "LTime Name Payload CC",
            Field("LTime", "ltime", U64),
            Field("Name", "name", TEXT),
            Field("Payload", "payload", BYTES),
            Field("CC", "coalesce", BOOL),
        ),
    ),
    bodies.Query: (
        bodies.SerfType.QUERY,
        Schema(
            bodies.Query,
            "LTime ID Addr Port SourceNode Filters Flags RelayFactor Timeout Name Payload",
            Field("LTime", "ltime", U64),
            Field("ID", "id", U32),
            Field("Addr", "ip", BYTES),
            Field("Port", "port", U16),
            Field("SourceNode", "source_node", TEXT),
            Field("Filters", "filters", list_of(BYTES)),
            Field("Flags", "flags", U32),
            Field("RelayFactor", "relay_factor", U8),
            Field("Timeout", "timeout_ns", I64),
            Field("Name", "name", TEXT),
            Field("Payload", "payload", BYTES),
        ),
    ),
    bodies.QueryResponse: (
        bodies.SerfType.QUERY_RESPONSE,
        Schema(
            bodies.QueryResponse,
            "LTime ID From Flags Payload",
            Field("LTime", "ltime", U64),
            Field("ID", "id", U32),
            Field("From", "sender", TEXT),
            Field("Flags", "flags", U32),
            Field("Payload", "payload", BYTES),
        ),
    ),
    bodies.KeyRequest: (
        bodies.SerfType.KEY_REQUEST,
        Schema(bodies.KeyRequest, "Key", Field("Key", "key", BYTES)),
    ),
    bodies.KeyResponse: (
        bodies.SerfType.KEY_RESPONSE,
        Schema(
            bodies.KeyResponse,
            "Result Message Keys PrimaryKey",
            Field("Result", "result", BOOL),
            Field("Message", "message", TEXT),
            Field("Keys", "keys", list_of(TEXT)),
            Field("PrimaryKey", "primary_key", TEXT),
        ),
    ),
}
_BY_NUMBER: Final[dict[int, Schema[Any]]] = {
    int(number): schema for number, schema in _SCHEMAS.values()
}


# --- the relay: a header, then another message ----------------------------------------------------


class _UdpAddress(NamedTuple):
    ip: bytes | None
    port: int
    zone: str


class _RelayHeader(NamedTuple):
    to: _UdpAddress
    node: str


_RELAY_HEADER: Final = Schema(
    _RelayHeader,
    "DestAddr DestName",
    Field(
        "DestAddr",
        "to",
        Schema(
            _UdpAddress,
            "IP Port Zone",
            Field("IP", "ip", BYTES),
            Field("Port", "port", U16),
            Field("Zone", "zone", TEXT),
        ).nested,
    ),
    Field("DestName", "node", TEXT),
)


def _decode_relay(body: bytes) -> bodies.Relay:
    end, pending = scan_untrusted(body, 0, 1)
    if pending or end > len(body):
        raise MalformedMessage("unexpected EOF")
    header = _RELAY_HEADER.decode_untrusted(body[:end])
    return bodies.Relay(header.to.ip, header.to.port, header.node, body[end:], header.to.zone)


# --- all messages ---------------------------------------------------------------------------------


def encode_serf(message: bodies.SerfMessage) -> bytes:
    """Encode a Serf message with its Serf type byte, but without the gossip layer's."""
    if isinstance(message, bodies.ConflictResponse):
        member = message.member
        body = None if member is None else _CONFLICT_MEMBER.to_map(member)
        return bytes((bodies.SerfType.CONFLICT_RESPONSE,)) + pack(body)
    if isinstance(message, bodies.Relay):
        to = _UdpAddress(message.ip, message.port, message.zone)
        header = _RELAY_HEADER.encode(_RelayHeader(to, message.node))
        return bytes((bodies.SerfType.RELAY,)) + header + message.inner
    number, schema = _SCHEMAS[type(message)]
    return bytes((number,)) + schema.encode(message)


def decode_serf_untrusted(data: bytes) -> bodies.SerfMessage:
    """Decode the Serf message in a user message or a push/pull.

    Raises:
        MalformedMessage: If the type is unknown or the body does not decode.
    """
    if not data:
        raise MalformedMessage("empty Serf message")
    if data[0] in _REPEATED and len(data) <= _REPEATED_BYTES_MAX:
        return _decode_repeated(data)
    return _decode(data)


def _decode(data: bytes) -> bodies.SerfMessage:
    number, body = data[0], data[1:]
    if number == bodies.SerfType.RELAY:
        return _decode_relay(body)
    if number == bodies.SerfType.CONFLICT_RESPONSE:
        return bodies.ConflictResponse(_CONFLICT_MEMBER.nullable.read(load_untrusted(body)))
    schema = _BY_NUMBER.get(number)
    if schema is None:
        raise MalformedMessage(f"Serf message type {number} is unknown")
    message: bodies.SerfMessage = schema.decode_untrusted(body)
    return message


# Gossiped messages arrive several times within a second, so they are worth caching.
_REPEATED = frozenset(
    (bodies.SerfType.LEAVE, bodies.SerfType.JOIN, bodies.SerfType.USER_EVENT, bodies.SerfType.QUERY)
)
_REPEATED_BYTES_MAX = 1024
_decode_repeated = lru_cache(maxsize=MEMBERS_CACHED)(_decode)


# --- query filters --------------------------------------------------------------------------------

_NODE_FILTER = 0
_TAG_FILTER = 1
_NAMES = _tuple_of(TEXT)
_TAG_FILTER_SCHEMA = Schema(
    bodies.TagFilter,
    "Tag Expr",
    Field("Tag", "tag", TEXT),
    Field("Expr", "expression", TEXT),
)


def encode_filter(query_filter: bodies.QueryFilter) -> bytes:
    """Encode a filter as an element of `Query.filters`."""
    if isinstance(query_filter, bodies.NodeFilter):
        return bytes((_NODE_FILTER,)) + pack(list(query_filter.nodes))
    return bytes((_TAG_FILTER,)) + _TAG_FILTER_SCHEMA.encode(query_filter)


def decode_filter_untrusted(data: bytes | None) -> bodies.QueryFilter:
    """Decode an element of `Query.filters`.

    Raises:
        MalformedMessage: If it is empty, of an unknown type, or does not decode.
    """
    if not data:
        raise MalformedMessage("empty query filter")
    if data[0] == _NODE_FILTER:
        return bodies.NodeFilter(_NAMES.read(load_untrusted(data[1:])))
    if data[0] == _TAG_FILTER:
        return _TAG_FILTER_SCHEMA.decode_untrusted(data[1:])
    raise MalformedMessage(f"query filter type {data[0]} is unknown")
