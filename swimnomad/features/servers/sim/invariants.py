"""Raft invariants that must hold in a region at all times, under any faults.

The names follow figure 3 of the Raft paper, plus the guarantees that clients rely on. They are
checked whenever something becomes visible: when it is sent, written, applied or reported.

    election-safety        a term has at most one leader, which a quorum of servers has elected
    one-vote               a server votes for at most one candidate per term
    terms                  the stored term never decreases
    log-matching           logs that share an entry's index and term are identical up to it
    leader-completeness    a leader has every entry that was committed in an earlier term
    state-machine-safety   all servers apply the same entries in the same order and reach the
                           same state
    commit-index           the commit index never decreases while a process runs
    acknowledged-write     an acknowledged write is present at the acknowledged index
    kept-writes            a server never erases an acknowledged write from its disk
    certainly-not          a write reported as definitely failed is never applied
    fresh-reads            a read reflects all writes acknowledged before it started

Entry 1 is exempt from the comparisons, since each server that bootstraps writes its own. `budget`
says whether a run's faults were too severe for an invariant to apply.

`log-matching` can report one rare case that Nomad's bootstrap rule allows: a server that joins
before the first election appears in only some initial configurations.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from zlib import crc32

from swimnomad.base.names import Operation
from swimnomad.features.servers.sim.disk import Disk
from swimnomad.nomad.server_core.identity import migrated_peers
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import OperationFailed, ProposalDone, ReadReady
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    Reply,
    Request,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.servers import Configuration
from swimnomad.protocol.raft.stats import State

Report = Callable[[str, str, str, str], None]
"""Violation callback, given the invariant, the server, and the expected and actual values."""

Key = tuple[str, Operation]
"""Identifies a command by the process that received it and its operation number."""
Position = tuple[int, int]
"""The index and the term of an entry."""


class RaftInvariants:
    """The observed Raft history of one region, checked against the invariants.

    Server names only need to be unique; a server that lost its disk needs a new name.

    Attributes:
        leaders: The leader of each term.
        committed: The first entry applied at each index.
        acknowledged: The data of each acknowledged write, by index.
        bootstraps: The configurations that servers have written as entry 1.
    """

    def __init__(self, report: Report, region: str = "global") -> None:
        self.leaders: dict[int, str] = {}
        self.committed: dict[int, LogEntry] = {}
        self.acknowledged: dict[int, bytes] = {}
        self.bootstraps: dict[Configuration, None] = {}
        self._break, self._region = report, region
        self._votes: dict[tuple[str, int], str] = {}
        self._supporters: Counter[tuple[str, int]] = Counter()
        self._disk_terms: dict[str, int] = {}
        self._entries: dict[Position, tuple[LogEntry, int]] = {}
        self._states: dict[int, int] = {}
        self._commit_terms: dict[int, int] = {}
        self._configuration: Configuration | None = None
        self._changes: list[tuple[int, Configuration]] = []
        self._commits: dict[str, int] = {}
        self._proposed: dict[Key, bytes] = {}
        self._reads: dict[Key, int] = {}
        self._newest_acknowledged = 0
        self._writes: dict[Position, bytes] = {}
        # Per payload: proposals that may have succeeded, and how often it was applied.
        self._possible: Counter[bytes] = Counter()
        self._applied: Counter[bytes] = Counter()

    def current_configurations(self) -> list[Configuration]:
        """Return the latest committed configuration, and those that may yet replace it."""
        committed = [self._configuration] if self._configuration else self.bootstraps
        return [*committed, *(one for index, one in self._changes if index not in self.committed)]

    def _differ(self, one: LogEntry, other: LogEntry) -> bool:
        if one is other or one == other or one.index == 1:
            return False
        if one.configuration and other.configuration and one.term == other.term:
            migrated = partial(migrated_peers, self._region)
            return migrated(one.configuration) != migrated(other.configuration)
        return True

    # --- elections --------------------------------------------------------------------------------

    def begin(self, server: str) -> None:
        """Record that a server's process has started."""
        self._commits.pop(server, None)
        # A sole voter is elected before its term is stored, but all its effects wait for that
        # write. If the write was lost, no node or client has seen it as the leader of that term.
        stored = self._disk_terms.get(server, 0)
        self.leaders = {
            term: leader
            for term, leader in self.leaders.items()
            if leader != server or term <= stored
        }

    def look_at(self, server: str, node: RaftNode) -> None:
        """Check the commit index and leadership after a node has handled an input."""
        commit = self._commits.get(server, 0)
        if node.commit_index != commit:
            if node.commit_index < commit:
                expected = f"a commit index of at least {commit}"
                self._break("commit-index", server, expected, f"{node.commit_index}")
            self._commits[server] = node.commit_index
        if node.state is State.LEADER and self.leaders.get(node.term) != server:
            other = self.leaders.setdefault(node.term, server)
            if other != server:
                expected = f"{other} to be the only leader of term {node.term}"
                self._break("election-safety", server, expected, f"a second leader, {server}")
            self._check_completeness(server, node)
            self._check_quorum(server, node)

    def note_disk_term(self, server: str, term: int) -> None:
        """Record a term written to disk and check that it has not decreased."""
        known = self._disk_terms.get(server, 0)
        if term < known:
            self._break("terms", server, f"a term of at least {known}", f"{term}")
        self._disk_terms[server] = term

    def _check_completeness(self, server: str, node: RaftNode) -> None:
        covered = node.stats(0.0).last_snapshot_index
        for index, entry in self.committed.items():
            if self._commit_terms[index] >= node.term or index <= covered:
                continue
            found = node.log.term_at(index)
            if found != entry.term:
                expected = f"entry {index} of term {entry.term} at the leader of term {node.term}"
                what = "no such entry" if found is None else f"an entry of term {found}"
                self._break("leader-completeness", server, expected, what)
                return

    def _check_quorum(self, server: str, node: RaftNode) -> None:
        votes, quorum = self._supporters[node.config.address, node.term], node.configuration.quorum
        if max(votes, 1) < quorum:  # A sole voter sends no request.
            expected = f"votes from {quorum} different servers in term {node.term}"
            self._break("election-safety", server, expected, f"{votes}")

    def _note_vote(self, server: str, term: int, candidate: str) -> None:
        self._supporters[candidate, term] += (server, term) not in self._votes
        other = self._votes.setdefault((server, term), candidate)
        if other != candidate:
            expected = f"a single vote in term {term}, for {other}"
            self._break("one-vote", server, expected, f"a second vote, for {candidate}")

    def note_answered(self, server: str, reply: Reply, request: object) -> None:
        """Record the vote in an outgoing reply, if there is one."""
        if isinstance(reply, RequestVoteReply) and reply.granted:
            assert isinstance(request, RequestVote)
            self._note_vote(server, request.term, request.candidate)

    # --- logs -------------------------------------------------------------------------------------

    def note_sent(self, server: str, request: Request) -> None:
        """Record the vote or the log entries in an outgoing request."""
        if isinstance(request, RequestVote):
            self._note_vote(server, request.term, request.candidate)
        elif isinstance(request, AppendEntries) and request.entries:
            self.note_entries(server, request.entries, request.previous_term)

    def note_entries(self, server: str, entries: tuple[LogEntry, ...], previous_term: int) -> None:
        """Check log matching for entries that follow an entry of `previous_term`."""
        known_entries, previous = self._entries, previous_term
        for entry in entries:
            key = (entry.index, entry.term)
            known = known_entries.get(key)
            if entry.configuration and entry.index == 1:
                self.bootstraps[entry.configuration] = None
            if known is None:
                known_entries[key] = (entry, previous)
                if entry.configuration:
                    self._changes.append((entry.index, entry.configuration))
            elif self._differ(known[0], entry):
                expected = f"entry {entry.index} of term {entry.term} to be {_shown(known[0])}"
                self._break("log-matching", server, expected, _shown(entry))
            elif known[1] != previous:
                expected = f"term {known[1]} before entry {entry.index} of term {entry.term}"
                self._break("log-matching", server, expected, f"term {previous}")
            previous = entry.term

    def note_truncation(self, server: str, first: int, disk: Disk) -> None:
        """Check the entries from index `first` that a server is about to delete."""
        covered = disk.snapshot.last_index if disk.snapshot else 0
        deleted = (entry for entry in disk.entries if entry.index >= max(first, covered + 1))
        self._check_kept(server, self._writes_among(deleted))

    def note_snapshot(self, server: str, snapshot: Snapshot, disk: Disk) -> None:
        """Check that a new snapshot contains the writes that it replaces on a disk."""
        held = self._writes_among(one for one in disk.entries if one.index <= snapshot.last_index)
        if disk.snapshot is not None:
            held |= self._writes.keys() & self._positions_in(disk.snapshot)
        self._check_kept(server, held.difference(self._positions_in(snapshot)))

    def _writes_among(self, entries: Iterable[LogEntry]) -> set[Position]:
        writes = self._writes
        return {
            (one.index, one.term)
            for one in entries
            if writes.get((one.index, one.term)) == one.data
        }

    def _positions_in(self, snapshot: Snapshot) -> Iterator[Position]:
        """Yield the entries that a snapshot was made from, last first."""
        position = snapshot.last_index, snapshot.last_term
        while known := self._entries.get(position):
            yield position
            position = position[0] - 1, known[1]

    def _check_kept(self, server: str, erased: set[Position]) -> None:
        if erased:
            index, term = min(erased)
            expected = f"the acknowledged entry {index} of term {term} to stay on its disk"
            self._break("kept-writes", server, expected, "another leader's log in its place")

    # --- the state machine ------------------------------------------------------------------------

    def note_applied(self, server: str, applied: int, entry: LogEntry, term: int) -> None:
        """Check an entry applied after index `applied` and known to be committed in `term`."""
        index = entry.index
        if index != applied + 1:
            expected = f"entry {applied + 1} to be applied after {applied}"
            self._break("state-machine-safety", server, expected, f"entry {index}")
        known = self.committed.get(index)
        if known is None:
            self.committed[index] = entry
            self._commit_terms[index] = term
            if entry.configuration is not None:
                self._configuration = entry.configuration
            if entry.kind is EntryKind.COMMAND:
                self._applied[entry.data] += 1
                self._check_certainty(server, entry.data)
        elif self._differ(known, entry):
            expected = f"entry {index} to be {_shown(known)} on all servers"
            self._break("state-machine-safety", server, expected, _shown(entry))

    def note_state(self, server: str, index: int, state: int) -> None:
        """Check that all servers have the same state checksum after entry `index`."""
        known = self._states.setdefault(index, state)
        if known != state:
            expected = f"state checksum {known:08x} on all servers after entry {index}"
            self._break("state-machine-safety", server, expected, f"{state:08x}")

    # --- results reported to clients --------------------------------------------------------------

    def note_proposed(self, key: Key, data: bytes) -> None:
        """Record a write that is about to be proposed."""
        self._proposed[key] = data
        self._possible[data] += 1

    def note_read(self, key: Key) -> None:
        """Record the latest acknowledged index at the start of a read."""
        self._reads[key] = self._newest_acknowledged

    def note_outcome(self, key: Key, event: Event, applied: int, node: RaftNode) -> None:
        """Check the outcome of a command on a server that has applied up to `applied`."""
        server = key[0]
        match event:
            case ProposalDone(_, index):
                self._newest_acknowledged = max(self._newest_acknowledged, index)
                data = self._proposed.pop(key, None)
                if data is not None:
                    self.acknowledged[index] = data
                    self._writes[index, node.log.term_at(index) or node.term] = data
                    entry = self.committed.get(index)
                    if entry is None or entry.data != data:
                        found = "no applied entry" if entry is None else _shown(entry)
                        expected = f"the acknowledged write at index {index}"
                        self._break("acknowledged-write", server, expected, found)
            case ReadReady(_, index):
                before = self._reads.pop(key, 0)
                if min(index, applied) < before:
                    expected = f"the read to include entry {before}, acknowledged before it started"
                    found = f"entries up to {min(index, applied)}"
                    self._break("fresh-reads", server, expected, found)
                elif applied < index:
                    expected = f"entry {index} to be applied before a read at that index"
                    self._break("fresh-reads", server, expected, f"entries up to {applied}")
            case OperationFailed(_, _, may_have_happened):
                self._reads.pop(key, None)
                data = self._proposed.pop(key, None)
                if data is not None and not may_have_happened:
                    self._possible[data] -= 1
                    self._check_certainty(server, data)
            case _:
                pass

    def _check_certainty(self, server: str, data: bytes) -> None:
        """Check that `data` was not applied more often than it could have succeeded."""
        possible, applied = self._possible[data], self._applied[data]
        if applied > possible:
            expected = f"at most {possible} writes of the command {crc32(data):08x}"
            self._break("certainly-not", server, expected, f"{applied}")

    def check_end(self, server: str, applied: int) -> None:
        """Check that a fully recovered server has applied every acknowledged write."""
        for index in self.acknowledged:
            if index > applied:
                expected = f"acknowledged entry {index} to be applied eventually"
                self._break("acknowledged-write", server, expected, f"entries up to {applied}")


def _shown(entry: LogEntry) -> str:
    """Describe an entry briefly. A command is named by its checksum."""
    if entry.configuration is not None:
        addresses = ", ".join(server.address for server in entry.configuration.servers)
        return f"the peers {addresses} (term {entry.term})"
    what = f"the command {crc32(entry.data):08x}" if entry.data else "an empty entry"
    return f"{what} (term {entry.term})"
