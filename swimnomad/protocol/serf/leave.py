"""The phases of a graceful leave and of a force-leave.

    INTENT ──sent or timed out──> GOSSIP ──gossip layer has left──> PROPAGATION ──> DONE

The leave intent must be broadcast before the gossip layer leaves, or peers would report a failure.
If the broadcast times out, the leave continues anyway, as in Serf 0.9.7 and later, so that an
operator can always remove a node.

A force-leave has only the first phase, and a timeout there is an error.

Source: serf v0.9.5, serf/serf.go, Leave and forceLeave.
"""

from __future__ import annotations

import enum

from swimnomad.base.names import Operation, Value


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
