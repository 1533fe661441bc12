"""Leadership transfer: pause writes, bring the target up to date, and make it start an election.

Without a transfer, followers would notice a leader's departure only by timeout, and the region
would reject writes for seconds. The target skips the pre-vote and flags its requests as a transfer,
so that voters grant them despite having a live leader (Ongaro 2014, §3.10). If the old leader sees
no new term within an election timeout, it remains leader.
"""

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
    """Tracks the current leadership transfer, which may finish after this node steps down."""

    def __init__(self, context: RaftContext, replication: Followers, proposals: Proposals) -> None:
        self._context = context
        self._replication = replication
        self._proposals = proposals
        self._operation: Operation | None = None
        self._target: ServerAddress = ""
        self._number: int | None = None

    def start(self, command: TransferLeadership) -> None:
        """Start a leadership transfer, or fail the operation."""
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
        return max(candidates, key=lambda peer: peer.counted_match, default=None)

    def advance(self) -> None:
        """Send `TimeoutNow` to the target once its log has caught up."""
        if self._operation is None or self._number is not None:
            return
        context = self._context
        peer = self._replication.get(self._target)
        assert peer is not None, "no server is removed during a leadership transfer"
        if peer.match == context.log.last_index:
            self._number, _ = context.send(self._target, TimeoutNow())

    def on_failure(self, number: int, reason: str) -> None:
        """Fail the transfer if the target is unreachable or rejects it."""
        if number == self._number:
            self._fail(f"leadership transfer to {self._target} failed: {reason}")

    def on_leader(self, leader: ServerAddress) -> None:
        """Finish the transfer now that another server is the leader."""
        operation = self._operation
        if operation is None:
            return
        if leader == self._target:
            self._clear()
            self._context.emit(TransferDone(operation, leader))
        else:
            self._fail(f"{leader} was elected instead of {self._target}")

    def on_deadline(self) -> None:
        """Fail a transfer that has timed out."""
        if self._operation is not None:
            # If we are still leader, it definitely failed. Otherwise the target may yet win.
            deposed = self._context.state is not State.LEADER
            self._fail(TIMED_OUT, may_have_happened=deposed)

    def on_deposed(self) -> None:
        """Record that we have stepped down, before the new leader is known."""
        self._proposals.is_transferring = False

    def abort(self, text: str) -> None:
        """Report a pending transfer as indeterminate. Called when the node stops."""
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
