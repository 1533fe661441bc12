"""Inputs to the Raft core. Facts are named in the past tense, commands in the imperative.

A command carries an operation number; exactly one event with that number reports its outcome
(`ProposalDone`, `ReadReady`, `TransferDone` or `OperationFailed`), unless the driver stops first.
Deadlines are absolute, in seconds of the node's clock.
"""

import enum

from swimnomad.base.names import Operation
from swimnomad.base.timers import TimerFired
from swimnomad.base.values import Value
from swimnomad.protocol.raft.log import EntryKind, Snapshot
from swimnomad.protocol.raft.messages import Founders, Reply, Request
from swimnomad.protocol.raft.servers import Configuration, Server, ServerAddress, ServerId
from swimnomad.protocol.raft.timers import RaftTimer


class Start(Value, frozen=True):
    """Start the node. Must be sent exactly once, as the first input."""


class Ticket(Value, frozen=True):
    """A driver-assigned ID for an incoming request, valid until the request is answered."""

    number: int


class RequestReceived(Value, frozen=True):
    """A request arrived from a peer. The core replies with an `Answer` for the same ticket.

    `source` describes the connection and is used only in events. The request names its own sender.
    """

    ticket: Ticket
    request: Request
    source: str = ""


class ReplyReceived(Value, frozen=True):
    """A reply arrived for the `Send` with this number."""

    number: int
    reply: Reply


class Failure(enum.Enum):
    """The reason a request got no reply."""

    UNREACHABLE = "unreachable"
    """The request was definitely not delivered."""
    LOST = "lost"
    """The request may have been delivered."""
    UNSUPPORTED = "unsupported"
    """The peer does not support this request type."""
    REFUSED = "refused"
    """The peer answered with an error (a `Refusal`)."""


class RequestFailed(Value, frozen=True):
    """The `Send` with this number failed. `reason` is a human-readable explanation.

    Every `Send` results in exactly one `RequestFailed` or `ReplyReceived`.
    """

    number: int
    failure: Failure
    reason: str = ""


class Propose(Value, frozen=True):
    """Append an entry of a kind in `PROPOSED`, and report when it is committed and applied."""

    operation: Operation
    data: bytes
    deadline: float
    kind: EntryKind = EntryKind.COMMAND


class ReadIndex(Value, frozen=True):
    """Report when the state machine reflects all writes committed so far; see `reads`."""

    operation: Operation
    deadline: float


class AddServer(Value, frozen=True):
    """Add a server as a voter or nonvoter, or update the address of an existing server.

    Emits `ProposalDone`, immediately if nothing needs to change.
    """

    operation: Operation
    server: Server
    deadline: float


class RemoveServer(Value, frozen=True):
    """Remove a server. A leader that removes itself steps down once that is committed."""

    operation: Operation
    server_id: ServerId
    deadline: float


class PromoteServer(Value, frozen=True):
    """Promote a nonvoter to a voter.

    The caller must ensure that the server has caught up. A lagging voter cannot help commit entries
    and could stall a small cluster.
    """

    operation: Operation
    server_id: ServerId
    deadline: float


class TransferLeadership(Value, frozen=True):
    """Transfer leadership to `target`, or to the most up-to-date voter if it is None.

    The outcome is reported within the election timeout. Writes are rejected in the meantime.
    """

    operation: Operation
    target: ServerId | None = None


class PrepareBootstrap(Value, frozen=True):
    """An input that appears only in journals of format 7; see `journal.old_votes`."""

    addresses: frozenset[ServerAddress]


class Bootstrap(Value, frozen=True):
    """Write the initial configuration. Valid only on a server with no existing state.

    `founders` are the log IDs of its servers, or none if one of them has no log ID.
    """

    operation: Operation
    configuration: Configuration
    founders: Founders = ()


class Introduce(Value, frozen=True):
    """Accept requests from these addresses, in addition to the servers in the configuration.

    A server that was down during a configuration change may not know the current leader and would
    reject it forever. An agent therefore introduces all servers of its region known through gossip.

    Requests from `foreign` addresses (servers of other regions) are always rejected. This matters
    because a server with no configuration accepts any other sender, and it may have inherited the
    address of a server in another region.
    """

    addresses: frozenset[ServerAddress]
    foreign: frozenset[ServerAddress] = frozenset()


class StandAside(Value, frozen=True):
    """Stop voting, campaigning and following, because another server has our ID.

    Requests are rejected with `reason`. `is_copy` means that our log is a copy of that server's, in
    which case the restrictions in `memory` still apply after `TakePart`.
    """

    reason: str
    is_copy: bool = False


class TakePart(Value, frozen=True):
    """Resume participation after `StandAside`, now that the ID conflict is resolved."""


class SnapshotTaken(Value, frozen=True):
    """The snapshot requested by `TakeSnapshot` is durable, and its `size` is now set."""

    snapshot: Snapshot


class SnapshotFailed(Value, frozen=True):
    """The snapshot requested by `TakeSnapshot` could not be written."""

    reason: str


class SnapshotReceived(Value, frozen=True):
    """The data requested by `ReceiveSnapshot` is complete and in temporary storage."""

    ticket: Ticket


class SnapshotNotReceived(Value, frozen=True):
    """The data requested by `ReceiveSnapshot` did not arrive or could not be stored."""

    ticket: Ticket
    reason: str


class StorageFailed(Value, frozen=True):
    """A durable write failed, so the node stops permanently.

    The driver must drop all effects after the failed write, and report the outcome of any
    operations among them as unknown.
    """

    reason: str


class Shutdown(Value, frozen=True):
    """Stop immediately: cancel all timers, fail all operations and ignore further requests."""


RaftInput = (
    Start
    | RequestReceived
    | ReplyReceived
    | RequestFailed
    | TimerFired[RaftTimer]
    | Propose
    | ReadIndex
    | AddServer
    | RemoveServer
    | PromoteServer
    | TransferLeadership
    | PrepareBootstrap
    | Bootstrap
    | Introduce
    | StandAside
    | TakePart
    | SnapshotTaken
    | SnapshotFailed
    | SnapshotReceived
    | SnapshotNotReceived
    | StorageFailed
    | Shutdown
)
"""Union of all inputs that `RaftNode.handle` accepts."""
