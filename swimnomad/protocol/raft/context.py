"""State shared by the components of a Raft node, and the effects they request.

Components do no I/O and never read a clock. They read `now`, update the shared state and request
effects.

An fsync takes milliseconds, so writes are deferred until something depends on them: a new term is
written together with its vote, and the entries of several proposals are batched. Every method that
sends to a peer persists the term first. A server that forgot its vote in a crash could otherwise
vote twice in one term and elect two leaders.
"""

import random

from msgspec import UNSET, UnsetType

from swimnomad.base.names import Operation
from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.configurations import Configurations
from swimnomad.protocol.raft.effects import (
    Answer,
    Effect,
    Emit,
    Event,
    PersistCompaction,
    PersistEntries,
    PersistTerm,
    PersistTruncation,
    Send,
)
from swimnomad.protocol.raft.events import (
    ConfigurationChanged,
    LeaderChanged,
    OperationFailed,
    RequestRefused,
)
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.messages import Founders, Refusal, Reply, Request
from swimnomad.protocol.raft.servers import Configuration, ServerAddress
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.raft.timers import RaftTimer

REASON_CHARS_MAX = 400
"""Maximum length of a rejection reason, which may quote peer input and ends up in logs."""


class Outgoing:
    """An outgoing request that is awaiting its reply.

    Attributes:
        to: The receiver.
        kind: Class of the request.
        term: Our term when it was sent.
        previous: The index preceding the entries, or the last index of a snapshot.
        last: The receiver's match index if the request succeeds.
        at: When the request was sent.
        round: The round number of a heartbeat.
        commit: The commit index that an append conveys to the receiver.
    """

    __slots__ = ("at", "commit", "kind", "last", "previous", "round", "term", "to")

    def __init__(
        self, to: ServerAddress, request: Request, term: int, at: float, previous: int, last: int
    ) -> None:
        self.to = to
        self.kind = type(request)
        self.term = term
        self.at = at
        self.previous = previous
        self.last = last
        self.round = 0
        self.commit = 0


class RaftContext:
    """The shared state of one node.

    Attributes:
        now: The node's clock in seconds while an input is being handled.
        effects: Effects requested so far for the current input.
        term: The current term. It is persisted before any peer learns of it.
        voted_for: The candidate we voted for in the current term.
        state: Follower, candidate or leader. Only `elections` changes it.
        aside: Why this server is currently not participating, or "" if it is.
        leader: The leader of the current term, if known.
        last_contact: When we last heard from the leader, or None if never.
        commit_index: The highest index committed and passed to the state machine.
        kept_index: The highest index that the marks prove to be committed; see `memory`.
        founders: The value for the field of that name in requests; see `eligibility`.
        term_start: On a leader, the index of the no-op entry that opened its term.
        in_flight: Outgoing requests awaiting a reply, by request number.
    """

    def __init__(self, config: RaftConfig, rng: random.Random, stored: Stored) -> None:
        self.config = config
        self.rng = rng
        self.log = stored.log
        self.snapshot = stored.snapshot
        self.term = stored.term
        self.voted_for = stored.voted_for
        self.configurations = Configurations(config.id)
        self.introduced: frozenset[ServerAddress] = frozenset()
        self.foreign: frozenset[ServerAddress] = frozenset()
        self.state = State.FOLLOWER
        self.aside = ""
        self.leader: ServerAddress | None = None
        self.last_contact: float | None = None
        self.commit_index = 0
        self.kept_index = 0
        self.founders: Founders | UnsetType = UNSET
        self.term_start = 0
        self.in_flight: dict[int, Outgoing] = {}
        self.counters: dict[str, int] = {}
        self.effects: list[Effect] = []
        self.now = 0.0
        self._timers: dict[RaftTimer, None] = {}
        self._number = 0
        self._is_term_unwritten = False
        self._unwritten: list[LogEntry] = []

    # --- effects ----------------------------------------------------------------------------------

    def emit(self, event: Event) -> None:
        self.effects.append(Emit(event))

    def fail(self, operation: Operation, text: str, *, may_have_happened: bool = False) -> None:
        """Emit `OperationFailed` for a command."""
        self.emit(OperationFailed(operation, text, may_have_happened))

    def set_timer(self, timer: RaftTimer, at: float) -> None:
        self._timers[timer] = None
        self.effects.append(SetTimer(timer, at))

    def cancel_timer(self, timer: RaftTimer) -> None:
        if timer in self._timers:
            del self._timers[timer]
            self.effects.append(CancelTimer(timer))

    def cancel_timers(self) -> None:
        for timer in list(self._timers):
            self.cancel_timer(timer)

    def is_armed(self, timer: RaftTimer) -> bool:
        return timer in self._timers

    def note_fired(self, timer: RaftTimer) -> None:
        """Record that a timer has fired and is no longer set."""
        self._timers.pop(timer, None)

    def randomize(self, seconds: float) -> float:
        """Return a random duration between `seconds` and twice that."""
        # With equal timeouts, servers would start elections together and keep splitting the vote.
        return seconds * (1.0 + self.rng.random())

    def send(
        self, to: ServerAddress, request: Request, previous: int = 0, last: int = 0
    ) -> tuple[int, Outgoing]:
        """Send a request to a peer and return its number and its tracking record."""
        self.write_term()
        self._number += 1
        outgoing = Outgoing(to, request, self.term, self.now, previous, last)
        self.in_flight[self._number] = outgoing
        self.effects.append(Send(to, request, self._number))
        return self._number, outgoing

    def answer(self, ticket: Ticket, reply: Reply) -> None:
        """Reply to a peer's request, persisting the term first."""
        self.write_term()
        self.effects.append(Answer(ticket, reply))

    def refuse(self, sender: str, request: Request, reason: str) -> None:
        """Count a rejected request and emit `RequestRefused`."""
        kind = type(request).__name__
        self.count(f"refused.{kind}")
        self.emit(RequestRefused(sender[:REASON_CHARS_MAX], kind, reason[:REASON_CHARS_MAX]))

    def reject(self, ticket: Ticket, sender: str, request: Request, reason: str) -> None:
        """Reject a request that no correct peer would send, without revealing our term."""
        self.refuse(sender, request, reason)
        self.answer(ticket, Refusal(reason[:REASON_CHARS_MAX]))

    def count(self, counter: str, by: int = 1) -> None:
        self.counters[counter] = self.counters.get(counter, 0) + by

    # --- persistence ------------------------------------------------------------------------------

    def set_term(self, term: int, voted_for: ServerAddress | None) -> None:
        """Set the term and vote. They are persisted before the next message is sent."""
        assert term >= self.term
        if (term, voted_for) != (self.term, self.voted_for):
            # Unwritten entries belong to the old term, so persist them before the new term.
            self.write_entries()
            self.term, self.voted_for = term, voted_for
            self._is_term_unwritten = True

    def write_term(self) -> None:
        """Persist the term and vote if they have changed."""
        if self._is_term_unwritten:
            self._is_term_unwritten = False
            self.effects.append(PersistTerm(self.term, self.voted_for))

    def append(self, entries: list[LogEntry]) -> None:
        """Append entries to the log. `write_entries` persists them later."""
        self.log.append(entries)
        self._unwritten += entries
        if self.configurations.note(entries):
            self._emit_configuration()

    def append_own(
        self, kind: EntryKind, data: bytes = b"", configuration: Configuration | None = None
    ) -> int:
        """Append an entry in the current term and return its index. Leader only."""
        index = self.log.last_index + 1
        self.append([LogEntry(index, self.term, kind, data, configuration)])
        return index

    def write_entries(self) -> None:
        """Persist the entries appended since the last write."""
        if self._unwritten:
            entries, self._unwritten = tuple(self._unwritten), []
            self.write_term()
            self.effects.append(PersistEntries(entries))

    def drop_unwritten(self) -> None:
        """Discard pending writes after a storage failure."""
        self._is_term_unwritten = False
        self._unwritten.clear()

    def truncate(self, first: int) -> None:
        """Remove the entries from index `first` onwards, in memory and on disk."""
        assert first > self.commit_index, f"entry {first} is committed"
        self.write_entries()
        self.log.truncate(first)
        self.effects.append(PersistTruncation(first))
        if self.configurations.truncate(first):
            self._emit_configuration()

    def compact(self, last: int) -> None:
        """Remove the entries up to index `last`, in memory and on disk."""
        self.write_entries()
        self.log.compact(last)
        self.effects.append(PersistCompaction(last))

    def _emit_configuration(self) -> None:
        known = self.configurations
        self.emit(ConfigurationChanged(known.latest, known.latest_index, False))

    # --- reading ----------------------------------------------------------------------------------

    def term_at(self, index: int) -> int | None:
        """Return the term at `index` from the log or the snapshot boundary, or None if unknown."""
        if index == 0:
            return 0
        term = self.log.term_at(index)
        if term is None and self.snapshot is not None and self.snapshot.last_index == index:
            return self.snapshot.last_term
        return term

    @property
    def known_commit(self) -> int:
        """The highest index that is known to be committed, whether or not it was applied."""
        return max(self.commit_index, self.kept_index)

    @property
    def last_term(self) -> int:
        """Term of the last entry."""
        term = self.term_at(self.log.last_index)
        assert term is not None, "the last index is in neither the log nor the snapshot"
        return term

    @property
    def has_leader_contact(self) -> bool:
        """Whether votes must be withheld because of recent contact with a leader."""
        if self.state is State.LEADER:
            return True
        if self.config.periodic_timer:
            return self.leader is not None
        return (
            self.leader is not None
            and self.last_contact is not None
            and self.now - self.last_contact < self.config.heartbeat_timeout
        )

    def set_leader(self, leader: ServerAddress | None, *, is_new_term: bool = False) -> None:
        """Record the current leader."""
        if leader != self.leader or (is_new_term and leader is not None):
            self.leader = leader
            self.emit(LeaderChanged(leader, self.term))
