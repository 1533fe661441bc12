"""Raft requests and replies, matching the hashicorp/raft RPCs that Nomad serves on port 4647.

The fields are HashiCorp's, renamed. The codec adds `ProtocolVersion` and `Peers`, and encodes
configurations. Snapshot data follows its request; see `ReceiveSnapshot`. `PreVote` and `Recall` are
our own extensions, which Nomad 1.0.4 does not support. So are the fields `founders`, `admits` and
`newcomer`, which `eligibility` explains; simulated products and earlier versions leave them unset.

Source: hashicorp/raft v1.1.3, commands.go.
"""

from msgspec import UNSET, UnsetType

from swimnomad.base.values import Value
from swimnomad.protocol.raft.log import LogEntry, Snapshot
from swimnomad.protocol.raft.servers import ServerAddress, ServerId

LogId = int
"""The random number that identifies one server's log, for as long as that log is intact."""
Founders = tuple[LogId, ...]
"""The sorted log IDs of the servers that a cluster was bootstrapped with."""


class AppendEntries(Value, frozen=True):
    """The leader's request to append entries after `previous_index`.

    If `entries` is None, this is a heartbeat, and `previous_*` and `commit_index` are unused. With
    an empty tuple, it only checks that the logs match and carries the commit index.
    """

    term: int
    leader: ServerAddress
    previous_index: int = 0
    previous_term: int = 0
    entries: tuple[LogEntry, ...] | None = None
    commit_index: int = 0
    founders: Founders | UnsetType = UNSET
    admits: LogId | UnsetType = UNSET


class AppendEntriesReply(Value, frozen=True):
    """A follower's reply to an append or a heartbeat.

    On failure, `last_index` hints where the leader should retry: the follower's last entry, or
    earlier if that one conflicts. `retry_at_once` (NoRetryBackoff) means that the logs differ and
    no backoff is needed.
    """

    term: int
    last_index: int
    success: bool
    retry_at_once: bool = False
    newcomer: LogId | UnsetType = UNSET


class RequestVote(Value, frozen=True):
    """A candidate's request for a vote in `term`, with the index and term of its last entry.

    `is_transfer` marks a leadership transfer, so voters may grant it despite having a live leader.
    """

    term: int
    candidate: ServerAddress
    last_index: int
    last_term: int
    is_transfer: bool = False
    founders: Founders | UnsetType = UNSET


class RequestVoteReply(Value, frozen=True):
    """A voter's reply to `RequestVote`. `term` is its term after handling the request.

    `if_unanimous` appears only in journals up to format 7; see `journal.old_votes`.
    """

    term: int
    granted: bool
    if_unanimous: bool | UnsetType = UNSET


class PreVote(Value, frozen=True):
    """A trial vote request for `term` that changes no state. Not part of hashicorp/raft."""

    term: int
    candidate: ServerAddress
    last_index: int
    last_term: int
    founders: Founders | UnsetType = UNSET


class PreVoteReply(Value, frozen=True):
    """The reply to `PreVote`: whether the server would grant its vote, and its current term."""

    term: int
    granted: bool


class InstallSnapshot(Value, frozen=True):
    """A request to install a snapshot, sent when a follower needs compacted entries."""

    term: int
    leader: ServerAddress
    snapshot: Snapshot
    founders: Founders | UnsetType = UNSET


class InstallSnapshotReply(Value, frozen=True):
    """The reply to `InstallSnapshot`: whether the follower now has the snapshot's state."""

    term: int
    success: bool


class TimeoutNow(Value, frozen=True):
    """The leader's request to start an election immediately. Carries no sender or term."""


class TimeoutNowReply(Value, frozen=True):
    """Confirmation that the server has started an election."""


class Mark(Value, frozen=True):
    """The last committed entry that a server is known to have acknowledged."""

    server: ServerId
    index: int
    term: int


class Recall(Value, frozen=True):
    """A request to exchange marks with another server. Not part of hashicorp/raft."""

    server: ServerAddress
    marks: tuple[Mark, ...] = ()


class RecallReply(Value, frozen=True):
    """The reply to `Recall`, with all marks that the server knows."""

    marks: tuple[Mark, ...] = ()


class Refusal(Value, frozen=True):
    """An error reply that reveals nothing about the server's term or log.

    On the wire, this is an error string followed by an empty reply.
    """

    text: str


Request = AppendEntries | RequestVote | PreVote | InstallSnapshot | TimeoutNow | Recall
Reply = (
    AppendEntriesReply
    | RequestVoteReply
    | PreVoteReply
    | InstallSnapshotReply
    | TimeoutNowReply
    | RecallReply
    | Refusal
)
