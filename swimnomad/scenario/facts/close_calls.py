"""Close calls: suspicions of live members that were refuted before they expired.

A run without a false positive may still have come close to one. The margin is the time that was
left on the observer's suspicion timer. Each observer's suspicion counts separately.

Only the suspected member can refute, so it was alive, with one exception: a node that died and was
restarted while still suspected. That suspicion was correct, and is not counted.
"""

from __future__ import annotations

from swimnomad.base.names import Value


class CloseCall(Value, frozen=True):
    """One observer's suspicion that was refuted.

    `time_s`: when it was refuted; `left_s`: the seconds left until the observer would have marked
    the member failed; `confirmations`: the number of other accusers known to the observer.
    The other fields are its cause, as in a `Flap`.
    """

    time_s: float
    observer: str
    member: str
    left_s: float
    confirmations: int
    fault: str | None = None
    fault_node: str | None = None
    fault_start_s: float | None = None
    fault_had_ended: bool = False


class CloseCalls:
    """Counts the close calls of a run and keeps the closest."""

    def __init__(self) -> None:
        self.is_followed = False
        """Whether the backend reports how suspicions end."""
        self.count = 0
        self.closest: CloseCall | None = None
        self.reserve: float | None = None
        """The smallest margin if each confirmed suspicion had 2n + 1 confirmations instead of n.

        Confirmations shorten a suspicion, so the actual margin of a confirmed one understates the
        risk of a false positive.
        """
        self._dead_before: dict[str, float] = {}
        """For each restarted node, the time until which a suspicion may be due to its crash."""

    def restarted(self, member: str, until: float) -> None:
        """Note a restart. Suspicions that end before `until` may be due to the crash."""
        self._dead_before[member] = until

    def refuted(self, call: CloseCall, reserve: float) -> bool:
        """Count a refuted suspicion; return whether it is a close call.

        See `SuspicionEnded` for `reserve`.
        """
        if call.time_s < self._dead_before.get(call.member, call.time_s):
            return False
        self.count += 1
        reserve = reserve if call.confirmations else call.left_s
        self.reserve = reserve if self.reserve is None else min(self.reserve, reserve)
        if self.closest is None or call.left_s < self.closest.left_s:
            self.closest = call
        return True
