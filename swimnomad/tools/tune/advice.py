"""What a search comes to: the recommended settings with the reason, and what cannot be reached."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from typing import Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.tools.tune.choices import SPARE, Choice, Figures, unmet_wishes
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.search import SettingsSearch
from swimnomad.tools.tune.timings import Base, Timings
from swimnomad.tools.tune.trials import FULL_MEMBERS_MAX
from swimnomad.tools.tune.wishes import MONTH, Wishes


class Option(Value, frozen=True):
    """Settings and what they do.

    Attributes:
        name: `recommended`, what they gain over those, or the profile that has them.
        timings: The settings.
        figures: What they do; infinite and unknown figures are null in JSON.
        unmet: The wishes that they do not fulfil.
        is_rough: Whether the figures come from the few short runs that compare choices.
    """

    name: str
    timings: Timings
    figures: Figures
    unmet: tuple[str, ...]
    is_rough: bool


class Advice(Value, frozen=True):
    """The answer to the question which settings a network needs.

    Attributes:
        profile: What all other settings are taken from.
        wishes: What was asked for.
        options: The recommended settings first, those of the profile last.
        notes: Sentences about wishes that are not fulfilled, and about how sure the figures are.
        runs: How many simulations there were.
        state: Whether all was done, or the time was over, or somebody interrupted it.
        backend: `model` if the model of large clusters was used, else `sim`.
    """

    profile: Base
    wishes: Wishes
    options: tuple[Option, ...]
    notes: tuple[str, ...]
    runs: int
    state: Literal["complete", "time is over", "interrupted"]
    backend: str = "sim"

    @property
    def recommended(self) -> Option:
        """The best settings."""
        return self.options[0]

    def to_json(self) -> bytes:
        """The JSON object; msgspec writes what is no number as null."""
        return msgspec.json.encode(self)


def advice_of(search: SettingsSearch, *, was_interrupted: bool = False) -> Advice | None:
    """What a search has found so far; None if nothing was run yet."""
    ranked = search.finalists
    if not ranked:
        return None
    best, wishes = ranked[0], search.wishes
    shown = [("recommended", best)]
    shown += _others(best, [one for one in ranked if one is not search.usual], wishes)
    if search.usual in ranked and search.usual is not best:
        shown.append((f"profile {wishes.profile}", search.usual))
    options = tuple(_option(name, one, wishes) for name, one in shown)
    state: Literal["complete", "time is over", "interrupted"] = "complete"
    if was_interrupted or search.is_cut_short:
        state = "interrupted" if was_interrupted else "time is over"
    notes = (
        *_reason(best, search),
        *_about_unmet(options[0], search),
        *_about_model(options[0], search),
        *_about_certainty(options[0]),
    )
    return Advice(wishes.profile, wishes, options, notes, search.runs, state, search.on)


BETTER = 0.9
"""Share of the recommended settings' figure below which another choice is worth showing."""
GAINS: tuple[tuple[str, Callable[[Figures], float]], ...] = (
    ("quicker", lambda figures: figures.detection),
    ("fewer verdicts", lambda figures: figures.verdicts_most),
    ("less traffic", lambda figures: figures.bandwidth),
)
"""What a row gains over the recommended one, and the figure that shows it."""


def _others(best: Choice, ranked: Sequence[Choice], wishes: Wishes) -> Iterator[tuple[str, Choice]]:
    """For each gain the best other choice, if it fulfils the same wishes."""
    unmet = set(unmet_wishes(wishes, best.figures))
    fitting = [one for one in ranked if set(unmet_wishes(wishes, one.figures)) <= unmet]
    shown = [best]
    for name, figure in GAINS:
        found = min(fitting, key=lambda one: figure(one.figures), default=best)
        if found not in shown and figure(found.figures) < BETTER * figure(best.figures):
            shown.append(found)
            yield name, found


def _option(name: str, choice: Choice, wishes: Wishes) -> Option:
    unmet = unmet_wishes(wishes, choice.figures)
    return Option(name, choice.timings, choice.figures, unmet, choice.is_rough)


def _reason(best: Choice, search: SettingsSearch) -> Iterator[str]:
    """Why these settings, and what makes them differ from the profile's."""
    wishes, compared = search.wishes, sum(one.is_compared for one in search.choices)
    judge = search.judge
    if unmet_wishes(wishes, best.figures):
        yield f"None of {compared} choices is sure to meet all wishes; the recommended is closest."
    elif judge.score(best.figures) <= SPARE:
        yield (
            f"Of {compared} choices the recommended one has the longest suspicions among those that"
            " meet all wishes with something to spare."
        )
    else:
        parts = judge.parts(best.figures)
        most = max(parts, key=lambda name: parts[name])
        text = f"Of {compared} choices the recommended one meets all wishes best"
        yield f"{text}; {most} leaves the least room."
    if best is not search.usual:
        lasts, usually = (
            one.timings.suspicion_least(wishes.members) for one in (best, search.usual)
        )
        yield (
            f"With it a suspicion lasts {lasts:.1f} s or more, with the profile {usually:.1f} s:"
            " the time that a living member has to refute."
        )


def _about_unmet(best: Option, search: SettingsSearch) -> Iterator[str]:
    """Which wish stands in the way, and what is possible if the others are kept."""
    if best.is_rough:
        return
    looked_at = [one for one in search.choices if one.is_compared and not one.is_hopeless]
    for wish in best.unmet:
        rest = [
            one.likely_figures
            for one in looked_at
            if not set(unmet_wishes(search.wishes, one.likely_figures)) - {wish}
        ]
        if rest:
            possible = min(_value(wish, figures) for figures in rest)
            if possible > _wanted(wish, search.wishes):
                text = _possible(wish, possible)
                if search.is_cut_short:
                    yield f"{wish} is not met so far: with the other wishes {text}."
                else:
                    yield f"{wish} stands in the way: with the other wishes {text}."
            else:
                yield f"{wish} may be possible; more runs (--time) would show it."
        else:
            yield f"{wish} cannot be met, nor can the others without it."


def _value(wish: str, figures: Figures) -> float:
    match wish:
        case "detect-within":
            return figures.detection
        case "false-verdicts":
            return figures.verdicts_most
        case _:
            return figures.bandwidth


def _wanted(wish: str, wishes: Wishes) -> float:
    return float(getattr(wishes, wish.replace("-", "_")))


def _possible(wish: str, value: float) -> str:
    match wish:
        case "detect-within":
            return f"all know of a crash within {rounded(value)} s at best"
        case "false-verdicts":
            return f"there are about {rounded(value * MONTH)} false verdicts a month"
        case _:
            return f"a member sends {rounded(value)} B/s at least"


def _about_model(best: Option, search: SettingsSearch) -> Iterator[str]:
    """Which figures come from the model of large clusters."""
    if search.on != "model":
        return
    members = search.wishes.members
    what = "Traffic comes" if best.is_rough else "Crashes, traffic and stalls of one member come"
    yield f"{what} from the model of large clusters, with all {members:,} members."
    if members > FULL_MEMBERS_MAX and not best.is_rough:
        yield (
            f"Lost packets and stalls of all members were simulated exactly with {FULL_MEMBERS_MAX}"
            " members; in the whole cluster they may cause more false verdicts."
        )


def _about_certainty(best: Option) -> Sequence[str]:
    """What the figures leave out, and where they come from if that is not by counting alone."""
    figures = best.figures
    if best.is_rough:
        return ("These figures are rough: they come from a few short runs of a small cluster.",)
    notes = ["Left out are members short of processor time, which are declared failed more often."]
    if not figures.is_counted:
        notes.append(
            f"In {figures.trials} trials nobody was wrongly declared failed; the number a month"
            " follows from the time that was left when suspicions were refuted."
        )
    if figures.crashes < 100 and not math.isinf(figures.detection):
        notes.append(f"There were {figures.crashes} crashes: their slowest detection is shown.")
    return notes
