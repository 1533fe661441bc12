"""Encoding of Raft responses in HashiCorp's format: an error string and a map.

The map is nil if there is an error. Responses carry no ID or type, so they are matched to requests
by order. Decoding raises only `MalformedMessage`, whatever the input.

Source: hashicorp/raft v1.1.3, net_transport.go, commands.go.
"""

from typing import Annotated, Final

from msgspec import UNSET
from msgspec.structs import astuple

from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.raft.entries import (
    Data,
    Protocol,
    RaftWireLimits,
    WireMark,
    WireProtocol,
    marks_from_wire,
    marks_to_wire,
)
from swimnomad.nomad.api.fields import LATER, ApiRecord, Named, codec_of
from swimnomad.protocol.raft import messages as raft
from swimnomad.protocol.wire.dialect import TEXT, load_untrusted, pack
from swimnomad.protocol.wire.go_dialect import NIL


class _WireAppended(ApiRecord, frozen=True):
    protocol: Protocol
    term: int
    last_index: Annotated[int, Named("LastLog")]
    success: bool
    retry_at_once: Annotated[bool, Named("NoRetryBackoff")]
    newcomer: Annotated[int, LATER] = 0


class _WireVoted(ApiRecord, frozen=True):
    protocol: Protocol
    term: int
    peers: Data
    granted: bool


class _WirePreVoted(ApiRecord, frozen=True):
    protocol: Protocol
    term: int
    granted: bool


class _WireInstalled(ApiRecord, frozen=True):
    protocol: Protocol
    term: int
    success: bool


class _WireRecalled(ApiRecord, frozen=True):
    protocol: Protocol
    marks: tuple[WireMark, ...] | None


_APPENDED: Final = codec_of(_WireAppended)
_VOTED: Final = codec_of(_WireVoted)
_PRE_VOTED: Final = codec_of(_WirePreVoted)
_INSTALLED: Final = codec_of(_WireInstalled)
_RECALLED: Final = codec_of(_WireRecalled)
_PROTOCOL_ALONE: Final = codec_of(WireProtocol)
_NO_ERROR: Final = b"\xa0"
REFUSAL_CHARS_MAX: Final = 1024


def encode_reply(reply: raft.Reply, protocol: int) -> bytes:
    """Encode a response: the error string, then the map (nil if there is an error)."""
    match reply:
        case raft.AppendEntriesReply(term, last_index, success, retry_at_once, newcomer):
            body = _APPENDED.encode(
                _WireAppended(protocol, term, last_index, success, retry_at_once, newcomer or 0)
            )
        case raft.RequestVoteReply(term, granted):
            body = _VOTED.encode(_WireVoted(protocol, term, b"", granted))
        case raft.PreVoteReply(term, granted):
            body = _PRE_VOTED.encode(_WirePreVoted(protocol, term, granted))
        case raft.InstallSnapshotReply(term, success):
            body = _INSTALLED.encode(_WireInstalled(protocol, term, success))
        case raft.TimeoutNowReply():
            body = _PROTOCOL_ALONE.encode(WireProtocol(protocol))
        case raft.RecallReply(marks):
            body = _RECALLED.encode(_WireRecalled(protocol, marks_to_wire(marks)))
        case raft.Refusal(text):
            return pack(text[:REFUSAL_CHARS_MAX]) + NIL
    return _NO_ERROR + body


def decode_reply_untrusted(asked: raft.Request, error: bytes, body: bytes) -> raft.Reply:
    """Decode a response from its two MessagePack objects.

    Args:
        asked: The request that it responds to.
        error: The encoded error string.
        body: The encoded map; ignored if there is an error.

    Raises:
        MalformedMessage: The data is not a valid response to this request.
    """
    text: str = TEXT.read(load_untrusted(error))
    if text:
        return raft.Refusal(text[:REFUSAL_CHARS_MAX].encode("utf-8", "replace").decode())
    if body.startswith(NIL):  # which would read as a record of zero values
        raise MalformedMessage("expected a record")
    match asked:
        case raft.AppendEntries():
            found = _APPENDED.decode_untrusted(body)
            return raft.AppendEntriesReply(
                found.term,
                found.last_index,
                found.success,
                found.retry_at_once,
                found.newcomer or UNSET,
            )
        case raft.RequestVote():
            voted = _VOTED.decode_untrusted(body)
            return raft.RequestVoteReply(voted.term, voted.granted)
        case raft.PreVote():
            return raft.PreVoteReply(*astuple(_PRE_VOTED.decode_untrusted(body))[1:])
        case raft.InstallSnapshot():
            return raft.InstallSnapshotReply(*astuple(_INSTALLED.decode_untrusted(body))[1:])
        case raft.TimeoutNow():
            return raft.TimeoutNowReply()
        case raft.Recall():
            marks = _RECALLED.decode_untrusted(body).marks
            return raft.RecallReply(marks_from_wire(marks, RaftWireLimits().servers_max))
