"""Decides which runs a search for a limit needs. It runs nothing itself.

The limit is a value at which at least 95% of the runs are proved to pass. There are two stages:

1. The search *locates* the limit roughly, by bisection with the first seed. It approaches from the
   end that passes, in bounded steps, because a run far beyond the limit can be a costly storm.
2. It *proves* the last value that passed, by a sequential test with seeds that it has not used
   before. If too many runs fail, it steps back towards the passing end, and makes another attempt
   with further new seeds.

The k-th attempt may be wrong with a probability of 5% / (k (k + 1)), so all attempts together have
95% confidence. The bound of an attempt is valid after each run, so a time limit may cut it short.
"""

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Generator, Sequence
from typing import Literal, NamedTuple

from swimnomad.base.values import Value
from swimnomad.scenario.facts.events import Outcome
from swimnomad.tools.batch.statistics import (
    CONFIDENCE,
    log_likelihood_ratio,
    sequential_lower_bound,
)

TARGET_RATE = 0.95
"""The pass rate that the search tries to prove."""
RATE_MIN = 0.5
"""The lowest proved pass rate with which a value is reported, if the time or the seeds run out."""
LOCATING_SEEDS = 3
"""Number of seeds that the first stage may use. It needs more than one only for a majority."""
STRIDE_MAX = 8
"""Maximum number of values by which a run is beyond one that passed; about a factor of two."""
SCAN_PARTS = 8
"""Number of parts into which a range is divided if neither end passes."""
END_RUNS = 20
"""Number of runs at each end if no value seems to pass. The range fails only if none passes."""
END_PASSES = 17
"""Number of those runs that must pass for an end to count as the passing one after all."""
GIVING_UP_ODDS = 4
"""The odds in favour of the target rate, against the higher ones of the test, at which an attempt
is given up. Two failures in the first few runs give these odds."""
LAST_GIVING_UP_ODDS = 1000
"""The same at the passing end of the range, from which the search cannot step back."""
NEAR_RUNS = 40
"""If an attempt lasted for this many runs, the limit is near, and the steps back get shorter."""
STEP_GROWTH = 1.5
PROOF_RUNS_MAX = 4096
"""The most runs that an estimate expects of one attempt."""

Shape = Literal["limit", "passes", "fails", "not-monotonic", "unconfirmed"]
Outcomes = tuple[Outcome, ...]
PASSED: Outcomes = ("passed",)
NOT_FAILED: Outcomes = ("passed", "unknown")


class Request(NamedTuple):
    """The runs that are wanted at one value. Only the first seed is certain to be needed."""

    position: int
    seeds: Sequence[int]


class Proof(Value, frozen=True):
    """The number of new seeds that were run to prove a pass rate, and of those that passed."""

    seeds: int
    passed: int


class Finding(NamedTuple):
    """The result of a search. Values are given by their positions in ascending order.

    Attributes:
        passes_low: Whether the checks pass at the low end, rather than the high end.
        passing: The limit, if there is one.
        failing: The nearest value beyond the limit at which a run failed. If none failed, a value
            at which a run was unknown.
        pass_rate: The proved lower bound of the pass rate at the limit, or at both ends.
        proof: The outcomes of the seeds that prove it.
    """

    shape: Shape
    passes_low: bool | None = None
    passing: int | None = None
    failing: int | None = None
    pass_rate: float | None = None
    proof: Proof | None = None


class _Setback(NamedTuple):
    """The run that has ended an attempt without a proof, and the attempt's number of seeds."""

    position: int
    outcome: Outcome
    seeds: int


UNCONFIRMED = Finding("unconfirmed")

type Steps[Answer] = Generator[Request, Outcome, Answer]
"""Yields requests, and is sent the outcome of the run with the first seed of each."""


class Search:
    """A search among `count` values in ascending order.

    Args:
        count: The number of values; at least 2.
        seeds: The seeds that the search may use.
        checks_far_end: Whether to run the failing end, to see if the checks pass again there.

    Attributes:
        finding: What the runs so far have proved. It is final once `steps` has ended.
        lacks_seeds: Whether the search has ended because it had used all seeds.
        bracket: The position that seems to pass, and the nearest one beyond it that did not.
        runs_left: The number of runs that the search still needs, if all of the proof passes.
    """

    def __init__(self, count: int, seeds: range, *, checks_far_end: bool) -> None:
        self._count, self._seeds = count, seeds
        self._locating, self._unused = seeds[:LOCATING_SEEDS], seeds[LOCATING_SEEDS:]
        self._checks_far_end = checks_far_end
        self.finding = UNCONFIRMED
        self.lacks_seeds = False
        self.bracket: tuple[int | None, int | None] = None, None
        self.runs_left = count.bit_length() + _runs_to_prove(0, 0, _error_of(1))

    def steps(self) -> Steps[None]:
        """Request runs until the search has ended. The same run may be requested again."""
        ascending = range(self._count)
        # One unlucky run at the low end must not lead to a storm at the high end.
        if (yield from self._majority(ascending[0])):
            yield from self._search_from(ascending)
        elif (yield from self._clearly_passes(ascending[-1])):
            yield from self._search_from(ascending[::-1])
        elif (yield from self._passes_inside()):
            self.finding = Finding("not-monotonic")
        else:
            yield from self._examine_ends()

    def _passes_inside(self) -> Steps[bool]:
        inner = {self._count * part // SCAN_PARTS for part in range(1, SCAN_PARTS)}
        for position in sorted(inner):
            if (yield from self._clearly_passes(position)):
                return True
        return False

    def _examine_ends(self) -> Steps[None]:
        """Run more seeds at both ends, because the first ones may have been unlucky."""
        seeds, ascending = self._seeds[:END_RUNS], range(self._count)
        self._unused = self._seeds[END_RUNS:]
        has_passed = False
        for order in (ascending, ascending[::-1]):
            passed = 0
            for number in range(len(seeds)):
                passed += (yield Request(order[0], seeds[number:])) == "passed"
            if passed >= END_PASSES:
                yield from self._search_from(order)
                return
            has_passed |= passed > 0
        self.lacks_seeds = len(seeds) < END_RUNS
        if not (has_passed or self.lacks_seeds):
            self.finding = Finding("fails")

    def _search_from(self, order: range) -> Steps[None]:
        """Search the positions in `order`, the first of which passes."""
        edge = yield from self._locate(order, PASSED, 0, self._count)
        while edge < self._count and (yield from self._majority(order[edge])):
            # The first seed was an exception there.
            edge = yield from self._locate(order, PASSED, edge, self._count)
        if edge == self._count:
            yield from self._prove(order, edge - 1, None)
            return
        if self._checks_far_end and (yield from self._clearly_passes(order[-1])):
            self.finding = Finding("not-monotonic")
            return

        # A check is often unknown just beyond its limit, and only a failure says what goes wrong.
        outer = edge
        if (yield Request(order[edge], self._locating[:1])) == "unknown":
            end = min(edge + STRIDE_MAX + 1, self._count)
            failure = yield from self._locate(order, NOT_FAILED, edge, end)
            outer = edge if failure == end else failure
        yield from self._prove(order, edge - 1, order[outer])

    def _prove(self, order: range, index: int, failing: int | None) -> Steps[None]:
        """Make attempts from an index back to the passing end, until the target rate is proved."""
        attempt, step = 1, 1
        while True:
            claim = Finding("limit", order[0] == 0, order[index], failing)
            positions = [order[index]]
            if failing is None:  # A claim about the whole range must be proved at both ends.
                claim, positions = Finding("passes"), [order[-1], order[0]]
            self.bracket = order[index], failing
            odds = GIVING_UP_ODDS if index else LAST_GIVING_UP_ODDS
            setback = yield from self._attempt(claim, positions, attempt, odds)
            if setback is None or index == 0:
                return
            if failing is None and setback.position == order[0]:
                order = order[::-1]  # The end that seemed to be safe is the one that fails.
            if failing is None or setback.outcome == "failed":
                failing = setback.position
            if setback.seeds >= NEAR_RUNS:
                step = max(step // 2, 1)
            index = max(index - step, 0)
            attempt, step = attempt + 1, math.ceil(step * STEP_GROWTH)

    def _attempt(
        self, claim: Finding, positions: Sequence[int], attempt: int, odds: float
    ) -> Steps[_Setback | None]:
        """Run new seeds until the claim is proved or no seed is left, or return why it gave up.

        A seed passes if it does so at all positions.
        """
        error = _error_of(attempt)
        passed = failed = 0
        while self._unused:
            seeds_left = min(_runs_to_prove(passed, failed, error), len(self._unused))
            self.runs_left = seeds_left * len(positions)
            seeds, self._unused = self._unused, self._unused[1:]
            setback = None
            for position in positions:
                if (outcome := (yield Request(position, seeds))) != "passed":
                    setback = _Setback(position, outcome, passed + failed + 1)
                    break
            if setback is None:
                passed += 1
            else:
                failed += 1
                if log_likelihood_ratio(passed, failed, TARGET_RATE) < -math.log(odds):
                    self.finding = UNCONFIRMED
                    return setback
            rate = sequential_lower_bound(passed, failed, error)
            proved = claim._replace(pass_rate=rate, proof=Proof(passed + failed, passed))
            self.finding = proved if rate >= RATE_MIN else UNCONFIRMED
            if rate >= TARGET_RATE:
                return None
        self.lacks_seeds = True
        return None

    def _locate(self, order: range, wanted: Outcomes, start: int, end: int) -> Steps[int]:
        """Return the index after `start` at which the first seed's outcome changes, or `end`."""
        while end - start > 1:
            if wanted == PASSED:
                self.bracket = order[start], order[end] if end < self._count else None
            self.runs_left = (end - start).bit_length() + _runs_to_prove(0, 0, _error_of(1))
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


def _error_of(attempt: int) -> float:
    """Return the probability with which an attempt may be wrong."""
    return (1 - CONFIDENCE) / (attempt * (attempt + 1))


def _runs_to_prove(passed: int, failed: int, error: float) -> int:
    """Return how many more seeds must pass for an attempt to prove the target rate."""

    def is_enough(more: int) -> bool:
        return log_likelihood_ratio(passed + more, failed, TARGET_RATE) >= -math.log(error)

    return bisect_left(range(PROOF_RUNS_MAX), True, key=is_enough)
