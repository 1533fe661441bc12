"""The leave and force-leave commands, and their phases.

    INTENT ──sent or timed out──> GOSSIP ──gossip layer has left──> PROPAGATION ──> DONE

The leave intent must be broadcast before the gossip layer leaves, or peers would report a failure.
If the broadcast times out, the leave continues anyway, as in Serf 0.9.7 and later, so that an
operator can always remove a node.

A force-leave has only the first phase, and a timeout there is an error.

Source: serf v0.9.5, serf/serf.go, Leave, forceLeave and Shutdown.
"""

import enum

from swimnomad.base.names import Operation
from swimnomad.base.values import Value
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import ForceLeaveFinished, Lifecycle
from swimnomad.protocol.serf.inputs import ForceLeave
from swimnomad.protocol.serf.intent_traffic import IntentTraffic
from swimnomad.protocol.serf.timers import BroadcastTimeout, PropagationOver
from swimnomad.protocol.swim.events import LeaveFinished
from swimnomad.protocol.swim.inputs import Leave
from swimnomad.protocol.wire.dialect import is_writable


class LeavePhase(enum.Enum):
    """The phases of a leave, in order."""

    INTENT = "the leave intent is being broadcast"
    GOSSIP = "the gossip layer is leaving"
    PROPAGATION = "the others are given time to tell each other"
    DONE = "the node has left"


LEAVE_SEQUENCE = tuple(LeavePhase)


class Leaving:
    """A leave in progress. Additional leave commands wait for the same result."""

    def __init__(self, operation: Operation) -> None:
        self.operations = [operation]
        self.phase = LeavePhase.INTENT
        self.heard = True
        """Whether every broadcast so far finished before its timeout."""

    def advance(self, *, heard: bool = True) -> LeavePhase:
        """End the current phase; return the next one."""
        assert self.phase is not LeavePhase.DONE
        self.heard = self.heard and heard
        self.phase = LEAVE_SEQUENCE[LEAVE_SEQUENCE.index(self.phase) + 1]
        return self.phase


class LeaveIntentOut(Value, frozen=True):
    """Marks a broadcast as the local node's leave intent."""


class ForceLeaveOut(Value, frozen=True):
    """Marks a broadcast as a force-leave intent."""

    operation: Operation


Purpose = LeaveIntentOut | ForceLeaveOut


class BroadcastWaits:
    """Commands waiting for a broadcast to finish, keyed by ticket number."""

    def __init__(self) -> None:
        self._last_ticket = 0
        self._purposes: dict[int, Purpose] = {}

    def __len__(self) -> int:
        return len(self._purposes)

    def open(self, purpose: Purpose) -> int:
        """Register a waiter and return the ticket to attach to its broadcast."""
        self._last_ticket += 1
        self._purposes[self._last_ticket] = purpose
        return self._last_ticket

    def close(self, ticket: int) -> Purpose | None:
        """Remove a waiter and return its purpose, or None if it was already removed."""
        return self._purposes.pop(ticket, None)

    def close_all(self) -> list[Purpose]:
        """Remove all waiters and return their purposes in order."""
        purposes = list(self._purposes.values())
        self._purposes.clear()
        return purposes


class Departures:
    """Tracks the local node's leave and any force-leaves in progress."""

    def __init__(self, context: SerfContext, intents: IntentTraffic) -> None:
        self._context = context
        self._intents = intents
        self._leaving: Leaving | None = None
        self._waits = BroadcastWaits()

    # -- leaving the pool

    def leave(self, operation: Operation, now: float) -> None:
        """Leave the pool. Emits `LeaveFinished` after the propagation delay."""
        context = self._context
        if context.lifecycle is Lifecycle.LEFT:
            context.emit(LeaveFinished(operation, heard=True))
            return
        if self._leaving is not None:
            # Serf rejects a second leave. Here both callers wait for the same result.
            self._leaving.operations.append(operation)
            return
        context.lifecycle = Lifecycle.LEAVING
        self._leaving = Leaving(operation)
        message, _ = self._intents.make_leave(context.name, now, prune=False)
        if context.table.has_alive_besides(context.name):
            self._announce(message, LeaveIntentOut(), now)
        else:
            self.advance(now)

    def on_gossip_leave_finished(self, event: LeaveFinished, now: float) -> None:
        """Advance the leave now that the gossip layer has left."""
        self.advance(now, heard=event.heard)

    def advance(self, now: float, *, heard: bool = True) -> None:
        """Advance the leave to its next phase."""
        context, leaving = self._context, self._leaving
        assert leaving is not None
        match leaving.advance(heard=heard):
            case LeavePhase.GOSSIP:
                context.orders.append(Leave(context.own_operation()))
            case LeavePhase.PROPAGATION:
                delay = context.config.leave_propagate_delay
                context.set_timer(PropagationOver(), now + delay)
            case _:  # DONE. A leave never returns to the INTENT phase.
                context.lifecycle = Lifecycle.LEFT
                self._finish(leaving, heard=leaving.heard)

    def _finish(self, leaving: Leaving, *, heard: bool) -> None:
        self._leaving = None
        for operation in leaving.operations:
            self._context.emit(LeaveFinished(operation, heard=heard))

    # -- leaves on behalf of others

    def force_leave(self, command: ForceLeave, now: float) -> None:
        """Broadcast a leave on behalf of a member. `ForceLeaveFinished` reports the outcome."""
        context = self._context
        error = ""
        if len(self._waits) >= context.config.waits_max:
            error = "too many force-leaves are waiting for their broadcast"
        elif not is_writable(command.node):
            error = f"the node name {command.node!r} is not text"
        if error:
            context.emit(ForceLeaveFinished(command.operation, error))
            return
        message, decision = self._intents.make_leave(command.node, now, prune=command.prune)
        # If the target is the local node, it has already refuted the leave, so send nothing.
        if context.table.has_alive_besides(context.name) and not decision.refute:
            self._announce(message, ForceLeaveOut(command.operation), now)
        else:
            context.emit(ForceLeaveFinished(command.operation))

    # -- broadcasts with a waiting caller

    def _announce(self, message: bytes, purpose: Purpose, now: float) -> None:
        """Broadcast an intent and track it until it finishes or times out."""
        context = self._context
        ticket = self._waits.open(purpose)
        context.set_timer(BroadcastTimeout(ticket), now + context.config.broadcast_timeout)
        context.queues.intents.queue(message, notify=ticket)

    def on_broadcast_over(self, ticket: int, now: float, *, heard: bool) -> None:
        """Handle the end of a broadcast. `heard` is false if it timed out."""
        self._context.cancel_timer(BroadcastTimeout(ticket))
        match self._waits.close(ticket):
            case LeaveIntentOut():
                self.advance(now, heard=heard)
            case ForceLeaveOut(operation):
                error = "" if heard else "timed out waiting for the broadcast to get out"
                outcome = ForceLeaveFinished(operation, error, may_have_happened=not heard)
                self._context.emit(outcome)
            case _:  # The broadcast finished after its timeout was already reported.
                pass

    def give_up(self) -> None:
        """Report all pending commands as unsuccessful. Called on shutdown."""
        for purpose in self._waits.close_all():
            if isinstance(purpose, ForceLeaveOut):
                error = "this node was shut down before the broadcast was out"
                outcome = ForceLeaveFinished(purpose.operation, error, may_have_happened=True)
                self._context.emit(outcome)
        if self._leaving is not None:
            self._finish(self._leaving, heard=False)
