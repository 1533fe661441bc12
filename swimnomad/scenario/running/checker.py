"""Turns the steps of a run and the changes of its facts into the inputs of its checks.

The event stream announces each change of the facts beforehand. The first announcement with a later
timestamp shows that the previous state was complete, and how long it lasted. Checks are evaluated
on that interval, with its times, so they see every state and need no polling.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.errors import OperationError
from swimnomad.scenario.expect.load import LoadCheck
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.stream import CheckInputs, EventStream
from swimnomad.scenario.facts.topic import Aspect, Change
from swimnomad.scenario.results.result import NOT_REACHED, NOT_SET_UP
from swimnomad.scenario.results.verdicts import END_OF_FAULTS
from swimnomad.scenario.running.ending import Trend, at_the_end
from swimnomad.scenario.running.judges import AlwaysJudge, AtJudge, Followers, Judge
from swimnomad.scenario.running.moments import BeforeFault, Interval, Moment, Phase, StepPhase
from swimnomad.scenario.running.rest import Rest
from swimnomad.scenario.running.within import WithinJudge
from swimnomad.scenario.steps.base.agenda import EPSILON, POLL
from swimnomad.scenario.steps.base.backend import Backend, Usage, Work
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Counts, Scene
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
lazy from swimnomad.scenario.running.tolerance import TolerantJudge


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
        self._judges: dict[Judge, int] = {}
        """The position of each check."""
        self._by_step: defaultdict[str, list[Judge]] = defaultdict(list)
        """The checks by their `of`."""
        self._undecided: list[Judge] = []
        """Includes all checks that have no result. A long script has many that do have one."""
        for expectation in scenario.expect:
            self._add_judge(self._new_judge(expectation))
        self._watching: list[Judge] = []
        self._trends: defaultdict[Judge, Trend] = defaultdict(Trend)
        self._unexpired: list[_Unexpired] = []
        self._time = 0.0
        """The start of the current interval."""
        self._aspects: set[Aspect] = set()
        """What has changed at that time."""
        self._was_converged = False
        self.last_step: tuple[float, str] | None = None
        """The start time and place of the step that started last."""

    def _new_judge(self, expectation: Expectation) -> Judge:
        kind = AlwaysJudge if expectation.always else Judge
        if expectation.at is not None:
            kind = AtJudge
        elif expectation.within is not None:
            kind = WithinJudge
        elif expectation.tolerate:
            kind = TolerantJudge
        return kind(expectation, self._scenario, self._stream, self._followers)

    def _add_judge(self, judge: Judge) -> None:
        self._judges[judge] = len(self._judges)
        self._by_step[judge.expectation.of].append(judge)
        self._undecided.append(judge)

    def _without_result(self) -> list[Judge]:
        self._undecided = [judge for judge in self._undecided if judge.result is None]
        return self._undecided

    @property
    def _is_converged(self) -> bool:
        return self._facts.lists.converged_since is not None

    def results(self) -> list[CheckResult]:
        """Return the results so far, in file order."""
        return [judge.result for judge in self._judges if judge.result]

    def undecided(self) -> list[str]:
        """Return the names of the running checks that must finish before the run ends."""
        return [judge.expectation.word for judge in self._watching if judge.is_open]

    def time_to_decide(self) -> float:
        """Return how much longer a run without `duration` must last for its untimed checks."""
        now = self._backend.now
        return max((judge.time_to_decide(now) for judge in self._without_result()), default=0.0)

    def note_trends(self) -> None:
        """Let each undecided check note whether it has become worse since the last call."""
        for judge in self._without_result():
            if (check := judge.check) and not check.IS_SAMPLED:
                self._trends[judge].add(self._backend.now, check.judge())

    @property
    def last(self) -> Judge:
        """The state of the scenario's last check."""
        return next(reversed(self._judges))

    @property
    def awaits_faults(self) -> bool:
        """Whether a check may still start when the faults of its step end."""
        return bool(self._unexpired)

    # --- time -------------------------------------------------------------------------------------

    def next_time(self) -> float:
        """Return when the loop should next call `take_turn`, so that no result is held back."""
        time = self._time + POLL if self._aspects else math.inf
        for judge in self._watching:
            time = min(time, judge.due)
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
        due = (judge for judge in self._watching if judge.due <= now + EPSILON)
        return [partial(self._sample, judge) for judge in due]

    def before_disturbance(self) -> None:
        """Decide the checks of earlier steps where possible, before a fault starts or ends."""
        self._evaluate(BeforeFault)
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
        for judge in self._watching:
            judge.take(moment)
            if not judge.is_watching:
                self._update_watching()

    def _update_watching(self, started: Iterable[Judge] = ()) -> None:
        """Drop the checks that have stopped, and add those of `started` that take moments."""
        watching = (judge for judge in {*self._watching, *started} if judge.is_watching)
        self._watching = sorted(watching, key=self._judges.__getitem__)

    async def _sample(self, judge: Judge) -> None:
        moment = Moment(self._backend.now, self._is_converged)
        judge.due = math.inf
        try:
            await judge.sample()
        except OperationError:
            judge.stop()  # Otherwise the run would wait for it forever.
            raise
        else:
            if judge.is_watching:
                judge.evaluate(moment)
        finally:
            self._update_watching()

    # --- steps ------------------------------------------------------------------------------------

    async def open(self, origin: float) -> None:
        """Start the checks that are not tied to a step. The scenario's time starts at `origin`."""
        scene = replace(self.scene(origin), usage=await self._usage_for(self._judges))
        self._stream.checker = self
        self.before_change(self._backend.now)
        for judge in self._judges:
            expectation = judge.expectation
            if not expectation.of and (expectation.within is None or not self._scenario.steps):
                judge.begin(scene)
        self._update_watching(self._judges)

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
        for judge in self._judges:
            is_waiting = judge.check is None and _follows_faults(judge.expectation)
            if is_waiting and isinstance(judge, WithinJudge):
                judge.limit_from = END_OF_FAULTS
                judge.begin(self.scene(end))
        self._update_watching(self._judges)

    def note_phase(
        self, phase: Phase, step: TimedStep, place: str, usage: dict[str, Usage] | None = None
    ) -> StepPhase:
        """Pass a phase of a step to the checks that are tied to it, and return it."""
        now, nodes = self._backend.now, step.args.DETECTED_NODES
        self.before_change(now)
        scene = replace(self.scene(now), usage=usage, detected_nodes=nodes, place=place)
        event = StepPhase(phase, step, scene, tuple(self._facts.faults.recent(now)))
        for judge in (tied := self._tied_to(step)):
            judge.follow_step(event)
        self._update_watching(tied)
        return event

    def scene(self, start: float) -> Scene:
        """Return the context for a check with this start time."""
        facts = self._facts
        before = Counts(
            flaps=facts.flaps.count,
            false_positives=facts.failures.false_positives,
            errors=facts.messages.error_count,
            violations=facts.messages.violation_count,
            of_features=facts.feature_counts(),
        )
        return Scene(facts, self._backend, self._scenario.cluster, start, before)

    def _tied_to(self, step: TimedStep) -> list[Judge]:
        """Return the undecided checks that count from a step; the default is the last step."""
        tied = list(self._by_step.get(step.id, ())) if step.id else []
        if any(step is last for last in self._scenario.steps[-1:]):
            tied += (one for one in self._by_step[""] if not _follows_faults(one.expectation))
            tied.sort(key=self._judges.__getitem__)
        return [judge for judge in tied if judge.result is None]

    def _needs_end_of(self, step: TimedStep) -> bool:
        return any(judge.check is None for judge in self._tied_to(step))

    def _end_steps(self, has_ended: Callable[[_Unexpired], bool]) -> None:
        for unexpired in list(filter(has_ended, self._unexpired)):
            self._unexpired.remove(unexpired)
            self.note_phase("ended", unexpired.step, unexpired.place)

    async def _usage_for(self, checks: Iterable[Judge]) -> dict[str, Usage] | None:
        """Read the traffic counters if one of these checks needs them to start."""
        waiting = (judge.expectation.args for judge in checks if judge.check is None)
        is_needed = any(isinstance(check, LoadCheck) for check in waiting)
        return await self._backend.usage() if is_needed else None

    # --- results ----------------------------------------------------------------------------------

    async def finish(self, rest: Rest, remedy: str, *, is_set_up: bool = True) -> None:
        """Finalize the remaining checks. See `at_the_end` for the arguments."""
        for judge in self._judges:
            result = await self._result_at_the_end(judge, rest, remedy)
            # Unless the failure is a violation in the past, it would repeat that of the step.
            is_in_doubt = not (is_set_up or result.passed or judge.result)
            if is_in_doubt and (judge.check is None or judge.check.may_need_time()):
                result = result.as_unknown(NOT_SET_UP)
            self._finalize(judge, result)

    async def preview(self, rest: Rest, remedy: str) -> list[CheckResult]:
        """Return every check's result as if the run ended now, without finalizing any."""
        return [await self._result_at_the_end(one, rest, remedy) for one in self._judges]

    async def results_if_stopped(self) -> list[CheckResult]:
        """Return every check's result for a run that stops early. Only a final one is known."""
        results = []
        for judge in self._judges:
            result = await self.result_of(judge)
            has_failed_for_good = judge.expectation.always and not result.passed
            is_known = judge.result or judge.check is None or has_failed_for_good
            results.append(result if is_known else result.as_unknown(f"so far, {result.measured}"))
        return results

    async def _result_at_the_end(self, judge: Judge, rest: Rest, remedy: str) -> CheckResult:
        result, check = await self.result_of(judge), judge.check
        has_failed_for_good = judge.expectation.always and not result.passed
        if check is None or judge.result or judge.IS_TIMED or has_failed_for_good:
            return result
        return at_the_end(result, check, rest, self._trends[judge], remedy)

    async def result_of(self, judge: Judge) -> CheckResult:
        """Return what one check has found so far."""
        if judge.result is None:
            await judge.sample()
        self._advance(self._backend.now)
        if judge.result is not None:
            return judge.result
        if judge.check is None:
            word = judge.expectation.word
            return CheckResult(word, False, "the check runs", NOT_REACHED, unknown=True)
        return judge.result_if_ended(self._backend.now)

    def _finalize(self, judge: Judge, result: CheckResult) -> None:
        if judge.result is None:
            judge.result = result
            self._stream.emit(CheckDecided(self._backend.now, result))
        judge.stop()
        self._update_watching()


def _follows_faults(expectation: Expectation) -> bool:
    return expectation.args.FOLLOWS_FAULTS and expectation.within is not None and not expectation.of
