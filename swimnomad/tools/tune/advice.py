"""The result of a search: the recommended settings, the rationale and any missed targets."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from typing import Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.tools.tune.choices import SPARE, Choice, Figures, missed_targets
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.search import SettingsSearch
from swimnomad.tools.tune.targets import MONTH, Targets, display_name
from swimnomad.tools.tune.timings import Base, Timings
from swimnomad.tools.tune.trials import FULL_MEMBERS_MAX


class Option(Value, frozen=True):
    """A set of gossip settings and its measured results.

    Attributes:
        name: `recommended`, an advantage over the recommended settings, or a profile name.
        timings: The settings.
        figures: The results; infinite and unknown values are null in JSON.
        unmet: Names of the targets that these settings miss.
        is_rough: Whether the results come only from the short screening runs.
    """

    name: str
    timings: Timings
    figures: Figures
    unmet: tuple[str, ...]
    is_rough: bool


class Advice(Value, frozen=True):
    """The settings recommended for a network, with alternatives and caveats.

    Attributes:
        profile: Base profile for the settings that are not searched.
        targets: The user's network and targets.
        options: The recommended settings first, the base profile's last.
        notes: Explanations of missed targets and of the uncertainty in the results.
        runs: Number of simulated runs.
        state: Whether the search finished, reached its time limit or was interrupted.
        backend: `model` if the large-cluster model was used, otherwise `sim`.
    """

    profile: Base
    targets: Targets = msgspec.field(name="wishes")  # the released JSON key
    options: tuple[Option, ...]
    notes: tuple[str, ...]
    runs: int
    state: Literal["complete", "time is over", "interrupted"]
    backend: str = "sim"

    @property
    def recommended(self) -> Option:
        return self.options[0]

    def to_json(self) -> bytes:
        """Encode the advice as JSON, with NaN and infinity as null."""
        return msgspec.json.encode(self)


def advice_of(search: SettingsSearch, *, was_interrupted: bool = False) -> Advice | None:
    """Return the best result so far, or None if no candidate has been evaluated."""
    ranked = search.finalists
    if not ranked:
        return None
    best, targets = ranked[0], search.targets
    shown = [("recommended", best)]
    shown += _others(best, [one for one in ranked if one is not search.usual], targets)
    if search.usual in ranked and search.usual is not best:
        shown.append((f"profile {targets.profile}", search.usual))
    options = tuple(_option(name, one, targets) for name, one in shown)
    state: Literal["complete", "time is over", "interrupted"] = "complete"
    if was_interrupted or search.is_cut_short:
        state = "interrupted" if was_interrupted else "time is over"
    notes = (
        *_reason(best, search),
        *_about_unmet(options[0], search),
        *_about_model(options[0], search),
        *_about_certainty(options[0]),
    )
    return Advice(targets.profile, targets, options, notes, search.runs, state, search.on)


BETTER = 0.9
"""An alternative is shown if it reduces a metric below this fraction of the recommended value."""
GAINS: tuple[tuple[str, Callable[[Figures], float]], ...] = (
    ("quicker", lambda figures: figures.detection),
    ("fewer false positives", lambda figures: figures.false_positives_max),
    ("less traffic", lambda figures: figures.bandwidth),
)
"""The label of each alternative, and the metric that it improves."""


def _others(
    best: Choice, ranked: Sequence[Choice], targets: Targets
) -> Iterator[tuple[str, Choice]]:
    """Yield the best alternative for each metric, excluding any that miss additional targets."""
    unmet = set(missed_targets(targets, best.figures))
    fitting = [one for one in ranked if set(missed_targets(targets, one.figures)) <= unmet]
    shown = [best]
    for name, figure in GAINS:
        found = min(fitting, key=lambda one: figure(one.figures), default=best)
        if found not in shown and figure(found.figures) < BETTER * figure(best.figures):
            shown.append(found)
            yield name, found


def _option(name: str, choice: Choice, targets: Targets) -> Option:
    unmet = missed_targets(targets, choice.figures)
    return Option(name, choice.timings, choice.figures, unmet, choice.is_rough)


def _reason(best: Choice, search: SettingsSearch) -> Iterator[str]:
    """Explain why these settings were chosen and how they differ from the profile."""
    targets, compared = search.targets, sum(one.is_compared for one in search.choices)
    ranking = search.ranking
    candidates = f"{compared} candidate{'' if compared == 1 else 's'}"
    if missed_targets(targets, best.figures):
        yield f"Closest of {candidates}. None reliably meets all targets."
    elif ranking.score(best.figures) <= SPARE:
        yield (
            f"Best of {candidates}. All targets are met with a margin; among such candidates,"
            " this one has the longest suspicion timeout."
        )
    else:
        parts = ranking.parts(best.figures)
        most = max(parts, key=lambda name: parts[name])
        name = display_name(most)
        yield f"Best of {candidates}. All targets are met; {name} has the smallest margin."
    if best is not search.usual:
        lasts, usually = (
            one.timings.suspicion_least(targets.members) for one in (best, search.usual)
        )
        yield (
            f"The minimum suspicion timeout is {lasts:.1f} s (profile: {usually:.1f} s)."
            " This is the time a live node has to refute a suspicion."
        )


def _about_unmet(best: Option, search: SettingsSearch) -> Iterator[str]:
    """Explain each missed target and the best value achievable given the other targets."""
    if best.is_rough:
        return
    looked_at = [one for one in search.choices if one.is_compared and not one.is_hopeless]
    for target in best.unmet:
        name = display_name(target)
        rest = [
            one.likely_figures
            for one in looked_at
            if not set(missed_targets(search.targets, one.likely_figures)) - {target}
        ]
        if rest:
            possible = min(_value(target, figures) for figures in rest)
            if possible > _wanted(target, search.targets):
                text = _possible(target, possible)
                if search.is_cut_short:
                    yield f"{name} is not met yet: given the other targets, {text}."
                else:
                    yield f"{name} cannot be met: given the other targets, {text}."
            else:
                yield f"{name} may be achievable; increase --time to find out."
        else:
            yield f"{name} cannot be met. Even without it, the other targets cannot all be met."


def _value(target: str, figures: Figures) -> float:
    match target:
        case "detect-within":
            return figures.detection
        case "false-verdicts":
            return figures.false_positives_max
        case _:
            return figures.bandwidth


def _wanted(target: str, targets: Targets) -> float:
    return float(getattr(targets, target.replace("-", "_")))


def _possible(target: str, value: float) -> str:
    match target:
        case "detect-within":
            return f"the fastest detection time is {rounded(value)} s"
        case "false-verdicts":
            return f"expect about {rounded(value * MONTH)} false positives per month"
        case _:
            return f"the lowest traffic is {rounded(value)} B/s per member"


def _about_model(best: Option, search: SettingsSearch) -> Iterator[str]:
    """Yield notes on which results come from the large-cluster model."""
    if search.on != "model":
        return
    members = search.targets.members
    what = "Traffic was" if best.is_rough else "Crashes, traffic and single-member stalls were"
    yield f"{what} simulated with the large-cluster model, using all {members:,} members."
    if members > FULL_MEMBERS_MAX and not best.is_rough:
        yield (
            f"Packet loss and cluster-wide stalls were simulated exactly with {FULL_MEMBERS_MAX}"
            " members; the full cluster may have more false positives."
        )


def _about_certainty(best: Option) -> Sequence[str]:
    """Return caveats about effects that are not modelled and values that are extrapolated."""
    figures = best.figures
    if best.is_rough:
        return ("These are rough estimates from a few short runs of a small cluster.",)
    notes = ["CPU starvation is not modelled; starved nodes are marked failed more often."]
    if not figures.is_counted:
        notes.append(
            f"No live node was marked failed in {figures.trials} trials; the monthly rate is"
            " extrapolated from the time remaining when suspicions were refuted."
        )
    if figures.crashes < 100 and not math.isinf(figures.detection):
        notes.append(f"Detection time is the slowest of {figures.crashes} simulated crashes.")
    return notes
