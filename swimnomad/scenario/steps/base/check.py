"""The base class of checks, and the two uses of a check: as a condition, and as an expectation."""

from collections.abc import Callable
from copy import copy
from typing import ClassVar, Literal, Self

import msgspec

from swimnomad.base.user_code import Reference
from swimnomad.base.values import Value
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.facts.events import Unobserved
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.topic import Aspect, Change
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problems
from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, TargetNodes
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey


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
    HITS_CLIENTS: ClassVar[bool] = False
    """Whether its targets include the nodes that are no members."""
    NEEDS_TWO: ClassVar[bool] = False
    """Whether the check needs one node's view of another."""
    NEEDS_CORE: ClassVar[bool] = False
    """Whether it needs the packets or the states of the protocol code, which the model lacks."""
    NEEDS_RAFT: ClassVar[bool] = False
    AWAITS_ELECTION: ClassVar[bool] = False
    """Whether its time limit depends on the speed of elections, rather than on that of gossip."""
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
    IS_AVERAGE: ClassVar[bool] = False
    """Whether its result depends on the length of the run, even in a cluster at rest."""
    IS_SAFETY: ClassVar[bool] = False
    """Whether its failure is worse than any outage."""
    NEEDS_NODES: ClassVar[bool] = True
    """Whether a check that expects a healthy state fails while no node is running."""
    NEEDS_TRAFFIC: ClassVar[bool] = False
    """Whether its answer depends on how much else the nodes have to send."""
    EXPECTED: ClassVar[str] = ""
    """A description of the expected outcome. Arguments are `{check.name}`."""

    @classmethod
    def guards_rollout(cls, cluster: ScenarioCluster) -> bool:
        """Return whether `--like` adds this check to a rollout, in place of those of Raft."""
        return False

    @property
    def code(self) -> Reference | None:
        """The user's function that implements the check; None for a built-in one."""
        return None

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
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        """Yield the additional errors of a check that is used as an expectation.

        Args:
            expectation: The check with its timing.
            step: The step that the check is tied to, if any.
            survey: The whole scenario.
            key: The dotted name of the expectation.
        """
        yield from ()

    def with_own_limit(self, seconds: float) -> Self | None:
        """Return the check with `within` as an argument, if that does not count from a step."""
        return None

    def time_needed(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        """Return the seconds within which the check must pass again after a fault."""
        return bound.total

    def may_need_time(self) -> bool:
        """Return whether a running check that fails could pass if the run were longer."""
        return self.KIND != "count"

    def is_final(self, *, has_passed: bool) -> bool:
        """Return whether a running check would have the same result after a longer run."""
        return self.IS_FINAL if has_passed else not self.may_need_time()

    def sees_removals(self, *, has_passed: bool) -> bool:
        """Return whether the result can change when failed and left members are reaped."""
        return self.KIND in ("state", "story") and "views" in self.READS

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

    def reaction_time(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        """Return the seconds that a fault may take to affect this check."""
        return bound.detection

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


class Condition(Value, frozen=True):
    """A check that a step waits for."""

    args: CheckKind

    @property
    def word(self) -> str:
        """The name of the check in scenario files."""
        return word_of(type(self.args))


class Expectation(Value, frozen=True):
    """A check with its timing.

    It must pass `at` a time, at some moment `within` a time after the step `of` (default: the last
    step), `always` from that step on (default: from the start), or otherwise at the end of the run.
    `within` may be the computed convergence bound. With `always`, a state may be wrong for up to
    `tolerate` seconds at a time.
    """

    args: CheckKind
    at: float | None = None
    within: float | Literal["bound"] | None = None
    of: str = ""
    always: bool = False
    tolerate: float | None = None

    def __post_init__(self) -> None:
        if isinstance(self.within, float | int) and (args := self.args.with_own_limit(self.within)):
            msgspec.structs.force_setattr(self, "args", args)
            msgspec.structs.force_setattr(self, "within", None)

    @property
    def word(self) -> str:
        """The name of the check in scenario files."""
        return word_of(type(self.args))
