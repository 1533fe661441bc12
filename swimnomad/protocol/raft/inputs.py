"""Inputs of the core: facts in the past tense, commands in the imperative.

A command carries an operation number; exactly one event with that number reports its outcome
(`ProposalDone`, `ReadReady`, `TransferDone` or `OperationFailed`), unless the driver stops first.
Deadlines are absolute, in seconds of the node's clock.
"""

from __future__ import annotations

import enum

from swimnomad.base.names import Operation, Value
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.messages import Reply, Request
from swimnomad.protocol.raft.servers import Configuration, Server, ServerAddress, ServerId
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.protocol.raft.timers import Timer


class Start(Value, frozen=True):
    """Begin; must be the first input and comes once."""


class Ticket(Value, frozen=True):
    """Names one request that arrived, until it is answered. The driver numbers them."""

    number: int


class RequestReceived(Value, frozen=True):
    """A peer's request; `Answer` follows with the same ticket, at once or later.

    `source` describes the connection, for events only. The request itself names its sender.
    """

    ticket: Ticket
    request: Request
    source: str = ""


class ReplyReceived(Value, frozen=True):
    """The answer to `Send` of this number."""

    number: int
    reply: Reply


class Failure(enum.Enum):
    """Why a request has no answer."""

    UNREACHABLE = "unreachable"
    """It was certainly not delivered."""
    LOST = "lost"
    """It may have been."""
    UNSUPPORTED = "unsupported"
    """The peer does not know this kind of request."""
    REFUSED = "refused"
    """The peer answered with an error (a `Refusal`)."""


class RequestFailed(Value, frozen=True):
    """`Send` of this number will have no answer. `reason` is text for people.

    Every `Send` ends in this or in `ReplyReceived`, once.
    """

    number: int
    failure: Failure
    reason: str = ""


class TimerFired(Value, frozen=True):
    """A deadline set by `SetTimer` has come. May be late; never early, twice or lost."""

    timer: Timer


class Propose(Value, frozen=True):
    """Append an entry, one of `PROPOSED`, and report when it is committed and applied."""

    operation: Operation
    data: bytes
    deadline: float
    kind: EntryKind = EntryKind.COMMAND


class ReadIndex(Value, frozen=True):
    """Report when the state machine is at least as new as this moment, see `reads`."""

    operation: Operation
    deadline: float


class AddServer(Value, frozen=True):
    """Add a server with its suffrage, or give a known one another address.

    Reported by `ProposalDone`, at once if nothing has to change.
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
    """Make a nonvoter a voter.

    The caller must know that it has caught up: a voter without the log cannot help to commit, and
    could stop a small region.
    """

    operation: Operation
    server_id: ServerId
    deadline: float


class TransferLeadership(Value, frozen=True):
    """Hand leadership to `target`; None: to the voter whose log is longest.

    Reported within the election timeout. Writes are refused meanwhile.
    """

    operation: Operation
    target: ServerId | None = None


class Bootstrap(Value, frozen=True):
    """Write the first configuration; only on a server that has no state at all."""

    operation: Operation
    configuration: Configuration


class Introduce(Value, frozen=True):
    """Accept requests from these addresses, besides the servers of the configuration.

    A server that was away while the configuration changed may not know its leader, and would refuse
    it for ever. An agent gives all servers of its region that gossip knows.

    Requests from `foreign` addresses, servers of other regions, are always refused. A server
    without configuration accepts all others, and its address may have belonged to a peer of theirs.
    """

    addresses: frozenset[ServerAddress]
    foreign: frozenset[ServerAddress] = frozenset()


class StandAside(Value, frozen=True):
    """Take no part from now on: neither vote, nor stand, nor follow. Another server has our id.

    `reason` is the answer to requests. `is_copy`: our log is known to be a copy of that server's;
    `memory` says what this one must not do even after `TakePart`.
    """

    reason: str
    is_copy: bool = False


class TakePart(Value, frozen=True):
    """No other server is known to have our id: end of `StandAside`."""


class SnapshotTaken(Value, frozen=True):
    """The snapshot asked for by `TakeSnapshot` is durable; `size` is filled in."""

    snapshot: Snapshot


class SnapshotFailed(Value, frozen=True):
    """The snapshot asked for by `TakeSnapshot` was not made."""

    reason: str


class SnapshotReceived(Value, frozen=True):
    """The contents asked for by `ReceiveSnapshot` are complete and put aside."""

    ticket: Ticket


class SnapshotNotReceived(Value, frozen=True):
    """The contents asked for by `ReceiveSnapshot` did not arrive or cannot be kept."""

    ticket: Ticket
    reason: str


class StorageFailed(Value, frozen=True):
    """Something could not be made durable: the node stops for good.

    Effects behind the failed write must not be carried out any more. If outcomes of operations are
    among them, the driver reports those as unknown.
    """

    reason: str


class Shutdown(Value, frozen=True):
    """Stop at once: cancel every timer, fail every operation, answer no request."""


RaftInput = (
    Start
    | RequestReceived
    | ReplyReceived
    | RequestFailed
    | TimerFired
    | Propose
    | ReadIndex
    | AddServer
    | RemoveServer
    | PromoteServer
    | TransferLeadership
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
"""Everything `RaftNode.handle` takes."""
