"""Timer keys of the Raft core. Setting a timer replaces any timer with an equal key."""

from swimnomad.base.values import Value
from swimnomad.protocol.raft.servers import ServerAddress


class RaftTimer(Value, frozen=True):
    """Base class of Raft timer keys."""


class ElectionTimeout(RaftTimer, frozen=True):
    """Timer that makes a follower check for leader contact, or a candidate retry its election."""


class HeartbeatTick(RaftTimer, frozen=True):
    """Periodic timer for the leader's heartbeats."""


class LeaseCheck(RaftTimer, frozen=True):
    """Timer for checking that a quorum has responded within the leader's lease."""


class CommitTick(RaftTimer, frozen=True):
    """Timer for sending the commit index to followers that do not have it yet."""


class RetryReplication(RaftTimer, frozen=True):
    """Timer for retrying replication to a server after a failure."""

    to: ServerAddress


class OperationDeadline(RaftTimer, frozen=True):
    """Timer for the earliest deadline among the pending operations."""


class TransferDeadline(RaftTimer, frozen=True):
    """Timeout for the target of a leadership transfer to take over."""


class SnapshotTick(RaftTimer, frozen=True):
    """Periodic timer for checking whether a snapshot is due."""
