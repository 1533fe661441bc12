"""Groups violations by their cause, so that each cause gets one finding."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from swimnomad.tools.diagnose.state.invariants.invariant import Violation
from swimnomad.tools.diagnose.state.model.node import Key, keys_of


@dataclass(eq=False)
class Problem:
    """A primary violation, and the violations that are its consequences."""

    primary: Violation
    scope: frozenset[Key]
    """The nodes that its repair may change."""
    consequences: list[Violation] = field(default_factory=list)

    @property
    def violations(self) -> list[Violation]:
        """All its violations."""
        return [self.primary, *self.consequences]

    @property
    def is_outage(self) -> bool:
        """Whether it keeps the cluster from accepting writes."""
        return any(violation.is_outage for violation in self.violations)

    @property
    def affects_leader(self) -> bool:
        """Whether the leader is one of its nodes."""
        leader = self.primary.cluster.leader
        return leader is not None and leader.key in self.scope

    def explained_nodes(self, later: Violation) -> frozenset[Key]:
        """Return the nodes on which a later violation would be a consequence of this problem."""
        if self.primary.explains(later):
            return self.scope
        causes = (violation for violation in self.consequences if violation.explains(later))
        return frozenset(node.key for violation in causes for node in violation.scope)


def problems_in(violations: Iterable[Violation]) -> list[Problem]:
    """Group violations that are in the order of their ranks. The most urgent problem is first."""
    problems: list[Problem] = []
    for violation in violations:
        scope = set(keys_of(violation.scope))
        explained = {problem: scope & problem.explained_nodes(violation) for problem in problems}
        rest = scope.difference(*explained.values())
        if scope and not rest:
            next(filter(explained.get, problems)).consequences.append(violation)
        else:
            own = rest if violation.is_divisible else scope
            problems.append(Problem(violation.only(own), frozenset(own)))
    # A faulty leader may be what keeps the other nodes from recovering.
    return sorted(problems, key=lambda problem: (not problem.is_outage, not problem.affects_leader))
