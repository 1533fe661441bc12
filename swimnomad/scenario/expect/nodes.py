"""Checks of single nodes: what they send and receive, their errors, their health."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import ClassVar

from swimnomad.base.suggestions import choices
from swimnomad.nomad.config.gossip_settings import gossip_settings
from swimnomad.scenario.runtime.backend import Usage
from swimnomad.scenario.runtime.check_context import Judgement, Scene, TargetNodes, named, some
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import CheckKind, Expectation, Survey, TimedStep
from swimnomad.scenario.spec.cluster import Targets
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.prose import plural
from swimnomad.scenario.spec.units import show_seconds

_NOTHING = Usage(0, 0)


class LoadCheck(CheckKind, tag="load", rename="kebab"):
    """No node sends more on average: `messages-per-second`, `bytes-per-second`."""

    IS_COSTLY: ClassVar[bool] = True
    NEEDS_TIME: ClassVar[bool] = True
    SERF_TELLS: ClassVar[bool] = False
    messages_per_second: float | None = None
    bytes_per_second: float | None = None

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """A limit."""
        if self.messages_per_second is None and self.bytes_per_second is None:
            allowed = "messages-per-second, bytes-per-second or both"
            yield Problem(f"{key}.load", f"found no limit; allowed is {allowed}")

    def expected(self) -> str:
        """For people."""
        limits = {"messages": self.messages_per_second, "bytes": self.bytes_per_second}
        wanted = [f"{limit:g} {what}/s" for what, limit in limits.items() if limit is not None]
        return f"a node sends at most {' and '.join(wanted) or 'anything'}"

    def begin(self, scene: Scene) -> None:
        """With nothing measured yet."""
        super().begin(scene)
        self._rates: dict[str, tuple[float, float]] = {}
        """Node to messages and bytes a second."""

    async def judge(self) -> Judgement:
        """Ask every node."""
        scene = self.scene
        usage = await scene.backend.usage()
        elapsed = scene.backend.now - scene.start
        if not usage or elapsed <= 0:
            return Judgement(False, looked=False)
        before = scene.usage or {}
        self._rates = {
            name: (
                _since(one.messages, before.get(name, _NOTHING).messages) / elapsed,
                _since(one.bytes, before.get(name, _NOTHING).bytes) / elapsed,
            )
            for name, one in usage.items()
        }
        return Judgement(not self._busy())

    def _busy(self) -> list[str]:
        """The nodes that send too much."""
        limits = (self.messages_per_second, self.bytes_per_second)
        return [
            name
            for name, rates in self._rates.items()
            if any(
                limit is not None and rate > limit
                for rate, limit in zip(rates, limits, strict=True)
            )
        ]

    def measured(self) -> str:
        """The busiest node's rates, or those of the nodes that send too much."""
        if not self._rates:
            return "nothing measured"
        if busy := self._busy():
            busy.sort(key=lambda name: self._rates[name], reverse=True)
            return some([f"{name}: {_rates(*self._rates[name])}" for name in busy], "; ")
        messages, sent = zip(*self._rates.values(), strict=True)
        return f"no node sent more than {_rates(max(messages), max(sent))}"


def _rates(messages: float, sent: float) -> str:
    counted = f"{messages:.1f} messages/s, " if messages else ""
    return f"{counted}{sent:.0f} bytes/s"


def _since(now: int | None, before: int | None) -> int:
    """What was added to a number; one that has fallen began anew, with its process."""
    now, before = now or 0, before or 0
    return now - before if now >= before else now


class ArrivalCheck(CheckKind):
    """Base of the checks that something called `name` has come from or to nodes since it began."""

    KIND: ClassVar = "news"
    SHORT: ClassVar[str] = "name"
    WORD: ClassVar[str] = ""
    """The step that sets it off."""
    VERB: ClassVar[tuple[str, str]] = ("reach", "reached")
    name: str

    def arrivals(self) -> tuple[Targets, Mapping[str, Mapping[str, Sequence[float]]]]:
        """The nodes that are meant; name to node to the times at which it came from or to it."""
        raise NotImplementedError

    def problems(self, survey: Survey, key: str) -> Problems:
        """A name that a step before has used."""
        steps = survey.steps.values()
        known = {getattr(one.args, "name", ""): None for one in steps if one.word == self.WORD}
        if self.name not in known:
            what = "events that are sent" if self.WORD == "event" else "queries that are asked"
            text = f"found {self.name!r}; allowed are {what}: {choices(self.name, known)}"
            yield Problem(f"{key}.name", text)

    def waits_from(self, facts: Facts, now: float) -> float:
        """From when it was sent: what arrived before anybody waited has arrived."""
        return facts.asked.get((self.WORD, self.name), now)

    def begin(self, scene: Scene) -> None:
        """Look at the nodes that are meant."""
        super().begin(scene)
        targets, self._arrivals = self.arrivals()
        self._nodes = TargetNodes(targets, scene.facts)

    def _firsts(self) -> dict[str, float]:
        """Every node that is meant, to when it was so far; infinity if not yet."""
        arrived, start = self._arrivals.get(self.name, {}), self.scene.start
        return {
            name: min((time for time in arrived.get(name, ()) if time >= start), default=math.inf)
            for name in self.scene.facts.running
            if name in self._nodes
        }

    async def judge(self) -> Judgement:
        """Compare, now."""
        last = max(self._firsts().values(), default=math.inf)
        return Judgement(last < math.inf, since=last if last < math.inf else None)

    def measured(self) -> str:
        """When the last node had it, or which nodes have not."""
        firsts, what = self._firsts(), f"{self.WORD} {self.name}"
        missing = [name for name, time in firsts.items() if time == math.inf]
        if missing or not firsts:
            return f"{what} did not {self.VERB[0]} {some(missing) or 'any node'}"
        last = show_seconds(max(firsts.values()) - self.scene.start)
        return f"{what} {self.VERB[1]} {plural(len(firsts), 'node')} after {last}"


class EventDeliveredCheck(ArrivalCheck, tag="event-delivered"):
    """The user event `name` has come to every running node of `to`."""

    WORD: ClassVar[str] = "event"
    to: Targets = ("*",)

    def arrivals(self) -> tuple[Targets, Mapping[str, Mapping[str, Sequence[float]]]]:
        """Those that must have received it."""
        return self.to, self.scene.facts.deliveries

    def expected(self) -> str:
        """For people."""
        return f"event {self.name} reaches {named(self.to, self.scene.facts)}"


class QueryAnsweredCheck(ArrivalCheck, tag="query-answered", rename={"by": "by"}):
    """Every running node of `by` has replied to the query `name`, if only to acknowledge it."""

    WORD: ClassVar[str] = "query"
    VERB: ClassVar[tuple[str, str]] = ("get replies from", "got replies from")
    by: Targets = ("*",)

    def arrivals(self) -> tuple[Targets, Mapping[str, Mapping[str, Sequence[float]]]]:
        """Those that must have replied."""
        return self.by, self.scene.facts.replies

    def expected(self) -> str:
        """For people."""
        return f"query {self.name} gets replies from {named(self.by, self.scene.facts)}"


class NoErrorsCheck(CheckKind, tag="no-errors"):
    """No node dropped a message or saw a name conflict. Agents do not tell what they dropped."""

    KIND: ClassVar = "count"
    LIVE: ClassVar[bool] = False
    EXPECTED: ClassVar[str] = "no errors"

    def begin(self, scene: Scene) -> None:
        """Count from now on."""
        super().begin(scene)
        self._before = scene.facts.error_count

    async def judge(self) -> Judgement:
        """Count."""
        facts = self.scene.facts
        looked = self.scene.backend.now > self.scene.start and bool(facts.running)
        return Judgement(facts.error_count == self._before, looked=looked)

    def measured(self) -> str:
        """The number and the first of them."""
        facts = self.scene.facts
        errors = facts.errors[self._before :]
        shown = [f"{node} at {show_seconds(time)}: {text}" for time, node, text in errors]
        count = facts.error_count - self._before
        found = plural(count, "error") if count else "no errors"
        return f"{found}: {some(shown)}" if shown else found


class HealthScoreCheck(CheckKind, tag="health-score"):
    """No running node's local health is worse than `max`; 0 is healthy."""

    KIND: ClassVar = "state"
    SHORT: ClassVar[str] = "max"
    IS_COSTLY: ClassVar[bool] = True
    SERF_TELLS: ClassVar[bool] = False
    EXPECTED: ClassVar[str] = "no local health score is above {check.max}"
    max: int = 0

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """A limit that a node can exceed."""
        cluster = survey.cluster
        swim = gossip_settings(cluster.profile, cluster.scale, cluster.overrides)
        worst = swim.awareness_max_multiplier - 1
        if self.max >= worst:
            text = f"no score is above {worst}, so allowed are 0 to {worst - 1}"
            yield Problem(f"{key}.health-score.max", f"found {self.max}; {text}")

    def begin(self, scene: Scene) -> None:
        """With nothing measured yet."""
        super().begin(scene)
        self._scores: dict[str, int] = {}

    async def judge(self) -> Judgement:
        """Ask every node."""
        backend = self.scene.backend
        self._scores = {name: await backend.health_score(name) for name in self.scene.facts.running}
        worst = max(self._scores.values(), default=0)
        return Judgement(worst <= self.max, looked=bool(self._scores))

    def measured(self) -> str:
        """The worst score, or the nodes above the limit."""
        worst_first = sorted(self._scores.items(), key=lambda item: -item[1])
        over = [f"{score} at {name}" for name, score in worst_first if score > self.max]
        if over:
            return f"local health scores were {some(over)}"
        return f"the worst local health score was {max(self._scores.values(), default=0)}"


class InvariantsCheck(CheckKind, tag="invariants"):
    """No invariant was broken: looked at after every step of every node."""

    KIND: ClassVar = "count"
    LIVE: ClassVar[bool] = False
    EXPECTED: ClassVar[str] = "no invariant is violated"

    def begin(self, scene: Scene) -> None:
        """From the beginning means from the first boot, which is before the cluster stands."""
        super().begin(scene)
        self._before = len(scene.backend.violations()) if scene.start > 0 else 0

    def _found(self) -> Sequence[str]:
        return self.scene.backend.violations()[self._before :]

    async def judge(self) -> Judgement:
        """Count."""
        looked = self.scene.backend.now > self.scene.start
        return Judgement(not self._found(), looked=looked)

    def measured(self) -> str:
        """The first violation: the others mostly follow from it."""
        found = self._found()
        more = f" and {len(found) - 1} more" if len(found) > 1 else ""
        return f"{found[0]}{more}" if found else "no invariant was violated"
