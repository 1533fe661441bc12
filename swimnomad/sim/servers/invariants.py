"""What must hold at every moment of a region's Raft, whatever happens to its servers.

Named as in the Raft paper, figure 3, with what callers rely on besides; checked where something
becomes visible to others: sent, written, applied, answered, announced.

    election-safety        nobody else leads a term that somebody leads
    one-vote               a server votes for one candidate a term
    terms                  the term on a disk never falls
    log-matching           two logs with an entry of one index and term are the same up to it
    leader-completeness    a leader has every entry that was committed in an earlier term
    state-machine-safety   all servers apply the same entries in the same order, and have the same
                           state after them
    commit-index           it never falls as long as a process lives
    acknowledged-write     an acknowledged write is there, at the index of the acknowledgement
    certainly-not          a write that was said not to have happened never happens
    fresh-reads            a read shows what was acknowledged before it began

A server whose disk was emptied while it counted has forgotten its votes and what it acknowledged.
Raft promises nothing after that: a majority may now know less than it said. So from then on nothing
is held against the region.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import OperationFailed, ProposalDone, ReadReady
from swimnomad.protocol.raft.log import EntryKind, LogEntry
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

RAFT_INVARIANTS: Final = (
    "election-safety",
    "one-vote",
    "terms",
    "log-matching",
    "leader-completeness",
    "state-machine-safety",
    "commit-index",
    "acknowledged-write",
    "certainly-not",
    "fresh-reads",
)
"""The names, as violations carry them."""

Report = Callable[[str, str, str, str], None]
"""Called with an invariant, the server at which it broke, what was expected and what was found."""

Key = tuple[str, Operation]
"""A command: the server and process that took it, and its number there."""


class RaftInvariants:
    """All that was ever visible in one region, and the rules it has to follow.

    Servers may have any unique names; one that lost its disk needs a new name.

    Attributes:
        leaders: Term to the server that led it.
        committed: Index to the entry that was applied there first.
        acknowledged: Index to the data of a write that was said to be done.
    """

    def __init__(self, report: Report) -> None:
        self.leaders: dict[int, str] = {}
        self.committed: dict[int, LogEntry] = {}
        self.acknowledged: dict[int, bytes] = {}
        self._report = report
        self._is_forgiven = False
        self._votes: dict[tuple[str, int], str] = {}
        self._disk_terms: dict[str, int] = {}
        self._entries: dict[tuple[int, int], tuple[LogEntry, int]] = {}
        self._states: dict[int, int] = {}
        self._commit_terms: dict[int, int] = {}
        self._configuration: Configuration | None = None
        self._commits: dict[str, int] = {}
        self._proposed: dict[Key, bytes] = {}
        self._reads: dict[Key, int] = {}
        self._newest_acknowledged = 0
        # How often the same bytes were proposed, certainly not kept, and applied.
        self._possible: Counter[bytes] = Counter()
        self._applied: Counter[bytes] = Counter()

    def note_emptied(self, address: str) -> None:
        """A server begins at an address with an empty disk, after one that was not."""
        if self._configuration is None or self._configuration.by_address(address) is not None:
            self._is_forgiven = True

    def _break(self, invariant: str, server: str, expected: str, found: str) -> None:
        if not self._is_forgiven:
            self._report(invariant, server, expected, found)

    # --- elections --------------------------------------------------------------------------------

    def begin(self, server: str) -> None:
        """A process begins."""
        self._commits.pop(server, None)

    def look_at(self, server: str, node: RaftNode) -> None:
        """After every input."""
        commit = self._commits.get(server, 0)
        if node.commit_index != commit:
            if node.commit_index < commit:
                expected = f"entries up to {commit} stay committed"
                self._break("commit-index", server, expected, f"up to {node.commit_index}")
            self._commits[server] = node.commit_index
        if node.state is State.LEADER and self.leaders.get(node.term) != server:
            other = self.leaders.setdefault(node.term, server)
            if other != server:
                expected = f"{other} alone leads term {node.term}"
                self._break("election-safety", server, expected, f"{server} leads it, too")
            self._check_completeness(server, node)

    def note_disk_term(self, server: str, term: int) -> None:
        """A term is durable."""
        known = self._disk_terms.get(server, 0)
        if term < known:
            self._break("terms", server, f"the term stays {known} or rises", f"{term}")
        self._disk_terms[server] = term

    def _check_completeness(self, server: str, node: RaftNode) -> None:
        covered = node.stats(0.0).last_snapshot_index
        for index, entry in self.committed.items():
            if self._commit_terms[index] >= node.term or index <= covered:
                continue
            found = node.log.term_at(index)
            if found != entry.term:
                expected = f"the leader of term {node.term} has entry {index} of term {entry.term}"
                what = "it has none" if found is None else f"its entry is of term {found}"
                self._break("leader-completeness", server, expected, what)
                return

    def _note_vote(self, server: str, term: int, candidate: str) -> None:
        other = self._votes.setdefault((server, term), candidate)
        if other != candidate:
            expected = f"it votes for {other} alone in term {term}"
            self._break("one-vote", server, expected, f"it votes for {candidate}, too")

    def note_answered(self, server: str, reply: Reply, request: object) -> None:
        """An answer leaves."""
        if isinstance(reply, RequestVoteReply) and (reply.granted or reply.if_unanimous):
            assert isinstance(request, RequestVote)
            self._note_vote(server, request.term, request.candidate)

    # --- logs -------------------------------------------------------------------------------------

    def note_sent(self, server: str, request: Request) -> None:
        """A request leaves."""
        if isinstance(request, RequestVote):
            self._note_vote(server, request.term, request.candidate)
        elif isinstance(request, AppendEntries) and request.entries:
            self.note_entries(server, request.entries, request.previous_term)

    def note_entries(self, server: str, entries: tuple[LogEntry, ...], previous_term: int) -> None:
        """Entries follow one of `previous_term` in somebody's log, or are sent as if."""
        known_entries, previous = self._entries, previous_term
        for entry in entries:
            key = (entry.index, entry.term)
            known = known_entries.get(key)
            if known is None:
                known_entries[key] = (entry, previous)
            elif known[0] is not entry and known[0] != entry:
                expected = f"entry {entry.index} of term {entry.term} is {known[0]}"
                self._break("log-matching", server, expected, str(entry))
            elif known[1] != previous:
                expected = f"before entry {entry.index} of term {entry.term} is term {known[1]}"
                self._break("log-matching", server, expected, f"term {previous}")
            previous = entry.term

    # --- the state machine ------------------------------------------------------------------------

    def note_applied(self, server: str, applied: int, entry: LogEntry, term: int) -> None:
        """An entry is applied after `applied`, of which the node learned in `term`."""
        index = entry.index
        if index != applied + 1:
            expected = f"entry {applied + 1} is applied after {applied}"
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
        elif known is not entry and known != entry:
            expected = f"entry {index} is everywhere {known}"
            self._break("state-machine-safety", server, expected, str(entry))

    def note_state(self, server: str, index: int, state: int) -> None:
        """A checksum of the state after the entry at `index`."""
        known = self._states.setdefault(index, state)
        if known != state:
            expected = f"the state after entry {index} has the checksum {known:08x} everywhere"
            self._break("state-machine-safety", server, expected, f"{state:08x}")

    # --- what callers were told -------------------------------------------------------------------

    def note_proposed(self, key: Key, data: bytes) -> None:
        """A write is about to be proposed."""
        self._proposed[key] = data
        self._possible[data] += 1

    def note_read(self, key: Key) -> None:
        """A read is about to begin."""
        self._reads[key] = self._newest_acknowledged

    def note_outcome(self, key: Key, event: Event, applied: int) -> None:
        """A server that has applied entries up to `applied` reports the outcome of a command."""
        server = key[0]
        match event:
            case ProposalDone(_, index):
                self._newest_acknowledged = max(self._newest_acknowledged, index)
                data = self._proposed.pop(key, None)
                if data is not None:
                    self.acknowledged[index] = data
                    entry = self.committed.get(index)
                    if entry is None or entry.data != data:
                        found = "nothing is applied there" if entry is None else str(entry)
                        expected = f"the write that is done is entry {index}"
                        self._break("acknowledged-write", server, expected, found)
            case ReadReady(_, index):
                before = self._reads.pop(key, 0)
                if min(index, applied) < before:
                    expected = f"what is read has entry {before}, acknowledged before the read"
                    found = f"entries up to {min(index, applied)} are there"
                    self._break("fresh-reads", server, expected, found)
                elif applied < index:
                    expected = f"a read that is ready at {index} finds entry {index} applied"
                    self._break("fresh-reads", server, expected, f"entry {applied} is the last")
            case OperationFailed(_, _, may_have_happened):
                self._reads.pop(key, None)
                data = self._proposed.pop(key, None)
                if data is not None and not may_have_happened:
                    self._possible[data] -= 1
                    self._check_certainty(server, data)
            case _:
                pass

    def _check_certainty(self, server: str, data: bytes) -> None:
        """As many writes of these bytes may have happened as were not certainly refused."""
        possible, applied = self._possible[data], self._applied[data]
        if applied > possible:
            expected = f"{data[:60]!r} happens {possible} times at most"
            self._break("certainly-not", server, expected, f"it happened {applied} times")

    def check_end(self, server: str, applied: int) -> None:
        """Once all is well again, with everybody at `applied`: nothing acknowledged is missing."""
        for index in self.acknowledged:
            if index > applied:
                expected = f"entry {index}, an acknowledged write, is applied in the end"
                self._break("acknowledged-write", server, expected, f"{applied} is the last")
