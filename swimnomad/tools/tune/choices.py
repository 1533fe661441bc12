"""Candidate settings, their measured results, and their ranking against the targets."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

import msgspec

from swimnomad.base.names import Value
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import Evidence

SPARE = 0.8
"""A metric at or below this fraction of its target has a comfortable margin."""
NO_TARGET = 1 / SPARE
"""A missing target defaults to this multiple of the profile's value, so it does not regress."""
NEGLIGIBLE_RATE = 0.001 / MONTH
"""False positive rate per second that is treated as zero."""
RATE_EXPONENT = 0.25
"""Exponent that compresses false positive rates, which vary by orders of magnitude."""


class Figures(Value, frozen=True):
    """The measured results of one candidate.

    Attributes:
        detection: p99 time in seconds for all members to detect a crash; infinity on timeout.
        false_positives: Estimated false positives per second.
        false_positives_max: Upper bound on that rate, at 95% confidence.
        is_counted: Whether the bound is exact rather than extrapolated.
        bandwidth: Idle traffic per member, in bytes per second.
        crashes: Number of simulated crashes.
        trials: Number of stall and packet loss trials.
    """

    detection: float
    false_positives: float = msgspec.field(name="verdicts")  # the released JSON keys
    false_positives_max: float = msgspec.field(name="verdicts_most")
    is_counted: bool
    bandwidth: float
    crashes: int
    trials: int


@dataclass(eq=False)
class Choice:
    """Candidate settings and the evidence collected for them.

    Attributes:
        timings: The settings.
        rough: Evidence from the screening runs, which are few and use small clusters.
        full: Evidence from the validation runs, which use fresh seeds and are shown to the user.
        is_compared: Whether all screening runs are done.
        is_hopeless: Whether screening stopped early because of poor results.
    """

    timings: Timings
    rough: Evidence = field(default_factory=Evidence)
    full: Evidence = field(default_factory=Evidence)
    is_compared: bool = False
    is_hopeless: bool = False

    @property
    def is_rough(self) -> bool:
        """Whether only screening results are available."""
        return not (self.full.crashes and self.full.traffic)

    @property
    def figures(self) -> Figures:
        """The results, with a confidence bound on the false positive rate."""
        return certain_figures(self.rough if self.is_rough else self.full)

    @property
    def likely_figures(self) -> Figures:
        """The results used for ranking: point estimates while there are too few runs for bounds."""
        return rough_figures(self.rough) if self.is_rough else self.figures


def rough_figures(evidence: Evidence) -> Figures:
    """Summarize screening runs, using the estimated false positive rate in place of its bound."""
    false_positives = evidence.rough_false_positives()
    return _figures(evidence, false_positives, false_positives, is_counted=False)


def certain_figures(evidence: Evidence) -> Figures:
    """Summarize the evidence, including an upper bound on the false positive rate."""
    probabilities = evidence.probabilities()
    return _figures(
        evidence,
        math.fsum(
            cause.per_second * probability.best for cause, probability in probabilities.items()
        ),
        math.fsum(
            cause.per_second * probability.upper for cause, probability in probabilities.items()
        ),
        is_counted=all(probability.is_counted for probability in probabilities.values()),
    )


def _figures(
    evidence: Evidence, false_positives: float, most: float, *, is_counted: bool
) -> Figures:
    return Figures(
        detection=evidence.detection,
        false_positives=false_positives,
        false_positives_max=most,
        is_counted=is_counted,
        bandwidth=evidence.bandwidth,
        crashes=len(evidence.crashes),
        trials=sum(map(len, evidence.episodes.values())),
    )


class Ranking:
    """A ranking of candidates against the targets.

    Each metric is divided by its target, and the worst ratio is the score. Among candidates that
    score `SPARE` or less, the longest suspicion timeout wins, because it best tolerates effects
    that are not simulated, such as CPU starvation.

    Args:
        targets: The user's targets.
        usual: The base profile's results, which provide defaults for missing targets.
    """

    def __init__(self, targets: Targets, usual: Figures) -> None:
        self._members = targets.members
        self._detect_within = targets.detect_within or NO_TARGET * usual.detection
        self._false_positives = targets.false_verdicts or NO_TARGET * max(
            usual.false_positives_max, NEGLIGIBLE_RATE
        )
        self._bandwidth = targets.bandwidth or NO_TARGET * usual.bandwidth

    def parts(self, figures: Figures) -> dict[str, float]:
        """Return the ratio of each metric to its target, keyed by the target's name."""
        parts = {
            "detect-within": figures.detection / self._detect_within,
            "false-verdicts": (figures.false_positives_max / self._false_positives)
            ** RATE_EXPONENT,
            "bandwidth": figures.bandwidth / self._bandwidth,
        }
        return {name: math.inf if math.isnan(part) else part for name, part in parts.items()}

    def rank(self, choice: Choice, figures: Figures) -> tuple[float, float]:
        """Return a sort key that puts the best candidate first."""
        score = self.score(figures)
        if score > SPARE:
            return score, 0.0
        return SPARE, -choice.timings.suspicion_least(self._members)

    def score(self, figures: Figures) -> float:
        """Return the worst ratio of metric to target; above 1, a target is missed."""
        return max(self.parts(figures).values())


def missed_targets(targets: Targets, figures: Figures) -> tuple[str, ...]:
    """Return the names of the targets that these results miss."""
    pairs = (
        ("detect-within", targets.detect_within, figures.detection),
        ("false-verdicts", targets.false_verdicts, figures.false_positives_max),
        ("bandwidth", targets.bandwidth, figures.bandwidth),
    )
    return tuple(
        name for name, target, found in pairs if target is not None and not found <= target
    )


def front(choices: Iterable[Choice]) -> Sequence[Choice]:
    """Return the Pareto front of the candidates, sorted by detection time."""
    ranked = [(one, _goals(one.likely_figures)) for one in choices]
    best = [
        one
        for one, goals in ranked
        if not any(
            other != goals and all(a <= b for a, b in zip(other, goals, strict=True))
            for _, other in ranked
        )
    ]
    return sorted(best, key=lambda one: one.likely_figures.detection)


def _goals(figures: Figures) -> tuple[float, float, float]:
    return figures.detection, figures.false_positives_max, figures.bandwidth
