"""Decides which runs a search for a limit needs. It runs nothing itself.

The limit is the value at which half of the runs pass. The search has two stages:

1. It *locates* the limit roughly, by bisection with the first seed. It approaches from the end
   that passes, in bounded steps, because a run far beyond the limit can be a costly storm.
2. It *confirms* a value on each side with other seeds. If the runs at a value disagree too often,
   it tries the next *rung*: the rungs are values at growing distances from the rough limit.

Confirming a value is a sequential sign test. The rungs depend only on the seeds of the first stage,
so they are fixed as far as the tests are concerned. Each side's 2.5% of error is divided among all
tests that could be made on that side. By the union bound, all confirmed claims are therefore true
with a probability of at least 95%, in whichever order they are tested, and although all values
share their seeds. If the pass rate is monotonic, the limit lies between the two confirmed values.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Generator, Iterable, Sequence
from functools import lru_cache
from typing import Literal, NamedTuple

from swimnomad.scenario.facts.events import Outcome
from swimnomad.tools.batch.statistics import CONFIDENCE

LOCATING_SEEDS = 3
"""Number of seeds that the first stage may use. It needs more than one only for a majority."""
STRIDE_MAX = 8
"""Maximum number of values by which a run is beyond one that passed; about a factor of two."""
SCAN_PARTS = 8
"""Number of parts into which a range is divided if neither end passes."""
RUNG_GROWTH = 1.5
SIDE_ERROR = (1 - CONFIDENCE) / 2
SHARP_RUNS = 6
"""The agreeing runs that confirm a value next to the rough limit. This takes most of the error."""

Shape = Literal["limit", "passes", "fails", "not-monotonic", "unconfirmed"]
Outcomes = tuple[Outcome, ...]
PASSED: Outcomes = ("passed",)
FAILED: Outcomes = ("failed",)
NOT_PASSED: Outcomes = ("failed", "unknown")
NOT_FAILED: Outcomes = ("passed", "unknown")


class Request(NamedTuple):
    """The runs that are wanted at one value. Only the first seed is certain to be needed."""

    position: int
    seeds: Sequence[int]


class Finding(NamedTuple):
    """The result of a search. Values are given by their positions in ascending order.

    Attributes:
        passes_low: Whether the checks pass at the low end, rather than the high end.
        passing: The confirmed value nearest to the limit at which most runs pass, if any.
        failing: The same for the value at which most runs do not pass.
    """

    shape: Shape
    passes_low: bool | None = None
    passing: int | None = None
    failing: int | None = None


type Steps[Answer] = Generator[Request, Outcome, Answer]
"""Yields requests, and is sent the outcome of the run with the first seed of each."""


class Search:
    """A search among `count` values in ascending order.

    Args:
        count: The number of values; at least 2.
        seeds: The seeds that each value may use.
        checks_far_end: Whether to run the failing end, to see if the checks pass again there.
    """

    def __init__(self, count: int, seeds: range, *, checks_far_end: bool) -> None:
        self._count = count
        self._locating, self._confirming = seeds[:LOCATING_SEEDS], seeds[LOCATING_SEEDS:]
        self._checks_far_end = checks_far_end

    def steps(self) -> Steps[Finding]:
        """Request runs until there is a finding. The same run may be requested again."""
        ascending = range(self._count)
        # One unlucky run at the low end must not lead to a storm at the high end.
        if (yield from self._majority(ascending[0])):
            return (yield from self._search_from(ascending))
        if (yield from self._clearly_passes(ascending[-1])):
            return (yield from self._search_from(ascending[::-1]))
        inner = {self._count * part // SCAN_PARTS for part in range(1, SCAN_PARTS)}
        for position in sorted(inner):
            if (yield from self._clearly_passes(position)):
                return Finding("not-monotonic")
        return Finding("fails")

    def _search_from(self, order: range) -> Steps[Finding]:
        """Search the positions in `order`, the first of which passes."""
        edge = yield from self._locate(order, PASSED, 0, self._count)
        is_inside = edge < self._count
        if is_inside and self._checks_far_end and (yield from self._clearly_passes(order[-1])):
            if not (yield from self._majority(order[edge])):
                return Finding("not-monotonic")
            edge, is_inside = self._count, False  # The failure was an exception.

        # A check is often unknown just beyond its limit. Such values belong inside the interval.
        outer, failures = edge, FAILED
        if is_inside and (yield Request(order[edge], self._locating[:1])) == "unknown":
            end = min(edge + STRIDE_MAX + 1, self._count)
            outer = yield from self._locate(order, NOT_FAILED, edge, end)
            if outer == end:
                outer, failures = edge, NOT_PASSED
        return (yield from self._bracket(order, edge - 1, outer, failures))

    def _bracket(self, order: range, inner: int, outer: int, failures: Outcomes) -> Steps[Finding]:
        """Confirm a value on each side of the rough limit, which is between two indexes."""
        rungs = _rungs(inner, outer, self._count)

        def first_confirmed(indexes: Iterable[int], wanted: Outcomes) -> Steps[int | None]:
            for index in indexes:
                is_sharp = index == (inner if wanted == PASSED else outer)
                if (yield from self._confirm(order[index], wanted, len(rungs), is_sharp=is_sharp)):
                    return index
            return None

        failing = yield from first_confirmed((one for one in rungs if one > inner), failures)
        before = [index for index in rungs if failing is None or index < failing]
        passing = yield from first_confirmed(reversed(before), PASSED)
        if passing == self._count - 1:
            # No failing side is claimed, so the other end takes the place of that side.
            if (yield from self._confirm(order[0], PASSED, len(rungs), is_sharp=True)):
                return Finding("passes")
            return Finding("unconfirmed")
        if passing is not None:  # If the rough limit was too far out, a nearer rung fails too.
            failing = yield from first_confirmed((one for one in rungs if one > passing), failures)
        return Finding(
            "unconfirmed" if passing is None or failing is None else "limit",
            passes_low=order[0] == 0,
            passing=None if passing is None else order[passing],
            failing=None if failing is None else order[failing],
        )

    def _locate(self, order: range, wanted: Outcomes, start: int, end: int) -> Steps[int]:
        """Return the index after `start` at which the first seed's outcome changes, or `end`."""
        while end - start > 1:
            middle = start + min((end - start) // 2, STRIDE_MAX)
            if (yield Request(order[middle], self._locating[:1])) in wanted:
                start = middle
            else:
                end = middle
        return end

    def _clearly_passes(self, position: int) -> Steps[bool]:
        """Return whether the first seed and the majority pass. A failure costs only one run."""
        if (yield Request(position, self._locating[:1])) != "passed":
            return False
        return (yield from self._majority(position))

    def _majority(self, position: int) -> Steps[bool]:
        votes: Counter[bool] = Counter()
        for seed in self._locating:
            votes[(yield Request(position, [seed])) == "passed"] += 1
            if 2 * max(votes.values()) > len(self._locating):
                break
        return votes[True] > votes[False]

    def _confirm(
        self, position: int, wanted: Outcomes, rungs: int, *, is_sharp: bool
    ) -> Steps[bool]:
        """Return whether significantly more than half of the runs have a wanted outcome."""
        runs = contrary = 0
        while True:
            needed = SHARP_RUNS if is_sharp and not contrary else runs_needed(contrary, rungs)
            if needed > len(self._confirming):
                return False
            if runs >= needed:
                return True
            contrary += (yield Request(position, self._confirming[runs:needed])) not in wanted
            runs += 1


def _rungs(inner: int, outer: int, count: int) -> list[int]:
    """Return both ends, and the indexes at growing distances below `inner` and above `outer`."""
    indexes, distance = {0, count - 1}, 0
    while distance < count:
        indexes |= {inner - distance, outer + distance}
        distance = max(distance + 1, math.ceil(distance * RUNG_GROWTH))
    return sorted(index for index in indexes if 0 <= index < count)


@lru_cache(maxsize=4096)
def runs_needed(contrary: int, rungs: int) -> int:
    """Return the number of runs that confirm a claim although `contrary` of them contradict it."""
    # The weights 1 / ((k + 1)(k + 2)) add up to 1 over all numbers k of contrary runs.
    error = (SIDE_ERROR - 0.5**SHARP_RUNS) / rungs / ((contrary + 1) * (contrary + 2))
    runs = 2 * contrary + 1
    while sum(math.comb(runs, fewer) for fewer in range(contrary + 1)) / 2**runs > error:
        runs += 1
    return runs
