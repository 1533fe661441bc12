"""Keys of the timers. Equal keys are one timer: setting it again replaces it."""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.protocol.raft.servers import ServerAddress


class Timer(Value, frozen=True):
    """Base of timer keys."""


class ElectionTimeout(Timer, frozen=True):
    """Follower: check whether the leader was heard. Candidate: no one has won, try again."""


class HeartbeatTick(Timer, frozen=True):
    """Leader: send a heartbeat to everybody."""


class LeaseCheck(Timer, frozen=True):
    """Leader: check whether a quorum was heard within the lease."""


class CommitTick(Timer, frozen=True):
    """Leader: send the commit index to followers that do not know it."""


class RetryReplication(Timer, frozen=True):
    """Leader: try again to replicate to a server that failed."""

    to: ServerAddress


class OperationDeadline(Timer, frozen=True):
    """The earliest deadline among the operations that wait."""


class TransferDeadline(Timer, frozen=True):
    """The server that was to take over has not."""


class SnapshotTick(Timer, frozen=True):
    """Check whether the log has grown enough for a snapshot."""
