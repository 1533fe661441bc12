"""Decides one expectation from a sequence of inputs, which is the same for every check of a run.

It reads no clock, so the result does not depend on when the inputs are processed.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Literal

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.base.texts import printable
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.faults import CRASH, LEAVE, NETWORK_STALL, Fault
from swimnomad.scenario.facts.history import DataLossFound
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.topic import Aspect, Change
from swimnomad.scenario.running.unsimulated import as_far_as_simulated
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, since_text
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep

Phase = Literal["started", "returned", "failed", "ended"]
SAMPLE_INTERVAL = 1.0
"""Seconds between two samples for a check that `IS_SAMPLED`."""
SAMPLE_BACKOFF = 0.01
"""In a long run, that time is this fraction of the time since the check started."""


Followers = dict[object, Callable[[Change], None]]
"""The `follow` function of each running check that has one, by its owner."""


class Moment(Value, frozen=True):
    """A point at which checks are evaluated. Further actions may follow at the same time."""

    time: float
    is_converged: bool


class Disturbance(Moment, frozen=True):
    """The moment just before a fault starts or ends."""


class Interval(Moment, frozen=True):
    """The facts on `aspects` changed at `time`, and none changed again before `until`."""

    until: float
    aspects: tuple[Aspect, ...]


class StepPhase(Value, frozen=True):
    """A step has started, returned or failed, or its faults have ended."""

    phase: Phase
    step: TimedStep
    scene: Scene
    """The context for a check that starts now."""
    faults: tuple[Fault, ...]
    """The faults that are active or have ended recently."""


class Pending:
    """The state of one expectation. `at` counts from `origin`."""

    def __init__(
        self,
        expectation: Expectation,
        scenario: Scenario,
        origin: float,
        stream: EventStream,
        followers: Followers,
    ) -> None:
        self._scenario = scenario
        self.expectation, self.origin = expectation, origin
        self._stream, self._followers = stream, followers
        self._nodes = stream.facts.nodes
        self.check: CheckKind | None = None
        """The running check; None while it is waiting for its step."""
        self.follow: Callable[[Change], None] | None = None
        """Takes the changes of the facts for the running check, until it is stopped."""
        self.result: CheckResult | None = None
        self.is_watching = False
        """Whether it takes moments. After missing its limit it continues, to say by how much."""
        self.due = math.inf
        """When it must be evaluated even if no fact changes."""
        self.start, self.deadline = 0.0, math.inf
        self.limit_from = "the start of the run"
        """The moment from which `within` counts, as part of a sentence."""
        self.has_looked = False
        """Whether the check ever had any data to evaluate."""
        self._acted = 0.0
        """When the step took effect. This is after its start time if it launched processes."""
        self._is_in_step = self._follows_disturbance = False
        self._faults: tuple[Fault, ...] | None = None
        """The faults when its step returned; None without a step. Later faults are ignored."""
        self._disturbed_at = -math.inf
        """When a later step last disturbed the cluster."""
        self._latest = Judgement(False)
        self._since: float | None = None
        """The time since which it has been passing."""
        self._has_changed = False
        """Whether the checked state has changed since the check started."""
        self._is_unconfirmed = False
        """Whether the check is passing, but possibly only until its step takes effect."""
        self.worsened_at: float | None = None
        """When `note_trend` last found that the check had stopped passing, or counted more."""
        self._trend: Judgement | None = None

    @property
    def is_open(self) -> bool:
        """Whether the run must wait for this check."""
        timed = self.expectation.within is not None or self.expectation.at is not None
        return timed and self.result is None

    # --- inputs -----------------------------------------------------------------------------------

    def begin(self, scene: Scene) -> None:
        """Start the check. Its time limit is measured from the start of its context."""
        check = self.expectation.args.begun(scene)
        if check.follow is not None:
            self.follow = self._followers[self] = check.follow
        self.watch(check)

    def watch(self, check: CheckKind, start: float | None = None) -> None:
        """Take over a check that has been started. Its limit counts from `start`, or from then."""
        self.check, expectation, scene = check, self.expectation, check.scene
        self.start = self._acted = scene.start if start is None else start
        self.is_watching = self.is_open or expectation.always or check.KEEPS_SAMPLES
        if expectation.within == "bound":
            self.deadline = self.start + check.time_needed(scene.cluster, self._nodes.count)
        elif expectation.within is not None:
            self.deadline = self.start + expectation.within
        self._plan(self.deadline, self.start)
        if expectation.within is not None and check.KIND == "state":
            self._judge(self.start)  # The state before the step, to recognize a change.
            self.has_looked = False

    def follow_step(self, event: StepPhase) -> None:
        """Take a phase of the step that the check is tied to."""
        step, phase = event.step, event.phase
        if self.check is None and phase == self.first_phase(step):
            self.limit_from = _moment_text(step, phase == "ended" or self._waits_for_loop(step))
            self.begin(event.scene)
            self._is_in_step, self._faults = phase == "started", event.faults
            self._follows_disturbance = step.args.DISTURBS or phase == "ended"
            if self._waits_for_loop(step):
                self.is_watching, self.due = False, math.inf
        elif self._is_in_step and phase == "returned":
            self._is_in_step, self._faults = False, event.faults
            if self.check is not None and self._waits_for_loop(step):
                self.watch(self.check, event.scene.start)
            if step.args.STARTS_NODES:
                self._acted = event.scene.start
        elif self._is_in_step and phase == "failed" and self.result is None:
            self.stop()
            self.check, self._is_in_step = None, False

    def _waits_for_loop(self, step: TimedStep) -> bool:
        """Return whether the time limit counts from the end of a loop, which may send more."""
        is_news = self.expectation.args.KIND == "news"
        return is_news and step.args.RUNS_STEPS and self.expectation.within is not None

    def first_phase(self, step: TimedStep) -> Phase:
        """Return whether the check starts with its step, or when the step's faults have ended.

        While more faults are still to come, a cluster that looks healthy proves nothing.
        """
        args, check = step.args, self.expectation.args
        if self.expectation.within is None or not (check.KIND == "state" or check.FOLLOWS_FAULTS):
            return "started"
        recovers = (check.RECOVERS or check.FOLLOWS_FAULTS) and args.DISTURBS and args.length > 0
        return "ended" if args.RUNS_STEPS or args.period or recovers else "started"

    def take(self, moment: Moment) -> None:
        """Evaluate the check if this moment can decide it. Call this while it `is_watching`."""
        if isinstance(moment, Disturbance):
            self._supersede(moment)
        elif self.expectation.args.IS_SAMPLED:
            return
        elif isinstance(moment, Interval):
            if self.expectation.at is None and self._is_affected(moment.aspects):
                self.evaluate(moment)
            while self.due < moment.until - EPSILON:
                self.evaluate(replace(moment, time=max(self.due, moment.time)))
        elif self.due <= moment.time + EPSILON:
            self.evaluate(moment)

    def stop(self) -> None:
        """Take no further moments."""
        self._followers.pop(self, None)
        self.follow, self.is_watching, self.due = None, False, math.inf

    # --- evaluation -------------------------------------------------------------------------------

    async def sample(self) -> None:
        """Let a running check read what the facts do not have."""
        if self.check is not None:
            await self.check.sample()

    def evaluate(self, moment: Moment) -> None:
        """Evaluate the check, and record its result if that is known."""
        expectation, judgement = self.expectation, self._judge(moment.time)
        self._plan(math.inf, moment.time)
        if self.result is not None:
            self._note_if_late(self.result)
        elif expectation.at is not None:
            when = f"at {show_seconds(expectation.at)}"
            self._decide(moment.time, self._result(judgement.holds, when))
        elif expectation.within is not None:
            self._evaluate_limit(moment)
        elif not expectation.always:
            pass  # It is decided at the end.
        elif self._is_in_step and not self.has_looked:
            pass  # On real agents, a step may need time to choose the nodes of its check.
        elif not judgement.holds or judgement.broken is not None:
            self._decide(moment.time, self._result_of_period(moment.time))

    def note_trend(self, now: float) -> None:
        """Compare an undecided check with its state at the previous call."""
        if self.check is None or self.result is not None or self.check.IS_SAMPLED:
            return
        before, self._trend = self._trend, self.check.judge()
        if before and (before.holds > self._trend.holds or before.count < self._trend.count):
            self.worsened_at = now

    def _is_affected(self, aspects: tuple[Aspect, ...]) -> bool:
        if "nodes" in aspects:
            return True
        still_fails = self._latest.still_fails
        is_read = any(aspect in aspects for aspect in self.expectation.args.READS)
        return is_read and not (still_fails and still_fails())

    def _plan(self, due: float, now: float) -> None:
        if self.expectation.at is not None:
            due = self.origin + self.expectation.at
        elif self.expectation.args.IS_SAMPLED and self.is_watching:
            due = min(due, now + max(SAMPLE_INTERVAL, SAMPLE_BACKOFF * (now - self.start)))
        self.due = due

    def _judge(self, now: float) -> Judgement:
        assert self.check is not None
        before, judgement = self._latest, self.check.judge()
        self._latest = judgement
        self.has_looked |= judgement.looked
        if judgement.shows_lost_data:
            self._stream.emit(DataLossFound(now))
        if not judgement.holds:
            self._since = None
            self._has_changed |= judgement.looked or not self.check.expects_health
        elif judgement.since is not None:
            self._since = judgement.since
            self._has_changed |= before.holds and before.since != judgement.since
        elif self._since is None:
            self._since = now
        self._has_changed |= judgement.broken is not None
        return judgement

    def _supersede(self, moment: Disturbance) -> None:
        """Decide the check if possible, since the next fault is not its step's."""
        if self.result is None and self.deadline < math.inf and self._faults is not None:
            if moment.time > max(self.start, self._disturbed_at) + EPSILON:
                self.evaluate(moment)
            self._disturbed_at = moment.time

    def _evaluate_limit(self, moment: Moment) -> None:
        now, since = moment.time, self._since
        when = f"within {show_seconds(self.deadline - self.start)} of {self.limit_from}"
        is_due = now >= self.deadline - EPSILON
        was_unconfirmed, self._is_unconfirmed = self._is_unconfirmed, False
        if since is not None and since <= self.deadline + EPSILON and self._latest.looked:
            is_last_chance = isinstance(moment, Disturbance) and (self._has_changed or is_due)
            if is_last_chance or now >= (trusted := self._trusted_from(moment)) - EPSILON:
                is_steady = self.expectation.args.KIND == "state" and not self._has_changed
                after = 0.0 if is_steady else round(max(since - self._acted, 0.0), 6)
                self._decide(now, replace(self._result(True, when), after_s=after))
            else:
                self._is_unconfirmed = True
                self._plan(trusted, now)
        elif not is_due:
            self._plan(self.deadline, now)
        elif was_unconfirmed:
            hint = f"the step took {show_seconds(now - self.start)} to have this effect"
            if since is not None:  # The measured state alone would read as a pass.
                hint = f"but it changed again after the limit, at {show_seconds(since)}"
            self._decide(now, self._result(False, when, hint))
        else:
            self._report(now, self._result(False, when))

    def _trusted_from(self, moment: Moment) -> float:
        """Return the time from which a passing check no longer reflects the state before its step.

        Peers take a while to notice a fault or a repair. Until then a check of the cluster's state
        proves nothing, so it is watched for that long, if necessary beyond its deadline.
        """
        check = self.check
        assert check is not None
        cluster, grace, time = (
            check.scene.cluster,
            self._stream.facts.faults.timing.grace,
            -math.inf,
        )
        if check.KIND != "state":
            return time
        if not check.expects_health:
            if self._follows_disturbance and not self._has_changed:
                time = self.start + check.time_needed(cluster, self._nodes.count)
        elif self._is_in_step and self._follows_disturbance:
            time = math.inf
        else:
            if self._has_changed and self._since is not None:
                time = self._since + check.STEADY_TIME
            reaction = check.reaction_time(cluster, self._nodes.count)
            for fault in reversed(self._faults or ()):
                if fault.start + reaction <= max(time, moment.time):
                    break  # They are in order of time, and a mass failure has thousands.
                if self._may_still_act(fault, moment):
                    time = max(time, min(fault.start + reaction, fault.end + grace))
        # Beyond the deadline, the effects of a later step would be blamed on this one.
        return min(time, self.deadline) if self._disturbed_at > -math.inf else time

    def _may_still_act(self, fault: Fault, moment: Moment) -> bool:
        """Return whether a fault could still make a currently passing check fail."""
        if fault.kind in (LEAVE, NETWORK_STALL):  # A leave has taken effect when its step returns.
            return False
        # Only an interval is certain to follow the actions at its own time.
        has_ended = fault.end < moment.time + (EPSILON if type(moment) is Interval else -EPSILON)
        if fault.kind == CRASH and moment.is_converged:
            # Peers have detected the crash, or the node has rejoined.
            return not (self._has_changed or has_ended)
        return not (self._has_changed and has_ended)

    # --- results ----------------------------------------------------------------------------------

    def _decide(self, now: float, result: CheckResult) -> None:
        """Record the result, and stop the check."""
        self._report(now, result)
        self.stop()

    def final_result(self, now: float) -> CheckResult:
        """Return the result for the state at this time, or for the time until then."""
        holds = self._judge(now).holds
        if self.expectation.always or self.expectation.args.KIND == "count":
            return self._result_of_period(now)
        return self._result(holds, "at the end")

    def _report(self, now: float, result: CheckResult) -> None:
        self.result = result
        self._stream.emit(CheckDecided(now, result))

    def _result(self, passed: bool, when: str, hint: str = "") -> CheckResult:
        """Describe the latest evaluation, which is unknown if the check had no data for it."""
        assert self.check is not None
        measured = self._measured() if self.has_looked else self.check.without_data()
        if hint and self.has_looked and not passed:
            measured = f"{measured}; {hint}"
        result = CheckResult(
            name=self.expectation.word,
            passed=passed,
            expected=printable(f"{self.check.expected()}, {when}"),
            measured=measured,
            limit_s=None if self.deadline == math.inf else round(self.deadline - self.start, 6),
            step=self.expectation.of or None,
            limit_from=None if self.deadline == math.inf else self.limit_from,
        )
        if not self.has_looked or self._latest.is_unknown:
            return result.as_unknown(measured)
        return as_far_as_simulated(result, self.expectation, self.check.scene, self._scenario)

    def _measured(self) -> str:
        check, since = self.check, self._since
        assert check is not None
        text = printable(check.measured())
        lacks_time = check.KIND == "state" and self._latest.since is None
        if lacks_time and since is not None and since > self.start and self._has_changed:
            return f"{text} {since_text(since, check.scene)}"
        return text

    def _result_of_period(self, now: float) -> CheckResult:
        """Return the result of a check that covers all the time since its start."""
        assert self.check is not None
        judgement, is_always = self._latest, self.expectation.always
        holds = judgement.holds and judgement.broken is None
        result = self._result(holds, "always" if is_always else "at the end")
        if result.passed and (gap := self.check.first_gap()):
            return result.as_unknown(printable(f"{gap.text}; repeat the run"))
        if result.passed and is_always and not self._has_changed:
            return replace(result, measured=printable(self.check.measured_throughout()))
        if result.outcome != "failed" or not is_always:
            return result
        time = show_seconds(now if judgement.broken is None else judgement.broken)
        if judgement.holds:  # The current state would read as a pass.
            breach = printable(judgement.breach or "it failed briefly")
            return replace(result, measured=f"{breach} at {time}")
        event = "seen" if self.check.IS_SAMPLED else "first wrong"
        return replace(result, measured=f"{result.measured} ({event} at {time})")

    def _note_if_late(self, result: CheckResult) -> None:
        """Amend the result of a check that has missed its limit, if it passes now."""
        if self._since is None or not self._latest.looked:
            return
        late = self._since - self.deadline
        if late > 0:  # Otherwise it passes only because the nodes that failed it have stopped.
            measured = f"{self._measured()}, {show_seconds(late)} late"
            measured += f"; at the limit, {result.measured}"
            self.result = replace(result, measured=measured, late_s=round(late, 6))
        self.stop()


def _moment_text(step: TimedStep, is_end: bool) -> str:
    """Name the start or the end of a step, as in `the end of the fault`."""
    args, edge = step.args, "end" if is_end else "start"
    if args.DISTURBS and args.period and not args.RUNS_STEPS:
        return f"the {edge} of the {'last' if is_end else 'first'} fault"
    if args.DISTURBS and args.length and not (args.RUNS_STEPS or args.TAKES_TIME):
        return f"the {edge} of the fault"
    if args.RUNS_STEPS or args.TAKES_TIME or args.length:
        return f"the {edge} of the {step.word} step"
    return f"the {step.word} step"
