"""Runs a user's step: a plain function that calls the methods of a `Cluster`.

The engine's steps are coroutines. The function therefore runs in a greenlet, which hands each of
its waits to the step's task. So it is deterministic in virtual time, and can run in the background.
"""

import math
import random
from collections.abc import Coroutine
from contextvars import copy_context
from functools import partial
from typing import Any, ClassVar

from greenlet import getcurrent, greenlet
from msgspec.structs import replace

from swimnomad.base.user_code.modules import guarded
from swimnomad.errors import ConfigError, UsageError
from swimnomad.features.extensions.functions import PREFIX, OwnFunction
from swimnomad.features.extensions.views import Members
from swimnomad.scenario.files.capacity import backend_problems
from swimnomad.scenario.files.validate import STEPS_MAX, Validator
from swimnomad.scenario.running.runner import DrivingStep, Run
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import key_of
from swimnomad.scenario.spec.python_values import Duration, seconds_of
from swimnomad.scenario.spec.target_fields import target_lists
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, TimedStep, all_steps
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scripting.arguments import (
    CheckSpec,
    StepResult,
    StepSpec,
    parse_entry,
    raise_first,
    with_new_names,
)
from swimnomad.scripting.generated.steps import StepMethods
lazy from swimnomad.scenario.backends.hosts.backend import check_unplanned


class OwnStep(OwnFunction, DrivingStep, frozen=True):
    """A function that executes other steps."""

    IS_UNIVERSAL: ClassVar[bool] = True

    def text(self, who: str) -> str:
        return self.call_text

    async def drive(
        self, run: Run[Backend], context: StepContext, label: str, place: str
    ) -> tuple[str, ...]:
        arguments, settled = self.arguments(), await context.settled(self)
        for field, targets in target_lists(settled):
            names, is_single = context.choose(targets), isinstance(getattr(self, field), str)
            if is_single and len(names) != 1:
                raise UsageError(f"`{key_of(self, field)}` must select one node, got {len(names)}")
            arguments[field.removeprefix(PREFIX)] = names[0] if is_single else names
        actions = Actions(run, context, label, place)
        child = greenlet(
            partial(guarded, self.DEFINITION, partial(self.FUNCTION, actions, **arguments))
        )
        child.gr_context = copy_context()
        try:
            wait = child.switch()
            while not child.dead:
                answer, child.parent = await wait, getcurrent()
                wait = child.switch(answer)
        finally:  # A step has failed, or the run has ended. Any further action is dropped.
            while not child.dead:
                child.parent = getcurrent()
                if isinstance(wait := child.throw(), Coroutine):
                    wait.close()
        return tuple(actions._hit)


class Actions(StepMethods[StepResult]):
    """The cluster as a user's step sees it. It has the methods of `steps`, as a `Cluster` does.

    Each call returns when its step has. If that step fails, so does the user's step.
    """

    def __init__(self, run: Run[Backend], context: StepContext, label: str, place: str) -> None:
        self._run, self._context, self._label, self._place = run, context, label, place
        self._validator = _ActionValidator(run)
        self._count = 0
        self._hit: dict[str, None] = {}

    @property
    def now(self) -> float:
        """The run's time in seconds."""
        return self._run.backend.now

    @property
    def random(self) -> random.Random:
        """The scenario's random generator. With any other, a seed would not repeat its run."""
        return self._context.rng

    @property
    def lists(self) -> Members:
        """The nodes and their member lists."""
        return Members(self._run.facts)

    def run(
        self,
        duration: Duration | None = None,
        *,
        until: CheckSpec | None = None,
        timeout: Duration = STEP_TIMEOUT,
    ) -> None:
        """Let some time pass, or wait for a condition. A timeout fails the step."""
        if (duration is None) == (until is None):
            raise TypeError("run() needs either a duration or `until`")
        if until is not None:
            wait = self._parsed(StepSpec("heal", {}, {"after": until, "timeout": timeout}))
            _wait_for(self._run.wait_for(wait, f"{self._label}, wait"))
        elif (end := self.now + seconds_of("duration", duration)) <= DURATION_MAX:
            _wait_for(self._run.wait_until(end))
        else:
            raise ConfigError("a step cannot wait beyond the first week of a run")

    def do(self, step: StepSpec) -> StepResult:
        """Run another step of your own."""
        return self._step(step)

    def _step(self, spec: StepSpec) -> StepResult:
        self._count += 1
        if self._count > STEPS_MAX:
            raise ConfigError(f"a step can execute at most {STEPS_MAX:,} others")
        place, start = f"{self._place}.{self._count}", self.now
        step = self._parsed(spec.with_options({"id": f"step-{place}", **spec.options}))
        nodes = _wait_for(self._run.do(step, f"{self._label}, step {self._count}", place))
        self._hit.update(dict.fromkeys(nodes))
        self._context.note_hit(tuple(self._hit))
        return StepResult(step.id, start, nodes)

    def _parsed(self, spec: StepSpec) -> TimedStep:
        cluster, nodes = self._run.scenario.cluster, self._run.facts.nodes
        spec = with_new_names(spec, self._run.scenario, nodes.processes)
        (step,) = parse_entry(cluster, "steps", spec).steps
        self._validator.check(step)
        return step


def _wait_for[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Let the step's task await a coroutine, and return its result."""
    parent = getcurrent().parent
    if parent is None:
        coroutine.close()
        raise UsageError("`Actions` can be used only while its step is running")
    answer: T = parent.switch(coroutine)
    return answer


class _ActionValidator(Validator):
    """Validates the steps of a function as those of a loop, for the nodes that exist by then."""

    def __init__(self, run: Run[Backend]) -> None:
        super().__init__(run.scenario, run.backend.name)
        self._nodes = run.facts.nodes
        earlier = all_steps(action.step for action in run.actions)
        self.ids.update((step.id, step.args) for step in earlier if step.id)

    def check(self, step: TimedStep) -> None:
        """Raise `ConfigError` if the step is invalid."""
        if len(self.names) != len(self._nodes.regions):
            self.names, self.places = dict(self._nodes.regions), self._nodes.places.copy()
        if step.args.recurs_until_the_end and not self.scenario.duration:
            raise ConfigError("every: needs `times`, because the scenario has no `duration`")
        self._prepare_for(alone := replace(self.scenario, steps=(step,), expect=()))
        raise_first(backend_problems(alone, self.on, available=math.inf))
        if capabilities(self.on).is_approximate and any(map(_changes_sizes, all_steps((step,)))):
            raise ConfigError(
                f"{step.word}: the {self.on} sizes its tables and messages before the run, so only"
                " the file's own steps can add nodes or change tags; use --on sim"
            )
        if capabilities(self.on).needs_sandbox:
            check_unplanned(step, self.scenario)
        raise_first(self._step(step, "steps[0]", is_repeated=True))


def _changes_sizes(step: TimedStep) -> bool:
    return step.args.ADDS_NODES or step.args.replaces_nodes or step.args.new_tags is not None
