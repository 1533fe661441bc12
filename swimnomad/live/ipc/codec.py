"""The wire format: MessagePack objects one after the other, with nothing between them.

A request is a header and, for most commands, a body; so are an answer and a record of a stream.
Unlike in gossip, text is written as text and bytes as bytes. Either form is read for both.

Source: serf v0.9.5, client/const.go; cmd/serf/command/agent/ipc.go, Send.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Annotated, Final

import msgpack  # type: ignore[import-untyped]  # the package ships no types

from swimnomad.base.names import Value
from swimnomad.nomad.api.fields import ApiRecord, As, Int, Named
from swimnomad.protocol.wire.dialect import TEXT, U8, U64, Field, Schema, load_untrusted

REQUEST_BYTES_MAX: Final = 1 << 20
"""Longest header or body of a client. What gossip carries is far shorter."""

pack: Final[Callable[[object], bytes]] = msgpack.Packer(
    use_bin_type=True, unicode_errors="surrogateescape"
).pack
"""MessagePack of plain objects; dictionaries keep their order."""


class IpcHeader(Value, frozen=True):
    """Begins a request: the answer repeats `seq`, which the client chooses."""

    command: str = ""
    seq: int = 0


_HEADER = Schema(
    IpcHeader, "Command Seq", Field("Command", "command", TEXT), Field("Seq", "seq", U64)
)


def read_header_untrusted(data: bytes, last: IpcHeader) -> IpcHeader:
    """The header of a request. Missing fields are as in the `last` one, as in Serf.

    Raises:
        MalformedMessage: If it is no header.
    """
    record = load_untrusted(data)
    if isinstance(record, dict):
        record = {b"Command": last.command.encode(), b"Seq": last.seq, **record}
    return _HEADER.from_object(record)


def answer(seq: int, error: str = "", body: object = None) -> bytes:
    """An answer or a record of a stream; with `body` None the header alone."""
    header = pack({"Error": error, "Seq": seq})
    return header if body is None else header + pack(body)


# --- bodies of requests ---------------------------------------------------------------------------


class Handshake(ApiRecord, frozen=True):
    """`handshake`."""

    version: Int


class Auth(ApiRecord, frozen=True):
    """`auth`."""

    key: Annotated[str, Named("AuthKey")]


class SendEvent(ApiRecord, frozen=True):
    """`event`."""

    name: str
    payload: bytes | None
    coalesce: bool


class IpcForceLeave(ApiRecord, frozen=True):
    """`force-leave`."""

    node: str
    prune: bool


class IpcJoin(ApiRecord, frozen=True):
    """`join`; with `replay` also events from before the join are delivered."""

    addresses: Annotated[tuple[str, ...] | None, Named("Existing")]
    replay: bool


class IpcMemberFilter(ApiRecord, frozen=True):
    """`members-filtered`: expressions for the whole of each value; empty ones restrict nothing."""

    tags: Mapping[str, str]
    status: str
    name: str


class ChangeTags(ApiRecord, frozen=True):
    """`tags`: these are removed, then those set."""

    tags: Mapping[str, str]
    remove: Annotated[tuple[str, ...] | None, Named("DeleteTags")]


class IpcStream(ApiRecord, frozen=True):
    """`stream`; see `records.EventFilter`."""

    events: Annotated[str, Named("Type")]


class Monitor(ApiRecord, frozen=True):
    """`monitor`."""

    level: Annotated[str, Named("LogLevel")]


class Stop(ApiRecord, frozen=True):
    """`stop`: ends the stream or monitor that was opened with this number."""

    seq: Annotated[int, Named("Stop")]


class IpcQuery(ApiRecord, frozen=True):
    """`query`; `timeout_ns` of 0 takes the default."""

    nodes: Annotated[tuple[str, ...] | None, Named("FilterNodes")]
    tags: Annotated[Mapping[str, str], Named("FilterTags")]
    wants_acks: Annotated[bool, Named("RequestAck")]
    relay_factor: Annotated[int, As(U8)]
    timeout_ns: Annotated[Int, Named("Timeout")]
    name: str
    payload: bytes | None


class Respond(ApiRecord, frozen=True):
    """`respond`: answers the query that a stream gave this number."""

    id: int
    payload: bytes | None


class IpcKey(ApiRecord, frozen=True):
    """`install-key`, `use-key`, `remove-key`; in base64."""

    key: str


class WhichNode(ApiRecord, frozen=True):
    """`get-coordinate`."""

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
"""Every command, and its body; None for those without."""
