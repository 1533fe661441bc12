"""The input and output of a check, and helpers for wording its result."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import islice

from msgspec.structs import replace

from swimnomad.base.prose import some_names
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.sides import most_undetected
from swimnomad.scenario.facts.tables import ListWatch
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.targets import Names, OfStep, of_step
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import Backend, Usage

EXAMPLES_SHOWN_MAX = 3


class Judgement(Value, frozen=True):
    """The result of evaluating a check once.

    Attributes:
        examined: The number of nodes, entries or operations on which the result is based. A check
            that has never examined any is unknown.
        since: When it started to pass, if that is known exactly.
        broken: When it first failed since it started, for `always`.
        breach: What happened at `broken`, if that is known.
        still_fails: A quick test that one cause of the failure remains, given the same nodes. It
            spares a large cluster a whole evaluation after each change.
        finding: Makes an event, from the time, for what the result must show apart from the check.
        count: The number that the check limits, if it is a count.
        is_unknown: Whether the check could not find the answer.
    """

    holds: bool
    examined: int
    since: float | None = None
    broken: float | None = None
    breach: str = ""
    still_fails: Callable[[], bool] | None = None
    finding: Callable[[float], RunEvent] | None = None
    count: int = 0
    is_unknown: bool = False


class Counts(Value, frozen=True):
    """The counters of a run at one time."""

    flaps: int
    false_positives: int
    errors: int
    violations: int
    of_features: Mapping[str, int]


class Scene(Value, frozen=True):
    """The context in which a check starts."""

    facts: Facts
    backend: Backend
    cluster: ScenarioCluster
    start: float
    """The check's start time: its step's start time, or 0."""
    before: Counts
    """The counters at the start of the check."""
    usage: Mapping[str, Usage] | None = None
    """The traffic of each node at the start of the check."""
    detected_nodes: str = ""
    """The `DETECTED_NODES` of the step that the check is tied to."""
    place: str = ""
    """The position of that step in the scenario file."""

    def count_observers(self) -> int:
        """Return the number of nodes that are running, or have run for a time since the start."""
        nodes = self.facts.nodes
        if self.backend.now <= self.start:
            return 0
        if (running := len(nodes.with_life("running"))) > 1:
            return running
        stops = self.facts.faults.of_process.items()
        return running + sum(
            name in nodes.lives and stop.start > self.start for name, stop in stops
        )


def current_bound(cluster: ScenarioCluster, facts: Facts) -> ConvergenceBound:
    """Return the convergence bound, with time to probe the members that have just gone silent."""
    bound = cluster.bound(facts.nodes.count)
    observers, silent = most_undetected(facts)
    if silent <= 1:
        return bound
    return replace(bound, probing=cluster.bound(observers + silent, silent).probing)


def some(items: Collection[str], between: str = ", ", total: int = 0) -> str:
    """Join the first few items, followed by a count of the rest, or of the rest of a `total`."""
    total = total or len(items)
    shown = list(islice(items, EXAMPLES_SHOWN_MAX + (total == EXAMPLES_SHOWN_MAX + 1)))
    more = total - len(shown)
    return between.join(shown) + (f" and {more:,} more" if more else "")


def grouped(claims: Iterable[tuple[str, str, str]], form: str, plural: str = "") -> str:
    """Describe the views that nodes have of each other, in as few phrases as possible.

    Args:
        claims: Triples of observer, subject and a detail, which may be empty.
        form: The template of a phrase, such as `{} lists {}{}`.
        plural: The template for several observers, such as `{} list {}{}`; defaults to `form`.
    """
    observers: dict[tuple[str, str], list[str]] = {}
    for observer, subject, what in claims:
        observers.setdefault((subject, what), []).append(observer)
    by_subject = ((tuple(names), subject, what) for (subject, what), names in observers.items())
    return grouped_by_observers(by_subject, form, plural)


def grouped_by_observers(
    claims: Iterable[tuple[Collection[str], str, str]], form: str, plural: str = ""
) -> str:
    """Like `grouped`, for claims that each have a hashable collection of observers."""
    subjects: dict[tuple[Collection[str], str], list[str]] = {}
    for names, subject, what in claims:
        subjects.setdefault((names, what), []).append(subject)
    phrases = [
        (plural or form if len(names) > 1 else form).format(some(names), some(about), what)
        for (names, what), about in islice(subjects.items(), EXAMPLES_SHOWN_MAX + 1)
    ]
    return some(phrases, "; ", len(subjects))


class TargetNodes:
    """The nodes that targets currently select. `of STEP` is empty until that step has run."""

    def __init__(self, targets: Sequence[str], facts: Facts) -> None:
        self.targets = tuple(targets)
        self._facts = facts
        self._names = Names([one for one in targets if of_step(one) is None], facts.nodes.places)
        self._matched, self._compared = facts.nodes.numbering.none(), 0
        """The nodes that those targets select, and the number of nodes that were compared."""
        self._steps = [step for one in targets if (step := of_step(one)) is not None]
        self._hits: dict[OfStep, tuple[tuple[str, ...], frozenset[str]]] = {}

    @property
    def follows_steps(self) -> bool:
        """Whether the selection depends on the nodes of a step."""
        return bool(self._steps)

    def may_be(self, name: str) -> bool:
        """Return whether a node is selected, or could be once a step has run."""
        return self.follows_steps or name in self

    def __contains__(self, name: str) -> bool:
        return name in self._names or any(self._is_hit(name, step) for step in self._steps)

    def nodes(self) -> NodeSet:
        """Return all members that are selected."""
        nodes = self._facts.nodes
        numbering, existing = nodes.numbering, nodes.existing()
        if "*" in self.targets:
            return existing
        if self._compared < len(numbering.names):
            self._matched |= numbering.set_of(self._names.among(numbering.names[self._compared :]))
            self._compared = len(numbering.names)
        selected = self._matched
        for step in self._steps:
            if (hits := nodes.hits.get(step.step)) is not None:
                hit = numbering.set_of(hits)
                selected |= existing - hit if step.others else hit
        return selected & existing

    def _is_hit(self, name: str, step: OfStep) -> bool:
        hits = self._facts.nodes.hits.get(step.step)
        if hits is None:
            return False
        known = self._hits.get(step)
        if known is None or known[0] is not hits:
            known = self._hits[step] = hits, frozenset(hits)
        return (name in known[1]) != step.others


def since_text(time: float, scene: Scene) -> str:
    """Say when a check started to pass: `after 4.87 s` from its step, or else `at 66.1 s`."""
    if time <= scene.start:
        return "throughout"
    return f"{'after' if scene.place else 'at'} {show_seconds(time - scene.start)}"


def wrong_views(watch: ListWatch, facts: Facts, *, alive: str = "alive") -> str:
    """Describe the first few views that a watch does not allow. `alive` names that status."""
    wrong = [
        (
            observers,
            _with_life(subject, facts),
            _status_text(observers, subject, seen, facts, alive),
        )
        for observers, subject, seen in watch.wrong_entries()
    ]
    present, missing = [one for one in wrong if one[2]], [one for one in wrong if not one[2]]
    listed = grouped_by_observers(present, "{} lists {}{}", "{} list {}{}")
    absent = grouped_by_observers(missing, "{} does not list {}{}", "{} do not list {}{}")
    return "; ".join(filter(None, (listed, absent)))


def _with_life(name: str, facts: Facts) -> str:
    life = facts.nodes.lives[name]
    return name if life == "running" else f"{name} ({life})"


def _status_text(
    observers: Iterable[str], subject: str, seen: str, facts: Facts, alive: str
) -> str:
    if seen == "none":
        return ""
    has_moved = subject in facts.lists.wrong_addresses
    if has_moved and facts.lists.has_wrong_address(next(iter(observers)), subject):
        return f" as {seen} at an outdated address"
    return f" as {alive if seen == 'alive' else seen}"


def named(targets: Sequence[str], facts: Facts, everyone: str = "all nodes") -> str:
    """Return targets as part of a sentence, with the names of the nodes if there are few."""
    if tuple(targets) == ("*",):
        return everyone
    names = list(TargetNodes(targets, facts).nodes())
    return some_names(names) if names else ", ".join(map(target_text, targets))


def target_text(target: str) -> str:
    """Return one unresolved target as part of a sentence."""
    if (step := of_step(target)) is None:
        return target
    return f"all but the nodes of {step.step}" if step.others else f"the nodes of {step.step}"
