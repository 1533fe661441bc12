"""Which of many runs deserve a look: those that failed, and the worst by each figure.

They are chosen while results come in, so that the records of all others can be dropped at once. The
choice depends on the results alone, not on the order in which they come.
"""

from __future__ import annotations

from bisect import insort
from collections import Counter
from collections.abc import Callable, Mapping

from swimnomad.scenario.runtime.result import Result

FAILED_MAX = 100
"""Failed runs that are kept, those with the lowest seeds: a page may have 3 MB."""
WORST_MAX = 3
"""Runs that are kept for each figure."""

SLOW = 1.0
"""Seconds until all views were true below which nobody asks why."""


def _closest(result: Result) -> float | None:
    return None if result.closest_call is None else -result.closest_call.left_s


def _slowness(result: Result) -> float | None:
    seconds = result.convergence_s
    return seconds if seconds is not None and seconds >= SLOW else None


REASONS: Mapping[str, Callable[[Result], float | None]] = {
    "failed": lambda result: None if result.passed else -result.seed,
    "flaps": lambda result: result.flaps or None,
    "false positives": lambda result: result.false_positives or None,
    "slow detection": lambda result: result.detection.max_s,
    "slow convergence": _slowness,
    "close call": _closest,
}
"""Why a run may deserve a look, to how much it does; None: it does not."""


class WorstRuns:
    """The runs of one scenario that are worth a page.

    Args:
        total: How many runs there are to be. Few are all kept.
    """

    def __init__(self, total: int) -> None:
        self._keeps_all = total <= WORST_MAX
        self._ranks: dict[str, list[tuple[float, int]]] = {reason: [] for reason in REASONS}
        """Reason to badness (negative, so that the worst comes first) and seed."""
        self._kept: Counter[int] = Counter()

    def add(self, result: Result) -> set[int]:
        """Take in one more run; return the seeds that are not worth a page, or no longer."""
        dropped = {result.seed}
        for reason, badness_of in REASONS.items():
            badness = badness_of(result)
            if badness is None:
                continue
            rank = self._ranks[reason]
            insort(rank, (-badness, result.seed))
            self._kept[result.seed] += 1
            if len(rank) > (FAILED_MAX if reason == "failed" else WORST_MAX):
                _, seed = rank.pop()
                self._kept[seed] -= 1
                dropped.add(seed)
        self._kept = +self._kept
        return set() if self._keeps_all else {seed for seed in dropped if seed not in self._kept}

    def reasons(self) -> dict[int, list[str]]:
        """Seeds that are worth a page, the failed first and then the worst, with the reasons."""
        found: dict[int, list[str]] = {}
        for reason, rank in self._ranks.items():
            for _, seed in rank:
                found.setdefault(seed, []).append(reason)
        return found
