"""Broadcasts graceful leaves and metadata updates, and reports when they finish.

Both take effect locally at once, but peers learn of them by gossip, which is not acknowledged. An
operation therefore finishes when its broadcast reaches the retransmit limit or `leave_timeout`
expires. A process that exited earlier would be marked failed instead of left.

Source: memberlist v0.5.1, memberlist.go, UpdateNode, Leave.
"""

from swimnomad.base.names import Operation
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.events import LeaveFinished, NodeUpdated, UpdateFinished
from swimnomad.protocol.swim.membership import INCARNATION_MAX, Membership, view_of
from swimnomad.protocol.swim.timers import OperationDeadline
from swimnomad.protocol.wire.messages import Dead


class Announcements:
    """Tracks leaves and metadata updates whose broadcasts are still queued."""

    def __init__(self, context: SwimContext, membership: Membership) -> None:
        self._context = context
        self._membership = membership
        self._waiting: dict[Operation, type[LeaveFinished] | type[UpdateFinished]] = {}

    def leave(self, operation: Operation) -> None:
        """Leave the pool gracefully.

        The node keeps answering probes and gossiping until it is shut down. At first it is the
        only source of the news, and a failed probe would turn the leave into a failure.
        """
        context = self._context
        if context.rules.has_left:
            context.emit(LeaveFinished(operation, True))
            return
        context.rules.has_left = True
        own = context.own
        # The protocol has no leave message: a node declares itself dead instead.
        claim = Dead(own.name, own.incarnation, own.name)
        self._membership.apply_dead(claim, own.address, notify=operation)
        self._wait(operation, LeaveFinished)

    def update(self, operation: Operation, meta: bytes) -> None:
        """Replace the local node's metadata and broadcast the change.

        Raises:
            UsageError: If the metadata is too long, the node has left, or its incarnation is at
                the maximum.
        """
        context = self._context
        if len(meta) > META_BYTES_MAX:
            raise UsageError(f"metadata must be at most {META_BYTES_MAX} bytes, got {len(meta)}")
        if context.rules.has_left:
            raise UsageError("a node that has left cannot change its metadata")
        own = context.own
        if own.incarnation >= INCARNATION_MAX:
            raise UsageError("cannot update metadata: the incarnation number is at its maximum")
        has_changed = meta != own.meta
        self._membership.announce(own.incarnation + 1, meta, notify=operation)
        if has_changed:
            context.emit(view_of(own, NodeUpdated))
        self._wait(operation, UpdateFinished)

    def _wait(
        self, operation: Operation, outcome: type[LeaveFinished] | type[UpdateFinished]
    ) -> None:
        context = self._context
        if not context.has_others():
            # With no peers to gossip to, the broadcast would never be sent.
            context.emit(outcome(operation, True))
            return
        self._waiting[operation] = outcome
        timeout = context.config.leave_timeout
        if timeout > 0:
            context.set_timer(OperationDeadline(operation), context.now + timeout)

    def on_broadcast_finished(self, token: object) -> None:
        """Complete the operation whose broadcast has left the queue."""
        assert isinstance(token, Operation)
        outcome = self._waiting.pop(token, None)
        if outcome is not None:
            self._context.cancel_timer(OperationDeadline(token))
            self._context.emit(outcome(token, True))

    def on_deadline(self, timer: OperationDeadline) -> None:
        """Report that an operation timed out before its broadcast finished."""
        outcome = self._waiting.pop(timer.operation, None)
        if outcome is not None:
            self._context.emit(outcome(timer.operation, False))

    def give_up(self) -> None:
        """Report all pending operations as unsuccessful. Called on shutdown."""
        waiting, self._waiting = self._waiting, {}
        for operation, outcome in waiting.items():
            self._context.emit(outcome(operation, False))
