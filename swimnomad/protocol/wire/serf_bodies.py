"""Serf's message types.

A Serf message is the payload of a gossip user message, or the application state in a push/pull: a
type byte followed by one MessagePack map. Field names are Pythonic, as in `messages`. `None` for
bytes or a list is nil on the wire, which means the same as empty but is encoded differently.

Source: serf v0.9.5, serf/messages.go.
"""

import enum
from collections.abc import Mapping

import msgspec

from swimnomad.base.values import Value


class SerfType(enum.IntEnum):
    """First byte of a Serf message."""

    LEAVE = 0
    JOIN = 1
    PUSH_PULL = 2
    USER_EVENT = 3
    QUERY = 4
    QUERY_RESPONSE = 5
    CONFLICT_RESPONSE = 6
    KEY_REQUEST = 7
    KEY_RESPONSE = 8
    RELAY = 9


class QueryFlag(enum.IntFlag):
    """Bits of `Query.flags`."""

    ACK = 1
    NO_BROADCAST = 2


class ResponseFlag(enum.IntFlag):
    """Bits of `QueryResponse.flags`."""

    ACK = 1


class LeaveIntent(Value, frozen=True):
    """An announcement that `node` is leaving or was force-left. `prune` erases it immediately."""

    ltime: int
    node: str
    prune: bool = False


class JoinIntent(Value, frozen=True):
    """An announcement that `node` joined at Lamport time `ltime`."""

    ltime: int
    node: str


class BufferedEvent(Value, frozen=True):
    """A user event stored in an `EventSlot`."""

    name: str
    payload: bytes | None = None


class EventSlot(Value, frozen=True):
    """The buffered user events that share one Lamport time."""

    ltime: int
    events: tuple[BufferedEvent, ...] = ()


class MemberState(Value, frozen=True):
    """The Serf part of a push/pull: clocks, statuses, recent events.

    `status_ltimes` covers every known member. `events` is the ring buffer, None in empty slots.
    """

    ltime: int
    status_ltimes: Mapping[str, int] = msgspec.field(default_factory=dict)
    left_members: tuple[str, ...] = ()
    event_ltime: int = 0
    events: tuple[EventSlot | None, ...] = ()
    query_ltime: int = 0


class UserEvent(Value, frozen=True):
    """A user event. `coalesce` lets receivers keep only the latest event with each name."""

    ltime: int
    name: str
    payload: bytes | None = None
    coalesce: bool = False


class Query(Value, frozen=True):
    """A query for all nodes that pass every filter. Replies go to `ip`:`port`.

    `flags` holds `QueryFlag` bits and may include unknown ones. `timeout_ns` is in nanoseconds.
    """

    ltime: int
    id: int
    ip: bytes | None
    port: int
    source_node: str
    filters: tuple[bytes | None, ...] | None
    flags: int
    relay_factor: int
    timeout_ns: int
    name: str
    payload: bytes | None = None


class QueryResponse(Value, frozen=True):
    """An ack (`ResponseFlag.ACK`) or an answer to the query with this `ltime` and `id`."""

    ltime: int
    id: int
    sender: str
    flags: int = 0
    payload: bytes | None = None


class ConflictMember(Value, frozen=True):
    """A peer's record of a member. `status` is a `Status` or an unrecognized number."""

    name: str
    ip: bytes | None
    port: int
    tags: Mapping[str, str]
    status: int
    protocol_min: int
    protocol_max: int
    protocol_current: int
    delegate_min: int
    delegate_max: int
    delegate_current: int


class ConflictResponse(Value, frozen=True):
    """The response to `_serf_conflict`: the member with the disputed name, or None."""

    member: ConflictMember | None


class KeyRequest(Value, frozen=True):
    """The payload of a key query: the raw key, or empty when listing keys."""

    key: bytes | None


class KeyResponse(Value, frozen=True):
    """The response to a key query, with base64-encoded keys."""

    result: bool
    message: str = ""
    keys: tuple[str, ...] | None = None
    primary_key: str = ""


class Relay(Value, frozen=True):
    """A request to forward the encoded Serf message `inner` to `ip`:`port` unchanged."""

    ip: bytes | None
    port: int
    node: str
    inner: bytes
    zone: str = ""


SerfMessage = (
    LeaveIntent
    | JoinIntent
    | MemberState
    | UserEvent
    | Query
    | QueryResponse
    | ConflictResponse
    | KeyRequest
    | KeyResponse
    | Relay
)
"""Union of all Serf messages."""


class NodeFilter(Value, frozen=True):
    """A query filter that matches nodes by name."""

    nodes: tuple[str, ...]


class TagFilter(Value, frozen=True):
    """A query filter that matches a tag against an RE2 `expression`. A missing tag is empty."""

    tag: str
    expression: str


QueryFilter = NodeFilter | TagFilter
