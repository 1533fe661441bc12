"""Decides an expectation with `within`; see `judges.py`.

A cluster still looks healthy just after a fault. So a check that passes is watched until the fault
must have had its effect, and a check that misses its limit is watched to say by how much.
"""

import math
from typing import ClassVar

from msgspec.structs import replace

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.faults import CRASH, LEAVE, NETWORK_STALL, Fault
from swimnomad.scenario.results import verdicts
from swimnomad.scenario.running.judges import Judge
from swimnomad.scenario.running.moments import BeforeFault, Interval, Moment, StepPhase
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement, current_bound
from swimnomad.scenario.steps.base.step import TimedStep


class WithinJudge(Judge):
    """Passes a check that holds at some time before its deadline."""

    IS_TIMED: ClassVar[bool] = True
    limit_from = verdicts.START_OF_RUN
    """The moment from which the limit counts, as part of a sentence."""
    _step: StepPhase | None = None
    """The latest phase of its step. The faults that start after that phase are ignored."""
    _disturbed_at = -math.inf
    """When a later step last disturbed the cluster."""
    _is_unconfirmed = False
    """Whether the check is passing, but possibly only until its step takes effect."""

    # --- inputs -----------------------------------------------------------------------------------

    def watch(self, check: CheckKind, start: float) -> None:
        super().watch(check, start)
        self._set_deadline()
        if check.KIND == "state":
            self._look(start)  # The state before the step, to recognize a change.
            self._evidence.examined = 0

    def _set_deadline(self) -> None:
        """Compute the times that depend on the cluster, which a step may just have changed."""
        check, limit = self._evidence.check, self.expectation.within
        cluster, facts = check.scene.cluster, self._stream.facts
        is_state = check.KIND == "state"  # No other check has a limit that depends on the probes.
        self._bound = (
            current_bound(cluster, facts) if is_state else cluster.bound(facts.nodes.count)
        )
        seconds = check.time_needed(cluster, self._bound) if limit == "bound" else limit
        self.deadline = self.start + (seconds or 0.0)
        self._plan(self.start, self.deadline)

    def follow_step(self, event: StepPhase) -> None:
        waits_for_loop = self.expectation.args.KIND == "news" and event.step.args.RUNS_STEPS
        if self.evidence is None and event.phase == self._first_phase(event.step):
            is_end = event.phase == "ended" or waits_for_loop
            self.limit_from = verdicts.moment_text(event.step, is_end=is_end)
            self.begin(event.scene)
            self._step, self._is_in_step = event, event.phase == "started"
            if waits_for_loop:  # It may send more.
                self.is_watching, self.due = False, math.inf
        elif self._is_in_step and event.phase == "returned":
            self._step, self._is_in_step = event, False
            if waits_for_loop:
                self.watch(self._evidence.check, event.scene.start)
            elif self.result is None:
                due = self.due
                self._set_deadline()
                self.due = min(self.due, due)
        elif event.phase == "failed":
            super().follow_step(event)

    def _first_phase(self, step: TimedStep) -> str:
        """Return whether the check starts with its step, or when the step's faults have ended.

        While more faults are still to come, a cluster that looks healthy proves nothing.
        """
        args, check = step.args, self.expectation.args
        if not (check.KIND == "state" or check.FOLLOWS_FAULTS):
            return "started"
        recovers = (check.RECOVERS or check.FOLLOWS_FAULTS) and args.DISTURBS and args.length > 0
        return "ended" if args.RUNS_STEPS or args.period or recovers else "started"

    def take(self, moment: Moment) -> None:
        if not isinstance(moment, BeforeFault):
            super().take(moment)
        elif self.result is None and self._step is not None:
            # The next fault is not its step's, so this may be the last chance to decide it.
            if moment.time > max(self.start, self._disturbed_at) + EPSILON:
                self.evaluate(moment)
            self._disturbed_at = moment.time

    # --- evaluation -------------------------------------------------------------------------------

    def _judge(self, moment: Moment, judgement: Judgement) -> None:
        now, evidence = moment.time, self._evidence
        since = evidence.since if judgement.examined else None
        if self.result is not None:
            if since is not None:
                self._note_lateness(self.result, since - self.deadline)
            return
        is_due = now >= self.deadline - EPSILON
        was_unconfirmed, self._is_unconfirmed = self._is_unconfirmed, False
        if since is not None and since <= self.deadline + EPSILON:
            is_last_chance = isinstance(moment, BeforeFault) and (evidence.has_changed or is_due)
            if is_last_chance or now >= (trusted := self._trusted_from(moment)) - EPSILON:
                self._decide(now, self._pass(since))
            else:
                self._is_unconfirmed = True
                self._plan(now, trusted)
        elif not is_due:
            self._plan(now, self.deadline)
        elif was_unconfirmed:
            failure = self._result(self._when, passed=False)
            self._decide(now, verdicts.changed_after_limit(failure, evidence, now - self.start))
        else:
            self._report(now, self._result(self._when, passed=False))

    def _note_lateness(self, result: CheckResult, late: float) -> None:
        if late > 0:  # Otherwise it passes only because the nodes that failed it have stopped.
            self.result = verdicts.passed_late(result, self._evidence, late)
        self.stop()

    def _trusted_from(self, moment: Moment) -> float:
        """Return the time from which a passing check no longer reflects the state before its step.

        Peers take a while to notice a fault or a repair. Until then a check of the cluster's state
        proves nothing, so it is watched for that long, if necessary beyond its deadline.
        """
        evidence, step, time = self._evidence, self._step, -math.inf
        check = evidence.check
        if check.KIND != "state":
            return time
        follows_fault = step is not None and (step.step.args.DISTURBS or step.phase == "ended")
        if not check.expects_health:
            if follows_fault and not evidence.has_changed:
                time = self.start + check.time_needed(check.scene.cluster, self._bound)
        elif self._is_in_step and follows_fault:
            time = math.inf
        else:
            if evidence.has_changed and evidence.since is not None:
                time = evidence.since + check.STEADY_TIME
            reaction = check.reaction_time(check.scene.cluster, self._bound)
            grace = self._stream.facts.faults.timing.grace
            for fault in reversed(step.faults if step else ()):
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
        has_changed = self._evidence.has_changed
        if fault.kind == CRASH and moment.is_converged:
            # Peers have detected the crash, or the node has rejoined.
            return not (has_changed or has_ended)
        return not (has_changed and has_ended)

    # --- results ----------------------------------------------------------------------------------

    @property
    def _when(self) -> str:
        return f"within {show_seconds(self.deadline - self.start)} of {self.limit_from}"

    def _pass(self, since: float) -> CheckResult:
        result, step, acted = self._result(self._when, passed=True), self._step, self.start
        if step and step.phase == "returned" and step.step.args.STARTS_NODES:
            acted = step.scene.start  # Launching processes takes time.
        is_steady = self.expectation.args.KIND == "state" and not self._evidence.has_changed
        return replace(result, after_s=0.0 if is_steady else round(max(since - acted, 0.0), 6))

    def _result(self, when: str, *, passed: bool) -> CheckResult:
        result, limit = super()._result(when, passed=passed), round(self.deadline - self.start, 6)
        return replace(result, limit_s=limit, limit_from=self.limit_from)
