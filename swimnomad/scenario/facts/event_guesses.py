"""Estimates for the user events of agents that log only an event's name, as Serf does."""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass, field


@dataclass(eq=False)
class Guesses:
    """What is known about the events with one name, for want of their identities."""

    too_old: dict[str, set[int]] = field(default_factory=dict)
    """The Lamport times that each node has discarded as too old."""
    complete_at: dict[str, float] = field(default_factory=dict)
    """When each node last had all events that had been sent."""
    further_senders: int = 0
    """Senders beyond the first of each step whose events are not yet known to be distinct."""

    def is_from_further_sender(self) -> bool:
        """Explain an arrival at a node that already has all events, and return whether it is new.

        Otherwise it is a replay, which must not make up for a later event that is lost.
        """
        is_new = self.further_senders > 0
        self.further_senders -= is_new
        return is_new

    def sending_time(self, sent: Sequence[float], node: str, first_start: float) -> float:
        """Return when the event that a node has just received was sent, of the times in `sent`.

        It may be any event since the node last had all, so this assumes the oldest.
        """
        oldest = bisect_left(sent, self.complete_at.get(node, first_start))
        return sent[min(oldest, len(sent) - 1)]
