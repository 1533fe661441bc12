"""Summarize the results of a sweep in a few sentences, for the terminal and the report."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence

from swimnomad.tools.sweep.measures import DETECTION, FLAPS, MEASURES, TRAFFIC, show_number
from swimnomad.tools.sweep.outcomes import Combination, SweepTable

NOTABLE_TRAFFIC_RATIO = 1.2
"""Minimum ratio of highest to lowest traffic that is worth reporting."""


def conclusion(table: SweepTable, headings: Mapping[str, str]) -> list[str]:
    """Return sentences that summarize flaps, detection time, traffic and checks.

    Args:
        table: The results, with at least one combination.
        headings: Display name of each setting, by key.
    """
    return list(_Conclusion(table, headings).sentences())


class _Conclusion:
    def __init__(self, table: SweepTable, headings: Mapping[str, str]) -> None:
        self._all = table.combinations
        self._runs = sum(one.runs for one in self._all)
        varied = [one for one in table.settings if len(one.values) > 1] or table.settings
        self._headings = {one.key: headings[one.key] for one in varied}

    def sentences(self) -> Iterator[str]:
        measured = self._all[0].measures
        safest: Sequence[Combination] = self._all
        if FLAPS in measured:
            fewest = min(one.value(FLAPS) for one in self._all)
            safest = [one for one in self._all if one.value(FLAPS) == fewest]
            yield from self._flaps(safest)
        if DETECTION in measured:
            yield self._detection(safest)
        elif len(safest) < len(self._all):
            yield "No run detected a crash, so the effect on detection time is unknown."
        if TRAFFIC in measured:
            low, high = self._extremes(TRAFFIC)
            if high.value(TRAFFIC) > low.value(TRAFFIC) * NOTABLE_TRAFFIC_RATIO:
                yield f"Each node sends {self._range(TRAFFIC)}."
        yield self._checks()

    def _flaps(self, safest: Sequence[Combination]) -> Iterator[str]:
        best, worst = self._extremes(FLAPS)
        if not worst.value(FLAPS):
            runs = "the run" if self._runs == 1 else f"any of the {self._runs:,} runs"
            yield f"No live node flapped in {runs}."
            return
        most = _show(worst, FLAPS)
        if len(safest) == len(self._all):
            flaps = "flap" if most == "1" else "flaps"
            yield f"Every combination has {most} {flaps} per run."
            return
        if best.value(FLAPS):
            yield f"Every combination has flaps. Flaps per run range {self._range(FLAPS)}."
        else:
            counted = f"{len(safest):,} of {len(self._all):,} combinations have"
            which = f"Only {self._name(best)} has" if len(safest) == 1 else counted
            rest = [_show(one, FLAPS) for one in self._all if one.value(FLAPS)]
            if len(rest) == 1:
                yield f"{which} no flaps; {self._name(worst)} has {most} per run."
            elif len(set(rest)) == 1:
                yield f"{which} no flaps; the others have {most} per run."
            else:
                others = f"up to {most} per run ({self._name(worst)})"
                yield f"{which} no flaps; the others have {others}."
        if (best.measures[FLAPS].high or 0.0) >= (worst.measures[FLAPS].low or 0.0):
            yield "The difference may be due to chance; run more seeds to confirm it."

    def _detection(self, safest: Sequence[Combination]) -> str:
        fastest, slowest = self._extremes(DETECTION)
        if math.isinf(fastest.value(DETECTION)):
            return "In most runs of every combination, no crash was detected."
        if len(safest) == len(self._all):
            if _show(fastest, DETECTION) == _show(slowest, DETECTION):
                return f"Detecting a crash (p99) takes {_show(fastest, DETECTION)}."
            return f"Detecting a crash (p99) takes {self._range(DETECTION)}."
        best = min(safest, key=lambda one: one.value(DETECTION))
        if math.isinf(best.value(DETECTION)):
            return f"With {self._name(best)}, most runs do not detect the crash."
        time = f"{_show(best, DETECTION)} (p99)"
        text = f"{self._name(best)} detects a crash in {time}"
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
        values = [one.value(name) for one in self._all]
        return self._all[values.index(min(values))], self._all[values.index(max(values))]

    def _range(self, name: str) -> str:
        low, high = self._extremes(name)
        if math.isinf(high.value(name)):
            return f"{self._with(low, name)}, but never happens with {self._name(high)}"
        return f"from {self._with(low, name)} to {self._with(high, name)}"

    def _with(self, one: Combination, name: str) -> str:
        return f"{_show(one, name)} with {self._name(one)}"

    def _name(self, one: Combination) -> str:
        return " ".join(f"{short}={one.settings[key]}" for key, short in self._headings.items())


def _show(one: Combination, name: str) -> str:
    return show_number(one.value(name), MEASURES[name].quantity)
