"""Executes the steps of a scenario, on any backend.

Files, scripts, the lab and served clusters submit steps to a `Run`. Its `RunLoop` owns the time,
its `Checker` evaluates the checks, and its `StepLog` records the outcomes. `playing.py` submits the
steps of a file, and `reporting.py` assembles the result.

There is no further common class for interactive runs, because each passes time in its own way. A
script waits in one task, whose order must match that of its saved file. The lab advances in slices
of CPU time, beside the steps of its scenario. A served cluster follows the real clock, never
rewinds, and usually keeps no record.
"""

import math
import random
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import ClassVar, Final

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.facts.events import CheckResult, StepStarted
from swimnomad.scenario.facts.faults import NETWORK_LOSS, FaultInjected
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.results.reporter import Ending, Reporter, reporters_of
from swimnomad.scenario.results.result import Load
from swimnomad.scenario.results.skipping import promised_seconds
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.lateness import Lateness
from swimnomad.scenario.running.loop_driver import RecurringFaults, run_batches, run_rounds
from swimnomad.scenario.running.opening import start_cluster
from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.running.rest import Rest
from swimnomad.scenario.running.run_loop import RunLoop
from swimnomad.scenario.running.step_log import StepFailed, StepLog
from swimnomad.scenario.running.traffic import TrafficMeter
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.features import declared, variant_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.backend import Backend, IdleSkipping
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.loops import RepeatStep, RollingStep
lazy from swimnomad.scenario.running.rollout_driver import RolloutDriver
lazy from swimnomad.scenario.steps.rollout import RolloutStep


class Run[B: Backend]:
    """One run of one scenario, as `run.build_run` makes it. Call `open`, `submit` and `close`."""

    def __init__(
        self,
        scenario: Scenario,
        backend: B,
        stream: EventStream,
        seed: int,
        checker: type[Checker] = Checker,
    ) -> None:
        self._features = features = scenario.features
        overseers = list(declared(Overseer, "running", features))
        for overseer in overseers:
            scenario = overseer.completed(scenario)
        self.scenario = scenario
        self.backend: Final = backend
        self.stream, self.facts, self.seed = stream, stream.facts, seed
        self._is_simulated = capabilities(backend.name).is_simulated
        rng = random.Random(f"{seed}/scenario")
        kind = variant_of(StepContext, "running", features)
        self._context = context = kind(scenario.cluster, backend, stream, Agenda(), rng)
        self.lasting = context.lasting
        self._traffic = TrafficMeter(backend, stream, scenario.cluster)
        self.checker = checker(scenario, backend, stream)
        self.log = StepLog(context)
        self.lateness = Lateness(stream.emit)
        self.overseers = [overseer(context) for overseer in overseers]
        self.loop = RunLoop(
            backend, context.agenda, context.upkeep, self.checker, self.overseers, self.log
        )
        self._recurring = RecurringFaults(context, self.log, self._execute)
        self.actions: list[Action] = []
        """The steps that have been submitted, in order."""
        self.on_action: Callable[[Action], None] = lambda _: None
        """Called when an action starts, and when it ends."""
        self.opened_at = 0.0
        if loss := scenario.network.highest_loss:
            stream.emit(FaultInjected(-math.inf, NETWORK_LOSS._replace(severity=loss), None))

    @property
    def origin(self) -> float:
        """The time from which the scenario's `at` counts."""
        return self.facts.faults.origin

    async def close(self) -> None:
        """Stop the nodes, or undo the faults of an attached cluster."""
        for overseer in self.overseers:
            overseer.stop()
        await self.backend.close()

    async def open(self) -> None:
        """Start the cluster, and the checks that are not tied to a step.

        Raises:
            OperationError: If the cluster could not be started.
        """
        scenario, backend = self.scenario, self.backend
        await start_cluster(self._context, scenario, self.seed, self.overseers)
        self.loop.calm_since = self.origin
        for overseer in self.overseers:
            overseer.start()
        if scenario.skip_idle and isinstance(backend, IdleSkipping):
            self.loop.idle = backend.skip_idle(promised_seconds(scenario))
        await self.loop.start()
        if scenario.settle:
            with suppress(StepFailed):  # The next wait raises it again.
                await self.wait_until(self.origin)
        if scenario.settle or _is_about_traffic(scenario, backend):
            await self._traffic.begin()
        await self.checker.open(self.origin)
        self.opened_at = backend.now
        self.loop.wake()

    # --- steps ------------------------------------------------------------------------------------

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
        self.add_action(action)
        await (self.backend.start_task(carry_out) if action.step.background else carry_out())

    async def repeat(self, action: Action) -> None:
        """Submit an action of an earlier run with the same seed, at the same time."""
        await self.wait_for(action.step, f"step {action.place}")  # A condition may pick nodes.
        await self.wait_until(action.at)
        await self.submit(action.again())

    def add_action(self, action: Action) -> None:
        """List an action, which is about to start or has failed to."""
        self.actions.append(action)
        self.on_action(action)

    def unfinished_actions(self) -> list[Action]:
        """Return the actions that have started, but not ended."""
        return [action for action in self.actions if action.ended == math.inf]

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
        self.stream.on_progress(title)
        self.stream.emit(StepStarted(start, step.word, step.planned_text()))
        processes = dict(self.facts.nodes.processes) if may_reject else None
        hit: tuple[str, ...] = ()
        is_reported = True
        try:
            await self.checker.before_step(step, place)
            self.loop.wake()
            hit = await self._dispatch(step, label, place)
            if not step.args.ENDS_RECOVERED:
                self.loop.calm_since = self.backend.now
            self.checker.after_step(step, place, self.end_of(step, start))
        except StepFailed:  # One of its inner steps.
            self.checker.note_phase("returned", step, place)
            raise
        except (OperationError, UsageError) as error:
            self.checker.note_phase("failed", step, place)
            has_acted = self._is_simulated and self.backend.now > start
            if (
                isinstance(error, UsageError)
                and self.facts.nodes.processes == processes
                and not has_acted
            ):
                is_reported = False
                raise
            self.log.fail(title, "the step succeeds", str(error))
        except GeneratorExit:  # The run ended during this background step.
            is_reported = self.scenario.lists_unfinished_steps
            raise
        finally:
            self.loop.wake()
            if is_reported:
                self.log.report_step(step, place, start, hit)
        return hit

    async def _dispatch(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        """Run a loop, or else execute a step and schedule its recurrences. Return its nodes."""
        args, start = step.args, self.backend.now
        if args.RUNS_STEPS:
            return await self._run_inner_steps(step, label, place)
        hit = await self._execute(step, place)
        if args.period:
            self._recurring.add(step, place, start, self._injections(step, start))
        return hit

    async def _run_inner_steps(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]:
        args, context = step.args, self._context
        if isinstance(args, RepeatStep):
            return await run_rounds(self, step, args, label, place)
        if isinstance(args, DrivingStep):
            return await args.drive(
                self, context.for_step(step.identity(place), step.id), label, place
            )
        names = context.choose((await context.settled(args)).subjects)
        if isinstance(args, RollingStep):
            await run_batches(self, step, args, names, label, place)
        elif isinstance(args, RolloutStep):
            driver = variant_of(RolloutDriver, "running", self._features)
            await driver(self, context, args, label, place).roll_out(names)
        return names

    def _injections(self, step: TimedStep, start: float) -> int:
        return step.args.injections(self.origin + self.scenario.duration - start)

    async def _execute(self, step: TimedStep, place: str) -> tuple[str, ...]:
        """Execute a step once, log it for the summary, and return the nodes that it acted on.

        `place` is the step's position in its file, such as `2` or `2.1`. It identifies the faults
        of a step that has no ID.
        """
        args, start, faults = step.args, self.backend.now, self.facts.faults.all
        known = len(faults)
        context = self._context.for_step(step.identity(place), step.id)
        if not args.RESOLVES_TARGETS:
            await context.wait_for_targets(args)
            args = await context.settled(args)
        hit = await args.do(context, place)
        context.note_hit(hit)
        self.log.note_execution(step.args, context.step.title, start, hit, faults[known:])
        self.lateness.note_execution(step, place, self.log.executed[-1])
        return hit

    def end_of(self, step: TimedStep, start: float) -> float:
        """Return the expiry time of the last fault of a step that started at `start`."""
        repeats = (self._injections(step, start) - 1) * step.args.period
        return self.backend.now + repeats + step.args.span

    # --- waiting ----------------------------------------------------------------------------------

    async def wait_for(self, step: TimedStep, label: str) -> None:
        """Wait until a step is due; see `do`."""
        label = f"{label} ({step.word})"
        if waiting := step.waiting(label):
            self.stream.on_progress(waiting)
        match step.after:
            case None:
                await self.wait_until(
                    self.backend.now if step.at is None else self.origin + step.at
                )
            case Condition():
                if failure := await self.wait_for_condition(step.after, step.timeout):
                    self.log.fail(label, failure.expected, failure.measured)
            case seconds:
                await self.wait_until(self.backend.now + seconds)

    async def wait_for_condition(self, condition: Condition, timeout: float) -> CheckResult | None:
        """Wait until a condition is met. Return the failure, without recording it, if it is not."""
        word, limit = condition.word, self.backend.now + timeout
        try:
            args = await self._context.settled(condition.args)
        except UsageError as error:
            return CheckResult(word, False, f"after {word}", str(error))
        with self.checker.running(args, args.waits_from(self.facts, self.backend.now)) as check:
            if await self.loop.poll(lambda: check.judge().holds, limit, check.WAIT_INTERVAL):
                return None
            wanted = f"after {word}, within {show_seconds(timeout)}"
            return CheckResult(word, False, wanted, check.measured())

    async def wait_until(self, time: float) -> None:
        """Wait until a time, and until the faults that expire by then have ended."""
        await self.loop.wait_until(time)

    async def wind_down(self) -> None:
        """Wait until the outcome of each feature is known; see `Overseer.wind_down`."""
        for overseer in self.overseers:
            await overseer.wind_down(self.wait_until)

    async def wait_for_recovery(self) -> None:
        """In a drill, wait until the cluster has recovered from the latest fault."""

    # --- results ----------------------------------------------------------------------------------

    def rest(self) -> Rest:
        """Return what can still change if no further step runs."""
        steps, unfinished = self.log.executed, self.unfinished_actions()
        return Rest(
            self.scenario, self.backend, self.facts, steps, unfinished, self.loop.calm_since
        )

    @property
    def remedy(self) -> str:
        """How to make the run last until its cluster is at rest."""
        scenario = self.scenario
        if self.log.failures and not scenario.exact_timing:
            return "fix the failed step"
        if scenario.exact_timing or not scenario.duration:  # A script or the lab controls the time.
            return "let the run continue"
        return "remove `duration`, or raise it"

    async def load(self) -> Load | None:
        """Return the traffic since the cluster has settled; None if it was not measured."""
        return await self._traffic.end()

    def reporters(self) -> list[Reporter]:
        """Return what describes the features of the run, for one result."""
        return reporters_of(self.scenario, self.facts, self.seed, self.backend.now)

    async def ask_nodes(self, reporters: Sequence[Reporter], ending: Ending) -> None:
        """Let some reporters read from the nodes what the facts do not have."""
        for reporter in reporters:
            await reporter.ask(self._context, ending)


def _is_about_traffic(scenario: Scenario, backend: Backend) -> bool:
    """Return whether a simulation has a load of its own, or zones between which it gossips."""
    cluster = scenario.cluster
    has_load = cluster.background_rate or cluster.payload_keys
    is_idle = not scenario.steps and cluster.definition.has_cpu_estimate
    return bool(has_load or is_idle or cluster.zones) and capabilities(backend.name).is_simulated


class DrivingStep(StepKind, frozen=True):
    """Base class for a step that needs the whole run, for example to choose its inner steps."""

    RUNS_STEPS: ClassVar[bool] = True

    async def drive(
        self, run: Run[Backend], context: StepContext, label: str, place: str
    ) -> tuple[str, ...]:
        """Execute the step, and return the nodes that it acted on; see `StepKind.do`."""
        raise NotImplementedError
