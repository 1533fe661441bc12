"""Detects a server that has started from an older copy of its disk, using what its peers remember.

Such a server could help elect a candidate that lacks acknowledged writes. It cannot detect the loss
from its own disk, but its peers can:

* The leader knows which committed entries each server has acknowledged. It sends these *marks* to
  all servers when they change, at most once per heartbeat timeout.
* A starting server asks its peers for their marks (`Recall`). It does not vote until they have
  answered, or a heartbeat timeout has passed.
* If its own mark refers to an entry that it does not have, it becomes a newcomer; see
  `eligibility`.

Marks are also stored on disk, so that they survive a restart of all servers. Nothing waits for that
write, because a stale mark is still correct. They also tell a restarted server which of its entries
are committed, and it lets no leader replace those.

A server that does not know `Recall` closes the connection, and is not waited for.
"""

from collections.abc import Iterable
from typing import Final

from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.effects import Remember
from swimnomad.protocol.raft.eligibility import Eligibility
from swimnomad.protocol.raft.inputs import Failure, Ticket
from swimnomad.protocol.raft.messages import Mark, Recall, RecallReply
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.stored import COPIED, EMPTIED

EARLY_ENTRIES: Final = 8
"""Number of entries whose commit is stored at once, since they say which cluster the log is of."""


class Memory:
    """Tracks the marks of all servers and checks the local log against its own mark.

    Args:
        context: The shared state of the node.
        replication: The followers, while this node is the leader.
        eligibility: Is notified of lost entries.
        marks: The marks that were on disk.

    Attributes:
        settled_index: An index that covers everything committed before this server started,
            or 0 if not yet known.
    """

    def __init__(
        self,
        context: RaftContext,
        replication: Followers,
        eligibility: Eligibility,
        marks: Iterable[Mark] = (),
    ) -> None:
        self._context = context
        self._replication = replication
        self._eligibility = eligibility
        self._marks = {one.server: one for one in marks if one.server not in (COPIED, EMPTIED)}
        self._asked: set[ServerAddress] = set()
        self._awaited: set[ServerAddress] = set()
        self._awaited_until = 0.0
        self._supports_recall: dict[ServerAddress, bool] = {}
        self._sent_marks: tuple[Mark, ...] = ()
        self._marks_sent_at = 0.0
        self._is_settled = False
        self.settled_index = 0

    @property
    def awaits_marks(self) -> bool:
        """Whether a peer may be about to report that this server has lost entries."""
        return bool(self._awaited) and self._context.now < self._awaited_until

    # --- recalling marks --------------------------------------------------------------------------

    def start(self) -> None:
        """Check the log against the stored marks, then request the peers' marks."""
        if not self._context.log.last_index:
            self._marks.clear()  # They are those of a log that was removed.
        if mark := self._marks.get(self._context.config.id):
            self._compare(mark)
        self._eligibility.on_committed(self.committed_index)
        self.ask()

    def ask(self) -> None:
        """Request marks from the remaining servers, unless a leader has made contact."""
        context = self._context
        if self._is_settled or not self._may_have_acknowledged:
            return
        servers = context.configurations.latest.servers
        known = dict.fromkeys((*(s.address for s in servers), *sorted(context.introduced)))
        for address in known:
            if address != context.config.address:
                self._ask(address)

    @property
    def _may_have_acknowledged(self) -> bool:
        return self._context.log.last_index > 0

    def _ask(self, address: ServerAddress) -> None:
        context, asked = self._context, self._asked
        if address in asked or len(asked) >= context.config.servers_max:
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
            self._eligibility.on_committed(self.committed_index)

    def _store_marks(self) -> None:
        self._context.effects.append(Remember(tuple(self._marks.values())))

    def _drop_unknown_marks(self) -> None:
        """Drop the marks of servers that are no longer in the configuration."""
        by_id = self._context.configurations.latest.by_id
        self._marks = {name: mark for name, mark in self._marks.items() if by_id(name) is not None}

    def _compare(self, mark: Mark) -> None:
        """Check that the local log still contains the entries that this server acknowledged."""
        context = self._context
        # Compare as in an election: a log this up to date has all earlier committed entries.
        is_behind = (mark.term, mark.index) > (context.last_term, context.log.last_index)
        if is_behind and not self._is_settled:
            self._eligibility.on_lost(mark)

    def distrust_log(self) -> None:
        """Record that the local log is a copy of the log of another running server."""
        self._is_settled, self.settled_index = False, 0
        self._eligibility.on_copied()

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
            if peer.server.address not in self._supports_recall:
                self._send(peer.server.address, ())

    def send_marks(self) -> None:
        """Send the marks to all followers, at most once per heartbeat timeout."""
        context = self._context
        if context.now < self._marks_sent_at + context.config.heartbeat_timeout:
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
