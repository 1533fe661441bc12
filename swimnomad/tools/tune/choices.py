"""Choices of settings, their figures, and how well these fit the wishes."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from swimnomad.base.names import Value
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import Evidence
from swimnomad.tools.tune.wishes import MONTH, Wishes

SPARE = 0.8
"""The share of a wish that may be used up without a second thought."""
NO_WISH = 1 / SPARE
"""Times the profile's figure that stand in for a wish: what nobody asks for stays as good."""
VERDICTS_LEAST = 0.001 / MONTH
"""False verdicts a second that are as good as none."""
VERDICTS_POWER = 0.25
"""False verdicts differ by powers of ten where the other figures differ by a factor of two."""


class Figures(Value, frozen=True):
    """What a choice of settings does.

    Attributes:
        detection: Seconds within which all know of 99 of 100 crashes; infinity if they do not.
        verdicts: Members that are wrongly declared failed, in times a second; the likeliest value.
        verdicts_most: The same with 95 % confidence, at most.
        is_counted: Whether that bound needs no assumption about how rare events thin out.
        bandwidth: Bytes that a member sends a second while nothing happens.
        crashes: How many crashes there were in the runs.
        trials: How many stalls, or minutes with raised loss.
    """

    detection: float
    verdicts: float
    verdicts_most: float
    is_counted: bool
    bandwidth: float
    crashes: int
    trials: int


@dataclass(eq=False)
class Choice:
    """Settings with what is known of them.

    Attributes:
        timings: The settings.
        rough: From small clusters and few runs, to compare many choices.
        full: From runs with other seeds, whose figures are shown.
        is_compared: Whether all the rough runs are done.
        is_hopeless: Whether the rough figures are so bad that some runs were left out.
    """

    timings: Timings
    rough: Evidence = field(default_factory=Evidence)
    full: Evidence = field(default_factory=Evidence)
    is_compared: bool = False
    is_hopeless: bool = False

    @property
    def is_rough(self) -> bool:
        """Whether there is nothing but rough figures."""
        return not (self.full.crashes and self.full.traffic)

    @property
    def figures(self) -> Figures:
        """What is certain."""
        return certain_figures(self.rough if self.is_rough else self.full)

    @property
    def likely_figures(self) -> Figures:
        """To rank choices: as long as there are few runs, the bounds tell nothing."""
        return rough_figures(self.rough) if self.is_rough else self.figures


def rough_figures(evidence: Evidence) -> Figures:
    """Of few runs: an estimate of the false verdicts stands in for their bound."""
    verdicts = evidence.rough_verdicts()
    return _figures(evidence, verdicts, verdicts, is_counted=False)


def certain_figures(evidence: Evidence) -> Figures:
    """With the bound on how often members are wrongly declared failed."""
    chances = evidence.chances()
    return _figures(
        evidence,
        math.fsum(cause.per_second * chance.best for cause, chance in chances.items()),
        math.fsum(cause.per_second * chance.upper for cause, chance in chances.items()),
        is_counted=all(chance.is_counted for chance in chances.values()),
    )


def _figures(evidence: Evidence, verdicts: float, most: float, *, is_counted: bool) -> Figures:
    return Figures(
        detection=evidence.detection,
        verdicts=verdicts,
        verdicts_most=most,
        is_counted=is_counted,
        bandwidth=evidence.bandwidth,
        crashes=len(evidence.crashes),
        trials=sum(map(len, evidence.episodes.values())),
    )


class Judge:
    """Compares choices by the wishes.

    Each figure is measured by its wish: 1 is just met, less is better. The worst of them counts.
    Among choices that use up no more than `SPARE` of any wish, the one with the longest suspicions
    is best: they bear more of what no simulation knows, such as processes that are short of time.

    Args:
        wishes: What is wanted.
        usual: The figures of the profile, which stand in for wishes that are not there.
    """

    def __init__(self, wishes: Wishes, usual: Figures) -> None:
        self._members = wishes.members
        self._detect_within = wishes.detect_within or NO_WISH * usual.detection
        self._verdicts = wishes.false_verdicts or NO_WISH * max(usual.verdicts_most, VERDICTS_LEAST)
        self._bandwidth = wishes.bandwidth or NO_WISH * usual.bandwidth

    def parts(self, figures: Figures) -> dict[str, float]:
        """Each wish, as it is called in files, to how much of it is used up."""
        parts = {
            "detect-within": figures.detection / self._detect_within,
            "false-verdicts": (figures.verdicts_most / self._verdicts) ** VERDICTS_POWER,
            "bandwidth": figures.bandwidth / self._bandwidth,
        }
        return {name: math.inf if math.isnan(part) else part for name, part in parts.items()}

    def rank(self, choice: Choice, figures: Figures) -> tuple[float, float]:
        """Sorts choices, the best first."""
        score = self.score(figures)
        if score > SPARE:
            return score, 0.0
        return SPARE, -choice.timings.suspicion_least(self._members)

    def score(self, figures: Figures) -> float:
        """How bad a choice is: above 1, a wish is not met."""
        return max(self.parts(figures).values())


def unmet_wishes(wishes: Wishes, figures: Figures) -> tuple[str, ...]:
    """The wishes that figures do not fulfil, as they are called in files."""
    pairs = (
        ("detect-within", wishes.detect_within, figures.detection),
        ("false-verdicts", wishes.false_verdicts, figures.verdicts_most),
        ("bandwidth", wishes.bandwidth, figures.bandwidth),
    )
    return tuple(name for name, wish, found in pairs if wish is not None and not found <= wish)


def front(choices: Iterable[Choice]) -> Sequence[Choice]:
    """Those to which no other one is preferable in every respect, the quickest first."""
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
    return figures.detection, figures.verdicts_most, figures.bandwidth
