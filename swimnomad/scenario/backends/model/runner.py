"""Runs a scenario on the model.

The shared `Run` schedules steps and checks. This subclass replaces the parts that work per node
or per pair: executing steps, evaluating checks and computing the result's figures.
"""

from __future__ import annotations

from typing import cast

from msgspec.structs import replace

from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.model.checks import modelled
from swimnomad.scenario.backends.model.steps import ModelSteps
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.lists import ModelAdvancing
from swimnomad.scenario.facts.nodes import NodesChosen
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.results.result import Load, Result
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.kinds import Condition, Scenario, TimedStep
from swimnomad.scenario.steps.base.step_context import Args, StepContext
from swimnomad.scenario.steps.loops import RollingStep
from swimnomad.scenario.steps.rollout import RolloutStep


class _Context(StepContext):
    async def settled(self, args: Args) -> Args:
        """Return `args` unchanged: the model has no leader, and `NodeNumbers` resolves `of ID`."""
        return args


class ModelRun(Run[Backend]):
    """One run of a scenario that was validated for the `model` backend."""

    def __init__(self, scenario: Scenario, seed: int, stream: EventStream) -> None:
        expect = tuple(replace(check, args=modelled(check.args)) for check in scenario.expect)
        # The run's facts hold no member lists, only step targets, faults and flaps.
        self._model = ModelBackend(scenario, stream, seed)
        backend = cast("Backend", self._model)
        super().__init__(replace(scenario, expect=expect), backend, stream, seed)
        agenda, rng = self._context.agenda, self._context.rng
        self._context = _Context(scenario.cluster, backend, stream, agenda, rng)
        self._steps = ModelSteps(self._model.facts, agenda, rng)
        self._counted_hits: dict[str, tuple[str, ...]] = {}
        self._model.before_advance = self._before_advance
        self._model.next_step_time = self.loop.next_step_time

    def complete(self) -> Result:
        """Run the scenario, and return its result."""
        return self._model.tasks.run(Player(self).play())

    async def open(self) -> None:
        """Let the cluster settle, then start the checks that apply from the start of the run."""
        self.stream.emit(ClusterReady(0.0, self.scenario.settle))
        self.loop.calm_since = self.origin
        await self.loop.start()
        await self.wait_until(self.origin)
        self._settled = await self._model.total_usage(), self._model.node_seconds
        await self.checker.open(self.origin)
        self.loop.wake()

    async def wait_for(self, step: TimedStep, label: str) -> None:
        """Wait until a step is due."""
        if isinstance(step.after, Condition):
            step = replace(step, after=Condition(modelled(step.after.args)))
        await super().wait_for(step, label)

    def _before_advance(self, time: float) -> None:
        # A `repeat` updates its nodes between steps, and checks may refer to them.
        if self.facts.nodes.hits != self._counted_hits:
            self._recount()
        self.stream.emit(ModelAdvancing(time))

    async def _perform(self, step: TimedStep, place: str) -> tuple[str, ...]:
        hit = self._steps.do(step.args, step.id or f"step-{place}", place)
        names = self._model.facts.nodes.names_of(hit)
        if step.id:
            self.stream.emit(NodesChosen(self._model.now, step.id, names))
        self._recount()
        return names

    def _recount(self) -> None:
        self._counted_hits = dict(self.facts.nodes.hits)
        self._model.facts.recount()

    async def _select(self, args: RollingStep | RolloutStep) -> tuple[str, ...]:
        nodes = self._model.facts.nodes
        names: dict[str, None] = {}
        for target in args.target:  # One by one, to keep their order.
            chosen = nodes.draw((target,), nodes.all_nodes, self._context.rng)
            names.update(dict.fromkeys(nodes.names_of(chosen)))
        return tuple(names)

    def with_own_figures(self, result: Result) -> Result:
        facts = self._model.facts
        return replace(
            result,
            detection=facts.detection(),
            failure_spread=facts.failure_spread(),
            false_positives=facts.false_positives,
            excused_reports=facts.excused_reports,
            close_calls=facts.close_calls.count,
            closest_call=facts.close_calls.closest,
            reserve_s=facts.close_calls.reserve,
            warnings=None,
            failed_members=facts.failed_members(),
        )

    async def load(self) -> Load | None:
        if not self.scenario.settle:
            return None
        (before, since), usage = self._settled, await self._model.total_usage()
        if not (seconds := self._model.node_seconds - since):
            return None
        return Load(
            nodes=int(self._model.cluster.members.is_running.sum()),
            messages=((usage.messages or 0) - (before.messages or 0)) / seconds,
            bytes=(usage.bytes - before.bytes) / seconds,
        )
