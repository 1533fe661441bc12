"""Summarize the results of a sweep in a few sentences, for the terminal and the report."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence

from swimnomad.base.prose import listed
from swimnomad.scenario.spec.units import duration_seconds
from swimnomad.tools.batch.measures import (
    CLIENTS_DOWN,
    DETECTION,
    FAILED_MEMBERS,
    FLAPS,
    LEADER_CHANGES,
    LEADERLESS,
    MEASURES,
    NEVER,
    TRAFFIC,
    WRITE_OUTAGE,
    show_number,
)
from swimnomad.tools.sweep.outcomes import Combination, SweepTable

MOST = 0.9
"""Fraction of the worst combination's flaps or leader changes that counts as most of them."""
NOTABLE_TRAFFIC_RATIO = 1.2
"""Minimum ratio of highest to lowest traffic that is worth reporting."""


def conclusion(table: SweepTable, headings: Mapping[str, str]) -> list[str]:
    """Return sentences that summarize flaps, availability, detection time, traffic and checks.

    Args:
        table: The results, with at least one combination.
        headings: Display name of each setting, by key.
    """
    sentences = list(_Conclusion(table, headings).sentences())
    return [*sentences, table.skipping] if table.skipping else sentences


class _Conclusion:
    def __init__(self, table: SweepTable, headings: Mapping[str, str]) -> None:
        self._all = table.combinations
        self._runs = sum(one.runs for one in self._all)
        varied = [one for one in table.settings if len(one.values) > 1] or table.settings
        self._headings = {one.key: headings[one.key] for one in varied}

    def sentences(self) -> Iterator[str]:
        measured = self._all[0].measures
        safest = self._fewest(FLAPS) if FLAPS in measured else self._all
        flaps = list(self._events(FLAPS, "flap")) if FLAPS in measured else []
        availability = list(self._availability())
        if CLIENTS_DOWN in measured:
            yield from self._events(CLIENTS_DOWN, "down client")
        # The first sentence is the headline, so it goes to the fault that the settings affect.
        is_about_raft = len(safest) == len(self._all) and any(
            name in measured and self._differs(name)
            for name in (LEADER_CHANGES, LEADERLESS, WRITE_OUTAGE)
        )
        yield from [*availability, *flaps] if is_about_raft else [*flaps, *availability]
        if DETECTION in measured:
            yield self._detection(safest)
        elif len(safest) < len(self._all):
            yield "No run detected a crash, so the effect on detection time is unknown."
        if FAILED_MEMBERS in measured and self._differs(FAILED_MEMBERS):
            yield f"Members listed as failed at the end range {self._range(FAILED_MEMBERS)}."
        if TRAFFIC in measured:
            low, high = self._extremes(TRAFFIC)
            if high.value(TRAFFIC) > low.value(TRAFFIC) * NOTABLE_TRAFFIC_RATIO:
                yield f"Each node sends {self._range(TRAFFIC)}."
        yield self._checks()

    def _availability(self) -> Iterator[str]:
        measured = self._all[0].measures
        if LEADER_CHANGES in measured:
            yield from self._events(LEADER_CHANGES, "leader change")
        for name, what in ((LEADERLESS, "time without a leader"), (WRITE_OUTAGE, "write outage")):
            if name in measured and 0 < (worst := self._extremes(name)[1]).value(name) < NEVER:
                span, value = f"ranges {self._range(name)}", f"is {_show(worst, name)}"
                yield f"The longest {what} {span if self._differs(name) else value}."

    def _events(self, name: str, noun: str) -> Iterator[str]:
        """Yield sentences that say which settings avoid the events that a measure counts."""
        (best, worst), fewest = self._extremes(name), self._fewest(name)
        observed, most = self._observed(name), _show(worst, name)
        if not worst.value(name):
            count = sum(one.runs for one in observed)
            runs = "the run" if count == 1 else f"any of the {count:,} runs"
            none = "No live node flapped" if name == FLAPS else f"There was no {noun}"
            yield f"{none} in {runs}."
            return
        every = "Every combination" + ("" if len(observed) == len(self._all) else " with Raft")
        if len(fewest) == len(observed):
            yield f"{every} has {most} {noun}{'' if most == '1' else 's'} per run."
            return
        enough, label = self._enough(name)
        is_partial = enough is not None and enough.value(name) > best.value(name)
        if enough is not None and (is_partial or best.value(name)):
            # Round down, so that a few remaining events never read as 100%.
            percent = math.floor(round(100 * (1 - enough.value(name) / worst.value(name)), 6))
            yield (
                f"{self._name(enough)} {f'is the {label} value that ' if label else ''}removes "
                f"most {noun}s ({percent}%): {_show(enough, name)} per run, "
                f"down from {self._with(worst, name)}."
            )
            if is_partial and best.value(name):
                yield f"{every} has some; the fewest are {self._with(best, name)}."
            elif is_partial:
                yield f"{self._without(fewest)} none."
        elif best.value(name):
            yield f"{every} has {noun}s. {noun.capitalize()}s per run range {self._range(name)}."
        else:
            rest = [_show(one, name) for one in observed if one.value(name)]
            others = f"up to {most} per run ({self._name(worst)})"
            others = f"the others have {f'{most} per run' if len(set(rest)) == 1 else others}"
            if len(rest) == 1:
                others = f"{self._name(worst)} has {most} per run"
            if enough is not None and label and len(fewest) > 1:
                first = f"{self._name(enough)} is the {label} value with no {noun}s"
                yield f"{first}; {self._name(worst)} has {most} per run."
            else:
                yield f"{self._without(fewest)} no {noun}s; {others}."
        high = best.measures[name].high
        if high is None or high >= (worst.measures[name].low or 0.0):
            yield "The difference may be due to chance; run more seeds to confirm it."

    def _without(self, fewest: Sequence[Combination]) -> str:
        if len(fewest) == 1:
            return f"Only {self._name(fewest[0])} has"
        return f"{len(fewest):,} of {len(self._all):,} combinations have"

    def _enough(self, name: str) -> tuple[Combination | None, str]:
        """Return the least drastic combination that removes most of a measure's events, if any.

        With one numeric setting, that is the value nearest to the worst one, and the second item
        is `smallest` or `largest`. Otherwise it is the one that detects a crash fastest.
        """
        worst = self._extremes(name)[1]
        limit = worst.value(name) * (1 - MOST)
        found = [one for one in self._all if one.value(name) <= limit + 1e-9]
        if not found:
            return None, ""
        key, *others = self._headings
        numbers = {one.settings[key]: _number(one.settings[key]) for one in self._all}
        if others or any(map(math.isnan, numbers.values())):
            timed = DETECTION if DETECTION in worst.measures else name
            return min(found, key=lambda one: one.value(timed)), ""
        found.sort(key=lambda one: numbers[one.settings[key]])
        is_above = numbers[found[-1].settings[key]] > numbers[worst.settings[key]]
        return (found[0], "smallest") if is_above else (found[-1], "largest")

    def _detection(self, safest: Sequence[Combination]) -> str:
        fastest, _ = self._extremes(DETECTION)
        if math.isinf(fastest.value(DETECTION)):
            return "In most runs of every combination, no crash was detected."
        if len(safest) == len(self._all):
            if not self._differs(DETECTION):
                return f"Detecting a crash (p99) takes {_show(fastest, DETECTION)}."
            return f"Detecting a crash (p99) takes {self._range(DETECTION)}."
        best = min(safest, key=lambda one: one.value(DETECTION))
        if math.isinf(best.value(DETECTION)):
            return f"With {self._name(best)}, most runs do not detect the crash."
        time = f"{_show(best, DETECTION)} (p99)"
        text = f"{self._name(best)} detects a crash in {time}"
        enough, _ = self._enough(FLAPS)
        if enough is not None and enough.value(FLAPS) > best.value(FLAPS):
            times = [self._with(one, DETECTION) for one in (self._extremes(FLAPS)[1], enough, best)]
            return f"Detecting a crash (p99) takes {listed(times)}."
        if len(safest) > 1:
            group = "with the fewest flaps" if best.value(FLAPS) else "without flaps"
            text = f"Of those {group}, {self._name(best)} detects a crash fastest, in {time}"
        if best.value(DETECTION) == fastest.value(DETECTION):
            return f"{text}; no other combination is faster."
        return f"{text}, compared with {self._with(fastest, DETECTION)}."

    def _checks(self) -> str:
        failed = sum(one.runs - one.runs_passed for one in self._all)
        if not failed:
            return "No check failed."
        worst = min(self._all, key=lambda one: one.passed.value)
        differ = any(one.passed.value != worst.passed.value for one in self._all)
        where = f", most often with {self._name(worst)}" if differ else ""
        runs = "run" if self._runs == 1 else "runs"
        return f"Checks failed in {failed:,} of {self._runs:,} {runs}{where}."

    def _extremes(self, name: str) -> tuple[Combination, Combination]:
        """Return the first combinations with the lowest and the highest value of a measure."""
        found = self._observed(name)
        values = [one.value(name) for one in found]
        return found[values.index(min(values))], found[values.index(max(values))]

    def _observed(self, name: str) -> Sequence[Combination]:
        """Return the combinations that a measure applies to, such as those with Raft."""
        known = [one for one in self._all if one.value(name) < NEVER]
        return known if known and name != DETECTION else self._all

    def _fewest(self, name: str) -> Sequence[Combination]:
        least = self._extremes(name)[0].value(name)
        return [one for one in self._all if one.value(name) == least]

    def _differs(self, name: str) -> bool:
        low, high = self._extremes(name)
        return _show(low, name) != _show(high, name)

    def _range(self, name: str) -> str:
        low, high = self._extremes(name)
        if math.isinf(high.value(name)):
            return f"{self._with(low, name)}, but never happens with {self._name(high)}"
        return f"from {self._with(low, name)} to {self._with(high, name)}"

    def _with(self, one: Combination, name: str) -> str:
        return f"{_show(one, name)} with {self._name(one)}"

    def _name(self, one: Combination) -> str:
        return " ".join(f"{short}={one.settings[key]}" for key, short in self._headings.items())


def _number(text: str) -> float:
    """Return a setting's value if it is a number, a percentage or a duration, and otherwise NaN."""
    try:
        return float(text.removesuffix("%")) / (100 if text.endswith("%") else 1)
    except ValueError:
        seconds = duration_seconds(text)
        return math.nan if seconds is None else seconds


def _show(one: Combination, name: str) -> str:
    return show_number(one.value(name), MEASURES[name].quantity)
