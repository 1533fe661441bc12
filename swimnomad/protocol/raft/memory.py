"""What servers remember of each other, to notice one whose disk has lost entries.

Raft is safe as long as every server keeps what it has acknowledged. A server that comes back with
an older copy of its disk, or with an empty one, does not: with its vote a candidate could win that
lacks acknowledged writes. Its own disk cannot tell, but the others can:

* A leader knows which committed entries every server has acknowledged. These are its *marks*, and
  it tells them to all servers about once in a heartbeat timeout, if they have changed.
* A server that starts asks the others for their marks (`Recall`). If one names an entry that it
  does not hold, it has lost entries.
* Until a leader has brought it up to date, such a server does not stand for election. It votes as
  if it still held all that it is known to have acknowledged: for no candidate whose log ends
  before that.
* Even then its vote counts only *if all voters vote for the same candidate*. Then every other
  server that holds an acknowledged write has accepted the candidate's log, so nothing is lost.
  Refusing every vote would be no safer, and would leave a region of two without a leader for ever.
* Every restarted server votes in this way until those it asked have answered, or a heartbeat
  timeout has passed. So a healthy region elects a leader at once after all its servers restarted.

Marks are on disk as well, so that they outlive a restart of all servers at once. Nothing waits for
that write, because a mark is never wrong, only old.

A server that found another one running with its id has a copy of that one's log (`distrust_log`).
It counts as one that has lost entries, also after restarts, because the other has gone on
meanwhile.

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
from swimnomad.protocol.raft.messages import Mark, Recall, RecallReply
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import ServerAddress, ServerId
from swimnomad.protocol.raft.stats import State

COPIED: Final[ServerId] = ""
"""Server of a special mark on disk, one entry behind the end of a log that is a copy."""


class Memory:
    """The marks that this server knows, and what they say about itself.

    Args:
        context: The shared state of the node.
        replication: The followers, while this node leads.
        marks: The marks that were on disk.
        recalls: Whether to exchange marks. Without them, a server trusts its own log.

    Attributes:
        has_lost: Whether this server lacks entries that it had acknowledged.
        copied: The mark of a log that is a copy of another server's; None for any other.
        settled_index: Entries up to here include all that was committed before this server began;
            0 while that is not known.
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
        self._asked: set[ServerAddress] = set()
        self._awaited: set[ServerAddress] = set()
        self._awaited_until = 0.0
        self._able: dict[ServerAddress, bool] = {}
        self._told: tuple[Mark, ...] = ()
        self._told_at = 0.0
        self._recalls = recalls
        self._is_settled = not recalls
        self.settled_index = 0
        self.has_lost = False

    @property
    def is_sure(self) -> bool:
        """Whether this server has all that it acknowledged, as far as is known."""
        if self._is_settled or self.has_lost:
            return not self.has_lost
        # An empty server has nobody to ask until a peer contacts it.
        is_waiting = bool(self._awaited) and self._context.now < self._awaited_until
        return bool(self._asked) and not is_waiting

    @property
    def acknowledged(self) -> tuple[int, int]:
        """Term and index of the last entry that this server is known to have acknowledged."""
        mark = self._marks.get(self._context.config.id)
        return (0, 0) if mark is None else (mark.term, mark.index)

    # --- asking -----------------------------------------------------------------------------------

    def start(self) -> None:
        """Compare the log with the marks on disk, then ask the others."""
        if not self._context.log.last_index:
            # The log was removed but not the marks: this may be the start of a new region.
            self.copied = None
            self._marks.clear()
        for mark in (self.copied, self._marks.get(self._context.config.id)):
            if mark is not None:
                self._compare(mark)
        self.ask()

    def ask(self) -> None:
        """Ask the servers that were not asked yet, unless a leader has been heard."""
        context = self._context
        if self._is_settled:
            return
        servers = context.configurations.latest.servers
        known = dict.fromkeys((*(s.address for s in servers), *sorted(context.introduced)))
        for address in known:
            if address != context.config.address:
                self._ask(address)

    def meet(self, candidate: ServerAddress) -> None:
        """A candidate asks for a vote. If no other server is known, ask it for its marks."""
        if not self._is_settled and not self._asked:
            self._ask(candidate)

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
        """Take over the marks in an answer."""
        self._able[sender] = True
        self._awaited.discard(sender)
        self._learn(reply.marks)

    def on_failure(self, sender: ServerAddress, failure: Failure) -> None:
        """A server did not answer: wait for it no longer."""
        self._awaited.discard(sender)
        if failure is Failure.UNSUPPORTED:
            self._able[sender] = False

    def on_recall(self, ticket: Ticket, request: Recall, *, is_stranger: bool) -> None:
        """Answer with our marks, and take over those in the request.

        Strangers get an answer too: a server that comes back at a new address must learn what it
        had acknowledged. But their marks are not believed.
        """
        if not is_stranger:
            self._able[request.server] = True
            self._learn(request.marks)
        if self._context.state is State.LEADER:
            self._learn(self._own_marks())
        self._context.answer(ticket, RecallReply(tuple(self._marks.values())))

    def _learn(self, marks: Iterable[Mark]) -> None:
        context, before = self._context, dict(self._marks)
        for mark in marks:
            known = self._marks.get(mark.server)
            if known is None and len(self._marks) >= context.config.servers_max:
                self._forget_strangers()
            if known is None or mark.index > known.index:
                self._marks[mark.server] = mark
            if mark.server == context.config.id:
                self._compare(mark)
        if self._marks != before:
            self._keep()

    def _keep(self) -> None:
        copied = () if self.copied is None else (self.copied,)
        self._context.effects.append(Remember((*self._marks.values(), *copied)))

    def _forget_strangers(self) -> None:
        """Make room: servers come and go."""
        by_id = self._context.configurations.latest.by_id
        self._marks = {name: mark for name, mark in self._marks.items() if by_id(name) is not None}

    def _compare(self, mark: Mark) -> None:
        """Check whether this server still has what it had acknowledged."""
        context = self._context
        if self._is_settled or self.has_lost:
            return
        # Compared like logs in elections: one that reaches as far has every committed entry before.
        last = context.log.last_index
        if (mark.term, mark.index) > (context.last_term, last):
            self.has_lost = True
            if mark.server != COPIED:  # how much a copy lacks is not known
                context.emit(EntriesLost(mark.index, last))

    def distrust_log(self) -> None:
        """Our log is a copy of another server's, which runs and goes on without this one."""
        context = self._context
        self._is_settled, self.settled_index = False, 0
        self.copied = Mark(COPIED, context.log.last_index + 1, max(context.last_term, 1))
        self._keep()
        self._compare(self.copied)

    def on_up_to_date(self) -> None:
        """This server has all that is committed by now, or leads itself."""
        if not self._is_settled:
            self._is_settled = True
            self._awaited.clear()
            # A new leader holds all that is committed, and does not know yet how much that is.
            leads, context = self._context.state is State.LEADER, self._context
            self.settled_index = context.log.last_index if leads else context.commit_index
        if self.copied is not None:
            self.copied = None
            self._keep()
        if self.has_lost:
            self.has_lost = False
            self._context.emit(CaughtUp(self._context.commit_index))

    # --- leading ----------------------------------------------------------------------------------

    def _own_marks(self) -> tuple[Mark, ...]:
        """Which committed entries every server has acknowledged to this leader."""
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
        """This server leads: find out which followers know `Recall`."""
        self._told, self._told_at = (), self._context.now
        self.on_up_to_date()
        for peer in self._replication:
            if self._recalls and peer.server.address not in self._able:
                self._send(peer.server.address, ())

    def send_marks(self) -> None:
        """As leader: send the marks to all followers, at most once a heartbeat timeout."""
        context = self._context
        if not self._recalls or context.now < self._told_at + context.config.heartbeat_timeout:
            return
        self._told_at = context.now
        marks = self._own_marks()
        if marks == self._told:
            return
        self._told = marks
        self._learn(marks)
        for peer in self._replication:
            if self._able.get(peer.server.address, True):
                self._send(peer.server.address, marks)

    @property
    def restore_problem(self) -> str | None:
        """Why the entries of a restore cannot be written now; None if they can."""
        for peer in self._replication:
            address = peer.server.address
            if self._able.get(address) is False:
                return f"server {address} runs a version that cannot take part in a restore"
            if address not in self._able and not peer.failures:
                return f"not known yet whether server {address} can take part in a restore"
        return None
