"""Suspicion: the time that a suspect has to refute. It shrinks as other accusers confirm.

A single accuser may be the faulty one, so a suspicion starts at its longest. Each further, distinct
accuser makes it shorter, the first ones most, until `k` have confirmed. So a real failure, which
all notice, is declared quickly, and a single node that accuses everybody is refuted in time. With
one fixed timeout a pool has to choose between slow detection and false deaths.

The arithmetic is done in whole nanoseconds and milliseconds like memberlist's, so that both agree
on every deadline.

Source: memberlist v0.5.1, suspicion.go; Dadgar, Phillips, Currey: Lifeguard (arXiv 1707.00788),
LHA-Suspicion.
"""

from __future__ import annotations

import math

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import SwimConfig

_NS = 1_000_000_000


def suspicion_timeout_min(nodes: int, probe_interval: float, multiplier: int) -> float:
    """Shortest time a suspect may stay unrefuted before it is declared dead.

    Args:
        nodes: Entries of the node table, this node included; below 1 counts as 1.
        probe_interval: Seconds between probe rounds.
        multiplier: `suspicion_mult` of the profile.

    Returns:
        Seconds: multiplier * max(1, log10(nodes)) * probe_interval. It grows with the pool because
        gossip needs longer to reach the suspect and to bring back its refutation. The logarithm is
        cut to three decimals, as in memberlist.

    Raises:
        UsageError: If `nodes` or `probe_interval` is negative.

    Source: memberlist v0.5.1, util.go, suspicionTimeout.
    """
    if nodes < 0 or probe_interval < 0:
        raise UsageError(
            f"nodes and probe interval must not be negative: {nodes}, {probe_interval}"
        )
    scale_thousandths = int(1000 * max(1.0, math.log10(max(1, nodes))))
    interval_ns = round(probe_interval * _NS)
    return multiplier * scale_thousandths * interval_ns // 1000 / _NS


def remaining_suspicion(
    confirmations: int, needed: int, elapsed: float, shortest: float, longest: float
) -> float:
    """Seconds left of a suspicion; negative if it should have ended already.

    Args:
        confirmations: Distinct accusers after the first.
        needed: How many of them bring the timeout to `shortest`; 0 means it is there already.
        elapsed: Seconds since the suspicion began.
        shortest: Seconds at `needed` confirmations.
        longest: Seconds at none.

    Source: memberlist v0.5.1, suspicion.go, remainingSuspicionTime.
    """
    if needed < 1:
        return shortest - elapsed
    fraction = math.log(confirmations + 1) / math.log(needed + 1)
    raw = longest - fraction * (longest - shortest)
    return max(math.floor(1000 * raw) / 1000, shortest) - elapsed


def confirmations_needed(config: SwimConfig, nodes: int) -> int:
    """How many accusers after the first bring a suspicion to its shortest.

    0 when LHA-Suspicion is off, and in pools that are too small for so many: without the suspect
    and the first accuser, nobody might be left to confirm, and each failure would take the longest
    time.
    """
    if not config.lha_suspicion:
        return 0
    needed = config.suspicion_confirmations
    if needed is None:
        needed = config.suspicion_mult - 2
    return 0 if nodes - 2 < needed else max(needed, 0)


class Suspicion:
    """One running suspicion. It knows its deadline; the node arms the timer.

    `accuser` is None if the suspicion comes from a push/pull, which does not name the accuser. The
    first accuser with a name is then passed on but does not count as a confirmation: it may be the
    one that the push/pull was about.
    """

    __slots__ = ("_accusers", "_confirmations", "_longest", "_needed", "_shortest", "_started")

    def __init__(self, config: SwimConfig, nodes: int, accuser: str | None, now: float) -> None:
        shortest = config.suspicion_min_fixed
        if shortest is None:
            shortest = suspicion_timeout_min(nodes, config.probe_interval, config.suspicion_mult)
        self._shortest = shortest
        self._longest = shortest * config.suspicion_max_timeout_mult
        self._needed = confirmations_needed(config, nodes)
        self._started = now
        self._confirmations = 0
        # A dict, not a set, for its order; never longer than `_needed` + 1.
        self._accusers: dict[str, None] = {} if accuser is None else {accuser: None}

    @property
    def deadline(self) -> float:
        """When the suspect is to be declared dead, by the confirmations so far. May be past."""
        return self.deadline_with(self._confirmations)

    def deadline_with(self, confirmations: int) -> float:
        """The same if so many accusers had confirmed; more than are needed change nothing."""
        counted = min(confirmations, self._needed)
        timeout = remaining_suspicion(counted, self._needed, 0.0, self._shortest, self._longest)
        return self._started + timeout

    @property
    def accusers(self) -> tuple[str, ...]:
        """Who accuses, in the order they were heard; those that change nothing are left out."""
        return tuple(self._accusers)

    @property
    def confirmations(self) -> int:
        """Distinct accusers after the first, at most as many as are needed."""
        return self._confirmations

    @property
    def is_degraded(self) -> bool:
        """Whether fewer accusers than needed have confirmed."""
        return self._confirmations < self._needed

    def confirm(self, accuser: str | None) -> bool:
        """Take another accusation into account.

        Returns:
            Whether it was news: then it should be passed on and `deadline` may have moved.
        """
        if accuser is None or accuser in self._accusers:
            return False
        if not self._accusers:
            self._accusers[accuser] = None
            return True
        if self._confirmations >= self._needed:
            return False
        self._accusers[accuser] = None
        self._confirmations += 1
        return True
