"""Executes the steps of a scenario in order, on any backend.

Files, scripts, the lab and served clusters submit steps to a `Run`. Its `RunLoop` owns the time,
its `Checker` evaluates the checks, its `StepLog` records the outcomes, and its `Aftermath` waits
after the last step.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Generic, TypeVar

import msgspec

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.expect.programs import with_test_check
from swimnomad.scenario.facts.events import CheckDecided, CheckResult, StepStarted
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.fault_log import NETWORK_LOSS, Fault
from swimnomad.scenario.facts.outage_causes import OutageCause
from swimnomad.scenario.results.app_failures import (
    APP_PASSED,
    app_checks,
    crashed_task_checks,
)
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.figures import figures_of
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.skipping import planned_seconds, skipped_sentences
from swimnomad.scenario.results.summary import summarize, with_notes
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.aftermath import Aftermath
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.lateness import Lateness
from swimnomad.scenario.running.loop_driver import RecurringFaults, run_batches, run_rounds
from swimnomad.scenario.running.outage_watch import OutageWatch
from swimnomad.scenario.running.readiness import wait_until_ready
from swimnomad.scenario.running.run_loop import RunLoop
from swimnomad.scenario.running.stalls import StallSource
from swimnomad.scenario.running.step_log import StepFailed, StepLog
from swimnomad.scenario.running.traffic import TrafficMeter
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.active_faults import StepIdentity
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.backend import Backend, IdleSkipping
from swimnomad.scenario.steps.base.kinds import (
    Condition,
    Expectation,
    Scenario,
    StepKind,
    TimedStep,
)
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.links import HealStep
from swimnomad.scenario.steps.loops import RepeatStep, RollingStep
from swimnomad.scenario.steps.rollout import RolloutStep

ELECTION_TIME, ELECTION_POLL = 5.0, 0.5
"""Seconds for which a step on real agents waits for a leader, and between two requests."""
B_co = TypeVar("B_co", bound=Backend, covariant=True)


class Run(Generic[B_co]):
    """One run of one scenario, as `run.build_run` makes it.

    `run` does all of it, as for a file. Other callers use `open`, `play`, `submit` and `close`.
    """

    def __init__(
        self,
        scenario: Scenario,
        backend: B_co,
        facts: Facts,
        seed: int,
        checker: type[Checker] = Checker,
    ) -> None:
        self.scenario = scenario = with_test_check(scenario)
        self.backend = backend
        self.facts = facts
        self._seed = seed
        self._is_simulated = capabilities(backend.name).is_simulated
        self.stops_without_quorum = False
        """Whether the run ends, with its checks undecided, once it has lost its quorum."""
        self._progress = facts.on_progress
        self._observer = facts.observer
        rng = random.Random(f"{seed}/scenario")
        self._agenda = Agenda()
        self._context = StepContext(scenario.cluster, backend, facts, self._agenda, rng)
        self._outages = OutageWatch(self._context)
        self.origin = scenario.settle
        """The origin for the times in the scenario file."""
        self._traffic = TrafficMeter(backend, facts)
        self._checker = checker(scenario, backend, facts, self._node_count, self._converged_since)
        self._log = StepLog(self._context)
        self._lateness = Lateness(self._observer)
        self.loop = RunLoop(
            backend, self._agenda, self._checker, self._outages, self._log, self.origin
        )
        if scenario.cluster.runs_commands or scenario.cluster.programs:
            from swimnomad.scenario.running.supervisor import plan_restart

            facts.on_exit = partial(plan_restart, self._context, self.loop.restarts)
        self._recurring = RecurringFaults(self._context, self._log, self._execute)
        self._aftermath = Aftermath(
            scenario, self._context, self.loop, self._node_count, self._converged_since
        )
        self.failed_steps = self._log.failures
        self.actions: list[Action] = []
        """The steps that have been submitted, in order."""
        self.on_action: Callable[[Action], None] = lambda _: None
        """Called when an action starts, and when it ends."""
        self.opened_at = 0.0
        if loss := scenario.network.highest_loss:
            facts.faults.add(Fault(NETWORK_LOSS._replace(severity=loss), -math.inf, None))

    async def run(self) -> Result:
        """Run the scenario and return its result, with `wall_seconds` left at 0.

        Raises:
            OperationError: If the cluster could not be started.
        """
        scenario, backend = self.scenario, self.backend
        is_strict = not scenario.exact_timing  # A script may have caught a failure.
        self.loop.must_stop = lambda: (
            self._must_stop() or (is_strict and self.loop.has_failed_action)
        )
        try:
            await self.open()
            try:
                await self.play(stops_at_failure=is_strict)
                if scenario.attached:  # There a lasting status is printed, so it must be current.
                    self._progress("waiting for the scenario's duration and timed steps to end")
                await self.wait_until(self.origin + scenario.duration)
                await self.wait_for_timed_faults()
                if scenario.waits_for_effects:
                    if scenario.attached:
                        self._progress("waiting for peers to react to the last step")
                    await self._aftermath.wait_for_effects()
                if not self.failed_steps:
                    await self.wait_for_recovery()
                await self._aftermath.wait_for_checks()
                if scenario.waits_for_convergence:
                    await self._aftermath.wait_for_summary()
                self._lateness.finish(backend.now, self.origin + scenario.duration)
            except StepFailed:  # Already recorded as a failure. The checks are still decided.
                self.loop.must_stop = self._must_stop
                with suppress(StepFailed):
                    await self._aftermath.wait_for_checks()
            with suppress(StepFailed):
                await self.wait_for_crashed_tasks()
            if app_checks(self.scenario, self.facts, self._seed) == [APP_PASSED]:
                self._observer(CheckDecided(backend.now, APP_PASSED))
            if not self._must_stop():
                is_set_up = bool(self._log.executed or not is_strict or not self.failed_steps)
                await self._checker.finish(self.loop.calm_since, is_set_up=is_set_up)
            return await self._with_summary(await self._result(), is_over=True)
        finally:
            await self.close()

    async def close(self) -> None:
        """Stop the nodes, or undo the faults of an attached cluster."""
        self._outages.stop()
        await self.backend.close()

    async def open(self) -> None:
        """Start the cluster, and the checks that are not tied to a step.

        Raises:
            OperationError: If the cluster could not be started.
        """
        scenario, backend = self.scenario, self.backend
        names = scenario.cluster.node_regions
        self._progress(f"starting {len(names)} nodes")
        labels = {name: scenario.cluster.label_of(name) for name in names}
        self.facts.labels.update({name: label for name, label in labels.items() if label})
        self.facts.tests = tests = scenario.cluster.test_nodes
        # With a label of its own, a test program is not expected in any member list.
        self.facts.labels.update({name: f"test {name}" for name in tests})
        self.facts.regions.update(names)
        self.facts.has_outside = scenario.has_outside
        self.facts.places = scenario.cluster.all_places
        self.facts.clients.lives = dict.fromkeys(scenario.cluster.client_places, "running")
        self.facts.set_lives(0.0, dict.fromkeys(names, "running"))
        await backend.open(scenario.cluster, scenario.network)
        if scenario.cluster.start == "ready":
            await self._become_ready()
        self.facts.clients.begin()
        self._outages.start()
        await self._context.lasting.install_network(scenario.network)
        for number in range(len(scenario.network.stalls)):
            StallSource(scenario.network, number, self._context.lasting, self._seed).plan()
        if scenario.skip_idle and isinstance(backend, IdleSkipping):
            # A script does not know its length, and its saved file must repeat its run.
            # The checks do not count either: they must not change the run.
            unchecked = msgspec.structs.replace(scenario, expect=())
            planned = 0.0 if scenario.exact_timing else planned_seconds(unchecked)
            self.loop.idle = backend.skip_idle(planned)
        await self.loop.start()
        if scenario.settle:
            with suppress(StepFailed):  # The next wait raises it again.
                await self.wait_until(self.origin)
            await self._traffic.begin()
        await self._checker.open(self.origin)
        self.opened_at = backend.now
        self.loop.wake()

    async def _become_ready(self) -> None:
        await wait_until_ready(self._context, self.scenario.network)
        scenario, now = self.scenario, self.backend.now
        if now and not scenario.exact_timing:  # A script's times are those of its events.
            self.origin = self.loop.calm_since = now + scenario.settle
            note = f"The cluster was ready at {show_seconds(now)}; `at` counts from then."
            self.scenario = msgspec.structs.replace(scenario, notes=(*scenario.notes, note))

    # --- steps ------------------------------------------------------------------------------------

    async def play(self, *, stops_at_failure: bool = False) -> None:
        """Submit the scenario's steps in order, each when it is due.

        Raises:
            StepFailed: With `stops_at_failure`, if a foreground step has failed.
        """
        for number, step in enumerate(self.scenario.steps, 1):
            action = Action(self.backend.now, step, str(number), is_planned=True)
            reached = self.backend.now - self.origin
            try:
                await self.wait_for(step, f"step {number}")
            except StepFailed as failure:
                if stops_at_failure:
                    raise
                action.at = action.ended = self.backend.now
                action.problem = str(failure)
                self._add_action(action)
                continue
            action.at = self.backend.now
            started = action.at - self.origin
            self._lateness.note_start(step, action.place, reached=reached, started=started)
            await self.submit(action)
            if action.problem and stops_at_failure and not step.background:
                raise StepFailed(action.problem)

    async def submit(self, action: Action) -> None:
        """Start an action now, and wait for its outcome unless it is a background step."""

        async def carry_out() -> None:
            label = f"step {action.place}"
            try:
                action.nodes = await self._carry_out(action.step, label, action.place, may_reject)
            except (StepFailed, UsageError) as error:
                action.problem, action.is_rejected = str(error), isinstance(error, UsageError)
            action.ended = self.backend.now
            self.on_action(action)

        may_reject = not (action.is_planned or action.step.background)
        self._add_action(action)
        await (self.backend.start_task(carry_out) if action.step.background else carry_out())

    async def repeat(self, action: Action) -> None:
        """Submit an action of an earlier run with the same seed, at the same time."""
        await self.wait_for(action.step, f"step {action.place}")  # A condition may pick nodes.
        await self.wait_until(action.at)
        await self.submit(action.again())

    def _add_action(self, action: Action) -> None:
        self.actions.append(action)
        self.on_action(action)

    async def do(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        """Wait until a step inside a loop is due, execute it, and return the nodes it acted on.

        Raises:
            StepFailed: If the step failed.
        """
        await self.wait_for(step, label)
        return await self._carry_out(step, label, place)

    async def _carry_out(
        self, step: TimedStep, label: str, place: str, may_reject: bool = False
    ) -> tuple[str, ...]:
        """Execute a step. With `may_reject`, raise `UsageError` if it fails without any effect."""
        title, start = f"{label} ({step.word})", self.backend.now
        self._progress(title)
        self._observer(StepStarted(start, step.word, step.planned_text()))
        processes = dict(self.facts.processes) if may_reject else None
        hit: tuple[str, ...] = ()
        is_reported = True
        try:
            await self._checker.before_step(step, place)
            self.loop.wake()
            hit = await self._dispatch(step, label, place)
            if not isinstance(step.args, RolloutStep):  # That has only been waiting for a while.
                self.loop.calm_since = self.backend.now
            self._checker.after_step(step, place, self.end_of(step, start))
        except StepFailed:  # One of its inner steps.
            self._checker.note_phase("returned", step, place)
            raise
        except (OperationError, UsageError) as error:
            self._checker.note_phase("failed", step, place)
            has_acted = self._is_simulated and self.backend.now > start
            if (
                isinstance(error, UsageError)
                and self.facts.processes == processes
                and not has_acted
            ):
                is_reported = False
                raise
            self._log.fail(title, "the step succeeds", str(error))
        except GeneratorExit:  # The run ended during this background step.
            is_reported = not self.scenario.exact_timing  # A script lists only finished steps.
            raise
        finally:
            self.loop.wake()
            if is_reported:
                self._log.report_step(step, place, start, hit)
        return hit

    async def _dispatch(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        args = step.args
        if isinstance(args, RepeatStep):
            return await run_rounds(self, step, args, label, place)
        if not isinstance(args, RollingStep | RolloutStep):
            return await self._inject(step, place)
        hit = await self._select(args)
        if isinstance(args, RollingStep):
            await run_batches(self, step, args, hit, label, place)
        else:
            from swimnomad.scenario.running.rollout_driver import RolloutDriver

            await RolloutDriver(self, self._context, args, label, place).roll_out(hit)
        return hit

    async def _inject(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Execute a step that is not a loop, and schedule its recurrences; return its nodes."""
        start = self.backend.now
        hit = await self._execute(step, place)
        if isinstance(step.args, HealStep):
            self._recurring.stop(step.args)
        elif step.args.period:
            self._recurring.add(step, place, start, self._injections(step, start))
        return hit

    def _injections(self, step: TimedStep, start: float) -> int:
        return step.args.injections(self.origin + self.scenario.duration - start)

    async def _execute(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Execute a step once and log it for the summary; return its nodes."""
        start, faults = self.backend.now, self.facts.faults.all
        known = len(faults)
        hit = await self._perform(step, place)
        self._log.note_execution(step.args, start, hit, faults[known:])
        self._lateness.note_execution(step, place, self._log.executed[-1])
        return hit

    async def _perform(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Execute one step and return the nodes it acted on.

        `place` is the step's position in its file, such as `2` or `2.1`. It identifies the faults
        of a step that has no ID.
        """
        args, title = step.args, f"{place} ({step.word})"
        identity = StepIdentity(step.id or f"step-{place}", title, args.fault_kind)
        context = self._context.for_step(identity, step.id)
        if not args.RESOLVES_TARGETS:
            await self._wait_for_election(args)
            args = await context.settled(args)
        hit = await args.do(context, place)
        context.note_hit(hit)
        return hit

    async def _wait_for_election(self, args: StepKind) -> None:
        """Let real agents finish an election, which any stall of their machine can cause."""
        if self._is_simulated:
            return
        limit = self.backend.now + ELECTION_TIME
        while self.backend.now < limit and await self._context.lacks_leader(args):
            await self.backend.wait_until(self.backend.now + ELECTION_POLL)

    async def _select(self, args: RollingStep | RolloutStep) -> tuple[str, ...]:
        """Return the nodes of a rolling step or a rollout, in processing order."""
        return self._context.choose((await self._context.settled(args)).target)

    def end_of(self, step: TimedStep, start: float) -> float:
        """Return the expiry time of the last fault of a step that started at `start`."""
        repeats = (self._injections(step, start) - 1) * step.args.period
        return self.backend.now + repeats + step.args.span

    # --- waiting ----------------------------------------------------------------------------------

    async def wait_for(self, step: TimedStep, label: str) -> None:
        """Wait until a step is due; see `do`."""
        label = f"{label} ({step.word})"
        if waiting := step.waiting(label):
            self._progress(waiting)
        match step.after:
            case None:
                await self.wait_until(
                    self.backend.now if step.at is None else self.origin + step.at
                )
            case Condition():
                if failure := await self.wait_for_condition(step.after, step.timeout):
                    self._log.fail(label, failure.expected, failure.measured)
            case seconds:
                await self.wait_until(self.backend.now + seconds)

    async def wait_for_condition(self, condition: Condition, timeout: float) -> CheckResult | None:
        """Wait until a condition is met. Return the failure, without recording it, if it is not."""
        word, limit = condition.word, self.backend.now + timeout
        try:
            args = await self._context.settled(condition.args)
        except UsageError as error:
            return CheckResult(word, False, f"after {word}", str(error))
        scene = self._checker.scene(args.waits_from(self.facts, self.backend.now))
        with self.facts.briefly(partial(args.begun, scene)) as check:
            if await self.loop.poll(lambda: check.judge().holds, limit, check.WAIT_INTERVAL):
                return None
            wanted = f"after {word}, within {show_seconds(timeout)}"
            return CheckResult(word, False, wanted, check.measured())

    async def wait_until(self, time: float) -> None:
        """Wait until a time, and until the faults that expire by then have ended."""
        await self.loop.wait_until(time)

    async def wait_for_timed_faults(self) -> None:
        """After the last step, wait until the faults with `for` have ended."""
        loop, checker = self.loop, self._checker
        if not self.scenario.exact_timing:
            await loop.wait_until(math.inf, lambda: not (loop.has_actions or checker.awaits_faults))
        checker.after_faults(loop.calm_since)
        loop.wake()

    async def wait_for_recovery(self) -> None:
        """In a drill, wait until the cluster has recovered from the latest fault."""

    async def wait_for_crashed_tasks(self) -> None:
        """Continue until each task that has raised an exception is awaited, or fails the run."""
        await self._aftermath.wait_for_crashed_tasks()

    def add_check(self, expectation: Expectation) -> None:
        """Start a check in a script's run, at its step or at the start; see `LateChecker.add`."""
        from swimnomad.scenario.running.late_checker import LateChecker

        assert isinstance(self._checker, LateChecker)
        self._checker.add(expectation)
        self.loop.wake()
        expect = (*self.scenario.expect, expectation)
        self.scenario = msgspec.structs.replace(self.scenario, expect=expect)

    async def wait_for_last_check(self, earliest: float) -> CheckResult:
        """Advance to `earliest`, or further for `within`, and return the last check's result."""
        last = self._checker.last

        def is_settled() -> bool:
            if last.check is not None:
                return not (last.is_open and last.is_watching)
            may_start = any(action.ended == math.inf for action in self.actions)
            return not (last.is_open and (may_start or self._checker.awaits_faults))

        await self.loop.wait_until(math.inf, is_settled)
        await self.wait_until(earliest)
        return await self._checker.result_of(last, self.loop.calm_since)

    # --- state ------------------------------------------------------------------------------------

    def partitions(self) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
        """Return the two sides of each active partition."""
        return self._context.lasting.partitions()

    def _must_stop(self) -> bool:
        if self.stops_without_quorum and self.facts.lost_quorum:
            return True
        return bool(self.facts.app_errors) and not self.scenario.exact_timing

    def _node_count(self) -> int:
        return len(self.facts.lives) - len(self.facts.successors)

    def _converged_since(self) -> float | None:
        return self.facts.converged.holds_since

    # --- results ----------------------------------------------------------------------------------

    def summary(self) -> Result:
        """Return the summarized result so far, without waiting for the backend."""
        return self._summarize(self._figures(), {}, is_over=False)

    async def preview(self) -> Result:
        """Return the result as if the run ended now. The run can continue afterwards."""
        checks = (
            *app_checks(self.scenario, self.facts, self._seed),
            *crashed_task_checks(self.facts, self._seed),
            *self.failed_steps,
            *self._lateness.failures,
            *await self._checker.preview(self.loop.calm_since),
        )
        passed = all(check.passed for check in checks)
        result = msgspec.structs.replace(await self._result(), checks=checks, passed=passed)
        return await self._with_summary(result, is_over=False)

    async def _result(self) -> Result:
        """Return the result, including backend statistics but without the summary."""
        backend = self.backend
        await backend.collect_warnings()
        total = await backend.total_usage()
        return msgspec.structs.replace(
            self._figures(),
            journal_sha256=backend.journal_sha256(),
            messages=total.messages if total is not None else None,
            bytes=total.bytes if total is not None else None,
            load=await self._traffic.end(),
            busy_seconds=backend.busy_seconds(),
        )

    def _figures(self) -> Result:
        """Return the partial result, computed from the facts so far."""
        checks = [
            *app_checks(self.scenario, self.facts, self._seed),
            *self.failed_steps,
            *self._lateness.failures,
            *self._checker.results(),
        ]
        since, loop = self._converged_since(), self.loop
        figures = figures_of(
            self.scenario,
            self.backend,
            self.facts,
            checks,
            seed=self._seed,
            nodes=self._node_count(),
            convergence_s=None if since is None else round(max(since - loop.calm_since, 0.0), 6),
            idle=loop.idle,
        )
        return msgspec.structs.replace(
            figures, late_steps=self._lateness.steps, unobserved=tuple(self.facts.unobserved)
        )

    async def _with_summary(self, result: Result, *, is_over: bool) -> Result:
        causes = await self._outages.leaderless_causes()
        return self._summarize(result, causes, is_over=is_over)

    def _summarize(
        self, result: Result, causes: dict[str, OutageCause], *, is_over: bool
    ) -> Result:
        if any(cause.lost_quorum for cause in causes.values()):
            result = msgspec.structs.replace(result, lost_quorum=True)
        if self.stops_without_quorum and self.facts.lost_quorum:  # It had no time to recover.
            result = msgspec.structs.replace(result, recovered=None)
        run = ObservedRun(
            scenario=self.scenario,
            result=result,
            facts=self.facts,
            steps=self._log.executed,
            now=self.backend.now,
            converged_since=self._converged_since(),
            is_over=is_over,
            has_failed_step=bool(self.failed_steps),
            leaderless_causes=causes,
        )
        result = with_notes(summarize(run), *skipped_sentences(result))
        if self.scenario.has_outside and (report := self.backend.outside()):
            from swimnomad.scenario.results.outside import with_outside

            return with_outside(result, report)
        return result
