"""The Serf RPC wire format: a sequence of MessagePack objects without framing.

Requests, responses and stream records consist of a header and usually a body. Unlike gossip
messages, they use distinct MessagePack types for strings and bytes; either is accepted on input.

Source: serf v0.9.5, client/const.go; cmd/serf/command/agent/ipc.go, Send.
"""

from collections.abc import Callable, Mapping
from typing import Annotated, Final

import msgpack  # type: ignore[import-untyped]  # the package ships no types

from swimnomad.base.values import Value
from swimnomad.nomad.api.fields import ApiRecord, As, Int, Named
from swimnomad.protocol.wire.dialect import TEXT, U8, U64, Field, Schema, load_untrusted

REQUEST_BYTES_MAX: Final = 1 << 20
"""Maximum size of a request header or body, well above any gossip payload."""

pack: Final[Callable[[object], bytes]] = msgpack.Packer(
    use_bin_type=True, unicode_errors="surrogateescape"
).pack
"""Encoder from plain objects to MessagePack, preserving dict order."""


class IpcHeader(Value, frozen=True):
    """A request header. The response echoes the client's sequence number `seq`."""

    command: str = ""
    seq: int = 0


_HEADER = Schema(
    IpcHeader, "Command Seq", Field("Command", "command", TEXT), Field("Seq", "seq", U64)
)


def read_header_untrusted(data: bytes, last: IpcHeader) -> IpcHeader:
    """Decode a request header. As in Serf, missing fields keep their values from `last`.

    Raises:
        MalformedMessage: The data is not a valid header.
    """
    record = load_untrusted(data)
    if isinstance(record, dict):
        record = {b"Command": last.command.encode(), b"Seq": last.seq, **record}
    return _HEADER.from_object(record)


def answer(seq: int, error: str = "", body: object = None) -> bytes:
    """Encode a response or stream record; only the header is sent if `body` is None."""
    header = pack({"Error": error, "Seq": seq})
    return header if body is None else header + pack(body)


# --- request bodies -------------------------------------------------------------------------------


class Handshake(ApiRecord, frozen=True):
    """The body of a `handshake` request."""

    version: Int


class Auth(ApiRecord, frozen=True):
    """The body of an `auth` request."""

    key: Annotated[str, Named("AuthKey")]


class SendEvent(ApiRecord, frozen=True):
    """The body of an `event` request."""

    name: str
    payload: bytes | None
    coalesce: bool


class IpcForceLeave(ApiRecord, frozen=True):
    """The body of a `force-leave` request."""

    node: str
    prune: bool


class IpcJoin(ApiRecord, frozen=True):
    """The body of a `join` request. `replay` also delivers events from before the join."""

    addresses: Annotated[tuple[str, ...] | None, Named("Existing")]
    replay: bool


class IpcMemberFilter(ApiRecord, frozen=True):
    """The body of a `members-filtered` request: anchored regexes, where empty matches all."""

    tags: Mapping[str, str]
    status: str
    name: str


class ChangeTags(ApiRecord, frozen=True):
    """The body of a `tags` request. Deletions are applied before updates."""

    tags: Mapping[str, str]
    remove: Annotated[tuple[str, ...] | None, Named("DeleteTags")]


class IpcStream(ApiRecord, frozen=True):
    """The body of a `stream` request; see `records.EventFilter`."""

    events: Annotated[str, Named("Type")]


class Monitor(ApiRecord, frozen=True):
    """The body of a `monitor` request."""

    level: Annotated[str, Named("LogLevel")]


class Stop(ApiRecord, frozen=True):
    """The body of a `stop` request, naming the stream or monitor by its sequence number."""

    seq: Annotated[int, Named("Stop")]


class IpcQuery(ApiRecord, frozen=True):
    """The body of a `query` request. A `timeout_ns` of 0 selects the default timeout."""

    nodes: Annotated[tuple[str, ...] | None, Named("FilterNodes")]
    tags: Annotated[Mapping[str, str], Named("FilterTags")]
    wants_acks: Annotated[bool, Named("RequestAck")]
    relay_factor: Annotated[int, As(U8)]
    timeout_ns: Annotated[Int, Named("Timeout")]
    name: str
    payload: bytes | None


class Respond(ApiRecord, frozen=True):
    """The body of a `respond` request. `id` comes from the query's stream record."""

    id: int
    payload: bytes | None


class IpcKey(ApiRecord, frozen=True):
    """The body of an `install-key`, `use-key` or `remove-key` request; `key` is base64."""

    key: str


class WhichNode(ApiRecord, frozen=True):
    """The body of a `get-coordinate` request."""

    node: str


BODIES: Final[Mapping[str, type[ApiRecord] | None]] = {
    "handshake": Handshake,
    "auth": Auth,
    "event": SendEvent,
    "force-leave": IpcForceLeave,
    "join": IpcJoin,
    "members": None,
    "members-filtered": IpcMemberFilter,
    "tags": ChangeTags,
    "stream": IpcStream,
    "monitor": Monitor,
    "stop": Stop,
    "leave": None,
    "query": IpcQuery,
    "respond": Respond,
    "install-key": IpcKey,
    "use-key": IpcKey,
    "remove-key": IpcKey,
    "list-keys": None,
    "stats": None,
    "get-coordinate": WhichNode,
}
"""The body type of each command, or None if it has no body."""
