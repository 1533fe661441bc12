"""Per-node checks for errors and health."""

import math
from collections.abc import Mapping, Sequence
from typing import ClassVar

from swimnomad.base.prose import listed, plural
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import Inspection, ability
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, some
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.sim.rest import HORIZON

NEVER_DUE = "a fault or a lossy network lasted until the end; give it an end"
"""Why the invariants about an undisturbed cluster could not be evaluated, with the remedy."""


class NoErrorsCheck(CheckKind, tag="no-errors"):
    """No node has dropped a message or seen a name conflict. Real agents do not report drops."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Inspection
    KIND: ClassVar = "count"
    READS: ClassVar = ("errors",)
    EXPECTED: ClassVar[str] = "no errors"

    def judge(self) -> Judgement:
        """Evaluate the check against the current count."""
        count = self.scene.facts.messages.error_count - self.scene.before.errors
        return Judgement(not count, count + self.scene.count_observers())

    def time_to_decide(self) -> float:
        """Return the time until each kind of routine message has been sent once."""
        scene = self.scene
        period = min(max(part.period for part in scene.backend.parts), HORIZON)
        return max(scene.start + period - scene.backend.now, 0.0) if self.judge().holds else 0.0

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
    NEEDS_NODES: ClassVar[bool] = False
    WAIT_INTERVAL: ClassVar[float] = 1.0
    EXPECTED: ClassVar[str] = "no local health score is above {check.max}"
    max: int = 0

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        """Require a limit that a node can actually exceed."""
        cluster = survey.cluster
        swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
        worst = swim.awareness_max_multiplier - 1
        if not worst:
            text = "cannot fail: with an `awareness_max_multiplier` of 1, the score is always 0"
            yield Problem(f"{key}.health-score", text)
        elif self.max >= worst:
            text = f"expected 0 to {worst - 1}, since no score exceeds {worst}; got {self.max}"
            yield Problem(f"{key}.health-score.max", text)

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._scores: Mapping[str, int] = {}
        self._worst = 0
        """The highest score in any evaluation."""

    def judge(self) -> Judgement:
        health, running = self.scene.facts.lists.health, self.scene.facts.nodes.with_life("running")
        self._scores = {name: score for name, score in health.items() if name in running}
        worst = max(self._scores.values(), default=0)
        self._worst = max(self._worst, worst)
        return Judgement(worst <= self.max, len(running))

    def measured(self) -> str:
        """Return the highest score, or the nodes above the limit."""
        worst_first = sorted(self._scores.items(), key=lambda item: (-item[1], item[0]))
        over = [f"{score} at {name}" for name, score in worst_first if score > self.max]
        if over:
            return f"local health scores were {some(over)}"
        return f"the highest local health score was {max(self._scores.values(), default=0)}"

    def measured_throughout(self) -> str:
        return f"the worst local health score was {self._worst}"


class InvariantsCheck(CheckKind, tag="invariants"):
    """No protocol invariant is violated. They are checked after every input of every node."""

    IS_SAFETY: ClassVar[bool] = True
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
        count = len(self._found())
        return Judgement(not count, count + self.scene.count_observers())

    def _undecided(self) -> Mapping[str, float]:
        return ability(self.scene.backend, Inspection).undecided_invariants()

    def time_to_decide(self) -> float:
        """Return the time until all invariants are due, unless a fault prevents that."""
        seconds = 0.0 if self._found() else max(self._undecided().values(), default=0.0)
        return seconds if seconds < math.inf else 0.0

    def doubt_at_the_end(self, remedy: str) -> str:
        if not (undecided := self._undecided()):
            return ""
        names = listed([f"`{name}`" for name in undecided])
        never_due = f"{names} {'was' if len(undecided) == 1 else 'were'} never due"
        if (seconds := max(undecided.values())) == math.inf:
            return f"{never_due}, because {NEVER_DUE}"
        return f"{never_due}, which needs up to {math.ceil(seconds)} s more; {remedy}"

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
