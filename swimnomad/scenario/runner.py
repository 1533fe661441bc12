"""Runs a scenario on a backend: the steps in their order, the expectations at their times.

The runner and the checks know nothing of which backend it is. Times of events come from the reports
themselves; the runner only looks at them every `POLL` seconds, so a measured time is exact while
the decision to go on may be that much late.
"""

from __future__ import annotations

import math
import random
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import NoReturn

import msgspec

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.agenda import Action, Agenda
from swimnomad.scenario.backend import Backend
from swimnomad.scenario.facts import Facts
from swimnomad.scenario.model import CheckKind, Condition, Expectation, Scenario, TimedStep
from swimnomad.scenario.result import CheckResult, Result, detection_of
from swimnomad.scenario.scene import Judgement, Scene
from swimnomad.scenario.stalls import StallSource
from swimnomad.scenario.step_context import StepContext
from swimnomad.scenario.steps.links import HealStep
from swimnomad.scenario.steps.nodes import ChurnStep
from swimnomad.scenario.steps.requests import RepeatStep
from swimnomad.scenario.traffic import TrafficMeter
from swimnomad.scenario.units import show_seconds
from swimnomad.scenario.watching import NOBODY
from swimnomad.texts import printable

POLL = 0.1
COSTLY_POLL = 1.0
STARTING = ("start", "restart")
"""Steps that take real processes a while and simulated ones none."""
EPSILON = 1e-9
"""Seconds by which a deadline may be missed: the clock is a float."""


class StepFailed(Exception):
    """A step could not be done; the run goes no further."""


class Pending:
    """An expectation that is not decided yet."""

    def __init__(self, expectation: Expectation, origin: float) -> None:
        self.expectation = expectation
        self._origin = origin
        self.check: CheckKind | None = None
        """At work from its step on, or from the beginning."""
        self.start = 0.0
        self.acted = 0.0
        """When what it is about had happened: the start, or later if processes had to start."""
        self.deadline = math.inf
        self.judged_at = -math.inf
        self.has_looked = False
        """Whether the check ever had anything to look at."""
        self.result: CheckResult | None = None

    @property
    def is_open(self) -> bool:
        """Whether the run must go on for its sake; those of the end wait for the others."""
        timed = self.expectation.within is not None or self.expectation.at is not None
        return timed and self.result is None

    @property
    def due(self) -> float:
        """When it is decided at the latest; infinity if only the end of the run decides it."""
        at = self.expectation.at
        return self.deadline if at is None else self._origin + at

    async def judge(self) -> Judgement:
        """What the check says now."""
        assert self.check is not None
        judgement = await self.check.judge()
        self.has_looked = self.has_looked or judgement.looked
        return judgement

    def decide(
        self, passed: bool, when: str, after: float | None = None, *, hint: str = ""
    ) -> None:
        """Note the outcome; a check that never had anything to look at has failed.

        Args:
            passed: Whether it holds.
            when: When it had to, in words.
            after: Seconds until it did, if that was what it was given time for.
            hint: What to change if it does not hold.
        """
        check = self.check
        assert check is not None
        measured = check.measured() if self.has_looked else "there was nothing to look at"
        if hint and self.has_looked and not passed:
            measured = f"{measured}; {hint}"
        passed = passed and self.has_looked
        expected = f"{check.expected()}, {when}"
        after = None if after is None else round(after, 6)
        word = self.expectation.word
        self.result = CheckResult(word, passed, printable(expected), printable(measured), after)


class Runner:
    """One run of one scenario, which says on the way what it is at.

    With `is_endless` it is for a cluster that somebody plays with: what fails of the scenario is
    noted, and time goes on.
    """

    def __init__(
        self,
        scenario: Scenario,
        backend: Backend,
        facts: Facts,
        seed: int,
        *,
        is_endless: bool = False,
    ) -> None:
        self._scenario = scenario
        self._backend = backend
        self._facts = facts
        self._seed = seed
        self._is_endless = is_endless
        self._tell = facts.on_progress
        self._observer = facts.observer
        rng = random.Random(f"{seed}/scenario")
        self._agenda = Agenda()
        self._context = StepContext(scenario.cluster, backend, facts, self._agenda, rng)
        self._origin = scenario.settle
        """When the story begins: times in the file count from then on."""
        self._traffic = TrafficMeter(backend, facts)
        self._pending = [Pending(one, self._origin) for one in scenario.expect]
        self._late: list[tuple[str, Action]] = []
        """Ids of steps whose fault must end before a check begins, and what begins it."""
        self._failures: list[CheckResult] = []
        self._in_force: Collection[str] = ()
        """Steps whose faults last, as who watches the run knows."""
        self._calm_since = self._origin
        """When the last thing was done to the cluster."""

    async def run(self) -> Result:
        """Carry out the scenario; `wall_seconds` of the result is left at 0.

        Raises:
            OperationError: If the cluster could not be started.
        """
        scenario, backend = self._scenario, self._backend
        try:
            await self.open()
            try:
                for number, step in enumerate(scenario.steps, 1):
                    await self.do(step, f"step {number}", str(number))
                await self.wait_until(self._origin + scenario.duration)
                while self._agenda.next_time < math.inf:
                    await self.wait_until(self._agenda.next_time)
                    await self._do_agenda()  # for what was due already: then no time passes
                if not scenario.expect and not scenario.duration:
                    # No check keeps the run going, so give the last step time to take effect.
                    bound = scenario.cluster.bound(len(self._facts.lives)).total
                    await self.wait_until(self._calm_since + bound)
            except StepFailed:
                pass  # noted among the failures; what was expected is still judged
            await self._finish()
            return await self._result()
        finally:
            await backend.close()

    async def open(self) -> None:
        """Start the cluster, and look at what is expected from the beginning.

        Raises:
            OperationError: If the cluster could not be started.
        """
        scenario, backend = self._scenario, self._backend
        names = scenario.cluster.node_regions
        self._tell(f"starting {len(names)} nodes")
        labels = {name: scenario.cluster.label_of(name) for name in names}
        self._facts.labels.update({name: label for name, label in labels.items() if label})
        self._facts.regions.update(names)
        self._facts.set_lives(0.0, dict.fromkeys(names, "running"))
        await backend.open(scenario.cluster, scenario.network)
        await self._context.lasting.install_network(scenario.network)
        for number in range(len(scenario.network.stalls)):
            StallSource(scenario.network, number, self._context.lasting, self._seed).plan()
        if scenario.settle:
            await self.wait_until(self._origin)
            await self._traffic.begin()
        for pending in self._pending:
            expectation = pending.expectation
            if not expectation.of and (expectation.within is None or not scenario.steps):
                await self._begin(pending, self._scene(self._origin))

    async def do(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        """Wait until the step is due, and do it; returns the nodes that it acted upon.

        Raises:
            StepFailed: If it could not be done; that was noted.
        """
        await self.wait_for(step, label)
        if not step.background:
            return await self.carry_out(step, label, place)
        self._backend.start_soon(partial(self._carry_out_beside, step, label, place))
        return ()

    async def _carry_out_beside(self, step: TimedStep, label: str, place: str) -> None:
        """Do a step that the next one does not wait for."""
        with suppress(StepFailed):  # noted among the failures
            await self.carry_out(step, label, place)

    async def carry_out(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        """Do a step that is due, and begin what is expected of it; see `do`."""
        title = f"{label} ({step.word})"
        self._tell(title)
        self._observer.step_begins(self._backend.now, step.word)
        # Before it is done: a leave takes seconds, and what is seen meanwhile must count.
        begun = [pending for pending in self._pending if self._belongs(pending, step)]
        late = [pending for pending in begun if _waits_for_end(pending.expectation, step)]
        begun = [pending for pending in begun if pending not in late]
        for pending in begun:
            await self._begin(pending, self._scene(self._backend.now, step.word, place))
        start = self._backend.now
        hit: tuple[str, ...] = ()
        try:
            if isinstance(step.args, RepeatStep):
                hit = await self._repeat(step, step.args, label, place)
            else:
                hit = await self._perform(step, place)
            self._calm_since = self._backend.now
            for pending in late:
                self._begin_later(pending, step, place)
            if isinstance(step.args, HealStep):
                await self._begin_healed(step.args.step)
            if step.word in STARTING:
                for pending in begun:
                    pending.acted = self._backend.now
        except (OperationError, UsageError) as error:
            for pending in begun:
                pending.check = None
            self._fail_step(title, "is done", str(error))
        finally:
            self._tell_step(step, place, start, hit)
        return hit

    async def act(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Do a step at once that is no part of the scenario, and tell of it.

        Returns the nodes that it acted upon.

        Raises:
            UsageError: If it makes no sense at present.
            OperationError: If it failed.
        """
        start = self._backend.now
        self._observer.step_begins(start, step.word)
        hit = await self._perform(step, place)
        self._calm_since = self._backend.now
        self._tell_step(step, place, start, hit)
        return hit

    def partitions(self) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
        """Return the two sides of each active partition."""
        return self._context.lasting.partitions()

    async def _perform(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Do one step; returns the nodes that it acted upon.

        `place` is where the step stands in its file, as `2` or `2.1`: it names the faults of a step
        without an id.
        """
        context, args = self._context, step.args
        if not isinstance(args, ChurnStep):  # which asks anew in each of its turns
            args = await context.settled(args)
        context.acting = step.id
        context.lasting.step = step.id or f"step-{place}"
        context.lasting.title = f"{place} ({step.word})"
        hit = await args.do(context, place)
        context.note_hit(hit)
        context.acting = ""
        return hit

    def _tell_step(self, step: TimedStep, place: str, start: float, hit: tuple[str, ...]) -> None:
        """Tell who watches the run what was done, and what it has ended."""
        if self._observer is NOBODY:
            return
        length = step.args.length
        end = start + length if length else None
        name = step.id or f"step-{place}"
        self._observer.step(start, name, step.word, step.text(hit), hit, end)
        self._tell_faults()

    def _tell_faults(self) -> None:
        """Tell the observer which faults are over, and which nodes are cut off now."""
        lasting, now = self._context.lasting, self._backend.now
        in_force = lasting.steps_in_force()
        for step in self._in_force:
            if step not in in_force:
                self._observer.over(now, step)
        self._in_force = in_force
        self._observer.cut(now, lasting.isolated())

    def _belongs(self, pending: Pending, step: TimedStep) -> bool:
        """Whether an expectation counts from this step; without a name it is the last one."""
        of = pending.expectation.of
        if pending.check is not None or pending.result is not None:
            return False
        return step.id == of if of else step is self._scenario.steps[-1]

    async def _repeat(
        self, repeat: TimedStep, args: RepeatStep, label: str, place: str
    ) -> tuple[str, ...]:
        hit: dict[str, None] = {}
        for turn in range(1, args.times + 1):
            start = self._backend.now
            for number, step in enumerate(args.steps, 1):
                label_here = f"{label}, round {turn}, step {number}"
                hit.update(dict.fromkeys(await self.do(step, label_here, f"{place}.{number}")))
                if repeat.id:
                    self._facts.set_hits(self._backend.now, repeat.id, tuple(hit))
            await self.wait_until(start + args.every)
        return tuple(hit)

    async def wait_for(self, step: TimedStep, label: str) -> None:
        """Wait until a step is due; see `do`."""
        label = f"{label} ({step.word})"
        if waiting := step.waiting(label):
            self._tell(waiting)
        match step.after:
            case None:
                if step.at is not None:
                    await self.wait_until(self._origin + step.at)
            case Condition(word=word, args=args):
                limit = self._backend.now + step.timeout
                try:
                    args = await self._context.settled(args)
                except UsageError as error:
                    self._fail_step(label, f"after {word}", str(error))
                scene = self._scene(args.waits_from(self._facts, self._backend.now))
                with self._facts.briefly(partial(args.begun, scene)) as check:
                    while not (await check.judge()).holds:
                        if self._backend.now >= limit - EPSILON:
                            wanted = f"after {word}, within {show_seconds(step.timeout)}"
                            self._fail_step(label, wanted, check.measured())
                        pause = COSTLY_POLL if check.IS_COSTLY else POLL
                        await self.wait_until(min(limit, self._backend.now + pause))
            case seconds:
                await self.wait_until(self._backend.now + seconds)

    async def wait_until(self, time: float) -> None:
        """Let time pass, judging what is pending all the while."""
        backend = self._backend
        while backend.now < time - EPSILON:
            due = [p.due for p in self._pending if p.is_open and p.due > backend.now]
            due.append(max(self._agenda.next_time, backend.now))
            await backend.wait_until(min(time, backend.now + POLL, *due))
            await self._do_agenda()
            await self._judge_pending()

    async def _do_agenda(self) -> None:
        while entry := self._agenda.take(self._backend.now + EPSILON):
            try:
                await entry.action()
            except (OperationError, UsageError) as error:
                self._note_failure(f"step {entry.step}", "goes on", str(error))
                if not self._is_endless:
                    raise StepFailed from None
            if entry.disturbs:
                self._calm_since = self._backend.now
                if self._observer is not NOBODY:
                    self._tell_faults()

    async def _judge_pending(self) -> None:
        now = self._backend.now
        for pending in self._pending:
            if pending.result is not None or pending.check is None:
                continue
            expectation = pending.expectation
            if expectation.at is not None:
                if now >= pending.due - EPSILON:
                    judgement = await pending.judge()
                    self._decide(pending, judgement.holds, f"at {show_seconds(expectation.at)}")
                continue
            rest = min(pending.judged_at + COSTLY_POLL, pending.deadline)
            if pending.check.IS_COSTLY and now < rest - EPSILON:
                continue
            pending.judged_at = now
            if expectation.within is not None:
                await self._judge_within(pending, now)
            elif expectation.always:
                judgement = await pending.judge()
                if not judgement.holds or judgement.broken is not None:
                    self._decide(pending, False, "always")

    async def _judge_within(self, pending: Pending, now: float) -> None:
        judgement = await pending.judge()
        since = now if judgement.since is None else judgement.since
        when = f"within {show_seconds(pending.deadline - pending.start)}"
        if judgement.holds and judgement.looked and since <= pending.deadline + EPSILON:
            self._decide(pending, True, when, max(since - pending.acted, 0.0))
        elif now >= pending.deadline - EPSILON:
            self._decide(pending, False, when)

    def _decide(
        self, pending: Pending, passed: bool, when: str, after: float | None = None, hint: str = ""
    ) -> None:
        """Note the outcome, as `Pending.decide` does, and tell who watches the run."""
        pending.decide(passed, when, after, hint=hint)
        assert pending.result is not None
        self._observer.check(self._backend.now, pending.result)

    async def _begin(self, pending: Pending, scene: Scene) -> None:
        """Set the check to work; its time counts from the start of the scene."""
        expectation, start = pending.expectation, scene.start
        if expectation.word == "load":
            usage = await self._backend.usage()
            scene = msgspec.structs.replace(scene, usage=usage)
        pending.check = expectation.args.begun(scene)
        pending.start = pending.acted = start
        if expectation.within == "bound":
            pending.deadline = start + self._time_needed(expectation.args)
        elif expectation.within is not None:
            pending.deadline = start + expectation.within

    def _begin_later(self, pending: Pending, step: TimedStep, place: str) -> None:
        """Set the check to work when the fault of its step has ended."""

        async def begin() -> None:
            if pending.check is None:  # in a repeat, the first round to end counts
                await self._begin(pending, self._scene(self._backend.now, step.word, place))

        end = self._backend.now + step.args.length
        self._agenda.add(end, f"{place} ({step.word})", begin)
        self._late.append((step.id, begin))

    async def _begin_healed(self, steps: Sequence[str]) -> None:
        """Begin the checks that wait for faults that a heal has ended: of some steps, or all."""
        for step, begin in self._late:
            if not steps or step in steps:
                await begin()

    def _time_needed(self, check: CheckKind) -> float:
        """Seconds that were computed for a check."""
        return check.time_needed(self._scenario.cluster, len(self._facts.lives))

    async def _finish(self) -> None:
        """Go on until everything with a time is decided, then judge the rest."""
        self._agenda.clear()
        undecided = [one.expectation.word for one in self._pending if one.is_open and one.check]
        if undecided:
            self._tell(f"waiting until these are decided: {', '.join(dict.fromkeys(undecided))}")
        while any(pending.is_open and pending.check for pending in self._pending):
            await self.wait_until(self._backend.now + POLL)
        for pending in self._pending:
            if pending.result is not None:
                continue
            if pending.check is None:
                word, found = pending.expectation.word, "the run ended before it could begin"
                pending.result = CheckResult(word, False, "is checked", found)
                self._observer.check(self._backend.now, pending.result)
                continue
            judgement = await pending.judge()
            if pending.expectation.always:
                self._decide(pending, judgement.holds and judgement.broken is None, "always")
            else:
                hint = self._why_too_soon(pending.expectation)
                self._decide(pending, judgement.holds, "at the end", hint=hint)

    def _why_too_soon(self, expectation: Expectation) -> str:
        """Why a check that does not hold at the end had no time to, and how to give it some."""
        word, steps, now = expectation.word, self._scenario.steps, self._backend.now
        needed, passed = self._time_needed(expectation.args), now - self._calm_since
        kind = expectation.args.KIND
        if kind not in ("state", "news", "story") or passed >= needed:
            return ""
        since = "its last step" if steps else "the cluster was started"
        duration = f"`duration: {math.ceil(now - self._origin + needed)}s` at the top"
        ways = duration
        # From the last step on: what was sent or seen before that would not count.
        if kind == "state" and (not steps or expectation.of in ("", steps[-1].id)):
            within = "bound" if expectation.args.HAS_BOUND else f"{math.ceil(needed)}s"
            ways = f"`within: {within}` beside {word}, or {duration}"
        return f"the run ended {show_seconds(passed)} after {since}, too soon; add {ways}"

    def _fail_step(self, label: str, expected: str, measured: str) -> NoReturn:
        self._note_failure(label, expected, measured)
        raise StepFailed

    def _note_failure(self, label: str, expected: str, measured: str) -> None:
        failure = CheckResult(label, False, expected, measured)
        self._failures.append(failure)
        self._observer.check(self._backend.now, failure)

    def _scene(self, start: float, word: str = "", place: str = "") -> Scene:
        cluster = self._scenario.cluster
        return Scene(self._facts, self._backend, cluster, start, word=word, place=place)

    async def _result(self) -> Result:
        checks = [*self._failures, *(p.result for p in self._pending if p.result)]
        total = await self._backend.total_usage()
        facts = self._facts
        calls = facts.close_calls
        return Result(
            scenario=self._scenario.name,
            backend=self._backend.name,
            seed=self._seed,
            passed=all(check.passed for check in checks),
            checks=tuple(checks),
            wall_seconds=0.0,
            cluster_seconds=round(self._backend.now - self._origin, 6),
            nodes=len(facts.lives),
            journal_sha256=self._backend.journal_sha256(),
            detection=detection_of(facts.detections),
            false_positives=len(facts.false_positives),
            messages=total.messages if total is not None else None,
            bytes=total.bytes if total is not None else None,
            load=await self._traffic.end(),
            busy_seconds=self._backend.busy_seconds(),
            close_calls=calls.count if calls.is_followed else None,
            closest_call=calls.closest,
            convergence_s=self._convergence(),
            excused_reports=facts.excused_reports,
            reserve_s=calls.reserve if self._backend.name == "sim" else None,
        )

    def _convergence(self) -> float | None:
        """Seconds from the last thing done to the cluster until all views were true for good."""
        since = self._facts.converged.holds_since
        return None if since is None else round(max(since - self._calm_since, 0.0), 6)


def _waits_for_end(expectation: Expectation, step: TimedStep) -> bool:
    """Whether a check counts from the end of its step's fault.

    When that begins nobody has noticed anything: all is well at once, which would say nothing.
    """
    is_timed = step.args.ENDED_BY == "heal" and step.args.length > 0
    return is_timed and expectation.within is not None and expectation.args.RECOVERS
