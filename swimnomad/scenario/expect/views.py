"""Checks of member lists: whether they are correct, consistent, and as expected."""

from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from functools import partial
from itertools import chain
from typing import ClassVar, Literal, get_args

import msgspec
from msgspec.structs import replace

from swimnomad.base.prose import plural
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.tables import CORRECT, Dispute, ListRule, ListWatch, Report
from swimnomad.scenario.facts.topic import Change
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Target, Targets
from swimnomad.scenario.spec.targets import is_late, of_step
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import Inspection
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import (
    Judgement,
    Scene,
    TargetNodes,
    grouped,
    named,
    since_text,
    some,
    wrong_views,
)
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey

View = Literal["alive", "failed", "left", "none"]
Status = Literal["alive", "leaving", "failed", "left", "none"]
VIEWS = ("alive", "failed", "left", "none")
Pair = tuple[str, str]
"""An (observer, member) pair."""


class ConvergedCheck(CheckKind, tag="converged"):
    """Every running node lists exactly the running nodes as alive, at their current addresses.

    A node that is listed as leaving does not count as alive. On real agents, that is sampled.
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "state"
    NEEDS_TWO: ClassVar[bool] = True
    HAS_BOUND: ClassVar[bool] = True
    RECOVERS: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "membership converges"

    def begin(self, scene: Scene) -> None:
        """Start a separate watch, so that wrong views from before the step do not count."""
        super().begin(scene)
        self._watch = scene.facts.lists.tables.watch(CORRECT, scene.start)
        self.follow = self._watch.follow

    def judge(self) -> Judgement:
        return _judge_watch(self._watch)

    def sees_removals(self, *, has_passed: bool) -> bool:
        return False

    def measured(self) -> str:
        """Describe the convergence time, or the first few incorrect views."""
        scene, watch = self.scene, self._watch
        if watch.holds_since is None:
            return wrong_views(watch, scene.facts)
        text = _converged_text(watch.holds_since, scene)
        if 0 < watch.holds_since <= scene.start:  # The summary may report an earlier divergence.
            text += f" from {show_seconds(scene.start)} on"
        return text


class AgreeCheck(CheckKind, tag="agree"):
    """All running nodes have the same member list: names, statuses, and addresses of live nodes."""

    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "state"
    HAS_HISTORY: ClassVar[bool] = True
    WAIT_INTERVAL: ClassVar[float] = 1.0
    NEEDS_TWO: ClassVar[bool] = True
    RECOVERS: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "all nodes have the same member list"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._lists = scene.facts.lists.tables.agreement(scene.start)
        self.follow = self._lists.follow

    def judge(self) -> Judgement:
        """Compare the nodes that have the same label."""
        facts, lists, pools = self.scene.facts, self._lists, self.scene.facts.nodes.pools()
        compared = sum(len(pool) for pool in pools if len(pool) > 1)
        if outdated := next(self._outdated(), None):
            still_fails = partial(facts.lists.has_wrong_address, *outdated)
            return Judgement(False, compared, still_fails=still_fails)
        for dispute in filter(None, map(lists.dispute, pools)):
            still_fails = partial(self._differ, dispute)
            return Judgement(False, compared, broken=lists.first_wrong, still_fails=still_fails)
        return Judgement(True, compared, lists.holds_since, lists.first_wrong)

    def sees_removals(self, *, has_passed: bool) -> bool:
        """Return whether the lists differ, since equal ones lose the same members."""
        return not has_passed

    def measured(self) -> str:
        """Describe which nodes disagree with the majority, with one example."""
        if outdated := [(observer, subject, "") for observer, subject in self._outdated()]:
            what = "an outdated address for {}{}"
            return grouped(outdated, "{} has " + what, "{} have " + what)
        lists, pools = self._lists, self.scene.facts.nodes.pools()
        for pool in pools:
            *odd, usual = groups = sorted(lists.groups(pool), key=len)
            if odd:
                one, other = odd[0][0], usual[0]
                member = lists.difference(one, other)
                return (
                    f"{len(groups):,} different member lists; {some([*chain(*odd)])} against"
                    f" {some(usual)}; {one} lists {member} as {lists.status(one, member)},"
                    f" {other} as {lists.status(other, member)}"
                )
        if len(pools) > 1:
            return f"all nodes of each of the {len(pools)} clusters have the same member list"
        text = f"all {plural(sum(map(len, pools)), 'node')} have the same member list"
        if (since := lists.holds_since) is not None and since > self.scene.start:
            return f"{text} {since_text(since, self.scene)}"
        return text

    def _outdated(self) -> Iterator[Pair]:
        facts = self.scene.facts
        for subject, observers in facts.lists.wrong_addresses.items():
            for observer in facts.nodes.running_with(subject) if observers else ():
                if facts.lists.has_wrong_address(observer, subject):
                    yield observer, subject

    def _differ(self, dispute: Dispute) -> bool:
        one, other, member = dispute
        return self._lists.status(one, member) != self._lists.status(other, member)


class StatusCheck(CheckKind, tag="status"):
    """All running observers (`seen-by`, default: all) list each node of `of` with a status in `as`.

    The statuses are `alive`, `failed`, `left` and `none` (not listed). On `sim`, there is also
    `leaving`. `alive` includes it only together with `left`, or for a node that is not running. On
    `sim`, `tags` also requires each entry to have these tags.
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "state"
    HAS_BOUND: ClassVar[bool] = True
    of: Targets
    seen: tuple[Status, ...]
    by: Targets = ("*",)
    tags: dict[str, str] = msgspec.field(default_factory=dict)

    def problems(self, survey: Survey, key: str) -> Problems:
        """Reject a check that can never fail, or that needs more than the backend can see."""
        if not supports(survey.on, Inspection) or survey.cluster.has_own_protocol:
            where = "observed only on sim, and not in the member lists of your own protocol"
            if self.tags:
                yield Problem(f"{key}.tags", f"tags are {where}")
            if "leaving" in self.seen:
                yield Problem(f"{key}.as", f"`leaving` is {where}")
        if set(self.seen) >= set(VIEWS) and not self.tags:
            yield Problem(f"{key}.as", "lists every status, so the check can never fail")
        if not self.seen:
            yield Problem(f"{key}.as", f"expected at least one of {', '.join(VIEWS)}")
        if any(map(is_late, (*self.of, *self.by))):
            return
        subjects = survey.matching(self.of)
        observers = survey.matching(self.by)
        if subjects == observers and len(subjects) == 1:
            yield Problem(key, f"{subjects.pop()} would be the only observer of itself")

    def expected(self) -> str:
        """Describe the expected statuses."""
        return f"{_lists(self.by, self.of, self.scene.facts, 'list')} {self._wanted()}"

    def _wanted(self) -> str:
        tags = f" with {_tags_text(self.tags)}" if self.tags else ""
        return _as(self.seen, " or ") + tags

    @property
    def expects_health(self) -> bool:
        """Whether `alive` is among the allowed statuses."""
        return "alive" in self.seen

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        facts, seen = scene.facts, frozenset[str](self.seen)
        self._of, self._by = TargetNodes(self.of, facts), TargetNodes(self.by, facts)
        # A node that really is leaving passes through that status on its way from alive to left.
        if_stopped = seen | ({"leaving"} if "alive" in seen else set())
        allowed: dict[Life, frozenset[str]] = dict.fromkeys(get_args(Life), if_stopped)
        if "left" not in seen:
            allowed["running"] = seen
        self._watch = facts.lists.tables.watch(ListRule(allowed, self._by, self._of), scene.start)
        self.follow = self._watch.follow

    def judge(self) -> Judgement:
        judgement = _judge_watch(self._watch)
        if not (self.tags and judgement.holds):
            return judgement
        if pair := next(self._wrong_tags(), None):
            return Judgement(
                False, judgement.examined, still_fails=partial(self._lacks_tags, *pair)
            )
        return replace(judgement, since=None)  # The tags may have arrived after the statuses.

    def sees_removals(self, *, has_passed: bool) -> bool:
        if "none" in self.seen:
            return not has_passed
        return has_passed and not {"failed", "left"}.isdisjoint(self.seen)

    def _wrong_tags(self) -> Iterator[Pair]:
        observers = list(self._by.nodes() & self.scene.facts.nodes.with_life("running"))
        for subject in self._of.nodes():
            for observer in observers:
                if observer != subject and self._lacks_tags(observer, subject):
                    yield observer, subject

    def _lacks_tags(self, observer: str, subject: str) -> bool:
        facts = self.scene.facts
        if facts.lists.tables.status(observer, subject) == "none":
            return False
        return not self.tags.items() <= (facts.tags.listed(observer, subject) or {}).items()

    def measured(self) -> str:
        """Describe when the statuses became correct, or the first few mismatches."""
        watch, scene = self._watch, self.scene
        if watch.holds_since is None:
            return wrong_views(watch, scene.facts)
        if not self.tags:
            return self._passed_text(watch.holds_since)
        if wrong := [(*pair, self._listed_tags(*pair)) for pair in self._wrong_tags()]:
            return grouped(wrong, "{} lists {} with {}", "{} list {} with {}")
        return f"{_lists(self.by, self.of, scene.facts, 'listed')} {self._wanted()}"

    def _listed_tags(self, observer: str, subject: str) -> str:
        tags = self.scene.facts.tags.listed(observer, subject) or {}
        return ", ".join(f"{key}={tags[key]}" if key in tags else f"no {key}" for key in self.tags)

    def _passed_text(self, since: float) -> str:
        """Format the result of a check that has been passing since the given time."""
        listed = _lists(self.by, self.of, self.scene.facts, "listed")
        return f"{listed} {_as(self.seen, ' or ')} {since_text(since, self.scene)}"


class TransitionsCheck(CheckKind, tag="transitions"):
    """All running observers (`seen-by`) have listed `of` with exactly the statuses `as`, in order.

    The first status is the one at the start of the check.
    """

    NEEDS_CORE: ClassVar[bool] = True
    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "story"
    NEEDS_TWO: ClassVar[bool] = True
    of: Target
    seen: tuple[View, ...]
    by: Targets = ("*",)

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        """Require a single node and at least one change of status."""
        where = f"{key}.transitions"
        if len(self.seen) < 2:
            yield Problem(f"{where}.as", "expected at least two statuses")
        if expectation.always:
            yield Problem(f"{key}.always", "not supported by transitions; use within or at")
        yield from one_node(self.of, survey, where)

    def expected(self) -> str:
        """Describe the expected sequence of statuses."""
        return f"{_lists(self.by, (self.of,), self.scene.facts, 'list')} {_as(self.seen)}"

    def begin(self, scene: Scene) -> None:
        """Record the current member lists, and listen for changes."""
        super().begin(scene)
        facts = scene.facts
        self._of, self._by = TargetNodes((self.of,), facts), TargetNodes(self.by, facts)
        self._since: float | None = None
        # The nodes a step acts on are known once it is done: until then any node may be meant.
        present = (
            name for name, life in facts.nodes.lives.items() if life in ("running", "paused")
        )
        self._first = {name: copy(facts.lists.views.get(name, {})) for name in present}
        self._later: dict[Pair, list[str]] = {}
        self.follow = self._follow

    def _story(self, observer: str, subject: str) -> list[str]:
        first = self._first.get(observer, {}).get(subject)
        later = self._later.get((observer, subject), [])
        return later if first is None else [first, *later]

    def _pairs(self) -> list[Pair]:
        facts = self.scene.facts
        observers = [name for name in facts.nodes.running if name in self._by]
        subjects = [name for name in facts.nodes.lives if name in self._of]
        return [(one, other) for other in subjects for one in observers if one != other]

    def judge(self) -> Judgement:
        pairs = self._pairs()
        if wrong := next(filter(self._deviates, pairs), None):
            return Judgement(False, len(pairs), still_fails=partial(self._deviates, wrong))
        return Judgement(bool(pairs), len(pairs), since=self._since)

    def _deviates(self, pair: Pair) -> bool:
        return self._story(*pair) != list(self.seen)

    def measured(self) -> str:
        """Return the sequences of statuses that differ from the expected one, if any do."""
        pairs = self._pairs()
        shown = list(filter(self._deviates, pairs))
        if not shown:
            return f"{_lists(self.by, (self.of,), self.scene.facts, 'listed')} {_as(self.seen)}"
        # A single subject need not be named.
        gap = " " if len({subject for _, subject in pairs}) > 1 else ""
        stories = [
            (
                observer,
                subject if gap else "",
                f"{gap}{_path(self._story(observer, subject))}",
            )
            for observer, subject in shown
        ]
        return grouped(stories, "{} saw {}{}")

    def _follow(self, change: Change) -> None:
        if type(change) is Report and self._of.may_be(change.subject):
            self._later.setdefault((change.observer, change.subject), []).append(change.seen)
            if change.subject in self._of and change.observer in self._by:
                self._since = change.time


def one_node(of: str, survey: Survey, where: str) -> Problems:
    """Yield an error unless `of` is a single node name or `of STEP`."""
    if of not in survey.names and of_step(of) is None:
        yield Problem(f"{where}.of", f"expected one node name or `of STEP`, got {of!r}")


def _judge_watch(watch: ListWatch) -> Judgement:
    breach = ""
    if watch.first_entry:
        observer, subject, seen = watch.first_entry
        entry = f"did not list {subject}" if seen == "none" else f"listed {subject} as {seen}"
        breach = f"{observer} {entry}"
    return Judgement(
        watch.holds_since is not None,
        watch.pairs,
        since=watch.holds_since,
        broken=watch.first_wrong,
        breach=breach,
    )


def _converged_text(time: float, scene: Scene) -> str:
    """Return the result of a `converged` check that has passed since this time."""
    if time <= scene.start:
        return "membership stayed converged"
    return f"membership converged {since_text(time, scene)}"


def _lists(by: Targets, of: Targets, facts: Facts, verb: str) -> str:
    observers = named(by, facts, "all peers")
    ending = "s" if verb == "list" and observers in facts.nodes.lives else ""
    return f"{observers} {verb}{ending} {named(of, facts, 'every node')}"


def _as(seen: Sequence[str], between: str = ", then ") -> str:
    return "as " + between.join("removed" if one == "none" else one for one in seen)


def _path(seen: Sequence[str]) -> str:
    return ", then ".join(seen) or "nothing"


def _tags_text(tags: Mapping[str, str]) -> str:
    return ", ".join(f"{key}={value}" for key, value in tags.items())
