"""Effects: the actions that the Raft core asks its driver to perform, strictly in order.

The effects of all inputs form a single stream. Each `Persist*` effect is a barrier: no later
effect, even from a later input, may run until the write is durable. Meanwhile the driver may keep
feeding inputs, and may batch several writes into one fsync. Raft's safety rests on this rule alone,
because every acknowledgement, vote and applied entry follows the write it depends on. There is no
"write finished" input that a driver could send too early.

Effects before a `Persist*` need not wait, so a leader replicates entries in parallel with its own
write (Ongaro 2014, §10.2.1).
"""

from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.base.values import Value
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import LogEntry, Snapshot
from swimnomad.protocol.raft.messages import Mark, Reply, Request
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stored import Standing
from swimnomad.protocol.raft.timers import RaftTimer


class Event(Value, frozen=True):
    """Base class of the events that the Raft core emits."""


class Send(Value, frozen=True):
    """Send a request to a peer. The driver reports `ReplyReceived` or `RequestFailed`.

    For `InstallSnapshot`, the driver also sends the snapshot data, or reports the request as lost
    if it no longer has the data. Requests to one peer should arrive in order, but need not.
    """

    to: ServerAddress
    request: Request
    number: int


class Answer(Value, frozen=True):
    """Answer a peer's request."""

    ticket: Ticket
    reply: Reply


class PersistTerm(Value, frozen=True):
    """Persist the current term and this node's vote in that term, if any."""

    term: int
    voted_for: ServerAddress | None


class PersistStanding(Value, frozen=True):
    """Persist what this node knows about its own log. It must be lost if the log is lost."""

    standing: Standing


class PersistEntries(Value, frozen=True):
    """Append entries to the end of the durable log."""

    entries: tuple[LogEntry, ...]


class PersistTruncation(Value, frozen=True):
    """Delete the entries from index `first` onwards from the durable log."""

    first: int


class PersistCompaction(Value, frozen=True):
    """Delete the entries up to index `last` from the durable log. `last` may be past its end.

    This needs no fsync of its own, because entries that reappear after a crash are harmless.
    """

    last: int


class PersistSnapshot(Value, frozen=True):
    """Persist the data received with `ticket` as the latest snapshot.

    `Restore` and the log changes follow. A crash in between leaves a log that ends before the
    snapshot or conflicts with it, which `Start` repairs.
    """

    ticket: Ticket
    snapshot: Snapshot


class ReceiveSnapshot(Value, frozen=True):
    """Receive this request's snapshot data (`snapshot.size` bytes) into temporary storage.

    The driver reports `SnapshotReceived` or `SnapshotNotReceived`. If it gets an `Answer` without
    this effect, it discards the data.
    """

    ticket: Ticket
    snapshot: Snapshot


class DiscardSnapshot(Value, frozen=True):
    """Discard the snapshot data received for this ticket."""

    ticket: Ticket


class Apply(Value, frozen=True):
    """Apply committed entries in order. Only command entries change the state machine."""

    entries: tuple[LogEntry, ...]


class Restore(Value, frozen=True):
    """Restore the state machine from the latest snapshot."""

    snapshot: Snapshot


class TakeSnapshot(Value, frozen=True):
    """Snapshot the state machine as of this point in the effect stream.

    At that point it is exactly at `snapshot.last_index`. Writing may be asynchronous, and ends with
    `SnapshotTaken` or `SnapshotFailed`.
    """

    snapshot: Snapshot


class Remember(Value, frozen=True):
    """Replace the stored marks, which are passed back in `Stored` on the next start.

    The write need not be durable and nothing waits for it, because stale marks are still correct.
    """

    marks: tuple[Mark, ...]


class Emit(Value, frozen=True):
    """Publish an event."""

    event: Event


Change = PersistTerm | PersistStanding | PersistEntries | PersistTruncation | PersistCompaction
"""Changes that storage writes in one transaction."""

Persist = Change | PersistSnapshot
"""Effects that act as barriers: later effects wait until they are durable."""

Effect = (
    Send
    | Answer
    | SetTimer[RaftTimer]
    | CancelTimer[RaftTimer]
    | Persist
    | ReceiveSnapshot
    | DiscardSnapshot
    | Apply
    | Restore
    | TakeSnapshot
    | Remember
    | Emit
)
"""Union of all effects that the Raft core can request."""
