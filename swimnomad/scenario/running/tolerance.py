"""Decides an expectation with `always` and `tolerate`; see `judges.py`."""

import math
from copy import copy

from msgspec.structs import replace

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results import verdicts
from swimnomad.scenario.running.judges import Judge
from swimnomad.scenario.running.moments import Moment
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.check_context import Judgement


class TolerantJudge(Judge):
    """Fails a check once it has been wrong for the tolerated time without a break."""

    _wrong_since = math.inf
    """The start of the current period in which the check is wrong, if there is one."""
    _longest: tuple[float, float] | None = None
    """The length and the start of the longest such period that has ended."""

    @property
    def is_open(self) -> bool:
        """Whether the check is wrong now, so that only more time can decide it."""
        return self.result is None and self._wrong_since < math.inf

    def time_to_decide(self, now: float) -> float:
        return max(self.due - now, 2 * EPSILON) if self.is_open else super().time_to_decide(now)

    @property
    def _limit(self) -> float:
        return self.expectation.tolerate or 0.0

    @property
    def _when(self) -> str:
        return f"always, except for up to {show_seconds(self._limit)} at a time"

    def _judge(self, moment: Moment, judgement: Judgement) -> None:
        if self._is_in_step and not self._evidence.examined:
            return  # On real agents, a step may need time to choose the nodes of its check.
        self._note(moment.time, holds=judgement.holds)
        if moment.time < (deadline := self._wrong_since + self._limit) - EPSILON:
            self._plan(moment.time, deadline)
        else:
            self._decide(moment.time, self._still_wrong(moment.time))

    def _note(self, now: float, *, holds: bool) -> None:
        if not holds:
            self._wrong_since = min(self._wrong_since, now)
        elif self._wrong_since < math.inf:
            period = now - self._wrong_since, self._wrong_since
            self._longest, self._wrong_since = max(period, self._longest or period), math.inf

    def _still_wrong(self, now: float) -> CheckResult:
        result, since = self._result(self._when, passed=False), self._wrong_since
        period = f"wrong for {show_seconds(now - since)}, since {show_seconds(since)}"
        return result if result.unknown else verdicts.with_remark(result, period)

    def result_if_ended(self, now: float) -> CheckResult:
        judge = copy(self)
        judge.evidence = evidence = copy(self._evidence)
        judge._note(now, holds=judge._look(now).holds)
        if judge.is_open:
            result = judge._still_wrong(now)
            return result.as_unknown(f"{result.measured}, when the run ended")
        result = judge._result(self._when, passed=True)
        if judge._longest and result.passed:
            length, start = map(show_seconds, judge._longest)
            text = f"{result.name} was wrong for at most {length} at a time, from {start}"
            result = replace(result, measured=text)
        return verdicts.of_period(result, evidence, now, is_always=True)
