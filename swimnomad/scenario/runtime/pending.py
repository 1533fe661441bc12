"""Tracks an expectation from the start of the run until its result is known."""

from __future__ import annotations

import math

from msgspec.structs import replace

from swimnomad.base.texts import printable
from swimnomad.scenario.runtime.check_context import Judgement
from swimnomad.scenario.runtime.kinds import CheckKind, Expectation
from swimnomad.scenario.runtime.result import CheckResult
from swimnomad.scenario.runtime.timeline import Subscriptions
from swimnomad.scenario.spec.units import show_seconds


class Pending:
    """The state of one expectation. `at` is measured from `origin`."""

    def __init__(self, expectation: Expectation, origin: float) -> None:
        self.expectation = expectation
        self.origin = origin
        self.check: CheckKind | None = None
        """The running check; None while it is waiting for its step."""
        self.subscriptions = Subscriptions()
        self.unwatched = 0.0
        """Seconds after its step in which it was not evaluated, because a script added it later."""
        self.start = 0.0
        self.acted = 0.0
        """When the step took effect. This is after its start time if it launched processes."""
        self.step_done = math.inf
        """When the step returned. The check ignores faults that start later."""
        self.follows_disturbance = False
        """Whether the step can change member lists or leadership."""
        self.deadline = math.inf
        self.judged_at = -math.inf
        self.has_looked = False
        """Whether the check ever had any data to evaluate."""
        self.has_changed = False
        """Whether the checked state has changed since the check started."""
        self.is_unconfirmed = False
        """Whether the check last passed, but possibly before its step took effect."""
        self.superseded_at = -math.inf
        """When a later step last disturbed the cluster."""
        self.result: CheckResult | None = None
        self._latest = Judgement(False)
        self._first_since: float | None = None

    @property
    def is_open(self) -> bool:
        """Whether the run must wait for this check."""
        timed = self.expectation.within is not None or self.expectation.at is not None
        return timed and self.result is None

    @property
    def is_superseded(self) -> bool:
        """Whether a later step has disturbed the cluster again."""
        return self.superseded_at > -math.inf

    @property
    def due(self) -> float:
        """The check's deadline; infinity if it is finalized at the end of the run."""
        at = self.expectation.at
        return self.deadline if at is None else self.origin + at

    async def judge(self) -> Judgement:
        """Evaluate the check now."""
        assert self.check is not None
        judgement = self._latest = await self.check.judge()
        self.has_looked = self.has_looked or judgement.looked
        if self._first_since is None:
            self._first_since = judgement.since
        is_steady = judgement.broken is None and judgement.since == self._first_since
        self.has_changed |= not (judgement.holds and is_steady)
        return judgement

    def decide(
        self, passed: bool, when: str, after: float | None = None, *, hint: str = ""
    ) -> CheckResult:
        """Record and return the result. A check that never had any data to evaluate fails.

        Args:
            passed: Whether the check passed.
            when: A description of the check's timing.
            after: Seconds until it passed, if it has a time limit.
            hint: An explanation or remedy, shown if it failed.
        """
        check = self.check
        assert check is not None
        measured = check.measured() if self.has_looked else "there was nothing to check"
        if self.expectation.always and not passed and self._latest.broken is not None:
            time = show_seconds(self._latest.broken)
            if self._latest.holds:  # The current state would read as a pass.
                measured = f"{self._latest.breach or 'it failed briefly'} at {time}"
            else:
                measured = f"{measured} (first wrong at {time})"
        elif self.expectation.always and not passed and self.has_looked:
            measured = f"{measured} (seen at {show_seconds(check.scene.backend.now)})"
        if hint and self.has_looked and not passed:
            measured = f"{measured}; {hint}"
        if self.unwatched:
            measured += f"; not checked in the first {show_seconds(self.unwatched)}"
            after = None if after is None else max(after, self.unwatched)
        self.result = CheckResult(
            name=self.expectation.word,
            passed=passed and self.has_looked,
            expected=printable(f"{check.expected()}, {when}"),
            measured=printable(measured),
            after_s=None if after is None else round(after, 6),
            limit_s=None if self.deadline == math.inf else round(self.deadline - self.start, 6),
            step=self.expectation.of or None,
        )
        return self.result

    async def note_if_late(self, now: float) -> bool:
        """Return whether a check that missed its limit passes now; if so, amend its result."""
        assert self.check is not None
        assert self.result is not None
        judgement = await self.check.judge()
        if not (judgement.holds and judgement.looked):
            return False
        late = (now if judgement.since is None else judgement.since) - self.deadline
        if late > 0:  # Otherwise it passes only because the nodes that failed it have stopped.
            measured = f"{printable(self.check.measured())}, {show_seconds(late)} late"
            measured += f"; at the limit, {self.result.measured}"
            self.result = replace(self.result, measured=measured, late_s=round(late, 6))
        return True
