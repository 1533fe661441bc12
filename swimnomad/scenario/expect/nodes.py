"""Per-node checks for traffic, errors and health."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from swimnomad.base.prose import plural
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import Inspection, Usage, ability
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, some
from swimnomad.scenario.steps.base.kinds import CheckKind, Expectation, Survey, TimedStep

_NOTHING = Usage(0, 0)


class LoadCheck(CheckKind, tag="load", rename="kebab"):
    """No node's average send rate exceeds `messages-per-second` or `bytes-per-second`."""

    NEEDS_MEMBER: ClassVar[bool] = True
    READS: ClassVar = ()
    IS_SAMPLED: ClassVar[bool] = True
    NEEDS_TIME: ClassVar[bool] = True
    messages_per_second: float | None = None
    bytes_per_second: float | None = None

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        if self.messages_per_second is None and self.bytes_per_second is None:
            allowed = "messages-per-second, bytes-per-second or both"
            yield Problem(f"{key}.load", f"expected {allowed}")

    def expected(self) -> str:
        limits = {"messages": self.messages_per_second, "bytes": self.bytes_per_second}
        wanted = [f"{limit:g} {what}/s" for what, limit in limits.items() if limit is not None]
        return f"a node sends at most {' and '.join(wanted) or 'anything'}"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._rates: dict[str, tuple[float, float]] = {}
        """Each node's messages and bytes per second."""

    async def sample(self) -> None:
        scene = self.scene
        usage = await scene.backend.usage()
        if (elapsed := scene.backend.now - scene.start) <= 0:
            return
        before = scene.usage or {}
        self._rates = {
            name: (
                _since(one.messages, before.get(name, _NOTHING).messages) / elapsed,
                _since(one.bytes, before.get(name, _NOTHING).bytes) / elapsed,
            )
            for name, one in usage.items()
        }

    def judge(self) -> Judgement:
        return Judgement(not self._busy(), looked=bool(self._rates))

    def _busy(self) -> list[str]:
        """Return the nodes that exceed a limit."""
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
        """Return the highest rates, or those of the nodes that exceed a limit."""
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
    """Return the increase of a counter, which restarts at zero with its process."""
    now, before = now or 0, before or 0
    return now - before if now >= before else now


class NoErrorsCheck(CheckKind, tag="no-errors"):
    """No node has dropped a message or seen a name conflict. Real agents do not report drops."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Inspection
    KIND: ClassVar = "count"
    READS: ClassVar = ("errors",)
    EXPECTED: ClassVar[str] = "no errors"

    def judge(self) -> Judgement:
        """Evaluate the check against the current count."""
        facts = self.scene.facts
        looked = self.scene.backend.now > self.scene.start and bool(facts.nodes.running)
        return Judgement(facts.messages.error_count == self.scene.before.errors, looked=looked)

    def measured(self) -> str:
        """Return the number of errors, and the first few."""
        facts = self.scene.facts
        errors = facts.messages.errors[self.scene.before.errors :]
        shown = [f"{node} at {show_seconds(time)}: {text}" for time, node, text in errors]
        count = facts.messages.error_count - self.scene.before.errors
        found = plural(count, "error") if count else "no errors"
        return f"{found}: {some(shown)}" if shown else found


class HealthScoreCheck(CheckKind, tag="health-score"):
    """No running node has a local health score above `max`; 0 is healthy."""

    NEEDS_MEMBER: ClassVar[bool] = True
    KIND: ClassVar = "state"
    SHORT: ClassVar[str] = "max"
    READS: ClassVar = ("health",)
    HAS_HISTORY: ClassVar[bool] = True
    WAIT_INTERVAL: ClassVar[float] = 1.0
    EXPECTED: ClassVar[str] = "no local health score is above {check.max}"
    max: int = 0

    def problems_expected(
        self, expectation: Expectation, step: TimedStep | None, survey: Survey, key: str
    ) -> Problems:
        """Require a limit that a node can actually exceed."""
        cluster = survey.cluster
        swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
        worst = swim.awareness_max_multiplier - 1
        if self.max >= worst:
            text = f"expected 0 to {worst - 1}, since no score exceeds {worst}; got {self.max}"
            yield Problem(f"{key}.health-score.max", text)

    def judge(self) -> Judgement:
        health, lives = self.scene.facts.lists.health, self.scene.facts.nodes.lives
        self._scores = {name: health[name] for name in health if lives.get(name) == "running"}
        worst = max(self._scores.values(), default=0)
        return Judgement(worst <= self.max, looked="running" in lives.values())

    def measured(self) -> str:
        """Return the worst score, or the nodes above the limit."""
        worst_first = sorted(self._scores.items(), key=lambda item: (-item[1], item[0]))
        over = [f"{score} at {name}" for name, score in worst_first if score > self.max]
        if over:
            return f"local health scores were {some(over)}"
        return f"the worst local health score was {max(self._scores.values(), default=0)}"


class InvariantsCheck(CheckKind, tag="invariants"):
    """No protocol invariant is violated. They are checked after every input of every node."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Inspection
    KIND: ClassVar = "count"
    READS: ClassVar = ("errors",)
    EXPECTED: ClassVar[str] = "no invariant is violated"

    def begin(self, scene: Scene) -> None:
        """Start counting. A check from time 0 also covers the boot of the cluster."""
        super().begin(scene)
        self._before = scene.before.violations if scene.start > 0 else 0

    def _found(self) -> Sequence[str]:
        return ability(self.scene.backend, Inspection).violations()[self._before :]

    def judge(self) -> Judgement:
        """Evaluate the check against the current count."""
        looked = self.scene.backend.now > self.scene.start
        return Judgement(not self._found(), looked=looked)

    def measured(self) -> str:
        """Return the first violation; later ones are usually its consequences."""
        found = self._found()
        more = f" and {len(found) - 1} more" if len(found) > 1 else ""
        text = f"{found[0]}{more}" if found else "no invariant was violated"
        excesses = ability(self.scene.backend, Inspection).excesses()
        for excess in (one for one in excesses if one is excesses[0] or one.risks_data):
            what = "Raft's invariants were" if excess.risks_data else "a recovery was"
            text += (
                f"; {what} not guaranteed after {show_seconds(excess.time)}, when {excess.reason}"
            )
        return text
