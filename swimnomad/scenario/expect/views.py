"""Checks of how nodes see each other: whether it is true, the same everywhere, and as expected."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import copy
from typing import ClassVar, Literal

from swimnomad.scenario.cluster import Targets
from swimnomad.scenario.facts import Facts, Report
from swimnomad.scenario.model import CheckKind, Expectation, Survey, TimedStep
from swimnomad.scenario.pair_watch import PairWatch
from swimnomad.scenario.problem import Problem, Problems
from swimnomad.scenario.scene import Judgement, Scene, TargetNodes, grouped, named, see, some
from swimnomad.scenario.targets import is_late, matching, of_step
from swimnomad.scenario.units import show_seconds

View = Literal["alive", "failed", "left", "none"]
VIEWS = ("alive", "failed", "left", "none")
Pair = tuple[str, str]
"""Observer and member."""


class ConvergedCheck(CheckKind, tag="converged"):
    """Every running node sees all running ones (of its label) as alive, and no other node."""

    KIND: ClassVar = "state"
    NEEDS_TWO: ClassVar[bool] = True
    HAS_BOUND: ClassVar[bool] = True
    RECOVERS: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "every view is true"

    def begin(self, scene: Scene) -> None:
        """With a watch of its own: the moments before its step must not count as broken."""
        super().begin(scene)
        self._watch = scene.facts.watch(scene.facts.expected_view, scene.start, scene.facts.kind_of)

    async def judge(self) -> Judgement:
        """Compare, now."""
        return _judge_watch(self._watch)

    def measured(self) -> str:
        """The time it took, or the first views that differ; and the computed bound."""
        scene, watch = self.scene, self._watch
        bound = scene.cluster.bound(max(len(scene.facts.lives), 1))
        limit = f"computed bound {show_seconds(bound.total)}"
        if watch.holds_since is None:
            return f"{_wrong_views(watch, scene.facts)} ({limit})"
        return f"{show_seconds(watch.holds_since - scene.start)} ({limit})"


class AgreeCheck(CheckKind, tag="agree"):
    """All running nodes (of a label) have one membership checksum."""

    KIND: ClassVar = "state"
    IS_COSTLY: ClassVar[bool] = True
    NEEDS_TWO: ClassVar[bool] = True
    RECOVERS: ClassVar[bool] = True
    EXPECTED: ClassVar[str] = "one membership checksum everywhere"

    def begin(self, scene: Scene) -> None:
        """With nothing found yet."""
        super().begin(scene)
        self._found: dict[str, list[str]] = {}

    async def judge(self) -> Judgement:
        """Ask every node; each cluster must agree in itself."""
        found: dict[str, list[str]] = {}
        clusters: dict[str, dict[str, int]] = {}
        facts = self.scene.facts
        for name in facts.running:
            checksum = await self.scene.backend.checksum(name)
            found.setdefault(checksum, []).append(name)
            checksums = clusters.setdefault(facts.labels.get(name, ""), {})
            checksums[checksum] = checksums.get(checksum, 0) + 1
        self._found = found
        return Judgement(
            all(len(checksums) == 1 for checksums in clusters.values()),
            looked=any(sum(checksums.values()) > 1 for checksums in clusters.values()),
        )

    def measured(self) -> str:
        """How many checksums there are, and which nodes have which, the odd ones first."""
        groups = sorted(self._found.items(), key=lambda group: len(group[1]))
        shown = [f"{checksum[:8]} at {some(names)}" for checksum, names in groups]
        if len(groups) < 2:
            return f"{len(groups)}: {'; '.join(shown)}"
        difference = next(self._differences(groups[0][1][0], groups[-1][1][0]), "")
        return f"{len(groups)}: {some(shown[:-1], '; ')}; {shown[-1]}{difference}"

    def _differences(self, odd: str, usual: str) -> Iterator[str]:
        """What two nodes say of a third; nothing if they are in different clusters."""
        facts = self.scene.facts
        if facts.is_apart(odd, usual):
            return
        views, others = facts.views.get(odd, {}), facts.views.get(usual, {})
        for name in facts.lives:
            seen, wanted = views.get(name, "none"), others.get(name, "none")
            if name not in (odd, usual) and seen != wanted:
                yield f"; {odd} sees {name} as {seen}, {usual} as {wanted}"


class StatusCheck(CheckKind, tag="status"):
    """Running observers (`seen-by`, all if absent) see each of `of` as one of `as`.

    `as`: `alive`, `failed`, `left`, `none`.
    """

    KIND: ClassVar = "state"
    of: Targets
    seen: tuple[View, ...]
    by: Targets = ("*",)

    def problems(self, survey: Survey, key: str) -> Problems:
        """Something that can be false."""
        if set(self.seen) >= set(VIEWS):
            yield Problem(f"{key}.as", "found all there are, so it could not fail")
        if not self.seen:
            yield Problem(f"{key}.as", f"found none; allowed are {', '.join(VIEWS)}")
        if any(map(is_late, (*self.of, *self.by))):
            return
        subjects = {name for one in self.of for name in matching(one, survey.names)}
        observers = {name for one in self.by for name in matching(one, survey.names)}
        if subjects == observers and len(subjects) == 1:
            yield Problem(key, f"found only {subjects.pop()} looking at itself")

    def expected(self) -> str:
        """For people."""
        return f"{see(self.by)} {named(self.of)} as {' or '.join(self.seen)}"

    def begin(self, scene: Scene) -> None:
        """Watch the pairs that are meant."""
        super().begin(scene)
        facts, allowed = scene.facts, frozenset[str](self.seen)
        of, by = TargetNodes(self.of, facts), TargetNodes(self.by, facts)

        def wanted(observer: str, subject: str) -> frozenset[str] | None:
            is_meant = (
                subject in of
                and observer in by
                and observer != subject
                and facts.lives.get(observer) == "running"
            )
            return allowed if is_meant else None

        follows_steps = of.follows_steps or by.follows_steps
        self._watch = facts.watch(wanted, scene.start, of.__contains__, follows_steps=follows_steps)

    async def judge(self) -> Judgement:
        """Compare, now."""
        return _judge_watch(self._watch)

    def measured(self) -> str:
        """Since when it has been so, or the first views that differ."""
        watch, scene = self._watch, self.scene
        if watch.holds_since is None:
            return _wrong_views(watch, scene.facts)
        return f"so after {show_seconds(watch.holds_since - scene.start)}"


class TransitionsCheck(CheckKind, tag="transitions"):
    """Running observers (`seen-by`) have seen `of` as each of `as`, in order, and as nothing else.

    The first is how they see it when the check begins.
    """

    KIND: ClassVar = "story"
    NEEDS_TWO: ClassVar[bool] = True
    of: str
    seen: tuple[View, ...]
    by: Targets = ("*",)

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """A change, of one node."""
        where = f"{key}.transitions"
        if len(self.seen) < 2:
            yield Problem(f"{where}.as", "found no change; allowed are two or more")
        if expectation.always:
            yield Problem(f"{key}.always", "found for a whole story; allowed are within, at")
        yield from one_node(self.of, survey, where)

    def expected(self) -> str:
        """For people."""
        return f"{see(self.by)} {named((self.of,))} {_path(self.seen)}"

    def begin(self, scene: Scene) -> None:
        """Note how everybody who may be meant is seen, and listen."""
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
        """Compare, now."""
        pairs, wanted = self._pairs(), list(self.seen)
        holds = bool(pairs) and all(self._story(*pair) == wanted for pair in pairs)
        return Judgement(holds, since=self._since, looked=bool(pairs))

    def measured(self) -> str:
        """Who has seen what: those whose story is another, if there are any."""
        pairs, wanted = self._pairs(), list(self.seen)
        shown = [pair for pair in pairs if self._story(*pair) != wanted] or pairs
        # With a single subject it need not be named.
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
    """What is wrong with the one node that a check is about."""
    if of not in survey.names and of_step(of) is None:
        text = "allowed is the name of one node, or `of ID`: the nodes of a step"
        yield Problem(f"{where}.of", f"found {of!r}; {text}")


def _judge_watch(watch: PairWatch) -> Judgement:
    return Judgement(
        watch.holds_since is not None,
        since=watch.holds_since,
        broken=watch.first_wrong,
        looked=watch.pairs > 0,
    )


def _wrong_views(watch: PairWatch, facts: Facts) -> str:
    """The wrong views: observer, subject and what it sees."""
    wrong = [
        (observer, _called(subject, facts), f" as {seen}")
        for observer, subject, seen in watch.differences(facts.lives)
    ]
    return f"{watch.wrong} views differ: {grouped(wrong, '{} sees {}{}', '{} see {}{}')}"


def _called(name: str, facts: Facts) -> str:
    """A node, with what has become of it unless it runs."""
    life = facts.lives[name]
    return name if life == "running" else f"{name} ({life})"


def _path(seen: Sequence[str]) -> str:
    return ", then ".join(seen) or "nothing"
