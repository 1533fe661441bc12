"""Encoding of Raft requests in HashiCorp's format.

A request is a type byte and a map; see `answers.py` for responses. Snapshot data follows its
request unframed. Type 4 is a pre-vote, as in later HashiCorp versions; Nomad 1.0.4 closes the
connection on it. Type 83 (`S`) is `Recall`, a swimnomad extension that asks what a server
remembers.

Decoding raises only `MalformedMessage`, whatever the input.

Source: hashicorp/raft v1.1.3, net_transport.go, commands.go, configuration.go.
"""

from enum import IntEnum
from typing import Annotated, Final, NamedTuple

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.raft.entries import (
    PROTOCOL_MAX,
    Data,
    Name,
    Protocol,
    RaftWireLimits,
    WireEntry,
    WireMark,
    decode_configuration_untrusted,
    decode_peers_untrusted,
    encode_configuration,
    encode_peers,
    entry_from_data_untrusted,
    entry_to_wire,
    marks_from_wire,
    marks_to_wire,
)
from swimnomad.nomad.api.fields import LATER, ApiRecord, As, Named, codec_of
from swimnomad.nomad.server_core.identity import (
    ANY_SERVER,
    Recipient,
)
from swimnomad.protocol.raft import messages as raft
from swimnomad.protocol.raft.log import Snapshot
from swimnomad.protocol.wire.dialect import U8

WRONG_PROTOCOL: Final = "operation not supported with current protocol version"
SNAPSHOT_VERSION: Final = 1


class RequestType(IntEnum):
    """The type byte that precedes a Raft request."""

    APPEND_ENTRIES = 0
    REQUEST_VOTE = 1
    INSTALL_SNAPSHOT = 2
    TIMEOUT_NOW = 3
    PRE_VOTE = 4
    RECALL = 83


def protocol_refusal(protocol: int, own: int) -> raft.Refusal | None:
    """Return a rejection if `protocol` is incompatible with version `own`, else None.

    Source: hashicorp/raft v1.1.3, raft.go, checkRPCHeader.
    """
    return None if own - 1 <= protocol <= PROTOCOL_MAX else raft.Refusal(WRONG_PROTOCOL)


class _WireRequest(ApiRecord, frozen=True, kw_only=True):
    """The fields that swimnomad adds to every request; see `Recipient` and `raft.eligibility`."""

    recipient_region: Annotated[str, LATER] = ""
    recipient_id: Annotated[str, LATER] = ""
    recipient_exact: Annotated[bool, LATER] = False
    """Without this, an empty server of version 0.9.0 may answer for its predecessor."""
    founders: Annotated[tuple[int, ...], LATER] = ()
    names_founders: Annotated[bool, LATER] = False
    """Distinguishes a cluster without founders from a sender that does not know the field."""

    @property
    def recipient(self) -> Recipient:
        return Recipient(self.recipient_region, self.recipient_id)

    @property
    def known_founders(self) -> raft.Founders | UnsetType:
        return self.founders if self.names_founders else UNSET


class _WireTimeoutNow(_WireRequest, frozen=True):
    protocol: Protocol


class _WireAppend(_WireRequest, frozen=True):
    protocol: Protocol
    term: int
    leader: Name
    previous_index: Annotated[int, Named("PrevLogEntry")]
    previous_term: Annotated[int, Named("PrevLogTerm")]
    entries: tuple[WireEntry, ...] | None
    commit_index: Annotated[int, Named("LeaderCommitIndex")]
    admits: Annotated[int, LATER] = 0


class _WirePreVote(_WireRequest, frozen=True):
    protocol: Protocol
    term: int
    candidate: Name
    last_index: Annotated[int, Named("LastLogIndex")]
    last_term: Annotated[int, Named("LastLogTerm")]


class _WireVote(_WireRequest, frozen=True):
    protocol: Protocol
    term: int
    candidate: Name
    last_index: Annotated[int, Named("LastLogIndex")]
    last_term: Annotated[int, Named("LastLogTerm")]
    is_transfer: Annotated[bool, Named("LeadershipTransfer")]


class _WireSnapshot(_WireRequest, frozen=True):
    protocol: Protocol
    version: Annotated[int, Named("SnapshotVersion"), As(U8)]
    term: int
    leader: Name
    last_index: Annotated[int, Named("LastLogIndex")]
    last_term: Annotated[int, Named("LastLogTerm")]
    peers: Data
    configuration: Data
    configuration_index: int
    size: int


class _WireRecall(_WireRequest, frozen=True):
    protocol: Protocol
    server: Name
    marks: tuple[WireMark, ...] | None


_APPEND: Final = codec_of(_WireAppend)
_VOTE: Final = codec_of(_WireVote)
_PRE_VOTE: Final = codec_of(_WirePreVote)
_SNAPSHOT: Final = codec_of(_WireSnapshot)
_RECALL: Final = codec_of(_WireRecall)
_TIMEOUT_NOW: Final = codec_of(_WireTimeoutNow)


def encode_request(
    request: raft.Request, protocol: int, recipient: Recipient = ANY_SERVER
) -> bytes:
    """Encode a request, including its type byte.

    Args:
        request: The request. The caller must send any snapshot data after it.
        protocol: The sender's Raft protocol version, 2 or 3.
        recipient: The server that the request is meant for.
    """
    kind, record = _request_to_wire(request, protocol)
    founders = getattr(request, "founders", UNSET)
    record = replace(
        record,
        recipient_region=recipient.region,
        recipient_id=recipient.node_id,
        recipient_exact=bool(recipient.node_id),
        founders=founders or (),
        names_founders=founders is not UNSET,
    )
    return bytes((kind,)) + codec_of(type(record)).encode(record)


def _request_to_wire(request: raft.Request, protocol: int) -> tuple[RequestType, _WireRequest]:
    match request:
        case raft.AppendEntries(term, leader, previous_index, previous_term, entries, commit_index):
            encoded = None
            if entries is not None:
                encoded = tuple(entry_to_wire(entry, protocol) for entry in entries)
            return RequestType.APPEND_ENTRIES, _WireAppend(
                protocol,
                term,
                leader,
                previous_index,
                previous_term,
                encoded,
                commit_index,
                request.admits or 0,
            )
        case raft.RequestVote(term, candidate, last_index, last_term, is_transfer):
            vote = _WireVote(protocol, term, candidate, last_index, last_term, is_transfer)
            return RequestType.REQUEST_VOTE, vote
        case raft.PreVote(term, candidate, last_index, last_term):
            pre_vote = _WirePreVote(protocol, term, candidate, last_index, last_term)
            return RequestType.PRE_VOTE, pre_vote
        case raft.InstallSnapshot(term, leader, snapshot):
            return RequestType.INSTALL_SNAPSHOT, _snapshot_to_wire(protocol, term, leader, snapshot)
        case raft.TimeoutNow():
            return RequestType.TIMEOUT_NOW, _WireTimeoutNow(protocol)
        case raft.Recall(server, marks):
            return RequestType.RECALL, _WireRecall(protocol, server, marks_to_wire(marks))


def _snapshot_to_wire(protocol: int, term: int, leader: str, snapshot: Snapshot) -> _WireSnapshot:
    configuration = snapshot.configuration
    return _WireSnapshot(
        protocol,
        SNAPSHOT_VERSION,
        term,
        leader,
        snapshot.last_index,
        snapshot.last_term,
        encode_peers(configuration),
        encode_configuration(configuration),
        snapshot.configuration_index,
        snapshot.size,
    )


class Asked(NamedTuple):
    """A received request, its sender's Raft protocol version, and its intended recipient."""

    request: raft.Request
    protocol: int
    recipient: Recipient = ANY_SERVER


def decode_request_untrusted(
    kind: RequestType, data: bytes, limits: RaftWireLimits | None = None
) -> Asked:
    """Decode a request.

    Args:
        kind: The request's type byte.
        data: The encoded map; trailing bytes are ignored.
        limits: Size limits.

    Raises:
        MalformedMessage: The request is invalid or too large.
    """
    limits = limits or RaftWireLimits()
    if len(data) > limits.message_bytes_max:
        raise MalformedMessage(f"message too large: {len(data)} bytes")
    match kind:
        case RequestType.APPEND_ENTRIES:
            return _append_from_wire(_APPEND.decode_untrusted(data), limits)
        case RequestType.REQUEST_VOTE:
            vote = _VOTE.decode_untrusted(data)
            request = raft.RequestVote(
                vote.term,
                vote.candidate,
                vote.last_index,
                vote.last_term,
                vote.is_transfer,
                vote.known_founders,
            )
            return Asked(request, vote.protocol, vote.recipient)
        case RequestType.PRE_VOTE:
            pre_vote = _PRE_VOTE.decode_untrusted(data)
            trial = raft.PreVote(
                pre_vote.term,
                pre_vote.candidate,
                pre_vote.last_index,
                pre_vote.last_term,
                pre_vote.known_founders,
            )
            return Asked(trial, pre_vote.protocol, pre_vote.recipient)
        case RequestType.TIMEOUT_NOW:
            timeout = _TIMEOUT_NOW.decode_untrusted(data)
            return Asked(raft.TimeoutNow(), timeout.protocol, timeout.recipient)
        case RequestType.RECALL:
            recall = _RECALL.decode_untrusted(data)
            marks = marks_from_wire(recall.marks, limits.servers_max)
            return Asked(raft.Recall(recall.server, marks), recall.protocol, recall.recipient)
        case RequestType.INSTALL_SNAPSHOT:
            return _snapshot_from_wire(_SNAPSHOT.decode_untrusted(data), limits)


def _append_from_wire(found: _WireAppend, limits: RaftWireLimits) -> Asked:
    entries = None
    if found.entries is not None:
        if len(found.entries) > limits.entries_max:
            raise MalformedMessage(
                f"too many entries: {len(found.entries)} (limit {limits.entries_max})"
            )
        entries = tuple(
            entry_from_data_untrusted(
                entry.index, entry.term, entry.kind, entry.data, limits.servers_max
            )
            for entry in found.entries
        )
    elif found.previous_index or found.previous_term or found.commit_index:
        entries = ()  # a nil list means a heartbeat only where all these are 0
    request = raft.AppendEntries(
        found.term,
        found.leader,
        found.previous_index,
        found.previous_term,
        entries,
        found.commit_index,
        found.known_founders,
        found.admits or UNSET,
    )
    return Asked(request, found.protocol, found.recipient)


def _snapshot_from_wire(found: _WireSnapshot, limits: RaftWireLimits) -> Asked:
    if found.size > limits.snapshot_bytes_max:
        raise MalformedMessage(
            f"snapshot too large: {found.size} bytes (limit {limits.snapshot_bytes_max})"
        )
    if found.version > SNAPSHOT_VERSION:
        raise MalformedMessage(f"unsupported snapshot version {found.version}")
    if found.version:
        configuration = decode_configuration_untrusted(found.configuration, limits.servers_max)
    else:
        configuration = decode_peers_untrusted(found.peers, limits.servers_max)
    snapshot = Snapshot(
        found.last_index, found.last_term, configuration, found.configuration_index, found.size
    )
    request = raft.InstallSnapshot(found.term, found.leader, snapshot, found.known_founders)
    return Asked(request, found.protocol, found.recipient)
