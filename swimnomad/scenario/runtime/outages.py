"""Nodes that others cannot hear any more, and which of those have noticed.

A node is killed or paused, and nobody hears it; or a partition begins, and the other side does not.
What an operator wants to know is the same: how long until everybody has noticed? So each outage has
its observers, which ran at that moment and could hear the node before, and the times of their
reports that it failed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal

from swimnomad.base.names import Value

Cause = Literal["kill", "pause", "partition"]


class Outage(Value, frozen=True):
    """A node cannot be heard by these others; `reported`: seconds until each said failed."""

    subject: str
    cause: Cause
    place: str
    """Where the step stands that did it; empty if it was none."""
    time: float
    observers: tuple[str, ...]
    reported: dict[str, float]


class Outages:
    """The outages of one run that are not over."""

    def __init__(self) -> None:
        self.followers: list[Callable[[Outage], None]] = []
        """Shown each outage when it begins."""
        self._open: dict[str, list[Outage]] = {}

    def of(self, subject: str) -> Sequence[Outage]:
        """Those of one node, in the order in which they began."""
        return self._open.get(subject, ())

    def begin(self, outage: Outage) -> None:
        """A node can no longer be heard."""
        self._open.setdefault(outage.subject, []).append(outage)
        for follow in self.followers:
            follow(outage)

    def end(self, subject: str, *causes: Cause) -> None:
        """Outages of a node are over: later reports are not about them."""
        if subject in self._open:
            left = [one for one in self._open.pop(subject) if one.cause not in causes]
            if left:
                self._open[subject] = left

    def report(self, time: float, observer: str, subject: str) -> Sequence[Outage]:
        """A node says that another failed; returns the outages that this is its first report of."""
        news: list[Outage] = []
        for outage in self.of(subject):
            if observer in outage.observers and observer not in outage.reported:
                outage.reported[observer] = time - outage.time
                news.append(outage)
        return news
