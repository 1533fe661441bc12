"""Local health: how much a node trusts its own view (Lifeguard's local health multiplier).

A node that is short of processor time, or whose network loses packets, reads acks too late. Plain
SWIM then makes it accuse healthy members, and a single such node can keep a whole pool busy with
suspicions and refutations. So each node counts signs that the fault is its own, and waits longer
before it accuses while there are some:

    +1  a probe failed and no helper could have sent a nack
    +n  a probe failed and n of the expected nacks are missing: the helpers should have answered
    +1  others accused this node although it is alive
    -1  a probe was answered
"""

from __future__ import annotations


class Awareness:
    """A health score from 0 (healthy) to `max_multiplier` - 1.

    Source: memberlist v0.5.1, awareness.go; Dadgar, Phillips, Currey: Lifeguard (arXiv 1707.00788),
    LHA-Probe.
    """

    __slots__ = ("_max", "score")

    def __init__(self, max_multiplier: int) -> None:
        self._max = max_multiplier
        self.score = 0

    def apply_delta(self, delta: int) -> bool:
        """Add `delta`, clamped; return whether the score changed."""
        score = min(max(self.score + delta, 0), self._max - 1)
        has_changed = score != self.score
        self.score = score
        return has_changed

    def scale(self, timeout: float) -> float:
        """`timeout` (seconds) stretched by the present score: times score + 1."""
        return timeout * (self.score + 1)
