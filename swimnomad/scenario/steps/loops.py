"""Steps that run other steps several times. The runner executes them."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import ClassVar

from msgspec.structs import replace

from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Targets
from swimnomad.scenario.spec.target_fields import with_targets
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.base.step import (
    STEP_TIMEOUT,
    InnerRounds,
    StepKind,
    StepSurvey,
    TimedStep,
    all_steps,
)

EACH = "each"
"""The target that refers to the current batch inside `rolling`."""
BATCH_ID = "the batch"
"""The internal step ID of the current batch. `each` expands to `of` with this ID."""


class RepeatStep(StepKind, frozen=True, tag="repeat"):
    """Runs `steps` `times` times; each round starts `every` after the previous one started."""

    IS_UNIVERSAL: ClassVar[bool] = True
    RUNS_STEPS: ClassVar[bool] = True
    SHORT: ClassVar[str] = "times"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"times": (1, 10_000)}
    DISTURBS: ClassVar[bool] = False
    times: int
    steps: tuple[TimedStep, ...]
    every: Duration = 0.0

    @property
    def inner_steps(self) -> tuple[TimedStep, ...]:
        return self.steps

    def inner_rounds(self, nodes: int) -> Iterator[InnerRounds]:
        yield InnerRounds(self.times)

    @property
    def minimum_length(self) -> float:
        return self.times * max(self.every, minimum_length(self.steps))

    def problems(self, survey: StepSurvey, key: str) -> Problems:
        if 0 < self.every < (length := minimum_length(self.steps)):
            text = f"{self.every:g} s is shorter than one round, which takes {length:g} s"
            yield Problem(f"{key}.every", text)
        yield from survey.inner_problems(self.steps, key, is_once=self.times == 1)

    def text(self, who: str) -> str:
        """Return a description such as `repeat 2 times: kill, restart`."""
        return f"repeat {self.times} times: {_words(self.steps)}"


class RollingStep(StepKind, frozen=True, tag="rolling"):
    """Runs `steps` for each node of `target` (default: all) in turn, `batch` nodes at a time.

    In `steps`, the target `each` means the current batch. Between batches it waits for `wait`: a
    duration, or a condition that must be met within `timeout`.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    RUNS_STEPS: ClassVar[bool] = True
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"batch": (1, 10_000)}
    DISTURBS: ClassVar[bool] = False
    steps: tuple[TimedStep, ...]
    target: Targets = ("*",)
    batch: int = 1
    wait: float | Condition | None = None
    timeout: Duration = STEP_TIMEOUT

    @property
    def inner_steps(self) -> tuple[TimedStep, ...]:
        return self.steps

    @property
    def inner_wait(self) -> float | Condition | None:
        return self.wait

    def inner_rounds(self, nodes: int) -> Iterator[InnerRounds]:
        return rounds_in_batches(nodes, self.batch)

    @property
    def batch_steps(self) -> tuple[TimedStep, ...]:
        """The steps with `each` replaced by a target that the runner can resolve."""
        return _for_batch(self.steps)

    @property
    def between_batches(self) -> TimedStep:
        """A step whose `after` is the wait between two batches."""
        return TimedStep(self, after=_for_batch(self.wait), timeout=self.timeout)

    def problems(self, survey: StepSurvey, key: str) -> Problems:
        """Require a step that acts on the batch, reject nesting, and validate the inner steps."""
        if any(isinstance(step.args, RollingStep) for step in all_steps(self.steps)):
            yield Problem(f"{key}.steps", "rolling steps cannot be nested")
        elif self.steps and self.batch_steps == self.steps:
            yield Problem(f"{key}.steps", f"no step acts on the batch; write `kill: {EACH}`")
        survey.ids[BATCH_ID] = self
        between = self.between_batches
        yield from survey.inner_problems(self.batch_steps, key, is_once=False)
        if isinstance(between.after, Condition):
            yield from survey.condition_problems(between.after.args, f"{key}.wait")
        elif self.timeout != STEP_TIMEOUT:
            yield Problem(f"{key}.timeout", "needs a condition in `wait`, such as `converged`")
        survey.ids.pop(BATCH_ID, None)

    def text(self, who: str) -> str:
        """Return a description such as `roll through 30 nodes, 1 at a time: leave, restart`."""
        return f"roll through {who}, {self.batch} at a time: {_words(self.steps)}"


def map_steps(
    steps: Iterable[TimedStep], change: Callable[[StepKind], StepKind]
) -> Iterator[TimedStep]:
    """Yield the steps with changed arguments, also inside `repeat` and `rolling`."""
    for step in steps:
        args = change(step.args)
        if args.inner_steps:
            args = replace(args, steps=tuple(map_steps(args.inner_steps, change)))
        yield replace(step, args=args)


def earliest_start(step: TimedStep, earliest: float) -> float:
    """Return a step's earliest start, given the earliest end of the previous step."""
    if isinstance(step.after, float | int):
        return earliest + step.after
    return max(earliest, step.at or 0.0)


def minimum_length(steps: Iterable[TimedStep]) -> float:
    """Return the minimum duration of consecutive steps, in seconds."""
    end = 0.0
    for step in steps:
        end = earliest_start(step, end) + step.args.minimum_length
    return end


def _words(steps: Iterable[TimedStep]) -> str:
    return ", ".join(step.word for step in steps)


def _for_batch[Part](part: Part) -> Part:
    def change(target: str) -> str:
        return f"of {BATCH_ID}" if target == EACH else target

    changed: Part = with_targets(part, lambda target: (change(target),), change)
    return changed


def rounds_in_batches(nodes: int, batch: int) -> Iterator[InnerRounds]:
    """Yield the full batches into which some nodes are divided, and then the rest."""
    size = max(batch, 1)
    full, rest = divmod(nodes, size)
    yield InnerRounds(full, min(size, nodes))
    yield InnerRounds(min(rest, 1), rest)
