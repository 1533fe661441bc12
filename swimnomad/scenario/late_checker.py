"""Starts the checks that a script adds after their step has run.

Such a check must get the result that it would have had in a scenario file. The checker therefore
logs its own inputs in the timeline of the facts, and repeats them for the new check alone.

A simulated run must also have the same events as its saved file. Where that is not certain, this
module raises `PastNotKept`, and the script simulates the run again.
"""

from __future__ import annotations

import math
from array import array
from collections.abc import MutableSequence, Sequence
from contextlib import suppress
from dataclasses import dataclass
from dataclasses import replace as replace_fields
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.checker import (
    COSTLY_POLL,
    EPSILON,
    POLL,
    Checker,
    note_step_done,
    waits_for_end,
)
from swimnomad.scenario.expect.nodes import LoadCheck
from swimnomad.scenario.runtime.check_context import Scene
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.kinds import CheckKind, Expectation, TimedStep
from swimnomad.scenario.runtime.pending import Pending
from swimnomad.scenario.runtime.timeline import Subscriptions
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.links import HealStep


class PastNotKept(UsageError):
    """A check needs observations that were not made. A simulated run cannot continue after it."""


class _Mark(NamedTuple):
    """A point at which a check may have to start."""

    scene: Scene
    time: float
    position: int
    """Its index in the timeline."""
    polls: int
    """The number of earlier evaluations."""


class _Evaluations(NamedTuple):
    """Consecutive evaluations of an unchanged cluster, or the one before a disturbance."""

    times: MutableSequence[float]
    faults: list[tuple[Fault, float]]
    """The recent faults, each with its end as it was known then."""
    converged_since: float | None
    is_disturbance: bool


@dataclass(eq=False)
class _Execution:
    """The first execution of a step that has an ID."""

    step: TimedStep
    checks: list[Pending]
    """The checks that `after_step` will get."""
    started: _Mark
    returned: _Mark | None = None
    has_failed: bool = False
    end: float = math.inf
    """When its faults expire."""
    ended: _Mark | None = None
    has_exact_end: bool = True
    """Whether the agenda had an entry at `end`, as a check that waits for it would add."""


class LateChecker(Checker):
    """A checker to which expectations can be added at any time."""

    _past: tuple[float, _Evaluations] | None = None
    """The evaluation that is being repeated."""

    # --- keeping the past -------------------------------------------------------------------------

    async def open(self, origin: float) -> None:
        self._timeline = self._facts.timeline
        self._timeline.is_kept = True
        is_simulated = capabilities(self._backend.name).is_simulated
        self._must_match_file = is_simulated and not self._facts.has_outside
        self._steps: dict[str, _Execution] = {}
        self._latest_step: TimedStep | None = None
        self._unexpired: list[_Execution] = []
        self._polls = 0
        self._irregular_at = self._disturbed_at = -math.inf
        self._reusable: dict[str, CheckKind | None] = {}
        """Checks that keep running, since a script often asks the same again."""
        usage = None
        with suppress(OperationError):  # Only `load` needs it.
            usage = await self._backend.usage()
        self._opened = self._mark(replace(self.scene(origin), usage=usage))
        await super().open(origin)

    async def before_step(self, step: TimedStep, place: str) -> list[Pending]:
        checks = await super().before_step(step, place)
        self._latest_step = step
        if step.id and (step.id not in self._steps or self._steps[step.id].has_failed):
            self._steps[step.id] = _Execution(step, checks, self._mark(self._scene_of(step, place)))
        return checks

    async def after_step(
        self, step: TimedStep, place: str, checks: Sequence[Pending], end: float
    ) -> None:
        await super().after_step(step, place, checks, end)
        if (execution := self._steps.get(step.id)) and execution.checks is checks:
            execution.returned, execution.end = self._mark(self._scene_of(step, place)), end
            if step.args.RUNS_STEPS:
                execution.ended = execution.returned
            elif step.args.span:
                self._unexpired.append(execution)

    def step_failed(self, step: TimedStep, checks: Sequence[Pending]) -> None:
        super().step_failed(step, checks)
        if (execution := self._steps.get(step.id)) and execution.checks is checks:
            execution.has_failed = True

    async def _begin_healed(self, steps: Sequence[str]) -> None:
        await super()._begin_healed(steps)
        for execution in list(self._unexpired):
            if execution.step.args.is_ended_by(HealStep) and (
                not steps or execution.step.id in steps
            ):
                self._note_end(execution)

    def note_irregular_poll(self) -> None:
        self._irregular_at = self._now

    async def judge(self) -> None:
        now = self._now
        for execution in tuple(self._unexpired):
            if execution.end <= now + EPSILON:
                self._note_end(execution)
        self._polls += 1
        last = self._timeline.entries[-1]
        if type(last) is _Evaluations and not last.is_disturbance:
            last.times.append(now)
        else:
            self._log_evaluation(is_disturbance=False)
        await super().judge()

    async def supersede(self) -> None:
        self._disturbed_at = self._now
        self._log_evaluation(is_disturbance=True)
        await super().supersede()

    def _mark(self, scene: Scene) -> _Mark:
        mark = _Mark(scene, self._now, len(self._timeline.entries), self._polls)
        self._timeline.add(mark)
        return mark

    def _note_end(self, execution: _Execution) -> None:
        self._unexpired.remove(execution)
        execution.ended = self._mark(self._scene_of(execution.step, execution.started.scene.place))
        execution.has_exact_end = self._disturbed_at == self._now <= execution.end + EPSILON

    def _log_evaluation(self, *, is_disturbance: bool) -> None:
        faults = [(fault, fault.end) for fault in self._recent_faults()]
        times = array("d", [self._now])
        self._timeline.add(_Evaluations(times, faults, self._converged_since(), is_disturbance))

    # --- using it ---------------------------------------------------------------------------------

    async def add(self, expectation: Expectation) -> None:
        """Add a check as if the scenario had always had it. `within` requires `of`.

        Raises:
            PastNotKept: If that is not possible.
        """
        pending = Pending(expectation, self._origin)
        if not expectation.of:
            await self._start_at(self._opened, pending, None)
        elif execution := self._steps.get(expectation.of):  # Otherwise `before_step` will start it.
            await self._start_with(execution, pending)
        if expectation.at is not None and pending.check is not None:
            await self._judge(pending, self._now)
        self._pending.append(pending)
        if pending.result is None:
            self._undecided = [*self._undecided, pending]

    async def _start_with(self, execution: _Execution, pending: Pending) -> None:
        step = execution.step
        if execution.has_failed:
            raise PastNotKept(f"it counts from the step {step.id}, which has failed")
        if not waits_for_end(pending.expectation, step):
            await self._start_at(execution.started, pending, execution)
        elif execution.returned is not None:
            if not step.args.RUNS_STEPS:
                self._require_exact(self._can_start_at_end(execution, execution.returned))
            if execution.ended is None:
                await self._begin_later(pending, step, execution.started.scene.place, execution.end)
            else:
                pending.step_done, pending.follows_disturbance = execution.ended.time, True
                await self._start_at(execution.ended, pending, None)
        if execution.returned is None:
            execution.checks.append(pending)

    def _can_start_at_end(self, execution: _Execution, returned: _Mark) -> bool:
        """Return whether a check can start at the end of a step's faults exactly as in a file."""
        step = execution.step
        # In a file, the start is on the agenda ahead of all that was added later.
        has_recurred = step.args.period and self._polls > returned.polls
        if has_recurred or step is not self._latest_step:
            return False
        # That entry also counts as a disturbance, for the result and for other checks.
        others = (pending.expectation for pending in self._pending)
        is_alone = not any(other.of == step.id and waits_for_end(other, step) for other in others)
        return execution.has_exact_end and is_alone

    async def _start_at(self, mark: _Mark, pending: Pending, execution: _Execution | None) -> None:
        """Start a check in the past. `execution` is its step, if that had not returned by then."""
        expectation, check = pending.expectation, pending.expectation.args
        has_missed_polls = self._polls > mark.polls or self._disturbed_at > mark.time + EPSILON
        if isinstance(check, LoadCheck) and mark.scene.usage is None:
            raise PastNotKept("the traffic counters were not read when it should have started")
        if check.KIND == "count":
            await self._begin(pending, mark.scene)
            if expectation.always and has_missed_polls:  # A count only grows.
                await self._judge(pending, self._now)
                self._require_exact(pending.result is None and pending.has_looked)
        elif expectation.at is None:
            if has_missed_polls and not check.HAS_HISTORY:
                returned = execution.returned if execution else None
                self._allow_missed_polls(pending, mark, returned or mark)
            await self._catch_up(mark, pending, execution)
        elif check.HAS_HISTORY and check.KIND != "news":
            key = f"{mark.position} {check!r}"
            if key not in self._reusable:
                await self._catch_up(mark, pending, execution)
                self._reusable[key] = pending.check
                pending.subscriptions = Subscriptions()  # Its result must not unsubscribe it.
            pending.check = self._reusable[key]
        else:
            await self._begin(pending, mark.scene)

    def _allow_missed_polls(self, pending: Pending, start: _Mark, returned: _Mark) -> None:
        """Let a check that queries the nodes start now, if its result can still be right."""
        self._require_exact(False)  # A simulation is repeated instead.
        expectation, since = pending.expectation, returned.time
        limit, gap = expectation.within, self._now - since
        why = f"it queries the nodes, and they were not asked in the last {show_seconds(gap)}"
        if limit is None:
            if gap > COSTLY_POLL:
                raise PastNotKept(f"{why}; expect it earlier, or from the latest step with `of`")
            return
        seconds = self._time_needed(expectation.args) if limit == "bound" else limit
        is_disturbed = self._disturbed_at > since and gap > COSTLY_POLL
        if self._now > start.time + seconds or is_disturbed:
            raise PastNotKept(f"{why}; expect it right after its step, or without `within`")
        pending.unwatched = gap if gap > POLL else 0.0

    async def _catch_up(self, mark: _Mark, pending: Pending, execution: _Execution | None) -> None:
        """Start a check at a mark, and give it what it has missed. Nothing in here suspends."""
        expectation = pending.expectation
        if expectation.args.HAS_HISTORY and mark.position < self._timeline.earliest:
            raise PastNotKept("the earlier addresses of the nodes were not kept")
        has_met_deadline = False
        self._timeline.rewind(mark.position)
        await self._begin(pending, mark.scene)
        for entry in self._timeline.forward(mark.position, pending.subscriptions):
            if execution and execution.returned and entry is execution.returned:
                note_step_done(pending, execution.step, execution.returned.time)
            elif type(entry) is _Evaluations and expectation.at is None:
                for time in entry.times[:1] if expectation.always else entry.times:
                    if pending.result is not None:
                        break
                    has_met_deadline |= abs(time - pending.deadline) <= EPSILON
                    await self._repeat(pending, time, entry)
        if expectation.within is not None or pending.result is not None:
            # A file evaluates its checks at regular intervals, and at their deadlines.
            self._require_exact(self._irregular_at <= mark.time)
            self._require_exact(has_met_deadline or pending.judged_at < pending.deadline)

    async def _repeat(self, pending: Pending, time: float, evaluations: _Evaluations) -> None:
        self._past = time, evaluations
        if evaluations.is_disturbance:
            await self._supersede(pending)
        elif pending.expectation.args.HAS_HISTORY:
            await self._judge(pending, time)
        self._past = None

    def _require_exact(self, is_as_in_a_file: bool) -> None:
        if self._must_match_file and not is_as_in_a_file:
            raise PastNotKept("a scenario file would have evaluated it at other times")

    @property
    def _now(self) -> float:
        return self._past[0] if self._past else self._backend.now

    def _may_have_passed(self, pending: Pending) -> bool:
        if self._past and not pending.expectation.args.HAS_HISTORY:
            return False  # It would query the nodes, which know only the present.
        return super()._may_have_passed(pending)

    def _recent_faults(self) -> Sequence[Fault]:
        if self._past is None:
            return super()._recent_faults()
        time, evaluations = self._past
        grace = self._facts.faults.grace
        return [
            replace_fields(fault, end=end)
            for fault, end in evaluations.faults
            if time <= end + grace
        ]

    def _converged_since(self) -> float | None:
        return self._past[1].converged_since if self._past else super()._converged_since()
