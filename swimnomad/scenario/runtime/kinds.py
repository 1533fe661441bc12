"""What a scenario says happens, and what must hold.

Targets are texts: the name of a node, a glob such as `node-*`, `random` (a running node, drawn from
the run's seed), `random 3` for several, `leader` (of every region), `leader eu`, `of crash` (the
nodes that the step of this id acted upon), `not of crash`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from copy import copy
from types import ModuleType
from typing import ClassVar, Literal, Self, TypeVar

import msgspec

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.check_context import Judgement, Scene
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.observer import Life
from swimnomad.scenario.runtime.step_context import StepContext
from swimnomad.scenario.spec.cluster import ScenarioCluster, Setup, Targets
from swimnomad.scenario.spec.problem import Problems
from swimnomad.scenario.spec.targets import matching, some_names
from swimnomad.scenario.spec.units import show_seconds, show_short

ROUNDING = 1e-9
STEP_TIMEOUT = 300.0
"""Seconds that a step waits for its condition by default."""


def _key(field: str) -> str:
    return "for" if field == "lasting" else field.replace("_", "-")


class StepKind(Value, frozen=True, rename=_key):
    """What a step does: its arguments, what is checked of them at load, and what happens then.

    Each step is a subclass in `steps/`, with its word as `tag`. Its docstring is its entry in
    docs/reference/scenarios.md and names every argument; the first line is also in the JSON Schema.
    """

    SHORT: ClassVar[str] = ""
    """The argument that can be given without its name, as in `kill: node-3`."""
    LIVE: ClassVar[str] = "yes"
    """How real agents do it, for the reference; empty if only the simulator can."""
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {}
    """Arguments that are whole numbers, with the least and the most."""
    ENDED_BY: ClassVar[str] = ""
    """What ends its effect: a heal, another step, or nothing because it ends by itself."""
    NEEDS_RAFT: ClassVar[bool] = False
    IS_DETECTED: ClassVar[bool] = False
    """Whether others should report the nodes as failed afterwards."""
    TAKES_TIME: ClassVar[bool] = False
    """Whether it is done only when a node reports so."""
    DISTURBS: ClassVar[bool] = True
    """Whether it can change member lists or leadership."""
    RECURS: ClassVar[bool] = False
    """Whether it has the arguments `for`, `every` and `times`."""
    TEXT: ClassVar[str] = ""
    """A description that starts with a verb: `pause {who}`. Arguments are `{step.name}`."""

    @property
    def length(self) -> float:
        """Seconds after which its effect ends by itself; 0 if it does not."""
        return getattr(self, "lasting", None) or 0.0

    @property
    def period(self) -> float:
        """Seconds from one injection of a recurring fault to the next; 0 if it does not recur."""
        return (getattr(self, "every", None) or 0.0) if self.RECURS else 0.0

    def injections(self, remaining: float) -> int:
        """Return how often it is executed, with `remaining` seconds of `duration` left."""
        if not self.period:
            return 1
        return getattr(self, "times", None) or max(math.ceil(remaining / self.period - ROUNDING), 1)

    @property
    def span(self) -> float:
        """Seconds until the last effect of one injection has ended by itself."""
        return self.length

    def problems(self, survey: Survey, key: str) -> Problems:
        """What is wrong with the arguments, beyond their types, ranges and targets.

        Args:
            survey: The scenario up to this step.
            key: The dotted name of the step's word, for the problems.
        """
        yield from ()

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Do it; return the nodes that it acted upon.

        Args:
            run: The running cluster.
            place: Where the step stands in its file, as `2` or `2.1`.

        Raises:
            UsageError: If its nodes are not in a state for it.
            OperationError: If the backend failed to do it.
        """
        raise NotImplementedError

    def text(self, who: str) -> str:
        """`TEXT` for these nodes; steps whose words depend on their arguments override this."""
        return self.TEXT.format(who=who, step=self)


class NodeStep(StepKind, frozen=True):
    """Base of the steps that do the same to each of some nodes, one after the other."""

    SHORT: ClassVar[str] = "target"
    LIVES: ClassVar[tuple[Life, ...]] = ()
    """What the nodes must be; anything if empty."""
    target: Targets

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """See `StepKind.do`."""
        names = run.choose(self.target, *self.LIVES)
        for name in names:
            await self.act(run, name, place)
        return names

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """Do it to one node; arguments and errors as of `do`."""
        raise NotImplementedError


class CheckKind(msgspec.Struct, dict=True, rename={"seen": "as", "by": "seen-by"}):
    """What must be true: its arguments, what is checked of them at load, and how it is judged.

    Each check is a subclass in `expect/`, with its word as `tag`. Its docstring is its entry in
    docs/reference/scenarios.md, as for a `StepKind`. The scenario's instance never changes; a copy
    goes to work for each run, and keeps what it sees beside its arguments.
    """

    SHORT: ClassVar[str] = ""
    """The argument that can be given without its name, as in `event-delivered: deploy`."""
    LIVE: ClassVar[bool] = True
    """Whether it is possible on real agents."""
    KIND: ClassVar[Literal["state", "news", "story", "count", ""]] = ""
    """Of how things are, what has arrived, what happened in which order, or a count that never
    falls. A step can wait for the first two; the first three need time until they hold."""
    IS_COSTLY: ClassVar[bool] = False
    """Whether it asks every node, so that it must not be judged too often."""
    NEEDS_TWO: ClassVar[bool] = False
    """Whether it looks at what one node says of another."""
    NEEDS_TIME: ClassVar[bool] = False
    """Whether it counts what happens while time passes; those of kind `count` do in any case."""
    NEEDS_RAFT: ClassVar[bool] = False
    HAS_BOUND: ClassVar[bool] = False
    """Whether `within: bound` is possible."""
    RECOVERS: ClassVar[bool] = False
    """Whether it holds as long as nobody has noticed a fault, and again some time after it."""
    SERF_TELLS: ClassVar[bool] = True
    """Whether real Serf agents tell what it needs."""
    EXPECTED: ClassVar[str] = ""
    """What it wants, for people. Arguments are `{check.name}`."""

    @property
    def expects_health(self) -> bool:
        """Whether this check of kind `state` passes in a healthy cluster."""
        return True

    def problems(self, survey: Survey, key: str) -> Problems:
        """What is wrong with the arguments, beyond their types and targets.

        Args:
            survey: The scenario up to here; as an expectation, all of it.
            key: The dotted name of the check's word, for the problems.
        """
        yield from ()

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """What else is wrong if it is expected, and not waited for.

        Args:
            expectation: When it must hold.
            step: The step that it counts from, if any.
            survey: The whole scenario.
            key: The dotted name of the expectation.
        """
        yield from ()

    def time_needed(self, cluster: ScenarioCluster, count: int) -> float:
        """Seconds, computed for so many nodes, in which it must hold again."""
        return cluster.bound(count).total

    def reaction_time(self, cluster: ScenarioCluster, count: int) -> float:
        """Return the seconds that a fault may take to affect this check, with `count` nodes."""
        return cluster.bound(count).detection

    def waits_from(self, facts: Facts, now: float) -> float:
        """From when on things count for a step that begins to wait now."""
        return now

    def begun(self, scene: Scene) -> Self:
        """A copy of it at work."""
        check = copy(self)
        check.begin(scene)
        return check

    def begin(self, scene: Scene) -> None:
        """Begin to look, and to listen."""
        self.scene = scene

    def expected(self) -> str:
        """`EXPECTED` with its arguments; checks with longer sentences override this."""
        return self.EXPECTED.format(check=self)

    async def judge(self) -> Judgement:
        """Compare, now."""
        raise NotImplementedError

    def measured(self) -> str:
        """What was found, for people, as of the last judgement. Apart, because it costs more."""
        raise NotImplementedError


Kind = TypeVar("Kind", bound=msgspec.Struct)


def word_of(kind: type[msgspec.Struct]) -> str:
    """What files call a step or a check; empty for their base classes."""
    return str(kind.__struct_config__.tag or "")


def by_word(base: type[Kind], *modules: ModuleType) -> dict[str, type[Kind]]:
    """The steps or checks that some modules define, in their order."""
    found = [one for module in modules for one in vars(module).values() if isinstance(one, type)]
    return {word_of(one): one for one in found if issubclass(one, base) and word_of(one)}


class Condition(Value, frozen=True):
    """A check that a step waits for."""

    args: CheckKind

    @property
    def word(self) -> str:
        """What files call it."""
        return word_of(type(self.args))


class TimedStep(Value, frozen=True):
    """One thing that happens, in the order of the file.

    `at` is a time since the cluster stood, `after` a time since the previous step was done, or a
    condition that must hold for the step to begin; within `timeout` seconds, or the run fails. A
    step in the `background` takes time, and goes on beside those after it.
    """

    args: StepKind
    at: float | None = None
    after: float | Condition | None = None
    timeout: float = STEP_TIMEOUT
    id: str = ""
    background: bool = False

    @property
    def word(self) -> str:
        """What files call it."""
        return word_of(type(self.args))

    def text(self, nodes: Sequence[str]) -> str:
        """What it did to some nodes, in a few words: `pause node-1 for 5 s`."""
        text, length = self.args.text(some_names(nodes)), self.args.length
        return f"{text} for {show_short(length)}" if length else text

    def waiting(self, title: str) -> str:
        """What it waits for before it is done, for people; empty if it comes at once."""
        match self.after:
            case Condition(word=word):
                return f"{title} waits for {word}, {show_seconds(self.timeout)} at most"
            case float(seconds) if seconds:
                return f"{title} comes in {show_seconds(seconds)}"
            case None if self.at is not None:
                return f"{title} comes at {show_seconds(self.at)}"
            case _:
                return ""


class Expectation(Value, frozen=True):
    """One thing that must be true.

    At a time (`at`), at the end (none of the others), at some moment `within` seconds after step
    `of` (the last one, or the beginning if there are none), or `always` from that step on (without
    `of`, from the beginning). `within` may be the computed convergence bound.
    """

    args: CheckKind
    at: float | None = None
    within: float | Literal["bound"] | None = None
    of: str = ""
    always: bool = False

    @property
    def word(self) -> str:
        """What files call it."""
        return word_of(type(self.args))


class Scenario(Setup, frozen=True):
    """A whole file."""

    steps: tuple[TimedStep, ...]
    expect: tuple[Expectation, ...]
    duration: float = 0.0
    """The run lasts at least this long after the cluster stood."""
    settle: float = 0.0
    """The cluster stands still so long before anything else, and from then on its traffic is
    measured; 0: neither. No part of files: who compares backends sets it."""

    @property
    def waits_for_effects(self) -> bool:
        """Whether the run continues after its last step until that has had its effect.

        Otherwise a file with no checks, or one that counts flaps, would end before anything shows.
        """
        counts_flaps = any(one.word == "flaps" for one in self.expect)
        return not self.duration and (counts_flaps or not self.expect)


class Survey:
    """A scenario while it is checked: what stands before the value in hand."""

    def __init__(self, scenario: Scenario, on: str) -> None:
        self.scenario = scenario
        self.cluster = scenario.cluster
        self.on = on
        """The backend."""
        self.names = dict(scenario.cluster.node_regions)
        """The nodes there are by now, each with its region."""
        self.places = scenario.cluster.node_places
        """The same nodes, each with its zone if it has one, or else its region."""
        self.steps: dict[str, TimedStep] = {}
        """Dotted name to each step so far, those of repeats included."""
        self.ids: dict[str, TimedStep] = {}
        """Id to its step."""

    def matching(self, targets: Sequence[str]) -> set[str]:
        """Return the nodes so far that names, globs, zones and regions mean."""
        return {name for one in targets for name in matching(one, self.names, self.places)}
