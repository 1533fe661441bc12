"""The base classes of steps, and a step with its timing.

Steps select nodes with targets, which `spec/targets.py` describes.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import ClassVar, NamedTuple

from swimnomad.base.prose import some_names
from swimnomad.base.values import Value
from swimnomad.scenario.spec.problem import Problems
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.spec.units import show_seconds, show_short
from swimnomad.scenario.steps.base.active_faults import StepIdentity
from swimnomad.scenario.steps.base.check import CheckKind, Condition
from swimnomad.scenario.steps.base.check_context import target_text
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey

STEP_TIMEOUT = 300.0
"""Default time that a step waits for its condition, in seconds."""


class InnerRounds(NamedTuple):
    """The inner steps of a loop run this many times, on batches of one size if it has batches."""

    times: int
    batch: int | None = None


class StepSurvey(Survey):
    """A survey that can also validate the steps and the condition inside a loop."""

    def inner_problems(self, steps: Sequence[TimedStep], key: str, *, is_once: bool) -> Problems:
        """Yield the errors of the steps inside a loop, and take them into the survey."""
        raise NotImplementedError

    def condition_problems(self, args: CheckKind, key: str) -> Problems:
        """Yield the errors of a condition that a step waits for."""
        raise NotImplementedError


class StepKind(StepTraits, frozen=True):
    """Base class for steps. It defines their arguments, validation and execution.

    Each step is a subclass in `steps/`, with its name as `tag`. Its docstring is its entry in
    docs/reference/scenarios.md and names every argument; the first line is also in the JSON Schema.
    """

    @property
    def inner_steps(self) -> tuple[TimedStep, ...]:
        """The steps that the file lists inside this one, under `steps`."""
        return ()

    @property
    def inner_wait(self) -> float | Condition | None:
        """What the step waits for between two rounds of its inner steps."""
        return None

    def inner_rounds(self, nodes: int) -> Iterator[InnerRounds]:
        """Yield how often its inner steps run, if its `subjects` select this many nodes."""
        yield from ()

    def heals(self, step: TimedStep) -> bool:
        """Return whether this step ends the faults of an earlier one, and their recurrences."""
        return False

    def problems(self, survey: StepSurvey, key: str) -> Problems:
        """Yield validation errors other than those in types, ranges and targets.

        Args:
            survey: The scenario up to this step.
            key: The dotted name of the step, for the errors.
        """
        yield from ()

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Execute the step, and return the nodes that it acted on.

        Args:
            run: The running cluster.
            place: The step's position in its file, such as `2` or `2.1`.

        Raises:
            UsageError: If its nodes are not in a suitable state.
            OperationError: If the backend failed.
        """
        raise NotImplementedError

    def text(self, who: str) -> str:
        """Describe the step as applied to `who`. By default this formats `TEXT`."""
        return self.TEXT.format(who=who, step=self)


class NodeStep(StepKind, frozen=True):
    """Base class for steps that act on each selected node, concurrently on real agents."""

    SHORT: ClassVar[str] = "target"
    target: Targets

    def select(self, run: StepContext) -> tuple[str, ...]:
        """Return the nodes to act on; see `do` for errors."""
        return run.choose(self.target, *self.LIVES, has_clients=self.HITS_CLIENTS)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names = self.select(run)
        await run.backend.for_each(lambda name: self.act(run, name, place), names)
        return names

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """Execute the step on one node; see `do` for arguments and errors."""
        raise NotImplementedError


class TimedStep(Value, frozen=True):
    """A step with its timing.

    `at` is a time since the start of the run. `after` is a time since the previous step ended, or a
    condition that must be met within `timeout` seconds, or else the run fails. A `background` step
    runs concurrently with the steps after it.
    """

    args: StepKind
    at: float | None = None
    after: float | Condition | None = None
    timeout: float = STEP_TIMEOUT
    id: str = ""
    background: bool = False

    @property
    def word(self) -> str:
        """The name of the step in scenario files."""
        return word_of(type(self.args))

    def identity(self, place: str) -> StepIdentity:
        """Return the identity of the step at a position in its file, such as `2` or `2.1`."""
        title = f"{place} ({self.word})"
        return StepIdentity(self.id or f"step-{place}", title, self.args.fault_kind)

    def text(self, nodes: Sequence[str]) -> str:
        """Return a short description of the step, such as `pause node-1 for 5 s`."""
        text, length = self.args.text(some_names(nodes)), self.args.length
        return f"{text} for {show_short(length)}" if length and not self.args.is_instant else text

    def planned_text(self) -> str:
        """Describe the step before it runs, with its targets as the file names them."""
        return self.text([*map(target_text, self.args.subjects)])

    def waiting(self, title: str) -> str:
        """Describe what the step waits for; return an empty string if it runs immediately."""
        match self.after:
            case Condition(word=word):
                return f"{title} waits up to {show_seconds(self.timeout)} for {word}"
            case float(seconds) if seconds:
                return f"{title} runs in {show_seconds(seconds)}"
            case None if self.at is not None:
                return f"{title} runs at {show_seconds(self.at)}"
            case _:
                return ""


def all_steps(steps: Iterable[TimedStep]) -> Iterator[TimedStep]:
    """Yield every step, including those inside `repeat` and `rolling`."""
    for step in steps:
        yield step
        yield from all_steps(step.args.inner_steps)
