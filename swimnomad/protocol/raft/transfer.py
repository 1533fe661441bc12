"""Transfer of leadership: bring the target up to date, refuse writes, let it stand at once.

Without it the others would notice only by their timeouts that a leader has left, and the region
would refuse writes for seconds. The target asks for votes without a pre-vote, and marks its
requests as a transfer, so that voters answer although they hear a leader (Ongaro 2014, §3.10). If
the old leader hears of no new term within an election timeout, it goes on leading.
"""

from __future__ import annotations

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.events import TransferDone
from swimnomad.protocol.raft.inputs import TransferLeadership
from swimnomad.protocol.raft.messages import TimeoutNow
from swimnomad.protocol.raft.progress import Progress
from swimnomad.protocol.raft.proposals import NOT_LEADER, STOPPED, TRANSFERRING, Proposals
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import TransferDeadline

TIMED_OUT = "leadership transfer timeout"


class LeadershipTransfer:
    """The transfer under way, if any. It may outlast our leadership by a moment."""

    def __init__(self, context: RaftContext, replication: Followers, proposals: Proposals) -> None:
        self._context = context
        self._replication = replication
        self._proposals = proposals
        self._operation: Operation | None = None
        self._target: ServerAddress = ""
        self._number: int | None = None

    def start(self, command: TransferLeadership) -> None:
        """Begin, or report why not."""
        context = self._context
        if context.state is not State.LEADER:
            stopped = context.state is State.STOPPED
            context.fail(command.operation, STOPPED if stopped else NOT_LEADER)
            return
        if self._operation is not None:
            context.fail(command.operation, TRANSFERRING)
            return
        peer = self._choose(command)
        if peer is None:
            target = "a voter to transfer to" if command.target is None else f"{command.target!r}"
            context.fail(command.operation, f"cannot find {target} among the other voters")
            return
        self._operation = command.operation
        self._target = peer.server.address
        self._number = None
        self._proposals.is_transferring = True
        context.set_timer(TransferDeadline(), context.now + context.config.election_timeout)

    def _choose(self, command: TransferLeadership) -> Progress | None:
        candidates = [
            peer
            for peer in self._replication
            if peer.server.is_voter and peer.until is None
            if command.target in (None, peer.server.id)
        ]
        return max(candidates, key=lambda peer: peer.match, default=None)

    def advance(self) -> None:
        """Tell the target to stand once it has all that we have."""
        if self._operation is None or self._number is not None:
            return
        context = self._context
        peer = self._replication.get(self._target)
        assert peer is not None, "nobody is removed while leadership is handed over"
        if peer.match == context.log.last_index:
            self._number, _ = context.send(self._target, TimeoutNow())

    def on_failure(self, number: int, reason: str) -> None:
        """The target cannot be reached, or refuses."""
        if number == self._number:
            self._fail(f"{self._target} does not take over: {reason}")

    def on_leader(self, leader: ServerAddress) -> None:
        """Another server leads."""
        operation = self._operation
        if operation is None:
            return
        if leader == self._target:
            self._clear()
            self._context.emit(TransferDone(operation, leader))
        else:
            self._fail(f"{leader} was elected instead of {self._target}")

    def on_deadline(self) -> None:
        """It took too long."""
        if self._operation is not None:
            # If we still lead, it did not happen. Otherwise the target may still be elected.
            deposed = self._context.state is not State.LEADER
            self._fail(TIMED_OUT, may_have_happened=deposed)

    def on_deposed(self) -> None:
        """We no longer lead, as intended; the new leader is not known yet."""
        self._proposals.is_transferring = False

    def give_up(self, text: str) -> None:
        """The node stops."""
        if self._operation is not None:
            self._fail(text, may_have_happened=True)

    def _fail(self, text: str, *, may_have_happened: bool = False) -> None:
        operation = self._operation
        assert operation is not None
        self._clear()
        self._context.fail(operation, text, may_have_happened=may_have_happened)

    def _clear(self) -> None:
        self._operation = None
        self._number = None
        self._proposals.is_transferring = False
        self._context.cancel_timer(TransferDeadline())
