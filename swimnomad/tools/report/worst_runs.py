"""Select the notable runs in a batch: the failures, and the worst by each metric.

Runs are selected as results arrive, so that all other records can be deleted immediately. The
selection does not depend on the order of arrival.
"""

from bisect import insort
from collections import Counter
from collections.abc import Callable, Mapping

from swimnomad.scenario.results.result import Result, figure_of, figures_in

FAILED_MAX = 100
"""Maximum number of failed runs to keep, lowest seeds first; a report can be 3 MB."""
WORST_MAX = 3
"""Number of worst runs to keep per metric."""

SLOW = 1.0
"""Convergence time in seconds below which a run is never considered slow."""


def _closest(result: Result) -> float | None:
    return None if result.closest_call is None else -result.closest_call.left_s


def _slowness(result: Result) -> float | None:
    seconds = result.convergence_s
    return seconds if seconds is not None and seconds >= SLOW else None


def _write_outage(result: Result) -> float | None:
    was_unavailable = any(figures.was_unavailable for figures in figures_in(result))
    return figure_of(result, "write_outage_s") if was_unavailable else None


REASONS: Mapping[str, Callable[[Result], float | None]] = {
    "failed": lambda result: -result.seed if result.outcome == "failed" else None,
    "unknown": lambda result: -result.seed if result.unknown else None,
    "flaps": lambda result: result.flaps or None,
    "false positives": lambda result: result.false_positives or None,
    "leader changes": lambda result: figure_of(result, "leader_changes") or None,
    "no leader": lambda result: figure_of(result, "leaderless_s") or None,
    "write outage": _write_outage,
    "slow detection": lambda result: result.detection.max_s,
    "slow convergence": _slowness,
    "close call": _closest,
}
"""Scoring functions by selection reason; each returns a run's severity or None."""


class WorstRuns:
    """The runs of one scenario that should get their own report.

    Args:
        total: Expected number of runs. In a small batch, all are kept.
    """

    def __init__(self, total: int) -> None:
        self._keeps_all = total <= WORST_MAX
        self._ranks: dict[str, list[tuple[float, int]]] = {reason: [] for reason in REASONS}
        """For each reason, (negated severity, seed) pairs, so that the worst run sorts first."""
        self._kept: Counter[int] = Counter()

    def add(self, result: Result) -> set[int]:
        """Add a result, and return the seeds whose records can now be discarded."""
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
        """The reasons for keeping each selected seed: failed runs first, then the worst."""
        found: dict[int, list[str]] = {}
        for reason, rank in self._ranks.items():
            for _, seed in rank:
                found.setdefault(seed, []).append(reason)
        return found
