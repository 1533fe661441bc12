"""Leaving and changing metadata: claims about ourselves whose callers wait for an outcome.

Both take effect here at once, but the others learn of them by gossip, which has no acknowledgement.
So an operation counts as finished when its broadcast has been sent as often as the retransmit limit
allows, or when `leave_timeout` is over. A process that stopped earlier would be seen as failed and
not as left.

Source: memberlist v0.5.1, memberlist.go, UpdateNode, Leave.
"""

from __future__ import annotations

from swimnomad.base.names import Operation
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.events import LeaveFinished, NodeUpdated, UpdateFinished
from swimnomad.protocol.swim.membership import INCARNATION_MAX, Membership, view_of
from swimnomad.protocol.swim.timers import OperationDeadline
from swimnomad.protocol.wire.messages import Dead


class Announcements:
    """The leave and the metadata updates that are not heard yet."""

    def __init__(self, context: SwimContext, membership: Membership) -> None:
        self._context = context
        self._membership = membership
        self._waiting: dict[Operation, type[LeaveFinished] | type[UpdateFinished]] = {}

    def leave(self, operation: Operation) -> None:
        """Leave the pool on purpose.

        The node goes on answering and gossiping until it is shut down: nobody else would spread the
        news in the first moments, and probes that fail would turn the leave into a failure.
        """
        context = self._context
        if context.rules.has_left:
            context.emit(LeaveFinished(operation, True))
            return
        context.rules.has_left = True
        own = context.own
        # A death claimed by the member itself: that is how the protocol spells a leave.
        claim = Dead(own.name, own.incarnation, own.name)
        self._membership.apply_dead(claim, own.address, notify=operation)
        self._wait(operation, LeaveFinished)

    def update(self, operation: Operation, meta: bytes) -> None:
        """Replace our metadata.

        Raises:
            UsageError: If it is too long, we have left, or no higher incarnation is left.
        """
        context = self._context
        if len(meta) > META_BYTES_MAX:
            raise UsageError(f"metadata has {len(meta)} bytes; allowed are {META_BYTES_MAX}")
        if context.rules.has_left:
            raise UsageError("a node that has left cannot change its metadata")
        own = context.own
        if own.incarnation >= INCARNATION_MAX:
            raise UsageError("the incarnation of this node cannot be raised any more")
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
            # Nobody to gossip to: the broadcast would never be sent.
            context.emit(outcome(operation, True))
            return
        self._waiting[operation] = outcome
        timeout = context.config.leave_timeout
        if timeout > 0:
            context.set_timer(OperationDeadline(operation), context.now + timeout)

    def on_broadcast_finished(self, token: object) -> None:
        """The broadcast of an operation is gone from the queue."""
        assert isinstance(token, Operation)
        outcome = self._waiting.pop(token, None)
        if outcome is not None:
            self._context.cancel_timer(OperationDeadline(token))
            self._context.emit(outcome(token, True))

    def on_deadline(self, timer: OperationDeadline) -> None:
        """An operation waited long enough."""
        outcome = self._waiting.pop(timer.operation, None)
        if outcome is not None:
            self._context.emit(outcome(timer.operation, False))

    def give_up(self) -> None:
        """The node is shut down and sends nothing more: report every operation as not heard."""
        waiting, self._waiting = self._waiting, {}
        for operation, outcome in waiting.items():
            self._context.emit(outcome(operation, False))
