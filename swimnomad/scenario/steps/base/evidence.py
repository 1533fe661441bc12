"""What the evaluations of a running check have shown so far."""

from dataclasses import dataclass

from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement

_NOT_EVALUATED = Judgement(False, 0)


@dataclass
class Evidence:
    """The evaluations of one check.

    Attributes:
        latest: The result of the latest one.
        examined: The most that any of them has examined.
        since: The time since which the check has been passing; None while it is not.
        has_changed: Whether the checked state has changed since the check started.
        is_down: Whether the latest one has failed because no node was running.
    """

    check: CheckKind
    latest: Judgement = _NOT_EVALUATED
    examined: int = 0
    since: float | None = None
    has_changed: bool = False
    is_down: bool = False

    def evaluate(self, now: float) -> Judgement:
        """Evaluate the check on the facts as they are."""
        check, nodes = self.check, self.check.scene.facts.nodes
        before, judgement = self.latest, check.judge()
        needs_nodes = check.KIND == "state" and check.expects_health and check.NEEDS_NODES
        self.is_down = needs_nodes and not nodes.with_life("running")
        if self.is_down:  # Otherwise no node would be left to object.
            judgement = Judgement(False, nodes.count)
        self.latest, self.examined = judgement, max(self.examined, judgement.examined)
        if not judgement.holds:
            self.since = None
            self.has_changed |= judgement.examined > 0 or not check.expects_health
        elif judgement.since is not None:
            self.since = judgement.since
            self.has_changed |= before.holds and before.since != judgement.since
        elif self.since is None:
            self.since = now
        self.has_changed |= judgement.broken is not None
        return judgement
