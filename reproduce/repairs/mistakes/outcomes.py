"""The result of one seed, and the summary of many."""

from collections import Counter
from collections.abc import Sequence
from enum import StrEnum

import msgspec

REPAIRED_MIN = 0.85
"""The fraction of broken clusters that must be repaired, with or without manual steps."""


class Outcome(StrEnum):
    """What became of a cluster."""

    NEVER_BROKEN = "never broken"
    NOTHING_RUNS = "nothing runs"
    HEALED = "healed by itself during the rounds"
    REPAIRED = "repaired"
    REPAIRED_MANUALLY = "repaired with manual steps"
    NOT_REPAIRED = "not repaired"
    CALLED_HEALTHY = "called healthy"
    ERROR = "harness error"


class Loss(StrEnum):
    """How acknowledged writes were lost."""

    WITH_WARNING = "data lost with a warning"
    WITHOUT_WARNING = "data lost without a warning"
    BY_MISTAKES = "data lost by the mistakes"


_REPAIRED = (Outcome.REPAIRED, Outcome.REPAIRED_MANUALLY)
_BROKEN = (*_REPAIRED, Outcome.HEALED, Outcome.NOT_REPAIRED, Outcome.CALLED_HEALTHY)


class Round(msgspec.Struct):
    """One diagnosis, and what the operator did about it.

    Attributes:
        fault_before: Why the cluster was not healthy before the diagnosis. Empty if it was.
        fault_after: The same after the diagnosis, and before any step.
        verdict: That of `diagnose`, or `error` if the command failed.
        causes: The cause of each finding.
        risk: That of the repair that was followed. None if there was no usable repair.
        failed_steps: The number of steps that failed.
    """

    fault_before: str
    fault_after: str = ""
    verdict: str = "error"
    causes: list[str] = []
    risk: str | None = None
    has_manual_steps: bool = False
    failed_steps: int = 0

    def describe(self) -> str:
        words = self.verdict
        if self.causes:
            words += f" ({', '.join(self.causes)})"
        if self.fault_after and self.risk is None:
            words += ", no usable repair"
        if self.failed_steps:
            words += f", failed steps: {self.failed_steps}"
        return words


class Result(msgspec.Struct):
    """The result of one seed.

    Attributes:
        fault: Why the cluster was not healthy at the end. Empty if it was.
        has_finding: Whether a healthy cluster of at least three servers got a finding.
        losses: The keys of the lost writes.
    """

    product: str
    seed: int
    outcome: Outcome = Outcome.ERROR
    mistakes: list[str] = []
    rounds: list[Round] = []
    fault: str = ""
    has_finding: bool = False
    losses: dict[Loss, list[str]] = {}
    seconds: float = 0.0

    @property
    def is_repaired(self) -> bool:
        return self.outcome in _REPAIRED

    def describe(self) -> str:
        """Return one line with the outcome, the mistakes and each diagnosis."""
        labels = [self.outcome, *self.losses]
        remark = ", with a finding" if self.has_finding else ""
        parts = [
            f"{self.product} {self.seed}: {', '.join(labels)}{remark}",
            ", ".join(self.mistakes),
            " -> ".join(round_.describe() for round_ in self.rounds),
            self.fault,
            f"{self.seconds:.0f} s",
        ]
        return " | ".join(filter(None, parts))


def summarize(results: Sequence[Result]) -> str:
    """Return a table of the outcomes and losses, and the percentage of repaired clusters."""
    outcomes = Counter(result.outcome for result in results)
    losses = Counter(loss for result in results for loss in result.losses)
    rows: list[tuple[str, int]] = [(outcome, outcomes[outcome]) for outcome in Outcome]
    rows.append(("never broken, with a finding", sum(result.has_finding for result in results)))
    rows += [(loss, losses[loss]) for loss in Loss]
    lines = [f"{label:<36}{count:>4}" for label, count in rows]
    repaired, broken = _count_repaired(results)
    if broken:
        automatic, manual = outcomes[Outcome.REPAIRED], outcomes[Outcome.REPAIRED_MANUALLY]
        lines.append(
            f"\nBroken clusters repaired: {repaired} of {broken} ({repaired / broken:.1%}); "
            f"{automatic / broken:.1%} without manual steps, {manual / broken:.1%} with them"
        )
    return "\n".join(lines)


def have_passed(results: Sequence[Result]) -> bool:
    """Return whether enough clusters were repaired, with no false "healthy" or silent loss."""
    if any(result.outcome in (Outcome.CALLED_HEALTHY, Outcome.ERROR) for result in results):
        return False
    if any(Loss.WITHOUT_WARNING in result.losses for result in results):
        return False
    repaired, broken = _count_repaired(results)
    return not broken or repaired / broken >= REPAIRED_MIN


def _count_repaired(results: Sequence[Result]) -> tuple[int, int]:
    """Return the numbers of repaired clusters and of broken ones."""
    broken = [result for result in results if result.outcome in _BROKEN]
    return sum(result.is_repaired for result in broken), len(broken)
