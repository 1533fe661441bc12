"""Executes the steps of a scenario in order, on any backend.

A `Run` decides what happens next. Its `Pacer` lets time pass, its `Checker` evaluates the checks,
its `StepLog` records the outcomes, and its `Aftermath` waits after the last step.
"""

from __future__ import annotations

import math
import random
from contextlib import nullcontext, suppress
from functools import partial
from typing import Generic, TypeVar

import msgspec

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.aftermath import Aftermath
from swimnomad.scenario.checker import COSTLY_POLL, EPSILON, POLL, Checker
from swimnomad.scenario.expect.programs import with_test_check
from swimnomad.scenario.lateness import Lateness
from swimnomad.scenario.loop_driver import RecurringFaults, run_batches, run_rounds
from swimnomad.scenario.outage_watch import OutageWatch
from swimnomad.scenario.pacer import Pacer
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.figures import figures_of
from swimnomad.scenario.results.summary import summarize, with_notes
from swimnomad.scenario.runtime.active_faults import StepIdentity
from swimnomad.scenario.runtime.agenda import Agenda
from swimnomad.scenario.runtime.app_failures import (
    APP_PASSED,
    app_checks,
    crashed_task_checks,
)
from swimnomad.scenario.runtime.backend import Backend, IdleSkipping
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import NETWORK_LOSS, Fault
from swimnomad.scenario.runtime.kinds import Condition, Expectation, Scenario, StepKind, TimedStep
from swimnomad.scenario.runtime.observer import CheckDecided, StepStarted
from swimnomad.scenario.runtime.outage_causes import OutageCause
from swimnomad.scenario.runtime.readiness import wait_until_ready
from swimnomad.scenario.runtime.result import CheckResult, Result
from swimnomad.scenario.runtime.stalls import StallSource
from swimnomad.scenario.runtime.step_context import StepContext
from swimnomad.scenario.runtime.traffic import TrafficMeter
from swimnomad.scenario.skipping import planned_seconds, skipped_sentences
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.step_log import StepFailed, StepLog
from swimnomad.scenario.steps.links import HealStep
from swimnomad.scenario.steps.loops import RepeatStep, RollingStep
from swimnomad.scenario.steps.rollout import RolloutStep

ELECTION_TIME = 5.0
"""Seconds for which a step on real agents waits for the leader that it needs."""
B_co = TypeVar("B_co", bound=Backend, covariant=True)


def _to_nanoseconds(time: float) -> float:
    return round(time, 9)


def _checker_class(scenario: Scenario, *, is_endless: bool) -> type[Checker]:
    # Only a script adds checks later, and keeping the past for them costs memory.
    if is_endless and scenario.exact_timing and not scenario.settle:
        from swimnomad.scenario.late_checker import LateChecker

        return LateChecker
    return Checker


class Run(Generic[B_co]):
    """One run of one scenario, as `run.build_run` makes it. `run` is a loop over `do`.

    With `is_endless`, as in the lab, a failed step is recorded and the run continues.
    """

    def __init__(
        self,
        scenario: Scenario,
        backend: B_co,
        facts: Facts,
        seed: int,
        *,
        is_endless: bool = False,
    ) -> None:
        self.scenario = scenario = with_test_check(scenario)
        self.backend = backend
        self.facts = facts
        self._seed = seed
        self._is_endless = is_endless or scenario.exact_timing  # A script may catch a failure.
        self.stops_without_quorum = False
        """Whether the run ends, with its checks undecided, once it has lost its quorum."""
        self._progress = facts.on_progress
        self._observer = facts.observer
        rng = random.Random(f"{seed}/scenario")
        self._agenda = Agenda(_to_nanoseconds if scenario.exact_timing else float)
        self._context = StepContext(scenario.cluster, backend, facts, self._agenda, rng)
        self._outages = OutageWatch(self._context)
        self.origin = scenario.settle
        """The origin for the times in the scenario file."""
        self._traffic = TrafficMeter(backend, facts)
        self._checker = _checker_class(scenario, is_endless=is_endless)(
            scenario, backend, facts, self._agenda, self._node_count, self._converged_since
        )
        self._log = StepLog(self._context)
        self._lateness = Lateness(self._observer)
        self._pacer = Pacer(
            backend,
            self._agenda,
            self._checker,
            self._outages,
            self._log,
            must_stop=self._must_stop,
            is_endless=self._is_endless,
            calm_since=self.origin,
            restarts=Agenda(self._agenda.snap),
        )
        if scenario.cluster.runs_commands or scenario.cluster.programs:
            from swimnomad.scenario.supervisor import plan_restart

            facts.on_exit = partial(plan_restart, self._context, self._pacer.restarts)
        self._recurring = RecurringFaults(self._context, self._log, self._execute)
        self._aftermath = Aftermath(
            scenario, self._context, self._pacer, self._node_count, self._converged_since
        )
        self.failed_steps = self._log.failures
        self.step_ends: list[float] = []
        """The time at which each of the scenario's steps returned, as far as `run` has got."""
        self._background_steps = 0
        if loss := scenario.network.highest_loss:
            facts.faults.add(Fault(NETWORK_LOSS._replace(severity=loss), -math.inf, None))

    async def run(self) -> Result:
        """Run the scenario and return its result, with `wall_seconds` left at 0.

        Raises:
            OperationError: If the cluster could not be started.
        """
        scenario, backend = self.scenario, self.backend
        try:
            await self.open()
            try:
                for number, step in enumerate(scenario.steps, 1):
                    with suppress(StepFailed) if self._is_endless else nullcontext():
                        await self.do(step, f"step {number}", str(number))
                    self.step_ends.append(backend.now)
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
                with suppress(StepFailed):
                    await self._aftermath.wait_for_checks()
            await self.wait_for_crashed_tasks()
            if app_checks(self.scenario, self.facts, self._seed) == [APP_PASSED]:
                self._observer(CheckDecided(backend.now, APP_PASSED))
            if not self._must_stop():
                is_set_up = bool(self._log.executed or self._is_endless or not self.failed_steps)
                await self._checker.finish(self._pacer.calm_since, is_set_up=is_set_up)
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
            planned = 0.0 if scenario.exact_timing else planned_seconds(scenario)
            self._pacer.idle = backend.skip_idle(planned)
        if scenario.settle:
            await self.wait_until(self.origin)
            await self._traffic.begin()
        await self._checker.open(self.origin)

    async def _become_ready(self) -> None:
        await wait_until_ready(self._context)
        scenario, now = self.scenario, self.backend.now
        if now and not scenario.exact_timing:  # A script's times are those of its events.
            self.origin = self._pacer.calm_since = now + scenario.settle
            note = f"The cluster was ready at {show_seconds(now)}; `at` counts from then."
            self.scenario = msgspec.structs.replace(scenario, notes=(*scenario.notes, note))

    # --- steps ------------------------------------------------------------------------------------

    async def do(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        """Wait until a step is due, execute it, and return the nodes it acted on.

        Raises:
            StepFailed: If the step failed. The failure is already recorded.
        """
        await self.wait_for_turn(step, label, place)
        if not step.background:
            return await self.carry_out(step, label, place)
        self._background_steps += 1
        self.backend.start_soon(partial(self._run_in_background, step, label, place))
        return ()

    async def _run_in_background(self, step: TimedStep, label: str, place: str) -> None:
        """Execute a background step."""
        with suppress(StepFailed):  # Already recorded as a failure.
            await self.carry_out(step, label, place)
        self._background_steps -= 1

    async def carry_out(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        """Execute a step that is due, and start its checks; see `do`."""
        title = f"{label} ({step.word})"
        self._progress(title)
        self._observer(StepStarted(self.backend.now, step.word, step.planned_text()))
        checks = await self._checker.before_step(step, place)
        start = self.backend.now
        hit: tuple[str, ...] = ()
        is_reported = True
        try:
            if isinstance(step.args, RepeatStep):
                hit = await run_rounds(self, step, step.args, label, place)
            elif isinstance(step.args, RollingStep):
                hit = await self._select(step.args)
                await run_batches(self, step, step.args, hit, label, place)
            elif isinstance(step.args, RolloutStep):
                from swimnomad.scenario.rollout_driver import RolloutDriver

                hit = await self._select(step.args)
                await RolloutDriver(self, self._context, step.args, label, place).roll_out(hit)
            else:
                hit = await self._inject(step, place)
            if not isinstance(step.args, RolloutStep):  # That has only been waiting for a while.
                self._pacer.calm_since = self.backend.now
            await self._checker.after_step(step, place, checks, self.end_of(step, start))
        except (OperationError, UsageError) as error:
            self._checker.step_failed(step, checks)
            self._log.fail(title, "the step succeeds", str(error))
        except GeneratorExit:  # The run ended during this background step.
            is_reported = not self.scenario.exact_timing  # A script lists only finished steps.
            raise
        finally:
            if is_reported:
                self._log.report_step(step, place, start, hit)
        return hit

    async def act(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Execute a step that is not part of the scenario, and return the nodes it acted on.

        Raises:
            UsageError: If its nodes are not in a suitable state.
            OperationError: If it failed.
        """
        start = self.backend.now
        self._observer(StepStarted(start, step.word, step.planned_text()))
        hit = await self._inject(step, place)
        self._pacer.calm_since = self.backend.now
        self._log.report_step(step, place, start, hit)
        return hit

    async def _inject(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Execute a step that is not a loop, and schedule its recurrences; return its nodes."""
        start = self.backend.now
        hit = await self._execute(step, place)
        if isinstance(step.args, HealStep):
            self._recurring.stop(step.args.step)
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
        if capabilities(self.backend.name).is_simulated:
            return
        limit = self.backend.now + ELECTION_TIME
        while self.backend.now < limit and await self._context.lacks_leader(args):
            await self._pacer.pause(COSTLY_POLL, limit)

    async def _select(self, args: RollingStep | RolloutStep) -> tuple[str, ...]:
        """Return the nodes of a rolling step or a rollout, in processing order."""
        return self._context.choose((await self._context.settled(args)).target)

    def end_of(self, step: TimedStep, start: float) -> float:
        """Return the expiry time of the last fault of a step that started at `start`."""
        repeats = (self._injections(step, start) - 1) * step.args.period
        return self.backend.now + repeats + step.args.span

    # --- waiting ----------------------------------------------------------------------------------

    async def wait_for_turn(self, step: TimedStep, label: str, place: str) -> None:
        """Wait until a step is due, and record whether it is late; see `do`."""
        reached = self.backend.now - self.origin
        await self.wait_for(step, label)
        started = self.backend.now - self.origin
        self._lateness.note_start(step, place, reached=reached, started=started)

    async def wait_for(self, step: TimedStep, label: str) -> None:
        """Wait until a step is due; see `do`."""
        await self._do_deferred()
        label = f"{label} ({step.word})"
        if waiting := step.waiting(label):
            self._progress(waiting)
        match step.after:
            case None:
                if step.at is not None:
                    await self.wait_until(self.origin + step.at)
            case Condition():
                if failure := await self.wait_for_condition(step.after, step.timeout):
                    self._log.fail(label, failure.expected, failure.measured)
            case seconds:
                await self.wait_until(self.backend.now + seconds)

    async def wait_for_condition(self, condition: Condition, timeout: float) -> CheckResult | None:
        """Wait until a condition is met. Return the failure, without recording it, if it is not."""
        await self._do_deferred()
        word, limit = condition.word, self.backend.now + timeout
        try:
            args = await self._context.settled(condition.args)
        except UsageError as error:
            return CheckResult(word, False, f"after {word}", str(error))
        scene = self._checker.scene(args.waits_from(self.facts, self.backend.now))
        with self.facts.briefly(partial(args.begun, scene)) as check:
            while not (await check.judge()).holds:
                if self.backend.now >= limit - EPSILON:
                    wanted = f"after {word}, within {show_seconds(timeout)}"
                    return CheckResult(word, False, wanted, check.measured())
                await self._pacer.pause(COSTLY_POLL if check.IS_COSTLY else POLL, limit)
        return None

    async def _do_deferred(self) -> None:
        if self.scenario.exact_timing and self._agenda.next_time <= self.backend.now + EPSILON:
            # A script may wait between two steps without advancing time, which runs the entries
            # that the previous step has deferred. Its file must run them at the same point.
            await self._pacer.run_agenda()
            await self._checker.judge()

    async def wait_until(self, time: float) -> None:
        """Advance to `time`, running the agenda and evaluating checks along the way."""
        await self._pacer.wait_until(time)

    async def poll_now(self) -> None:
        """Run what is due and evaluate the checks, without waiting."""
        await self._pacer.poll(self.backend.now)

    async def wait_for_app_error(self, limit: float) -> None:
        """Like `wait_until`, but stop early if the application fails."""
        known = len(self.facts.app_errors)
        while self.backend.now < limit - EPSILON and len(self.facts.app_errors) == known:
            await self._pacer.poll(limit)

    async def wait_for_timed_faults(self) -> None:
        """After the last step, wait until the faults with `for` have ended."""
        while self._agenda.next_time < math.inf and not self.scenario.exact_timing:
            await self.wait_until(self._agenda.next_time)
            # An overdue entry does not make `wait_until` run the agenda.
            await self._pacer.run_agenda()
        await self._checker.after_faults(self._pacer.calm_since)

    async def wait_for_recovery(self) -> None:
        """In a drill, wait until the cluster has recovered from the latest fault."""

    async def wait_for_crashed_tasks(self) -> None:
        """Continue until each task that has raised an exception is awaited, or fails the run."""
        await self._aftermath.wait_for_crashed_tasks()

    async def add_check(self, expectation: Expectation) -> None:
        """Start a check in a script's run, at its step or at the start; see `LateChecker.add`."""
        from swimnomad.scenario.late_checker import LateChecker

        assert isinstance(self._checker, LateChecker)
        await self._checker.add(expectation)
        expect = (*self.scenario.expect, expectation)
        self.scenario = msgspec.structs.replace(self.scenario, expect=expect)

    async def wait_for_last_check(self, earliest: float) -> CheckResult:
        """Advance to `earliest`, or further for `within`, and return the last check's result."""
        last = self._checker.last
        # Poll at the same times as a file would; stopping at `earliest` first would shift them.
        while last.is_open and last.expectation.within is not None:
            if not (last.check or self._background_steps or self._agenda.next_time < math.inf):
                break
            await self._pacer.poll(math.inf)
        await self.wait_until(earliest)
        return await self._checker.result_of(last, self._pacer.calm_since)

    # --- state ------------------------------------------------------------------------------------

    def partitions(self) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
        """Return the two sides of each active partition."""
        return self._context.lasting.partitions()

    def _must_stop(self) -> bool:
        if self.stops_without_quorum and self.facts.lost_quorum:
            return True
        return bool(self.facts.app_errors) and not self._is_endless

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
            *await self._checker.preview(self._pacer.calm_since),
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
        since, pacer = self._converged_since(), self._pacer
        figures = figures_of(
            self.scenario,
            self.backend,
            self.facts,
            checks,
            seed=self._seed,
            nodes=self._node_count(),
            convergence_s=None if since is None else round(max(since - pacer.calm_since, 0.0), 6),
            idle=pacer.idle,
        )
        return msgspec.structs.replace(figures, late_steps=self._lateness.steps)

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
