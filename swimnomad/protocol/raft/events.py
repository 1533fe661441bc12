"""Events that the Raft core emits."""

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.servers import Configuration, ServerAddress


class BecameLeader(Event, frozen=True):
    """This node became leader of `term`, but may not have applied all earlier entries yet.

    Propose a barrier or request a read index to wait until it has.
    """

    term: int


class LostLeadership(Event, frozen=True):
    """This node is no longer the leader. `reason` is a human-readable explanation."""

    term: int
    reason: str


class LeaderChanged(Event, frozen=True):
    """The leader known to this node changed. None means that there is no known leader."""

    leader: ServerAddress | None
    term: int


class ElectionStarted(Event, frozen=True):
    """This node started an election for `term`, or a pre-vote if `is_pre_vote` is true."""

    term: int
    is_pre_vote: bool


class ElectionAborted(Event, frozen=True):
    """The election timer expired, but this node cannot start an election; `reason` says why."""

    reason: str


class VoteFailed(Event, frozen=True):
    """A voter did not answer a vote or pre-vote request for `term`."""

    voter: ServerAddress
    term: int
    reason: str


class EntriesLost(Event, frozen=True):
    """This node's log is missing entries that it had acknowledged.

    Its disk was restored from an older copy. It does not vote until `CaughtUp`.
    """

    acknowledged_index: int
    last_index: int


class CaughtUp(Event, frozen=True):
    """A leader has admitted a node with an older or copied log, which now reaches `index`."""

    index: int


class VoteDenied(Event, frozen=True):
    """This node denied a candidate's vote or pre-vote request."""

    candidate: ServerAddress
    term: int
    reason: str


class ConfigurationChanged(Event, frozen=True):
    """A configuration took effect on this node, or was committed if `is_committed` is true."""

    configuration: Configuration
    index: int
    is_committed: bool


class ProposalDone(Event, frozen=True):
    """A write or membership change was committed and applied. Follows its `Apply` effect."""

    operation: Operation
    index: int


class StateReplaced(Event, frozen=True):
    """A restore replaced this server's state machine at log index `index`.

    Drivers emit this, because the core does not interpret entries. A leader must then restart its
    background tasks.
    """

    index: int


class ReadReady(Event, frozen=True):
    """A read may be served: the state machine is at `index` or later."""

    operation: Operation
    index: int


class TransferDone(Event, frozen=True):
    """Leadership was transferred to `leader`."""

    operation: Operation
    leader: ServerAddress


class OperationFailed(Event, frozen=True):
    """A command failed, or its outcome is unknown.

    If `may_have_happened` is false, the command definitely had no effect and is safe to retry.
    """

    operation: Operation
    text: str
    may_have_happened: bool


class RequestRefused(Event, frozen=True):
    """A peer's request was rejected without changing any state.

    `sender` is the server named in the request, and `request` is the request type.
    """

    sender: str
    request: str
    reason: str


class ReplyRefused(Event, frozen=True):
    """A peer's reply was invalid and is treated as a failed request."""

    sender: ServerAddress
    reason: str


class PeerFailed(Event, frozen=True):
    """Replication from this leader to a server started failing."""

    address: ServerAddress
    reason: str


class PeerRecovered(Event, frozen=True):
    """Replication from this leader to a server has recovered."""

    address: ServerAddress


class PeerForgot(Event, frozen=True):
    """A follower no longer has entries that it acknowledged, because its disk was wiped.

    The leader resends everything, and admits it again; see `eligibility`.
    """

    address: ServerAddress
    acknowledged_index: int


class NodeStopped(Event, frozen=True):
    """The node has stopped permanently."""

    reason: str
