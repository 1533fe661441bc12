"""Requests and replies between servers: those of HashiCorp's raft, which Nomad has on port 4647.

The fields are HashiCorp's with our names. The codec adds `ProtocolVersion` and `Peers`, and encodes
configurations. The contents of a snapshot follow their request, see `ReceiveSnapshot`. `PreVote`
and `Recall` are our own; servers of Nomad 1.0.4 do not know them.

Source: hashicorp/raft v1.1.3, commands.go.
"""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.protocol.raft.log import LogEntry
from swimnomad.protocol.raft.servers import ServerAddress, ServerId
from swimnomad.protocol.raft.snapshot import Snapshot


class AppendEntries(Value, frozen=True):
    """A leader's claim to lead `term`, and entries to follow the one at `previous_index`.

    With `entries` None it is a heartbeat, in which `previous_…` and `commit_index` are 0 and mean
    nothing. With an empty tuple it only compares the logs and carries the commit index.
    """

    term: int
    leader: ServerAddress
    previous_index: int = 0
    previous_term: int = 0
    entries: tuple[LogEntry, ...] | None = None
    commit_index: int = 0


class AppendEntriesReply(Value, frozen=True):
    """Whether the follower has the entries now, or heard the heartbeat.

    If not, `last_index` is where the leader may try next: behind the follower's last entry, or
    earlier if that one cannot fit. `retry_at_once` (NoRetryBackoff) says that the logs differ and
    the leader need not wait.
    """

    term: int
    last_index: int
    success: bool
    retry_at_once: bool = False


class RequestVote(Value, frozen=True):
    """A candidate asks for a vote in `term`; its log ends with `last_index` of `last_term`.

    `is_transfer`: the leader hands over, so voters answer although they hear a leader.
    """

    term: int
    candidate: ServerAddress
    last_index: int
    last_term: int
    is_transfer: bool = False


class RequestVoteReply(Value, frozen=True):
    """The vote. `term` is the voter's, after the request.

    `if_unanimous`: the vote counts only if all voters vote for this candidate. Servers vote so that
    may have lost entries; see `memory`.
    """

    term: int
    granted: bool
    if_unanimous: bool = False


class PreVote(Value, frozen=True):
    """Asks for a vote in `term` without changing any term or vote. Not in HashiCorp's raft."""

    term: int
    candidate: ServerAddress
    last_index: int
    last_term: int


class PreVoteReply(Value, frozen=True):
    """Whether the server would vote so. `term` is its present one."""

    term: int
    granted: bool


class InstallSnapshot(Value, frozen=True):
    """The leader of `term` sends a snapshot, because its log does not reach back far enough."""

    term: int
    leader: ServerAddress
    snapshot: Snapshot


class InstallSnapshotReply(Value, frozen=True):
    """Whether the follower has what the snapshot contains."""

    term: int
    success: bool


class TimeoutNow(Value, frozen=True):
    """The leader hands over: stand for election at once. Names neither sender nor term."""


class TimeoutNowReply(Value, frozen=True):
    """The server stands."""


class Mark(Value, frozen=True):
    """A server had acknowledged all entries up to this one, which is committed."""

    server: ServerId
    index: int
    term: int


class Recall(Value, frozen=True):
    """Asks for a server's marks; `marks` are the sender's. Not in HashiCorp's raft."""

    server: ServerAddress
    marks: tuple[Mark, ...] = ()


class RecallReply(Value, frozen=True):
    """The marks that a server knows."""

    marks: tuple[Mark, ...] = ()


class Refusal(Value, frozen=True):
    """The request is not carried out, and nothing is said about term or log.

    On the wire it is the error string before an empty answer.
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
