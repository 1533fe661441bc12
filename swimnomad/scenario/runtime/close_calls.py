"""Close calls: living members that were suspected, and refuted before they were declared failed.

A run without a false positive may have come close to one. How close is known where a suspicion
ends: the time that the observer would still have waited. Each observer's suspicion counts.

Only the accused refutes, so a refuted suspicion was one of a living member, with one exception: a
node that died and was restarted while it was still a suspect. Nobody had suspected it wrongly.
"""

from __future__ import annotations

from swimnomad.base.names import Value


class CloseCall(Value, frozen=True):
    """An observer's suspicion that was refuted.

    `time_s`: when, in seconds of cluster time; `left_s`: how much later the observer would have
    declared the member failed; `confirmations`: other accusers that the observer had heard of.
    """

    time_s: float
    observer: str
    member: str
    left_s: float
    confirmations: int


class CloseCalls:
    """Counts the close calls of a run and keeps the closest."""

    def __init__(self) -> None:
        self.is_followed = False
        """Whether the nodes tell how their suspicions end: not all backends know."""
        self.count = 0
        self.closest: CloseCall | None = None
        self.reserve: float | None = None
        """The least time left if twice as many and one more had confirmed the confirmed ones.

        The more confirm a suspicion, the sooner it ends. So the time that was left of a confirmed
        one says less of how close the members were to a false positive.
        """
        self._dead_before: dict[str, float] = {}
        """Restarted nodes, and until when a suspicion may date from their death."""

    def restarted(self, member: str, until: float) -> None:
        """A dead node runs again; suspicions that end before `until` may be of its death."""
        self._dead_before[member] = until

    def refuted(self, call: CloseCall, reserve: float) -> bool:
        """Count a refuted suspicion; return whether it is a close call.

        `reserve` is that of `SuspicionEnded`.
        """
        if call.time_s < self._dead_before.get(call.member, call.time_s):
            return False
        self.count += 1
        reserve = reserve if call.confirmations else call.left_s
        self.reserve = reserve if self.reserve is None else min(self.reserve, reserve)
        if self.closest is None or call.left_s < self.closest.left_s:
            self.closest = call
        return True
