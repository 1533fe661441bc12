"""Lifeguard's local health multiplier: a node's estimate of its own reliability.

A node that is starved of CPU, or whose network drops packets, reads acks too late. In plain SWIM
it then suspects healthy members, and one such node can flood the pool with suspicions and
refutations. Each node therefore scores the evidence that it is at fault itself, and waits longer
before suspecting others while the score is high:

    +1  a probe failed, and no helper was expected to send a nack
    +n  a probe failed, and n expected nacks are missing
    +1  the node had to refute a claim about itself
    -1  a probe succeeded
"""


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
        """Add `delta` to the score, clamp it, and return whether it changed."""
        score = min(max(self.score + delta, 0), self._max - 1)
        has_changed = score != self.score
        self.score = score
        return has_changed

    def scale(self, timeout: float) -> float:
        """Return `timeout` multiplied by the health score plus one."""
        return timeout * (self.score + 1)
