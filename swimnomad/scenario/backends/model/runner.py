"""Runs a scenario on the model.

The shared `Run` schedules steps and checks, and executes the steps that act on processes. This
subclass replaces the parts that work per pair of nodes: the faults of links, the checks of member
lists and some of the result's figures.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.model.checks import modelled
from swimnomad.scenario.backends.model.link_steps import ModelLinkSteps
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.nodes import NodesChosen
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.files.storms import skips_joins
from swimnomad.scenario.results.result import Load, Result
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.kinds import CheckKind, Condition, Scenario, TimedStep
from swimnomad.scenario.steps.base.step_context import Args, StepContext
from swimnomad.scenario.steps.links import HealStep, NetworkFault


class _Context(StepContext):
    async def settled(self, args: Args) -> Args:
        """Leave the targets of a check unchanged: `NodeNumbers` resolves `of ID` much faster."""
        return args if isinstance(args, CheckKind) else await super().settled(args)


class ModelRun(Run[ModelBackend]):
    """One run of a scenario that was validated for the `model` backend."""

    def __init__(self, scenario: Scenario, seed: int, stream: EventStream) -> None:
        expect = tuple(replace(check, args=modelled(check.args)) for check in scenario.expect)
        # Validation has refused the steps that would call the methods which it lacks.
        backend = ModelBackend(scenario, stream, seed)  # type: ignore[abstract]
        super().__init__(replace(scenario, expect=expect), backend, stream, seed)
        agenda, rng = self._context.agenda, self._context.rng
        self._context = _Context(scenario.cluster, backend, stream, agenda, rng)
        self._link_steps = ModelLinkSteps(backend.facts, stream, agenda, rng)

    def complete(self) -> Result:
        """Run the scenario, and return its result."""
        return self.backend.tasks.run(Player(self).play())

    async def open(self) -> None:
        """Start the nodes, let them settle, and start the checks that are not tied to a step."""
        scenario, backend = self.scenario, self.backend
        await backend.open(scenario.cluster, scenario.network)
        self.stream.emit(ClusterReady(backend.now, scenario.settle))
        self.loop.calm_since = self.origin
        await self.loop.start()
        await self.wait_until(self.origin)
        backend.facts.queues.sample()
        self._settled = await backend.total_usage(), backend.node_seconds
        await self.checker.open(self.origin)
        self.opened_at = backend.now
        self.loop.wake()

    async def wait_for(self, step: TimedStep, label: str) -> None:
        """Wait until a step is due."""
        if isinstance(step.after, Condition):
            step = replace(step, after=Condition(modelled(step.after.args)))
        await super().wait_for(step, label)

    async def _perform(self, step: TimedStep, place: str) -> tuple[str, ...]:
        facts = self.backend.facts
        try:
            if not isinstance(step.args, NetworkFault | HealStep):
                return await super()._perform(step, place)
            hit = self._link_steps.do(step.args, step.id or f"step-{place}", place)
            names = facts.nodes.names_of(hit)
            if step.id:
                self.stream.emit(NodesChosen(self.backend.now, step.id, names))
            return names
        finally:
            facts.update()

    def with_own_figures(self, result: Result) -> Result:
        outages, failures = self.backend.facts.outages, self.backend.facts.failures
        return replace(
            result,
            detection=outages.detection(),
            failure_spread=outages.failure_spread(),
            false_positives=failures.false_positives,
            excused_reports=failures.during_faults,
            close_calls=failures.close_calls.count,
            closest_call=failures.close_calls.closest,
            reserve_s=failures.close_calls.reserve,
            warnings=None,
        )

    def notes(self) -> Iterator[str]:
        if skips_joins(self.scenario):
            yield "The cluster started converged, because the first step only waits for its joins."

    async def load(self) -> Load | None:
        if not self.scenario.settle:
            return None
        (before, since), usage = self._settled, await self.backend.total_usage()
        if not (seconds := self.backend.node_seconds - since):
            return None
        return Load(
            nodes=int(self.backend.facts.nodes.running.sum()),
            messages=((usage.messages or 0) - (before.messages or 0)) / seconds,
            bytes=(usage.bytes - before.bytes) / seconds,
        )
