"""Checks of member lists: whether they are correct, consistent, and as expected."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import copy
from typing import ClassVar, Literal

from swimnomad.base.prose import plural
from swimnomad.scenario.runtime.check_context import (
    Judgement,
    Scene,
    TargetNodes,
    grouped,
    named,
    since_text,
    some,
    wrong_views,
)
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import CheckKind, Expectation, Survey, TimedStep
from swimnomad.scenario.runtime.pair_watch import PairWatch
from swimnomad.scenario.runtime.timeline import Report
from swimnomad.scenario.spec.cluster import Targets
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import is_late, of_step
from swimnomad.scenario.spec.units import show_seconds

View = Literal["alive", "failed", "left", "none"]
VIEWS = ("alive", "failed", "left", "none")
Pair = tuple[str, str]
"""An (observer, member) pair."""


class ConvergedCheck(CheckKind, tag="converged"):
    """Every running node lists exactly the running nodes as alive, at their current addresses."""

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
        self._watch = scene.facts.watch(scene.facts.expected_view, scene.start, scene.facts.kind_of)

    async def judge(self) -> Judgement:
        return _judge_watch(self._watch)

    def measured(self) -> str:
        """Describe the convergence time, or the first few incorrect views."""
        scene, watch = self.scene, self._watch
        if watch.holds_since is None:
            return wrong_views(watch, scene.facts)
        text = converged_text(watch.holds_since, scene)
        if 0 < watch.holds_since <= scene.start:  # The summary may report an earlier divergence.
            text += f" from {show_seconds(scene.start)} on"
        return text


class AgreeCheck(CheckKind, tag="agree"):
    """All running nodes have the same member list: names, statuses, and addresses of live nodes."""

    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "state"
    IS_COSTLY: ClassVar[bool] = True
    NEEDS_TWO: ClassVar[bool] = True
    RECOVERS: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "all nodes have the same member list"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._found: dict[str, list[str]] = {}
        self._wrong_addresses: list[tuple[str, str, str]] = []
        self._since = scene.start

    async def judge(self) -> Judgement:
        """Compare the checksums of all nodes, separately for each label."""
        found: dict[str, list[str]] = {}
        clusters: dict[str, dict[str, int]] = {}
        facts = self.scene.facts
        for name in facts.running:
            checksum = await self.scene.backend.checksum(name)
            found.setdefault(checksum, []).append(name)
            checksums = clusters.setdefault(facts.labels.get(name, ""), {})
            checksums[checksum] = checksums.get(checksum, 0) + 1
        # The checksum is part of the HTTP API, and does not cover addresses.
        wrong_addresses = [
            (observer, subject, "")
            for subject in facts.wrong_addresses
            for observer in facts.running_with(subject)
            if facts.has_wrong_address(observer, subject)
        ]
        if self._found and (found, wrong_addresses) != (self._found, self._wrong_addresses):
            self._since = self.scene.backend.now
        self._found, self._wrong_addresses = found, wrong_addresses
        return Judgement(
            not wrong_addresses and all(len(checksums) == 1 for checksums in clusters.values()),
            since=self._since,
            looked=any(sum(checksums.values()) > 1 for checksums in clusters.values()),
        )

    def measured(self) -> str:
        """Describe which nodes disagree with the majority, with one example."""
        if self._wrong_addresses:
            what = "an outdated address for {}{}"
            return grouped(self._wrong_addresses, "{} has " + what, "{} have " + what)
        facts = self.scene.facts
        pools: dict[str, list[list[str]]] = {}
        for names in sorted(self._found.values(), key=len):
            pools.setdefault(facts.labels.get(names[0], ""), []).append(names)
        for *odd, usual in pools.values():
            if odd:
                differing = [name for names in odd for name in names]
                difference = next(self._differences(odd[0][0], usual[0]), "")
                lists = plural(len(odd) + 1, "different member list")
                return f"{lists}; {some(differing)} against {some(usual)}{difference}"
        if len(pools) > 1:
            return f"all nodes of each of the {len(pools)} clusters have the same member list"
        return (
            f"all {plural(sum(map(len, self._found.values())), 'node')} have the same member list"
        )

    def _differences(self, odd: str, usual: str) -> Iterator[str]:
        """Yield the members that two nodes list differently, if both are in one cluster."""
        facts = self.scene.facts
        if facts.is_apart(odd, usual):
            return
        views, others = facts.views.get(odd, {}), facts.views.get(usual, {})
        for name in facts.lives:
            seen, wanted = views.get(name, "none"), others.get(name, "none")
            if name not in (odd, usual) and seen != wanted:
                yield f"; {odd} lists {name} as {seen}, {usual} as {wanted}"


class StatusCheck(CheckKind, tag="status"):
    """All running observers (`seen-by`, default: all) list each node of `of` with a status in `as`.

    The statuses are `alive`, `failed`, `left` and `none` (not listed).
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "state"
    HAS_BOUND: ClassVar[bool] = True
    of: Targets
    seen: tuple[View, ...]
    by: Targets = ("*",)

    def problems(self, survey: Survey, key: str) -> Problems:
        """Reject a check that can never fail."""
        if set(self.seen) >= set(VIEWS):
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
        return f"{_lists(self.by, self.of, self.scene.facts, 'list')} {_as(self.seen, ' or ')}"

    @property
    def expects_health(self) -> bool:
        """Whether `alive` is among the allowed statuses."""
        return "alive" in self.seen

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        facts, allowed = scene.facts, frozenset[str](self.seen)
        of, by = TargetNodes(self.of, facts), TargetNodes(self.by, facts)

        def wanted(observer: str, subject: str) -> frozenset[str] | None:
            is_selected = (
                subject in of
                and observer in by
                and observer != subject
                and facts.lives.get(observer) == "running"
            )
            return allowed if is_selected else None

        follows_steps = of.follows_steps or by.follows_steps
        self._watch = facts.watch(wanted, scene.start, of.__contains__, follows_steps=follows_steps)

    async def judge(self) -> Judgement:
        return _judge_watch(self._watch)

    def measured(self) -> str:
        """Describe when the statuses became correct, or the first few mismatches."""
        watch, scene = self._watch, self.scene
        if watch.holds_since is None:
            return wrong_views(watch, scene.facts)
        return self.passed_text(watch.holds_since)

    def passed_text(self, since: float) -> str:
        """Format the result of a check that has been passing since the given time."""
        listed = _lists(self.by, self.of, self.scene.facts, "listed")
        return f"{listed} {_as(self.seen, ' or ')} {since_text(since, self.scene)}"


class TransitionsCheck(CheckKind, tag="transitions"):
    """All running observers (`seen-by`) have listed `of` with exactly the statuses `as`, in order.

    The first status is the one at the start of the check.
    """

    HAS_HISTORY: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "story"
    NEEDS_TWO: ClassVar[bool] = True
    of: str
    seen: tuple[View, ...]
    by: Targets = ("*",)

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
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
        self._first = {name: copy(facts.views.get(name, {})) for name in facts.running}
        self._later: dict[Pair, list[str]] = {}
        facts.listeners.append(self._listen)

    def _story(self, observer: str, subject: str) -> list[str]:
        first = self._first.get(observer, {}).get(subject)
        later = self._later.get((observer, subject), [])
        return later if first is None else [first, *later]

    def _pairs(self) -> list[Pair]:
        facts = self.scene.facts
        observers = [name for name in facts.running if name in self._by]
        subjects = [name for name in facts.lives if name in self._of]
        return [(one, other) for other in subjects for one in observers if one != other]

    async def judge(self) -> Judgement:
        pairs, wanted = self._pairs(), list(self.seen)
        holds = bool(pairs) and all(self._story(*pair) == wanted for pair in pairs)
        return Judgement(holds, since=self._since, looked=bool(pairs))

    def measured(self) -> str:
        """Return the sequences of statuses that differ from the expected one, if any do."""
        pairs, wanted = self._pairs(), list(self.seen)
        shown = [pair for pair in pairs if self._story(*pair) != wanted]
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

    def _listen(self, report: Report) -> None:
        if self._of.may_be(report.subject):
            self._later.setdefault((report.observer, report.subject), []).append(report.seen)
            if report.subject in self._of and report.observer in self._by:
                self._since = report.time


def one_node(of: str, survey: Survey, where: str) -> Problems:
    """Yield an error unless `of` is a single node name or `of STEP`."""
    if of not in survey.names and of_step(of) is None:
        yield Problem(f"{where}.of", f"expected one node name or `of STEP`, got {of!r}")


def _judge_watch(watch: PairWatch) -> Judgement:
    breach = ""
    if watch.first_entry:
        observer, subject, seen = watch.first_entry
        entry = f"did not list {subject}" if seen == "none" else f"listed {subject} as {seen}"
        breach = f"{observer} {entry}"
    return Judgement(
        watch.holds_since is not None,
        since=watch.holds_since,
        broken=watch.first_wrong,
        looked=watch.pairs > 0,
        breach=breach,
    )


def converged_text(time: float, scene: Scene) -> str:
    """Return the result of a `converged` check that has passed since this time."""
    if time <= scene.start:
        return "membership stayed converged"
    return f"membership converged {since_text(time, scene)}"


def _lists(by: Targets, of: Targets, facts: Facts, verb: str) -> str:
    observers = named(by, facts, "all peers")
    ending = "s" if verb == "list" and observers in facts.lives else ""
    return f"{observers} {verb}{ending} {named(of, facts, 'every node')}"


def _as(seen: Sequence[str], between: str = ", then ") -> str:
    return "as " + between.join("removed" if one == "none" else one for one in seen)


def _path(seen: Sequence[str]) -> str:
    return ", then ".join(seen) or "nothing"
