"""An expectation from the start of the run until it is decided."""

from __future__ import annotations

import math

from swimnomad.base.texts import printable
from swimnomad.scenario.runtime.check_context import Judgement
from swimnomad.scenario.runtime.kinds import CheckKind, Expectation
from swimnomad.scenario.runtime.result import CheckResult


class Pending:
    """The state of one expectation. `origin` is the time from which `at` counts."""

    def __init__(self, expectation: Expectation, origin: float) -> None:
        self.expectation = expectation
        self._origin = origin
        self.check: CheckKind | None = None
        """The running check; None until its step, if it has one."""
        self.start = 0.0
        self.acted = 0.0
        """When its step took effect: the start, or later if processes had to start."""
        self.step_done = math.inf
        """When its step returned. Faults that start later are not its concern."""
        self.follows_disturbance = False
        """Whether its step can change member lists or leadership."""
        self.deadline = math.inf
        self.judged_at = -math.inf
        self.has_looked = False
        """Whether the check ever had anything to look at."""
        self.has_changed = False
        """Whether the state that it checks has changed since it started."""
        self.is_unconfirmed = False
        """Whether it passed when last judged, but its step may not have taken effect yet."""
        self.is_superseded = False
        """Whether a later step has disturbed the cluster again."""
        self.result: CheckResult | None = None
        self._first_since: float | None = None

    @property
    def is_open(self) -> bool:
        """Whether the run must continue for its sake."""
        timed = self.expectation.within is not None or self.expectation.at is not None
        return timed and self.result is None

    @property
    def due(self) -> float:
        """Its deadline; infinity if only the end of the run decides it."""
        at = self.expectation.at
        return self.deadline if at is None else self._origin + at

    async def judge(self) -> Judgement:
        """Evaluate the check now."""
        assert self.check is not None
        judgement = await self.check.judge()
        self.has_looked = self.has_looked or judgement.looked
        if self._first_since is None:
            self._first_since = judgement.since
        is_steady = judgement.broken is None and judgement.since == self._first_since
        self.has_changed |= not (judgement.holds and is_steady)
        return judgement

    def decide(
        self, passed: bool, when: str, after: float | None = None, *, hint: str = ""
    ) -> CheckResult:
        """Record and return the result. A check that never had anything to look at fails.

        Args:
            passed: Whether the check passed.
            when: When it had to pass, in words.
            after: Seconds until it passed, if it has a time limit.
            hint: An explanation or remedy, shown if it failed.
        """
        check = self.check
        assert check is not None
        measured = check.measured() if self.has_looked else "there was nothing to check"
        if hint and self.has_looked and not passed:
            measured = f"{measured}; {hint}"
        self.result = CheckResult(
            name=self.expectation.word,
            passed=passed and self.has_looked,
            expected=printable(f"{check.expected()}, {when}"),
            measured=printable(measured),
            after_s=None if after is None else round(after, 6),
            limit_s=None if self.deadline == math.inf else round(self.deadline - self.start, 6),
        )
        return self.result
