"""Turns the steps of a run and the changes of its facts into the inputs of its checks.

The event stream announces each change of the facts beforehand. The first announcement with a later
timestamp shows that the previous state was complete, and how long it lasted. Checks are evaluated
on that interval, with its times, so they see every state and need no polling.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from copy import copy
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.errors import OperationError
from swimnomad.scenario.expect.load import LoadCheck
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.stream import CheckInputs, EventStream
from swimnomad.scenario.facts.topic import Aspect, Change
from swimnomad.scenario.results.result import NOT_REACHED, NOT_SET_UP
from swimnomad.scenario.running.effects import Effects
from swimnomad.scenario.running.ending import at_the_end
from swimnomad.scenario.running.pending import (
    Disturbance,
    Followers,
    Interval,
    Moment,
    Pending,
    Phase,
    StepPhase,
)
from swimnomad.scenario.steps.base.agenda import EPSILON, POLL
from swimnomad.scenario.steps.base.backend import Backend, Usage, Work
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Counts, Scene
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep


class _Unexpired(NamedTuple):
    """A step whose faults last until `end`."""

    end: float
    step: TimedStep
    place: str


class Checker(CheckInputs):
    """The expectations of one run."""

    def __init__(
        self,
        scenario: Scenario,
        backend: Backend,
        stream: EventStream,
    ) -> None:
        self._scenario, self._backend, self._stream = scenario, backend, stream
        self._facts, self._timeline = stream.facts, stream.timeline
        self._followers: Followers = {}
        self._origin = scenario.settle
        self._pending = list(map(self._new_pending, scenario.expect))
        self._unfinished = list(self._pending)
        """The checks that may still take inputs. A long script has many that do not."""
        self._watching: list[Pending] = []
        self._unexpired: list[_Unexpired] = []
        self._time = 0.0
        """The start of the current interval."""
        self._aspects: set[Aspect] = set()
        """What has changed at that time."""
        self._was_converged = False
        self.last_step: tuple[float, str] | None = None
        """The start time and place of the step that started last."""

    def _new_pending(self, expectation: Expectation) -> Pending:
        return Pending(expectation, self._scenario, self._origin, self._stream, self._followers)

    @property
    def _is_converged(self) -> bool:
        return self._facts.lists.converged_since is not None

    def results(self) -> list[CheckResult]:
        """Return the results so far, in file order."""
        return [pending.result for pending in self._pending if pending.result]

    def undecided(self) -> list[str]:
        """Return the names of the running checks that must finish before the run ends."""
        return [pending.expectation.word for pending in self._watching if pending.is_open]

    def time_to_decide(self) -> float:
        """Return how much longer a run without `duration` must last for its untimed checks."""
        checks = (one.check for one in self._unfinished if one.check and one.result is None)
        return max((check.time_to_decide() for check in checks), default=0.0)

    def note_trends(self) -> None:
        """Let each undecided check note whether it has become worse since the last call."""
        for pending in self._unfinished:
            pending.note_trend(self._backend.now)

    @property
    def last(self) -> Pending:
        """The state of the scenario's last check."""
        return self._pending[-1]

    @property
    def awaits_faults(self) -> bool:
        """Whether a check may still start when the faults of its step end."""
        return bool(self._unexpired)

    # --- time -------------------------------------------------------------------------------------

    def next_time(self) -> float:
        """Return when the loop should next call `take_turn`, so that no result is held back."""
        time = self._time + POLL if self._aspects else math.inf
        for pending in self._watching:
            time = min(time, pending.due)
        for unexpired in self._unexpired:
            time = min(time, unexpired.end)
        return time

    def take_turn(self, has_reached: Callable[[float], bool]) -> list[Work]:
        """Decide the checks that are due, and return the tasks for those that need a sample.

        `has_reached` returns whether the faults that expire by a time have ended.
        """
        now = self._backend.now
        if not self._aspects and self.next_time() > now + EPSILON:
            return []
        self._end_steps(lambda unexpired: has_reached(unexpired.end))
        self._evaluate(Moment)
        due = (pending for pending in self._watching if pending.due <= now + EPSILON)
        return [partial(self._sample, pending) for pending in due]

    def before_disturbance(self) -> None:
        """Decide the checks of earlier steps where possible, before a fault starts or ends."""
        self._evaluate(Disturbance)
        self._aspects.add("nodes")

    def before_change(self, now: float, aspects: tuple[Aspect, ...] = ("nodes",)) -> None:
        self._advance(now)
        self._aspects.update(aspects)

    def follow(self, change: Change) -> None:
        self._timeline.add(change)
        for follow in self._followers.values():
            follow(change)

    @contextmanager
    def running(self, condition: CheckKind, start: float) -> Iterator[CheckKind]:
        """Run a check during a block, for a step that waits for it."""
        check, owner = condition.begun(self.scene(start)), object()
        if check.follow is not None:
            self._followers[owner] = check.follow
        try:
            yield check
        finally:
            self._followers.pop(owner, None)

    def _advance(self, now: float) -> None:
        """End the current interval, unless it starts at `now`, or later on a real agent's clock."""
        if now <= self._time + EPSILON:
            return
        is_converged = self._is_converged
        if is_converged != self._was_converged:
            self._aspects.add("nodes")
        interval = Interval(self._time, is_converged, now, tuple(self._aspects))
        self._time, self._was_converged = now, is_converged
        self._aspects.clear()
        self._publish(interval)

    def _evaluate(self, kind: type[Moment]) -> None:
        self._advance(self._backend.now)
        self._publish(kind(self._time, self._is_converged))

    def _publish(self, moment: Moment) -> None:
        self._timeline.add(moment)
        for pending in self._watching:
            pending.take(moment)
            if not pending.is_watching:
                self._update_watching()

    def _update_watching(self) -> None:
        self._unfinished = [
            pending for pending in self._unfinished if pending.result is None or pending.is_watching
        ]
        self._watching = [pending for pending in self._unfinished if pending.is_watching]

    async def _sample(self, pending: Pending) -> None:
        moment = Moment(self._backend.now, self._is_converged)
        pending.due = math.inf
        try:
            await pending.sample()
        except OperationError:
            pending.stop()  # Otherwise the run would wait for it forever.
            raise
        else:
            if pending.is_watching:
                pending.evaluate(moment)
        finally:
            self._update_watching()

    # --- steps ------------------------------------------------------------------------------------

    async def open(self, origin: float) -> None:
        """Start the checks that are not tied to a step. The scenario's time starts at `origin`."""
        self._origin = origin
        scene = replace(self.scene(origin), usage=await self._usage_for(self._pending))
        self._stream.checker = self
        self.before_change(self._backend.now)
        for pending in self._pending:
            pending.origin, expectation = origin, pending.expectation
            if not expectation.of and (expectation.within is None or not self._scenario.steps):
                pending.begin(scene)
        self._update_watching()

    async def before_step(self, step: TimedStep, place: str) -> None:
        """Start the checks that are tied to a step, unless they wait for the end of its faults."""
        usage = await self._usage_for(self._tied_to(step))
        self.last_step = self._backend.now, place
        self._evaluate(Moment)  # A check at the time of a step comes first.
        if step.args.DISTURBS:
            self.before_disturbance()
        self.note_phase("started", step, place, usage)

    def after_step(self, step: TimedStep, place: str, end: float) -> None:
        """Note that a step has returned, and that its faults last until `end`."""
        self.note_phase("returned", step, place)
        if step.args.RUNS_STEPS:
            self.note_phase("ended", step, place)
        elif self._needs_end_of(step):
            self._unexpired.append(_Unexpired(end, step, place))
        self._end_steps(lambda unexpired: step.args.heals(unexpired.step))

    def after_faults(self, end: float) -> None:
        """Start the checks whose time limit counts from the end of the last step or fault."""
        self.before_change(self._backend.now)
        for pending in self._pending:
            if pending.check is None and _follows_faults(pending.expectation):
                pending.limit_from = "the end of the last step or fault"
                pending.begin(self.scene(end))
        self._update_watching()

    def note_phase(
        self, phase: Phase, step: TimedStep, place: str, usage: dict[str, Usage] | None = None
    ) -> StepPhase:
        """Pass a phase of a step to the checks that are tied to it, and return it."""
        now, nodes = self._backend.now, step.args.DETECTED_NODES
        self.before_change(now)
        scene = replace(self.scene(now), usage=usage, detected_nodes=nodes, place=place)
        event = StepPhase(phase, step, scene, tuple(self._facts.faults.recent(now)))
        for pending in self._tied_to(step):
            pending.follow_step(event)
        self._update_watching()
        return event

    def scene(self, start: float) -> Scene:
        """Return the context for a check with this start time."""
        facts = self._facts
        before = Counts(
            flaps=facts.flaps.count,
            false_positives=facts.failures.false_positives,
            errors=facts.messages.error_count,
            violations=facts.messages.violation_count,
            leader_changes=facts.leadership.changes,
        )
        return Scene(facts, self._backend, self._scenario.cluster, start, before)

    def _tied_to(self, step: TimedStep) -> list[Pending]:
        """Return the undecided checks that count from a step; the default is the last step."""
        is_last = any(step is last for last in self._scenario.steps[-1:])

        def is_tied(expectation: Expectation) -> bool:
            if expectation.of:
                return expectation.of == step.id
            return is_last and not _follows_faults(expectation)

        return [one for one in self._unfinished if one.result is None and is_tied(one.expectation)]

    def _needs_end_of(self, step: TimedStep) -> bool:
        return any(pending.check is None for pending in self._tied_to(step))

    def _end_steps(self, has_ended: Callable[[_Unexpired], bool]) -> None:
        for unexpired in list(filter(has_ended, self._unexpired)):
            self._unexpired.remove(unexpired)
            self.note_phase("ended", unexpired.step, unexpired.place)

    async def _usage_for(self, checks: list[Pending]) -> dict[str, Usage] | None:
        """Read the traffic counters if one of these checks needs them to start."""
        waiting = (pending.expectation.args for pending in checks if pending.check is None)
        is_needed = any(isinstance(check, LoadCheck) for check in waiting)
        return await self._backend.usage() if is_needed else None

    # --- results ----------------------------------------------------------------------------------

    async def finish(self, effects: Effects, remedy: str, *, is_set_up: bool = True) -> None:
        """Finalize the remaining checks. See `at_the_end` for the arguments."""
        for pending in self._pending:
            result = await self._result_at_the_end(pending, effects, remedy)
            if not (is_set_up or result.passed):  # It would repeat the step's failure.
                result = result.as_unknown(NOT_SET_UP)
            self._finalize(pending, result)

    async def preview(self, effects: Effects, remedy: str) -> list[CheckResult]:
        """Return every check's result as if the run ended now, without finalizing any."""
        return [await self._result_at_the_end(one, effects, remedy) for one in self._pending]

    async def _result_at_the_end(
        self, pending: Pending, effects: Effects, remedy: str
    ) -> CheckResult:
        result = await self.result_of(pending)
        return result if pending.result else at_the_end(result, pending, effects, remedy)

    async def result_of(self, pending: Pending) -> CheckResult:
        """Return what one check has found so far."""
        if pending.result is None:
            await pending.sample()
        self._advance(self._backend.now)
        if pending.result is not None:
            return pending.result
        if pending.check is None:
            word = pending.expectation.word
            return CheckResult(word, False, "the check runs", NOT_REACHED, unknown=True)
        return copy(pending).final_result(self._backend.now)

    def _finalize(self, pending: Pending, result: CheckResult) -> None:
        if pending.result is None:
            pending.result = result
            self._stream.emit(CheckDecided(self._backend.now, result))
        pending.stop()
        self._update_watching()


def _follows_faults(expectation: Expectation) -> bool:
    return expectation.args.FOLLOWS_FAULTS and expectation.within is not None and not expectation.of
