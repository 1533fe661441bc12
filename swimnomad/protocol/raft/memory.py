"""Detects servers that have lost acknowledged entries, using what their peers remember.

Raft is safe only if every server keeps what it has acknowledged. A server that restarts with an
empty disk or an old copy could help elect a candidate that lacks acknowledged writes. It cannot
detect this from its own disk, but its peers can:

* The leader knows which committed entries each server has acknowledged. It sends these *marks* to
  all servers when they change, at most once per heartbeat timeout.
* A starting server asks its peers for their marks (`Recall`). If its own mark refers to an entry it
  does not have, it has lost entries.
* Such a server does not start elections until a leader has brought it up to date. It votes as if it
  still had everything up to its mark, so it rejects candidates whose logs end earlier.
* Even then, its vote counts only *if the election is unanimous*. In that case every other server
  that holds an acknowledged write has accepted the candidate's log, so nothing is lost. Refusing to
  vote would be no safer, and would leave a two-server region without a leader forever.
* Every restarted server votes this way until its peers have answered or a heartbeat timeout has
  passed. A healthy region can therefore elect a leader immediately after a full restart.

Marks are also stored on disk, so that they survive a restart of all servers. Nothing waits for that
write, because a stale mark is still correct.

Marks lag, and a new node ID has none. So a server that starts with an empty log votes this way in
any case until a leader has brought it up to date, even after restarts.

A region's first election needs an exception, because most of its voters have an empty log. The
candidate's log does not prove that an election is the first: the candidate may have been cut off
ever since it bootstrapped. A voter must therefore show that it is older than that bootstrap:

* A server sends `Recall` before it bootstraps, and the same process never sends it afterwards.
* An empty server that has received `Recall` from the candidate gives a full vote.
* A candidate that has restarted since its bootstrap may have sent `Recall` again, so it needs the
  votes of all servers.

A server that finds another running with its ID has a copy of that server's log (`distrust_log`).
The original has moved on since, so the copy is treated as having lost entries, even after restarts.

Servers of earlier versions close the connection on `Recall`. They cannot take part in a restore
either.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.effects import Remember
from swimnomad.protocol.raft.events import CaughtUp, EntriesLost
from swimnomad.protocol.raft.inputs import Failure, Ticket
from swimnomad.protocol.raft.messages import Mark, Recall, RecallReply, RequestVote
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import ServerAddress, ServerId
from swimnomad.protocol.raft.stats import State

COPIED: Final[ServerId] = ""
"""Server ID of the on-disk mark that flags a copied log. The mark points just past the log."""
EMPTIED: Final[ServerId] = "(emptied)"
"""Server ID of the on-disk mark that flags a log which started empty, and is not complete yet."""
EARLY_ENTRIES: Final = 8
"""Number of entries whose commit is stored at once, since they say which cluster the log is of."""


class Memory:
    """Tracks the marks of all servers and checks the local log against its own mark.

    Args:
        context: The shared state of the node.
        replication: The followers, while this node is the leader.
        marks: The marks that were on disk.
        recalls: Whether to exchange marks. Without them, a server trusts its own log.

    Attributes:
        has_lost_entries: Whether this server lacks entries that it had acknowledged.
        copied: The mark flagging the log as a copy of another server's, or None.
        emptied: The mark flagging the log as incomplete since it started empty, or None.
        settled_index: An index that covers everything committed before this server started,
            or 0 if not yet known.
        guards_first_election: Whether the rules for a region's first election apply. Without them,
            any election of a candidate with only the bootstrap entry is taken for the first.
    """

    def __init__(
        self,
        context: RaftContext,
        replication: Followers,
        marks: Iterable[Mark] = (),
        *,
        recalls: bool = True,
    ) -> None:
        self._context = context
        self._replication = replication
        self._marks: dict[ServerId, Mark] = {mark.server: mark for mark in marks}
        self.copied = self._marks.pop(COPIED, None)
        self.emptied = self._marks.pop(EMPTIED, None)
        self._asked: set[ServerAddress] = set()
        self._awaited: set[ServerAddress] = set()
        self._awaited_until = 0.0
        self._supports_recall: dict[ServerAddress, bool] = {}
        self._sent_marks: tuple[Mark, ...] = ()
        self._marks_sent_at = 0.0
        self._recalls = recalls
        self._is_settled = not recalls
        self.settled_index = 0
        self.has_lost_entries = False
        self.guards_first_election = bool(context.config.guards_identity)
        self._has_bootstrapped = False
        self._recalled_by: set[ServerAddress] = set()
        self._first_vote: tuple[int, ServerAddress] | None = None

    @property
    def is_log_trusted(self) -> bool:
        """Whether this server is believed to still have every entry it acknowledged."""
        if self.emptied is not None:
            return False
        if self._is_settled or self.has_lost_entries or self._has_bootstrapped:
            return not self.has_lost_entries
        # A server with no state knows no peers to ask until one contacts it.
        is_waiting = bool(self._awaited) and self._context.now < self._awaited_until
        return bool(self._asked) and not is_waiting

    @property
    def acknowledged(self) -> tuple[int, int]:
        """Term and index of the last entry that this server is known to have acknowledged."""
        mark = self._marks.get(self._context.config.id)
        return (0, 0) if mark is None else (mark.term, mark.index)

    # --- recalling marks --------------------------------------------------------------------------

    def start(self) -> None:
        """Check the log against the stored marks, then request the peers' marks."""
        if not self._context.log.last_index:
            # The log was removed but not the marks: this may be the start of a new region.
            self.copied = None
            self._marks.clear()
            if self._context.config.guards_identity:
                self.emptied = Mark(EMPTIED, 1, 1)
                self._store_marks()
        for mark in (self.copied, self._marks.get(self._context.config.id)):
            if mark is not None:
                self._compare(mark)
        self.ask()

    def ask(self) -> None:
        """Request marks from the remaining servers, unless a leader has made contact."""
        context = self._context
        if self._is_settled:
            return
        servers = context.configurations.latest.servers
        known = dict.fromkeys((*(s.address for s in servers), *sorted(context.introduced)))
        for address in known:
            if address != context.config.address:
                self._ask(address)

    def ask_candidate(self, candidate: ServerAddress) -> None:
        """Request marks from a candidate if no other server is known."""
        if not self._is_settled and not self._asked:
            self._ask(candidate)

    def _ask(self, address: ServerAddress) -> None:
        context, asked = self._context, self._asked
        if self._has_bootstrapped or address in asked or len(asked) >= context.config.servers_max:
            return
        asked.add(address)
        self._awaited.add(address)
        self._awaited_until = context.now + context.config.heartbeat_timeout
        self._send(address, tuple(self._marks.values()))

    def _send(self, to: ServerAddress, marks: tuple[Mark, ...]) -> None:
        self._context.send(to, Recall(self._context.config.address, marks))

    def on_reply(self, sender: ServerAddress, reply: RecallReply) -> None:
        """Merge the marks from a peer's reply."""
        self._supports_recall[sender] = True
        self._awaited.discard(sender)
        self._merge_marks(reply.marks)

    def on_failure(self, sender: ServerAddress, failure: Failure) -> None:
        """Stop waiting for a server that did not answer."""
        self._awaited.discard(sender)
        if failure is Failure.UNSUPPORTED:
            self._supports_recall[sender] = False

    def on_recall(self, ticket: Ticket, request: Recall, *, is_unknown_sender: bool) -> None:
        """Reply with our marks and merge those in the request.

        Unknown senders also get a reply, because a server that returns at a new address must learn
        what it had acknowledged. Their marks are ignored.
        """
        if self.emptied and len(self._recalled_by) < self._context.config.servers_max:
            self._recalled_by.add(request.server)
        if not is_unknown_sender:
            self._supports_recall[request.server] = True
            self._merge_marks(request.marks)
        if self._context.state is State.LEADER:
            self._merge_marks(self._own_marks())
        self._context.answer(ticket, RecallReply(tuple(self._marks.values())))

    def _merge_marks(self, marks: Iterable[Mark]) -> None:
        context, before = self._context, dict(self._marks)
        for mark in marks:
            known = self._marks.get(mark.server)
            if known is None and len(self._marks) >= context.config.servers_max:
                self._drop_unknown_marks()
            if known is None or mark.index > known.index:
                self._marks[mark.server] = mark
            if mark.server == context.config.id:
                self._compare(mark)
        if self._marks != before:
            self._store_marks()

    def _store_marks(self) -> None:
        flags = filter(None, (self.copied, self.emptied))
        self._context.effects.append(Remember((*self._marks.values(), *flags)))

    def _drop_unknown_marks(self) -> None:
        """Drop the marks of servers that are no longer in the configuration."""
        by_id = self._context.configurations.latest.by_id
        self._marks = {name: mark for name, mark in self._marks.items() if by_id(name) is not None}

    def _compare(self, mark: Mark) -> None:
        """Check that the local log still contains the entries that this server acknowledged."""
        context = self._context
        if self._is_settled or self.has_lost_entries:
            return
        # Compare as in an election: a log this up to date has all earlier committed entries.
        last = context.log.last_index
        if (mark.term, mark.index) > (context.last_term, last):
            self.has_lost_entries = True
            if mark.server != COPIED:  # We do not know how much a copy is missing.
                context.emit(EntriesLost(mark.index, last))

    def distrust_log(self) -> None:
        """Flag the local log as a copy of the log of another running server."""
        context = self._context
        self._is_settled, self.settled_index = False, 0
        self.copied = Mark(COPIED, context.log.last_index + 1, max(context.last_term, 1))
        self._store_marks()
        self._compare(self.copied)

    def note_early_commit(self) -> None:
        """Store our own mark without waiting for the leader's; see `EARLY_ENTRIES`."""
        context, index = self._context, self._context.commit_index
        if context.config.guards_identity and (term := context.term_at(index)):
            self._merge_marks([Mark(context.config.id, index, term)])

    @property
    def committed_index(self) -> int:
        """The last entry of the local log that a mark proves to be committed, or 0."""
        context, marks = self._context, self._marks.values()
        return max(
            (one.index for one in marks if context.term_at(one.index) == one.term), default=0
        )

    def on_up_to_date(self) -> None:
        """Record that this server has all committed entries or has become the leader."""
        if not self._is_settled:
            self._is_settled = True
            self._awaited.clear()
            # A new leader has every committed entry, but does not know the commit index yet.
            leads, context = self._context.state is State.LEADER, self._context
            self.settled_index = context.log.last_index if leads else context.commit_index
        if self.copied or self.emptied:
            self.copied = self.emptied = None
            self._store_marks()
        if self.has_lost_entries:
            self.has_lost_entries = False
            self._context.emit(CaughtUp(self._context.commit_index))

    # --- the first election -----------------------------------------------------------------------

    @property
    def needs_all_votes(self) -> bool:
        """Whether this server has only the bootstrap entry, and an earlier process wrote it."""
        is_first = self.guards_first_election and self._context.log.last_index == 1
        return is_first and not self._has_bootstrapped

    def prepare_bootstrap(self, addresses: Iterable[ServerAddress]) -> None:
        """Send `Recall` to the servers that this one is about to bootstrap with."""
        context = self._context
        if self.guards_first_election and not context.log.last_index:
            for address in sorted(addresses)[: context.config.servers_max]:
                if address != context.config.address:
                    self._send(address, ())

    def on_bootstrap(self) -> None:
        """Record that this process has written the first configuration."""
        if self.guards_first_election:
            self._has_bootstrapped = True
            self._trust_empty_start()

    def on_campaign(self) -> None:
        """Record that this server is asking for votes."""
        if not self.guards_first_election and self._context.log.last_index == 1:
            self._trust_empty_start()

    def note_vote(self, request: RequestVote) -> bool:
        """Record a vote, and return whether it counts even if the election is not unanimous."""
        if request.last_index != 1 or not self.emptied or self._marks:
            return self.is_log_trusted
        if not self.guards_first_election:
            self._trust_empty_start()
            return self.is_log_trusted
        self._first_vote = (request.term, request.candidate)
        return request.candidate in self._recalled_by

    def on_leader(self, term: int, leader: ServerAddress) -> None:
        """Record a new leader. If it has won the first election, no entry can have been lost."""
        if (term, leader) == self._first_vote:
            self._trust_empty_start()

    def _trust_empty_start(self) -> None:
        """Trust a log that started empty, unless a peer remembers committed entries."""
        if self.emptied and not self._marks:
            self.emptied = None
            self._store_marks()

    # --- leading ----------------------------------------------------------------------------------

    def _own_marks(self) -> tuple[Mark, ...]:
        """Return a mark for the last committed entry that each server has acknowledged."""
        context = self._context
        commit = context.commit_index
        reached = [(context.config.id, commit)]
        reached += [(peer.server.id, min(peer.match, commit)) for peer in self._replication]
        marks = []
        for server, index in reached:
            term = context.term_at(index) if index else None
            if term is not None:
                marks.append(Mark(server, index, term))
        return tuple(marks)

    def begin(self) -> None:
        """Find out which followers support `Recall`. Called on becoming leader."""
        self._sent_marks, self._marks_sent_at = (), self._context.now
        self.on_up_to_date()
        for peer in self._replication:
            if self._recalls and peer.server.address not in self._supports_recall:
                self._send(peer.server.address, ())

    def send_marks(self) -> None:
        """Send the marks to all followers, at most once per heartbeat timeout."""
        context = self._context
        if (
            not self._recalls
            or context.now < self._marks_sent_at + context.config.heartbeat_timeout
        ):
            return
        self._marks_sent_at = context.now
        marks = self._own_marks()
        if marks == self._sent_marks:
            return
        self._sent_marks = marks
        self._merge_marks(marks)
        for peer in self._replication:
            if self._supports_recall.get(peer.server.address, True):
                self._send(peer.server.address, marks)

    @property
    def restore_problem(self) -> str | None:
        """Return why a restore cannot be written now, or None if it can."""
        for peer in self._replication:
            address = peer.server.address
            if self._supports_recall.get(address) is False:
                return f"server {address} runs a version that does not support snapshot restore"
            if address not in self._supports_recall and not peer.failures:
                return f"not yet known whether server {address} supports snapshot restore"
        return None
