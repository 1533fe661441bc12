"""Decides an expectation with `at`, with `always`, or without a time. See also `within.py`.

A judge reads no clock, so its result does not depend on when its inputs are processed.
"""

import math
from collections.abc import Callable
from copy import copy
from typing import ClassVar

from msgspec.structs import replace

from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.topic import Aspect, Change
from swimnomad.scenario.results import verdicts
from swimnomad.scenario.running.moments import BeforeFault, Interval, Moment, StepPhase
from swimnomad.scenario.running.unsimulated import as_far_as_simulated
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, Scene
from swimnomad.scenario.steps.base.evidence import Evidence
from swimnomad.scenario.steps.base.scenario import Scenario

SAMPLE_INTERVAL = 1.0
"""Seconds between two samples for a check that `IS_SAMPLED`."""
SAMPLE_BACKOFF = 0.01
"""In a long run, that time is this fraction of the time since the check started."""

Followers = dict[object, Callable[[Change], None]]
"""The `follow` function of each running check that has one, by its owner."""


class Judge:
    """Base class for the judges. By itself, it decides a check at the end of the run.

    Attributes:
        evidence: The evaluations of the running check; None while it is waiting for its step.
        start: The time from which the check's limit and its samples count.
        is_watching: Whether it takes moments.
        due: When the check must be evaluated even if no fact changes.
    """

    IS_TIMED: ClassVar[bool] = False
    """Whether the run must wait for the result."""
    deadline = math.inf
    """The time by which the check must have passed."""

    def __init__(
        self,
        expectation: Expectation,
        scenario: Scenario,
        stream: EventStream,
        followers: Followers,
    ) -> None:
        self.expectation, self._scenario = expectation, scenario
        self._stream, self._followers = stream, followers
        self.evidence: Evidence | None = None
        self.result: CheckResult | None = None
        self.start, self.due = 0.0, math.inf
        self.is_watching = self._is_in_step = False

    @property
    def check(self) -> CheckKind | None:
        """The running check; None while it is waiting for its step."""
        return self.evidence.check if self.evidence else None

    @property
    def is_open(self) -> bool:
        """Whether the run must still wait for this check."""
        return self.IS_TIMED and self.result is None

    def time_to_decide(self, now: float) -> float:
        """Return for how many more seconds a run without `duration` must last for this check."""
        return self.check.time_to_decide() if self.check and self.result is None else 0.0

    @property
    def _evidence(self) -> Evidence:
        assert self.evidence is not None
        return self.evidence

    # --- inputs -----------------------------------------------------------------------------------

    def begin(self, scene: Scene) -> None:
        """Start the check."""
        check = self.expectation.args.begun(scene)
        if check.follow is not None:
            self._followers[self] = check.follow
        self.watch(check, scene.start)

    def watch(self, check: CheckKind, start: float) -> None:
        """Take over a check that has been started."""
        self.evidence, self.start = Evidence(check), start
        self.is_watching = self.IS_TIMED or self.expectation.always or check.KEEPS_SAMPLES
        self._plan(start)

    def follow_step(self, event: StepPhase) -> None:
        """Take a phase of the step that the check is tied to."""
        if self.evidence is None and event.phase == "started":
            self.begin(event.scene)
            self._is_in_step = True
        elif self._is_in_step and event.phase == "returned":
            self._is_in_step = False
        elif self._is_in_step and event.phase == "failed" and self.result is None:
            self.stop()
            self.evidence, self._is_in_step = None, False

    def take(self, moment: Moment) -> None:
        """Evaluate the check if this moment can decide it. Call this while it `is_watching`."""
        if isinstance(moment, BeforeFault) or self.expectation.args.IS_SAMPLED:
            return
        if isinstance(moment, Interval):
            if self._is_affected(moment.aspects):
                self.evaluate(moment)
            while self.due < moment.until - EPSILON:
                self.evaluate(replace(moment, time=max(self.due, moment.time)))
        elif self.due <= moment.time + EPSILON:
            self.evaluate(moment)

    def _is_affected(self, aspects: tuple[Aspect, ...]) -> bool:
        if "nodes" in aspects:
            return True
        still_fails = self._evidence.latest.still_fails
        is_read = any(aspect in aspects for aspect in self.expectation.args.READS)
        return is_read and not (still_fails and still_fails())

    def stop(self) -> None:
        """Take no further moments."""
        self._followers.pop(self, None)
        self.is_watching, self.due = False, math.inf

    # --- evaluation -------------------------------------------------------------------------------

    async def sample(self) -> None:
        """Let a running check read what the facts do not have."""
        if self.check is not None:
            await self.check.sample()

    def evaluate(self, moment: Moment) -> None:
        """Evaluate the check, and record its result if that is known."""
        judgement = self._look(moment.time)
        self._plan(moment.time)
        self._judge(moment, judgement)

    def _judge(self, moment: Moment, judgement: Judgement) -> None:
        """Call `_decide` if an evaluation decides the check."""

    def _look(self, now: float) -> Judgement:
        judgement = self._evidence.evaluate(now)
        if judgement.finding:
            self._stream.emit(judgement.finding(now))
        return judgement

    def _plan(self, now: float, latest: float = math.inf) -> None:
        """Set the time of the next evaluation that needs no change of the facts."""
        if self.expectation.args.IS_SAMPLED and self.is_watching:
            latest = min(latest, now + max(SAMPLE_INTERVAL, SAMPLE_BACKOFF * (now - self.start)))
        self.due = latest

    # --- results ----------------------------------------------------------------------------------

    def result_if_ended(self, now: float) -> CheckResult:
        """Return the result that a running check would have if the run ended at this time."""
        judge = copy(self)
        judge.evidence = copy(self._evidence)
        holds = judge._look(now).holds
        if self.expectation.always or self.expectation.args.KIND == "count":
            return judge._result_of_period(now)
        return judge._result(verdicts.AT_THE_END, passed=holds)

    def _result_of_period(self, now: float) -> CheckResult:
        judgement, is_always = self._evidence.latest, self.expectation.always
        when = "always" if is_always else verdicts.AT_THE_END
        result = self._result(when, passed=judgement.holds and judgement.broken is None)
        return verdicts.of_period(result, self._evidence, now, is_always=is_always)

    def _result(self, when: str, *, passed: bool) -> CheckResult:
        expectation, evidence = self.expectation, self._evidence
        result = verdicts.verdict(expectation, evidence, when, passed=passed)
        if result.unknown:
            return result
        return as_far_as_simulated(result, expectation, evidence.check.scene, self._scenario)

    def _report(self, now: float, result: CheckResult) -> None:
        self.result = result
        self._stream.emit(CheckDecided(now, result))

    def _decide(self, now: float, result: CheckResult) -> None:
        self._report(now, result)
        self.stop()


class AtJudge(Judge):
    """Evaluates a check once, at its time."""

    IS_TIMED: ClassVar[bool] = True

    def _is_affected(self, aspects: tuple[Aspect, ...]) -> bool:
        return False

    def _plan(self, now: float, latest: float = math.inf) -> None:
        self.due = self._stream.facts.faults.origin + (self.expectation.at or 0.0)

    def _judge(self, moment: Moment, judgement: Judgement) -> None:
        when = f"at {show_seconds(self.expectation.at or 0.0)}"
        self._decide(moment.time, self._result(when, passed=judgement.holds))


class AlwaysJudge(Judge):
    """Fails a check as soon as it does not hold. It can pass only at the end of the run."""

    def _judge(self, moment: Moment, judgement: Judgement) -> None:
        if self._is_in_step and not self._evidence.examined:
            return  # On real agents, a step may need time to choose the nodes of its check.
        if not judgement.holds or judgement.broken is not None:
            self._decide(moment.time, self._result_of_period(moment.time))
