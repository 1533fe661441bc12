"""Tracks nodes that have become unreachable, and which of their peers have detected that.

After a kill, a pause or a partition, an operator wants to know how long it takes until all peers
have noticed. Each outage therefore has its observers, the nodes that were running and could reach
the node before, and the time of each observer's failure event.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import chain
from typing import Literal

from swimnomad.base.names import Value

Cause = Literal["kill", "pause", "partition"]


class Outage(Value, frozen=True):
    """A period in which a node is unreachable. `reported` has each observer's detection time."""

    subject: str
    cause: Cause
    place: str
    """The position of the responsible step in the file; empty if there is none."""
    time: float
    observers: tuple[str, ...]
    reported: dict[str, float]


class Outages:
    """The ongoing outages of one run."""

    def __init__(self) -> None:
        self.followers: list[Callable[[Outage], None]] = []
        """Callbacks that receive each new outage."""
        self.first_kill: Outage | None = None
        self._open: dict[str, list[Outage]] = {}

    def of(self, subject: str) -> Sequence[Outage]:
        """Return the outages of one node, oldest first."""
        return self._open.get(subject, ())

    def ongoing(self) -> list[Outage]:
        """Return the outages of all nodes, oldest first."""
        return sorted(chain(*self._open.values()), key=lambda outage: outage.time)

    def begin(self, outage: Outage) -> None:
        """Record that a node has become unreachable."""
        self._open.setdefault(outage.subject, []).append(outage)
        if self.first_kill is None and outage.cause == "kill":
            self.first_kill = outage
        for follow in self.followers:
            follow(outage)

    def end(self, subject: str, *causes: Cause) -> None:
        """End a node's outages with these causes, so that later events do not count for them."""
        if subject in self._open:
            left = [one for one in self._open.pop(subject) if one.cause not in causes]
            if left:
                self._open[subject] = left

    def undetected(self, observer: str, subject: str) -> Sequence[Outage]:
        """Return the outages of a node that an observer has yet to detect."""
        outages = (outage for outage in self.of(subject) if observer in outage.observers)
        return [outage for outage in outages if observer not in outage.reported]
