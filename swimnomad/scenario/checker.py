"""Starts, evaluates and finalizes the checks of a run as the runner advances."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from copy import copy
from functools import partial

import msgspec

from swimnomad.scenario.expect.nodes import LoadCheck
from swimnomad.scenario.runtime.agenda import Action, Agenda
from swimnomad.scenario.runtime.backend import Backend, Inspection
from swimnomad.scenario.runtime.check_context import Counts, Scene
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import CRASH, LEAVE, NETWORK_STALL, Fault
from swimnomad.scenario.runtime.kinds import CheckKind, Expectation, Scenario, TimedStep
from swimnomad.scenario.runtime.observer import CheckDecided
from swimnomad.scenario.runtime.pending import Pending
from swimnomad.scenario.runtime.result import NOT_REACHED, NOT_SET_UP, CheckResult
from swimnomad.scenario.runtime.timeline import Subscriptions
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.links import HealStep

POLL = 0.1
"""Polling interval in seconds for checks and conditions."""
COSTLY_POLL = 1.0
"""Polling interval in seconds for checks that query every node."""
EPSILON = 1e-9
"""Tolerance for deadlines, in seconds, since the clock is a float."""


class Checker:
    """The expectations of one run.

    `node_count` returns the size of the cluster, and `converged_since` the time since which its
    membership has been converged, or None.
    """

    def __init__(
        self,
        scenario: Scenario,
        backend: Backend,
        facts: Facts,
        agenda: Agenda,
        node_count: Callable[[], int],
        converged_since: Callable[[], float | None],
    ) -> None:
        self._scenario = scenario
        self._backend = backend
        self._facts = facts
        self._observer = facts.observer
        self._agenda = agenda
        self._node_count = node_count
        self._convergence = converged_since
        self._violations = backend.violations if isinstance(backend, Inspection) else tuple
        self._origin = scenario.settle
        self._pending = [Pending(expectation, self._origin) for expectation in scenario.expect]
        self._undecided = list(self._pending)
        """The checks to poll. It is replaced, not changed, since a task may be iterating."""
        self._overdue: list[Pending] = []
        """The checks that have missed their limit, and are watched to say by how much."""
        self._late: list[tuple[str, Action]] = []
        """Deferred checks: the ID of the step whose fault must end first, and a start callback."""

    # `LateChecker` answers the next three for a time in the past.

    @property
    def _now(self) -> float:
        return self._backend.now

    def _recent_faults(self) -> Sequence[Fault]:
        return self._facts.faults.recent(self._now)

    def _converged_since(self) -> float | None:
        return self._convergence()

    def results(self) -> list[CheckResult]:
        """Return the results so far, in file order."""
        return [pending.result for pending in self._pending if pending.result]

    def undecided(self) -> list[str]:
        """Return the names of the running checks that must finish before the run ends."""
        return [
            pending.expectation.word
            for pending in self._pending
            if pending.is_open and pending.check
        ]

    @property
    def last(self) -> Pending:
        """The state of the scenario's last check."""
        return self._pending[-1]

    def next_deadline(self) -> float:
        """Return the next time at which a check is due; infinity if there is none."""
        now = self._now + EPSILON  # A wait that is rounded to nanoseconds may end just before.
        return min(
            (pending.due for pending in self._undecided if pending.is_open and pending.due > now),
            default=math.inf,
        )

    def needs_polling(self) -> bool:
        """Return whether a check may pass before its deadline although the cluster is idle."""
        return any(
            pending.is_unconfirmed or pending.judged_at <= pending.start or pending.check.IS_COSTLY
            for pending in self._pending
            if pending.is_open and pending.check and pending.expectation.within is not None
        )

    async def open(self, origin: float) -> None:
        """Start the checks that are not tied to a step. The scenario's time starts at `origin`."""
        self._origin = origin
        for pending in self._pending:
            pending.origin = origin
            expectation = pending.expectation
            if not expectation.of and (expectation.within is None or not self._scenario.steps):
                await self._begin(pending, self.scene(self._origin))

    async def before_step(self, step: TimedStep, place: str) -> list[Pending]:
        """Return the checks tied to a step, and start any that begin with the step."""
        if step.args.DISTURBS:
            await self.supersede()
        checks = [pending for pending in self._pending if self._belongs(pending, step)]
        # Start them first: a leave takes seconds, and what is seen meanwhile must count.
        for pending in checks:
            if not waits_for_end(pending.expectation, step):
                await self._begin(pending, self._scene_of(step, place))
        return checks

    async def after_step(
        self, step: TimedStep, place: str, checks: Sequence[Pending], end: float
    ) -> None:
        """Update the checks that `before_step` returned. The step's faults last until `end`."""
        for pending in checks:
            if waits_for_end(pending.expectation, step):
                await self._begin_later(pending, step, place, end)
            else:
                note_step_done(pending, step, self._now)
        if isinstance(step.args, HealStep):
            await self._begin_healed(step.args.step)

    def step_failed(self, step: TimedStep, checks: Sequence[Pending]) -> None:
        """Stop the checks that `before_step` returned."""
        for pending in checks:
            pending.check = None

    def note_irregular_poll(self) -> None:
        """Note that this evaluation has not come after the usual interval."""

    async def after_faults(self, end: float) -> None:
        """Start the checks whose time limit counts from the end of the last step or fault."""
        for pending in self._pending:
            if pending.check is None and _follows_faults(pending.expectation):
                await self._begin(pending, self.scene(end))

    async def judge(self) -> None:
        """Evaluate the running checks, and finalize any whose outcome is known."""
        now = self._now
        for pending in self._undecided:
            if pending.result is None and pending.check is not None:
                await self._judge(pending, now)
        if self._overdue:
            await self._judge_overdue(COSTLY_POLL)

    async def _judge_overdue(self, costly_interval: float) -> None:
        """Amend the results of the checks that have missed their limit, but pass now."""
        now = self._now
        for pending in self._overdue:
            is_recent = now < pending.judged_at + costly_interval - EPSILON
            if is_recent and pending.expectation.args.IS_COSTLY:
                continue
            pending.judged_at = now
            if await pending.note_if_late(now):
                self._overdue = [other for other in self._overdue if other is not pending]
                self._unsubscribe(pending)

    async def _judge(self, pending: Pending, now: float) -> None:
        expectation = pending.expectation
        if expectation.at is not None:
            if now >= pending.due - EPSILON:
                judgement = await pending.judge()
                self._decide(pending, judgement.holds, f"at {show_seconds(expectation.at)}")
            return
        rest = min(pending.judged_at + COSTLY_POLL, pending.deadline)
        if expectation.args.IS_COSTLY and now < rest - EPSILON:
            return
        pending.judged_at = now
        if expectation.within is not None:
            await self._judge_within(pending, now)
        elif expectation.always:
            judgement = await pending.judge()
            if not judgement.holds or judgement.broken is not None:
                self._decide(pending, False, "always")

    async def _judge_within(self, pending: Pending, now: float, *, is_final: bool = False) -> None:
        """Finalize a `within` check if possible. `is_final` means the next fault is imminent."""
        judgement = await pending.judge()
        since = now if judgement.since is None else judgement.since
        when = f"within {show_seconds(pending.deadline - pending.start)}"
        is_due = now >= pending.deadline - EPSILON
        was_unconfirmed, pending.is_unconfirmed = pending.is_unconfirmed, False
        if judgement.holds and judgement.looked and since <= pending.deadline + EPSILON:
            is_confirmed = is_final and (pending.has_changed or is_due)
            if is_confirmed or now >= self._trusted_from(pending) - EPSILON:
                is_steady = pending.expectation.args.KIND == "state" and not pending.has_changed
                self._decide(
                    pending, True, when, 0.0 if is_steady else max(since - pending.acted, 0.0)
                )
            else:
                pending.is_unconfirmed = True
        elif is_due:
            # A script gets its result at the limit, and its saved file must give the same one.
            if not (was_unconfirmed or self._scenario.exact_timing):
                self._overdue = [*self._overdue, pending]
            late = f"the step took {show_seconds(now - pending.start)} to have this effect"
            if judgement.holds:  # The measured state alone would read as a pass.
                late = f"but it changed again after the limit, at {show_seconds(since)}"
            self._decide(pending, False, when, hint=late if was_unconfirmed else "")

    def _trusted_from(self, pending: Pending) -> float:
        """Return the time from which a passing check no longer reflects the state before its step.

        Peers take a while to notice a fault or a repair. Until then a check of the cluster's state
        proves nothing, so it is watched for that long, if necessary beyond its deadline.
        """
        check = pending.expectation.args
        if check.KIND != "state":
            return -math.inf
        if check.expects_health:
            faults = self._recent_faults()
            starts = [fault.start for fault in faults if self._may_still_act(fault, pending)]
            reaction = check.reaction_time(self._scenario.cluster, self._node_count())
            time = max(starts, default=-math.inf) + reaction
        elif pending.follows_disturbance and not pending.has_changed:
            time = pending.start + self._time_needed(check)
        else:
            return -math.inf
        # Beyond the deadline, the effects of a later step would be blamed on this one.
        return min(time, pending.deadline) if pending.is_superseded else time

    def _may_still_act(self, fault: Fault, pending: Pending) -> bool:
        """Return whether a fault could still make a currently passing check fail."""
        # A leave has taken effect when its step returns.
        if fault.start > pending.step_done or fault.kind in (LEAVE, NETWORK_STALL):
            return False
        has_ended = fault.end <= self._now
        if fault.kind == CRASH and self._converged_since() is not None:
            # Peers have detected the crash, or the node has rejoined.
            return not (pending.has_changed or has_ended)
        return not (pending.has_changed and has_ended)

    async def supersede(self) -> None:
        """Finalize the checks of earlier steps where possible, before the next fault."""
        for pending in self._undecided:
            await self._supersede(pending)

    async def _supersede(self, pending: Pending) -> None:
        if pending.is_open and pending.step_done < math.inf:
            if pending.is_unconfirmed or self._may_have_passed(pending):
                await self._judge_within(pending, self._now, is_final=True)
            pending.superseded_at = self._now

    def _may_have_passed(self, pending: Pending) -> bool:
        """Return whether a `within` check may have passed since it was last evaluated.

        A step's condition is polled separately, so the step can be due before the check has seen
        the same state. Checks are also not polled while a step is in progress.
        """
        if pending.check is None or pending.expectation.within is None:
            return False
        return self._now > max(pending.start, pending.judged_at, pending.superseded_at) + EPSILON

    def _decide(
        self, pending: Pending, passed: bool, when: str, after: float | None = None, hint: str = ""
    ) -> None:
        """Record a result, as `Pending.decide` does, and notify the observer."""
        self._undecided = [other for other in self._undecided if other is not pending]
        if pending not in self._overdue:
            self._unsubscribe(pending)
        self._observer(CheckDecided(self._now, pending.decide(passed, when, after, hint=hint)))

    def _unsubscribe(self, pending: Pending) -> None:
        self._facts.unsubscribe(pending.subscriptions)
        pending.subscriptions = Subscriptions()

    async def _begin(self, pending: Pending, scene: Scene) -> None:
        """Start a check. Its time limit is measured from the start of its context."""
        expectation, start = pending.expectation, scene.start
        if isinstance(expectation.args, LoadCheck) and scene.usage is None:
            usage = await self._backend.usage()
            scene = msgspec.structs.replace(scene, usage=usage)
        begin = partial(expectation.args.begun, scene)
        pending.check, pending.subscriptions = self._facts.subscribe(begin)
        pending.start = pending.acted = start
        if expectation.within == "bound":
            pending.deadline = start + self._time_needed(expectation.args)
        elif expectation.within is not None:
            pending.deadline = start + expectation.within

    async def _begin_later(self, pending: Pending, step: TimedStep, place: str, end: float) -> None:
        """Start a check when the faults of its step have ended, at `end`."""

        async def begin() -> None:
            if pending.check is None:  # in a repeat, the first round to end counts
                await self._begin(pending, self._scene_of(step, place))
                pending.step_done, pending.follows_disturbance = self._now, True

        if step.args.RUNS_STEPS:
            await begin()
            return
        self._agenda.add(end, f"{place} ({step.word})", begin)
        if step.args.is_ended_by(HealStep):
            self._late.append((step.id, begin))

    async def _begin_healed(self, steps: Sequence[str]) -> None:
        """Start the checks that were waiting for the faults of these steps, or of all steps."""
        for step, begin in self._late:
            if not steps or step in steps:
                await begin()

    def _time_needed(self, check: CheckKind) -> float:
        """Return the computed bound on a check's recovery time, in seconds."""
        return check.time_needed(self._scenario.cluster, self._node_count())

    def _belongs(self, pending: Pending, step: TimedStep) -> bool:
        """Return whether an expectation is tied to this step; the default is the last step."""
        of = pending.expectation.of
        if pending.check is not None or pending.result is not None:
            return False
        if _follows_faults(pending.expectation):
            return False
        return step.id == of if of else step is self._scenario.steps[-1]

    async def finish(self, calm_since: float, *, is_set_up: bool = True) -> None:
        """Finalize the remaining checks. `calm_since` is the time of the run's last step."""
        await self._judge_overdue(costly_interval=0.0)
        for pending in self._pending:
            if pending.result is None:
                pending.result = await self._final(pending, calm_since)
                if not (is_set_up or pending.result.passed):  # It would repeat the step's failure.
                    pending.result = msgspec.structs.replace(pending.result, measured=NOT_SET_UP)
                self._observer(CheckDecided(self._now, pending.result))

    async def finish_passing(self, calm_since: float) -> None:
        """Like `finish`, but leave open the checks that would fail, which may only need time."""
        for pending, result in zip(self._pending, await self.preview(calm_since), strict=True):
            if pending.result is None and result.passed:
                pending.result = result
                self._observer(CheckDecided(self._now, result))

    async def preview(self, calm_since: float) -> list[CheckResult]:
        """Return every check's result as if the run ended now, without finalizing any."""
        return [await self.result_of(pending, calm_since) for pending in self._pending]

    async def result_of(self, pending: Pending, calm_since: float) -> CheckResult:
        """Return one check's result as if the run ended now."""
        return pending.result or await self._final(copy(pending), calm_since)

    async def _final(self, pending: Pending, calm_since: float) -> CheckResult:
        if pending.check is None:
            return CheckResult(pending.expectation.word, False, "the check runs", NOT_REACHED)
        judgement = await pending.judge()
        if pending.expectation.always:
            return pending.decide(judgement.holds and judgement.broken is None, "always")
        hint = self._why_too_soon(pending.expectation, calm_since)
        return pending.decide(judgement.holds, "at the end", hint=hint)

    def _why_too_soon(self, expectation: Expectation, calm_since: float) -> str:
        """Return advice for a check that failed only because the run ended too soon."""
        word, steps, now = expectation.word, self._scenario.steps, self._now
        needed, passed = self._time_needed(expectation.args), now - calm_since
        kind = expectation.args.KIND
        if kind not in ("state", "news", "story") or passed >= needed:
            return ""
        since = "its last step" if steps else "the cluster was started"
        duration = f"`duration: {math.ceil(now - self._origin + needed)}s` at the top"
        ways = duration
        # `within` counts from the last step, so it cannot help a check of earlier events.
        if kind == "state" and (not steps or expectation.of in ("", steps[-1].id)):
            within = "bound" if expectation.args.HAS_BOUND else f"{math.ceil(needed)}s"
            ways = f"`within: {within}` next to {word}, or {duration}"
        return f"the run ended {show_seconds(passed)} after {since}, possibly too soon; add {ways}"

    def scene(self, start: float) -> Scene:
        """Return the context for a check with this start time."""
        facts = self._facts
        before = Counts(
            flaps=facts.flaps.count,
            false_positives=len(facts.false_positives),
            errors=facts.error_count,
            violations=len(self._violations()),
            leader_changes=facts.leadership.changes,
            leaders=frozenset(region.claimant for region in facts.leadership.regions.values()),
        )
        return Scene(facts, self._backend, self._scenario.cluster, start, before)

    def _scene_of(self, step: TimedStep, place: str) -> Scene:
        """Return the context for a check that starts now, and is tied to a step."""
        scene = self.scene(self._now)
        return msgspec.structs.replace(scene, detected_nodes=step.args.DETECTED_NODES, place=place)


def note_step_done(pending: Pending, step: TimedStep, time: float) -> None:
    """Record when the step of a running check has returned."""
    pending.step_done, pending.follows_disturbance = time, step.args.DISTURBS
    # Starting a real process takes time, whereas a simulated one starts at once.
    if isinstance(step.args, StartStep | RestartStep):
        pending.acted = time


def _follows_faults(expectation: Expectation) -> bool:
    return expectation.args.FOLLOWS_FAULTS and expectation.within is not None and not expectation.of


def waits_for_end(expectation: Expectation, step: TimedStep) -> bool:
    """Return whether a check's time limit starts when its step's faults have ended.

    While more faults are still to come, a cluster that looks healthy proves nothing.
    """
    args, check = step.args, expectation.args
    if expectation.within is None or not (check.KIND == "state" or check.FOLLOWS_FAULTS):
        return False
    if args.RUNS_STEPS or args.period:
        return True
    return (check.RECOVERS or check.FOLLOWS_FAULTS) and args.DISTURBS and args.length > 0
