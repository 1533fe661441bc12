"""The suspicion timeout: how long a suspect has to refute. It shrinks with each confirmation.

A lone accuser may itself be the faulty node, so the timeout starts at its maximum. Each additional
accuser shortens it, with diminishing effect, until `k` have confirmed. A real failure, which every
node notices, is therefore declared quickly, while the victims of one faulty accuser have time to
refute. A fixed timeout would force a choice between slow detection and false positives.

The arithmetic uses whole nanoseconds and milliseconds, so that deadlines match memberlist's.

Source: memberlist v0.5.1, suspicion.go; Dadgar, Phillips, Currey: Lifeguard (arXiv 1707.00788),
LHA-Suspicion.
"""

import math
from functools import lru_cache

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import SwimConfig

_NS = 1_000_000_000


@lru_cache(maxsize=256)
def suspicion_timeout_min(nodes: int, probe_interval: float, multiplier: int) -> float:
    """Return the minimum time a suspect has to refute before it is declared dead.

    Args:
        nodes: Size of the member table, including the local node. 0 counts as 1.
        probe_interval: Seconds between probe rounds.
        multiplier: `suspicion_mult` of the profile.

    Returns:
        multiplier * max(1, log10(nodes)) * probe_interval, in seconds. It grows with the pool
        because gossip needs longer to reach the suspect and bring back its refutation.

    Raises:
        UsageError: If `nodes` or `probe_interval` is negative.

    Source: memberlist v0.5.1, util.go, suspicionTimeout.
    """
    if nodes < 0 or probe_interval < 0:
        raise UsageError(
            f"nodes and probe interval must not be negative, got {nodes} and {probe_interval}"
        )
    # Truncate the logarithm to three decimals, as memberlist does.
    scale_thousandths = int(1000 * max(1.0, math.log10(max(1, nodes))))
    interval_ns = round(probe_interval * _NS)
    return multiplier * scale_thousandths * interval_ns // 1000 / _NS


def suspicion_timeouts(config: SwimConfig, nodes: int) -> tuple[float, float]:
    """Return the shortest and the longest suspicion timeout in a table of `nodes`, in seconds."""
    shortest = config.suspicion_min_fixed
    if shortest is None:
        shortest = suspicion_timeout_min(nodes, config.probe_interval, config.suspicion_mult)
    return shortest, shortest * config.suspicion_max_timeout_mult


@lru_cache(maxsize=256)
def remaining_suspicion(
    confirmations: int, needed: int, elapsed: float, shortest: float, longest: float
) -> float:
    """Return the seconds until a suspicion times out, negative if it is overdue.

    Args:
        confirmations: Distinct accusers after the first.
        needed: Confirmations that reduce the timeout to `shortest`. With 0, it starts there.
        elapsed: Seconds since the suspicion started.
        shortest: The timeout in seconds with `needed` confirmations.
        longest: The timeout in seconds with no confirmations.

    Source: memberlist v0.5.1, suspicion.go, remainingSuspicionTime.
    """
    if needed < 1:
        return shortest - elapsed
    # Logarithmic, because the first independent confirmation is the strongest evidence.
    fraction = math.log(confirmations + 1) / math.log(needed + 1)
    raw = longest - fraction * (longest - shortest)
    return max(math.floor(1000 * raw) / 1000, shortest) - elapsed


def confirmations_needed(config: SwimConfig, nodes: int) -> int:
    """Return the number of confirmations that reduce a suspicion timeout to its minimum."""
    if not config.lha_suspicion:
        return 0
    needed = config.suspicion_confirmations
    if needed is None:
        needed = config.suspicion_mult - 2
    # Only nodes other than the suspect and the first accuser can confirm. If there are too few,
    # start at the minimum, or every failure in a small pool would take longer to detect.
    return 0 if nodes - 2 < needed else max(needed, 0)


class Suspicion:
    """An active suspicion. It computes its deadline, and the caller sets the timer.

    `accuser` is None if the suspicion came from a push/pull, which does not name one. The first
    named accuser is then rebroadcast but not counted as a confirmation, because it may be the
    source of that same suspicion.

    `timeouts` are those of a policy: one for each number of confirmations, up to the number needed.
    """

    __slots__ = (
        "_confirmations",
        "_longest",
        "_needed",
        "_shortest",
        "_started",
        "_timeouts",
        "counted",
        "deadline",
        "is_settled",
    )

    def __init__(
        self,
        config: SwimConfig,
        nodes: int,
        accuser: str | None,
        now: float,
        timeouts: tuple[float, ...] = (),
    ) -> None:
        self._timeouts = timeouts
        self._shortest, self._longest = suspicion_timeouts(config, nodes)
        self._needed = confirmations_needed(config, nodes)
        self._started = now
        self._confirmations = 0
        # A dict serves as an ordered set. It holds at most `_needed` + 1 names.
        self.counted: dict[str, None] = {} if accuser is None else {accuser: None}
        self.deadline = self.deadline_with(0)
        """The time at which the suspect will be declared dead. May be in the past."""
        self.is_settled = False
        """If true, no further accusation is counted."""

    def deadline_with(self, confirmations: int) -> float:
        """Return the deadline that would apply with the given number of confirmations."""
        counted = min(confirmations, self._needed)
        if self._timeouts:
            return self._started + self._timeouts[counted]
        timeout = remaining_suspicion(counted, self._needed, 0.0, self._shortest, self._longest)
        return self._started + timeout

    @property
    def accusers(self) -> tuple[str, ...]:
        """The accusers that were counted, in order of arrival."""
        return tuple(self.counted)

    @property
    def confirmations(self) -> int:
        """The number of distinct accusers after the first, capped at the number needed."""
        return self._confirmations

    @property
    def is_degraded(self) -> bool:
        """Whether the suspicion still needs more confirmations."""
        return self._confirmations < self._needed

    def confirm(self, accuser: str | None) -> bool:
        """Record another accusation.

        Returns:
            Whether it was counted. If so, rebroadcast it and check `deadline` again.
        """
        if accuser is None or accuser in self.counted:
            return False
        if not self.counted:
            self.counted[accuser] = None
            return True
        if self._confirmations >= self._needed:
            self.is_settled = True
            return False
        self.counted[accuser] = None
        self._confirmations += 1
        self.deadline = self.deadline_with(self._confirmations)
        return True
