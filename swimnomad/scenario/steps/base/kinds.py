"""The classes of a scenario, and the base classes of its steps and checks.

Steps and checks select nodes with targets, which `spec/targets.py` describes.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from itertools import chain
from types import ModuleType
from typing import ClassVar, Literal, NamedTuple, Self, TypeVar

import msgspec

from swimnomad.base.names import OUTSIDE, Value
from swimnomad.base.prose import some_names
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.facts.events import Unobserved
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import LEAVE, FaultKind
from swimnomad.scenario.facts.messages import NewsKind
from swimnomad.scenario.facts.topic import Aspect, Change
from swimnomad.scenario.spec.cluster import AttachedCluster, ScenarioCluster, Setup, Targets
from swimnomad.scenario.spec.limits import exceeded_limit
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import is_random, matching
from swimnomad.scenario.spec.units import show_seconds, show_short
from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, TargetNodes, target_text
from swimnomad.scenario.steps.base.step_context import StepContext

ROUNDING = 1e-9
STEP_TIMEOUT = 300.0
"""Default time that a step waits for its condition, in seconds."""
Requirement = Literal["links", "delays", "tcp-loss", "cgroup", "strace", "small-disk", "growth"]
"""What real hosts must provide for a step. `delays` is a process that carries their packets, and
`growth` the ability to start a node with other addresses."""


def _key(field: str) -> str:
    return "for" if field == "lasting" else field.replace("_", "-")


class FaultLook(NamedTuple):
    """The appearance of a fault on a page. An instant fault has no duration."""

    label: str
    colour: Literal["cut", "link", "host"]
    is_instant: bool = False


class InnerRounds(NamedTuple):
    """The inner steps of a loop run this many times, on batches of one size if it has batches."""

    times: int
    batch: int | None = None


class StepKind(Value, frozen=True, rename=_key):
    """Base class for steps. It defines their arguments, validation and execution.

    Each step is a subclass in `steps/`, with its name as `tag`. Its docstring is its entry in
    docs/reference/scenarios.md and names every argument; the first line is also in the JSON Schema.
    """

    SHORT: ClassVar[str] = ""
    """The argument that can be given without its name, as in `kill: node-3`."""
    LIVE: ClassVar[str] = "yes"
    """How the step works on real agents, for the docs."""
    NEEDS: ClassVar[type | None] = None
    """The optional protocol that the backend must implement; see `backend.py`."""
    IS_UNIVERSAL: ClassVar[bool] = False
    """Whether the step works on any program, since it needs only a process and a host."""
    LIVES: ClassVar[tuple[Life, ...]] = ()
    """The states that the target nodes must be in; empty for any state."""
    HITS_CLIENTS: ClassVar[bool] = False
    """Whether its targets include Nomad's clients, which do not gossip."""
    HITS_OUTSIDE: ClassVar[bool] = False
    """Whether its targets include the outside of a simulated cluster with real ports."""
    NOUN: ClassVar[str] = ""
    """The step's fault in a sentence, such as `a packet flood`."""
    FLAP_DURING: ClassVar[str] = ""
    FLAP_AFTER: ClassVar[str] = ""
    """The cause of a flap during the fault and after it, if `NOUN` does not express that."""
    FAULT: ClassVar[FaultKind | None] = None
    """The type of its fault, if that needs more than the step's name; see `fault_kind`."""
    LOOK: ClassVar[FaultLook | None] = None
    """How pages show the fault on a node; None if the step changes the state of its process."""
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {}
    """The minimum and maximum of each integer argument."""
    ENDED_BY: ClassVar[str] = ""
    """The step that undoes this step; empty if the effect ends automatically."""
    NEEDS_RAFT: ClassVar[bool] = False
    NEEDS_MEMBER: ClassVar[bool] = False
    """Whether it has no meaning for an application with its own gossip protocol."""
    NEEDS_SERF: ClassVar[bool] = False
    DETECTED_NODES: ClassVar[str] = ""
    """The term for the nodes that peers should mark failed afterwards; empty if there are none."""
    CHANGES_MEMBERS: ClassVar[bool] = False
    """Whether the step adds or removes members without stopping a process."""
    ADDS_NODES: ClassVar[bool] = False
    """Whether its `target` names new nodes, or gives their number."""
    SENDS: ClassVar[NewsKind | None] = None
    """The kind of message that the step makes a node broadcast."""
    TAKES_TIME: ClassVar[bool] = False
    """Whether the step has to wait for a node to report completion."""
    STARTS_NODES: ClassVar[bool] = False
    """Whether its checks measure from its return, since starting real processes takes time."""
    RUNS_STEPS: ClassVar[bool] = False
    """Whether the runner executes the step as a series of other steps."""
    ENDS_RECOVERED: ClassVar[bool] = False
    """Whether the step returns only after the cluster has recovered from it."""
    RECOVERS_CLUSTER: ClassVar[bool] = False
    """Whether the step undoes all faults, and fails unless the cluster then recovers."""
    RESOLVES_TARGETS: ClassVar[bool] = False
    """Whether it resolves Raft roles and `of STEP` by itself, again in each of its rounds."""
    WRITES: ClassVar[bool] = False
    """Whether the step sends writes to a cluster that has Raft."""
    SLOWS_RAFT: ClassVar[bool] = False
    """Whether its fault can delay elections and writes without stopping them."""
    DISTURBS: ClassVar[bool] = True
    """Whether the step can change member lists or leadership."""
    RECURS: ClassVar[bool] = False
    """Whether the step accepts `for`, `every` and `times`."""
    TEXT: ClassVar[str] = ""
    """A description that starts with a verb: `pause {who}`. Arguments are `{step.name}`."""

    @property
    def fault_kind(self) -> FaultKind:
        """The type under which the step's fault is logged."""
        return self.FAULT or FaultKind(word_of(type(self)))

    @classmethod
    def is_ended_by(cls, *steps: type[StepKind]) -> bool:
        """Return whether one of these steps undoes this one."""
        return cls.ENDED_BY in map(word_of, steps)

    @property
    def subjects(self) -> Targets:
        """The targets that the step acts on, as opposed to its peers or helpers."""
        return getattr(self, "target", ())

    @property
    def new_nodes(self) -> Targets:
        """The names of the nodes that the step adds, other than replacements."""
        return self.subjects if self.ADDS_NODES else ()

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

    @property
    def minimum_length(self) -> float:
        """The seconds that the step takes at least."""
        return 0.0

    def heals(self, step: TimedStep) -> bool:
        """Return whether this step ends the faults of an earlier one, and their recurrences."""
        return False

    @property
    def stops_processes(self) -> bool:
        """Whether the step kills nodes, or makes them leave."""
        return self.fault_kind.ends_process or self.replaces_nodes

    @property
    def starts_processes(self) -> bool:
        """Whether the step starts nodes, also when its fault expires."""
        is_temporary = self.fault_kind.ends_process and self.length > 0
        return self.STARTS_NODES or self.replaces_nodes or is_temporary

    @property
    def changes_settings(self) -> bool:
        """Whether the step leaves a node with another label or gossip key."""
        return False

    @property
    def new_program(self) -> str:
        """The program to which the step switches its nodes; empty if they keep theirs."""
        return ""

    def nodes_per_round(self, nodes: int) -> int:
        """Return on how many nodes each of its `rounds` acts, if its `subjects` select `nodes`."""
        return nodes

    def usual_length(self, nodes: int) -> float:
        """Estimate the seconds from the step's start until its last action, in a cluster."""
        return self.span

    @property
    def replaces_nodes(self) -> bool:
        """Whether the step starts nodes under new names in place of its targets."""
        return False

    @property
    def leaves(self) -> bool:
        """Whether the step makes nodes leave gracefully."""
        return self.FAULT == LEAVE or getattr(self, "how", None) == "leave"

    @property
    def is_instant(self) -> bool:
        """Whether these arguments make the fault a single event, which leaves nothing to undo."""
        return False

    @property
    def length(self) -> float:
        """Duration of the step's effect in seconds; 0 if it does not expire."""
        return getattr(self, "lasting", None) or 0.0

    @property
    def period(self) -> float:
        """Seconds from one injection of a recurring fault to the next; 0 if it does not recur."""
        return (getattr(self, "every", None) or 0.0) if self.RECURS else 0.0

    @property
    def recurs_until_the_end(self) -> bool:
        """Whether the fault recurs for as long as the scenario's `duration`, if it has one."""
        return bool(self.period) and not getattr(self, "times", None)

    def injections(self, remaining: float) -> int:
        """Return how many times the step runs, with `remaining` seconds of `duration` left."""
        if not self.period:
            return 1
        return getattr(self, "times", None) or max(math.ceil(remaining / self.period - ROUNDING), 1)

    @property
    def rounds(self) -> int:
        """The number of actions that one injection schedules."""
        return 1

    @property
    def span(self) -> float:
        """Seconds until all effects of one injection have expired."""
        return self.length

    def problems(self, survey: Survey, key: str) -> Problems:
        """Yield validation errors other than those in types, ranges and targets.

        Args:
            survey: The scenario up to this step.
            key: The dotted name of the step, for the errors.
        """
        yield from ()

    def requirements(self) -> Iterator[Requirement]:
        """Yield what real hosts must provide for the step."""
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


class CheckKind(msgspec.Struct, dict=True, rename={"seen": "as", "by": "seen-by"}):
    """Base class for checks. It defines their arguments, validation and evaluation.

    Each check is a subclass in `expect/`, with its name as `tag`. Its docstring is its entry in
    docs/reference/scenarios.md. The scenario's instance never changes: each run uses a copy, which
    holds its state alongside the arguments.
    """

    SHORT: ClassVar[str] = ""
    """The argument that can be given without its name, as in `event-delivered: deploy`."""
    NEEDS: ClassVar[type | None] = None
    """The optional protocol that the backend must implement; see `backend.py`."""
    IS_UNIVERSAL: ClassVar[bool] = False
    """Whether the check works on any program, since it needs only member lists."""
    KIND: ClassVar[Literal["state", "news", "story", "count", ""]] = ""
    """What is checked: the current state, an arrival (`news`), a sequence (`story`), or a count
    that only grows. Steps can wait for the first two; the first three need time to pass."""
    READS: ClassVar[tuple[Aspect, ...]] = ("views",)
    """The facts after whose changes the check is evaluated, besides `nodes`."""
    IS_SAMPLED: ClassVar[bool] = False
    """Whether the check is evaluated at intervals instead, after a call of `sample`."""
    KEEPS_SAMPLES: ClassVar[bool] = False
    """Whether a sampled check needs the samples of the whole run, even without `always`."""
    HAS_HISTORY: ClassVar[bool] = False
    """Whether the check reads only what `timeline.py` keeps, so it can start in the past."""
    STEADY_TIME: ClassVar[float] = 0.0
    """Seconds for which a healthy state must last to satisfy `within`."""
    WAIT_INTERVAL: ClassVar[float] = POLL
    """Seconds between two evaluations as a step's condition. The runs of seeds depend on it."""
    NEEDS_TWO: ClassVar[bool] = False
    """Whether the check needs one node's view of another."""
    NEEDS_RAFT: ClassVar[bool] = False
    NEEDS_MEMBER: ClassVar[bool] = False
    """Whether it has no meaning for an application with its own gossip protocol."""
    NEEDS_SERF: ClassVar[bool] = False
    NEEDS_LISTS: ClassVar[bool] = True
    """Whether the check proves nothing unless the nodes have member lists."""
    FOLLOWS_FAULTS: ClassVar[bool] = False
    """Whether `within` counts from the end of all steps and faults, or of the step in `of`."""
    HAS_BOUND: ClassVar[bool] = False
    """Whether the check supports `within: bound`."""
    RECOVERS: ClassVar[bool] = False
    """Whether the check passes until a fault is detected, and again after recovery."""
    IS_FINAL: ClassVar[bool] = False
    """Whether no later effect of a fault can undo a pass."""
    NEEDS_TRAFFIC: ClassVar[bool] = False
    """Whether its answer depends on how much else the nodes have to send."""
    EXPECTED: ClassVar[str] = ""
    """A description of the expected outcome. Arguments are `{check.name}`."""

    @property
    def expects_health(self) -> bool:
        """Whether this check of kind `state` passes in a healthy cluster."""
        return True

    def problems(self, survey: Survey, key: str) -> Problems:
        """Yield validation errors other than those in types and targets.

        Args:
            survey: The scenario so far; for an expectation, the whole scenario.
            key: The dotted name of the check, for the errors.
        """
        yield from ()

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """Yield the additional errors of a check that is used as an expectation.

        Args:
            expectation: The check with its timing.
            step: The step that the check is tied to, if any.
            survey: The whole scenario.
            key: The dotted name of the expectation.
        """
        yield from ()

    def time_needed(self, cluster: ScenarioCluster, count: int) -> float:
        """Return the seconds within which the check must pass again, with `count` nodes."""
        return cluster.bound(count).total

    def may_need_time(self) -> bool:
        """Return whether a running check that fails could pass if the run were longer."""
        return True

    def without_data(self) -> str:
        """Describe a running check that has never had anything to evaluate."""
        return "there was nothing to check; it needs running nodes, and time to pass"

    def doubt_at_the_end(self, remedy: str) -> str:
        """Return why a pass at the end of the run is not proved; empty if it is.

        `remedy` says how to get a longer run.
        """
        return ""

    def time_to_decide(self) -> float:
        """Return for how many more seconds a run without `duration` must last for this check."""
        return 0.0

    def reaction_time(self, cluster: ScenarioCluster, count: int) -> float:
        """Return the seconds that a fault may take to affect this check, with `count` nodes."""
        return cluster.bound(count).detection

    def waits_from(self, facts: Facts, now: float) -> float:
        """Return the time from which events count for a step that starts waiting now."""
        return now

    def begun(self, scene: Scene) -> Self:
        """Return a running copy of the check."""
        check = copy(self)
        check.begin(scene)
        return check

    def begin(self, scene: Scene) -> None:
        """Initialize the check's state. To receive the changes of the facts, set `follow`."""
        self.scene = scene
        self.follow: Callable[[Change], None] | None = None

    def expected(self) -> str:
        """Describe the expected outcome. By default this formats `EXPECTED`."""
        return self.EXPECTED.format(check=self)

    async def sample(self) -> None:
        """Read from the nodes what the next evaluation needs, if the check `IS_SAMPLED`."""

    def judge(self) -> Judgement:
        """Evaluate the check on the facts as they are."""
        raise NotImplementedError

    def first_gap(self) -> Unobserved | None:
        """Return the first period in which a node that the check depends on was not observed."""
        facts = self.scene.facts
        observers = TargetNodes(getattr(self, "by", ("*",)), facts)
        for gap in facts.lists.unobserved:
            is_read = ("raft" if gap.state == "raft" else "views") in self.READS
            if is_read and gap.node in observers and gap.end_s > self.scene.start:
                return gap
        return None

    def measured(self) -> str:
        """Describe the last evaluation. This is separate from `judge` because it costs more."""
        raise NotImplementedError

    def measured_throughout(self) -> str:
        """Describe all evaluations of a check with `always`, which has passed each of them."""
        return self.measured()


Kind = TypeVar("Kind", bound=msgspec.Struct)


def word_of(kind: type[msgspec.Struct]) -> str:
    """Return the name of a step or check in scenario files; empty for base classes."""
    return str(kind.__struct_config__.tag or "")


def by_word(base: type[Kind], *modules: ModuleType) -> dict[str, type[Kind]]:
    """Return the steps or checks that these modules define, by name and in order."""
    found = [one for module in modules for one in vars(module).values() if isinstance(one, type)]
    return {word_of(one): one for one in found if issubclass(one, base) and word_of(one)}


class Condition(Value, frozen=True):
    """A check that a step waits for."""

    args: CheckKind

    @property
    def word(self) -> str:
        """The name of the check in scenario files."""
        return word_of(type(self.args))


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


class Expectation(Value, frozen=True):
    """A check with its timing.

    It must pass `at` a time, at some moment `within` a time after the step `of` (default: the last
    step), `always` from that step on (default: from the start), or otherwise at the end of the run.
    `within` may be the computed convergence bound.
    """

    args: CheckKind
    at: float | None = None
    within: float | Literal["bound"] | None = None
    of: str = ""
    always: bool = False

    @property
    def word(self) -> str:
        """The name of the check in scenario files."""
        return word_of(type(self.args))


class Scenario(Setup, frozen=True):
    """A complete scenario file."""

    steps: tuple[TimedStep, ...]
    expect: tuple[Expectation, ...]
    duration: float = 0.0
    """Minimum length of the run in seconds. With 0, it lasts until its effects are over."""
    settle: float = 0.0
    """Seconds before the scenario's time starts and its traffic is measured; 0 disables both."""
    skip_idle: bool = False
    """Whether the simulator skips the time in which nothing can change."""
    exact_timing: bool = False
    """Whether the run is like a script's: its time starts with the first node, it continues after
    a failed step, and its `duration` does not wait for faults to expire."""
    attached: AttachedCluster | None = None
    """The running cluster that it was loaded for. Scenario files cannot set this."""
    notes: tuple[str, ...] = ()
    """What `--like` has read and assumed. Scenario files cannot set this either."""
    drill: bool = False
    """Whether each kill, pause and partition waits for a healthy cluster, and is measured."""
    has_outside: bool = False
    """Whether real programs can join its simulated nodes. Scenario files cannot set this."""

    @property
    def lists_unfinished_steps(self) -> bool:
        """Whether the record has the background steps that the end of the run has interrupted."""
        return not self.exact_timing


class Survey:
    """The state of a scenario's validation: what the file has defined so far."""

    def __init__(self, scenario: Scenario, on: str) -> None:
        self.scenario = scenario
        self.cluster = scenario.cluster
        self.on = on
        """The backend."""
        self.names = dict(scenario.cluster.node_regions)
        """The region of each node defined so far."""
        self.clients = scenario.cluster.client_places
        """Nomad's clients, which are not in `names`."""
        self.places = scenario.cluster.all_places
        """The zone of each node, or its region if it has no zone."""
        for name in scenario.attached.followed if scenario.attached else ():
            self.names[name] = self.places[name] = next(iter(self.cluster.groups))
        self.steps: dict[str, TimedStep] = {}
        """The steps so far by dotted name, including those inside loops."""
        self.ids: dict[str, TimedStep] = {}
        """The steps so far by ID."""
        self.stopped: set[str] = set()
        """The nodes that the steps so far may have stopped. They do not count towards a limit."""

    def inner_problems(self, steps: Sequence[TimedStep], key: str, *, is_once: bool) -> Problems:
        """Yield the errors of the steps inside a loop, and take them into the survey."""
        raise NotImplementedError

    def condition_problems(self, args: CheckKind, key: str) -> Problems:
        """Yield the errors of a condition that a step waits for."""
        raise NotImplementedError

    def program_problems(
        self, settings: Mapping[str, object], key: str, label: str = ""
    ) -> Problems:
        """Yield errors for a step's `overrides` and `label` that the nodes' programs lack."""
        raise NotImplementedError

    def matching(self, targets: Sequence[str]) -> set[str]:
        """Return the known nodes that match these names, globs, zones and regions."""
        names = {**self.names, **self.clients}
        if self.scenario.has_outside:
            names[OUTSIDE] = ""
        certain = (one for one in targets if not is_random(one))
        return {name for one in certain for name in matching(one, names, self.places)}

    def limit_problems(self, key: str, added: int, server_regions: Iterable[str]) -> Problems:
        """Yield an error if further nodes are certain to exceed a limit; see `exceeded_limit`.

        `StepContext.check_limits` decides the cases that depend on the run.
        """
        nodes = len(self.places) - len(self.stopped) + added
        regions = chain(self.server_regions(self.places.servers - self.stopped), server_regions)
        if text := exceeded_limit(self.cluster, self.on, nodes, regions):
            yield Problem(key, text)

    def server_regions(self, names: set[str]) -> list[str]:
        """Return the region of each server among some nodes, in alphabetical order."""
        return sorted(self.names[name] for name in names & self.places.servers)
