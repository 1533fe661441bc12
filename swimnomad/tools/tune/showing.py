"""An answer as text."""

from __future__ import annotations

import math
from collections.abc import Iterator

from swimnomad.base.durations import duration_text
from swimnomad.tools.tune.advice import Advice, Option
from swimnomad.tools.tune.choices import Figures
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.search import SettingsSearch, TuneProgress
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.wishes import MONTH, Wishes

HEADINGS = ("", "all know of a crash", "false verdicts a month", "sent by a member", "settings")
VERDICTS_SHOWN_LEAST = 0.01
STAGES = {"search": "comparing settings", "check": "checking the best"}
SHORT = {
    "probe_interval": "probe",
    "probe_timeout": "timeout",
    "suspicion_mult": "suspicion",
    "gossip_interval": "gossip",
    "gossip_nodes": "nodes",
    "retransmit_mult": "retransmit",
}
"""Settings in a line of a table, in the order of their effect."""


def rows(advice: Advice) -> Iterator[tuple[str, ...]]:
    """The wishes, then each option with its figures."""
    wishes = advice.wishes
    yield "wanted", *_wanted(wishes), ""
    for one in advice.options:
        yield one.name, *_figures(one), settings_text(one.timings)


def _wanted(wishes: Wishes) -> tuple[str, str, str]:
    within, verdicts, bandwidth = wishes.detect_within, wishes.false_verdicts, wishes.bandwidth
    return (
        "any" if within is None else f"{within:g} s",
        "any" if verdicts is None else f"{rounded(verdicts * MONTH)}",
        "any" if bandwidth is None else f"{bandwidth:,.0f} B/s",
    )


def _figures(one: Option) -> tuple[str, str, str]:
    figures = one.figures
    return (
        _marked(detection_text(figures), "detect-within" in one.unmet),
        _marked(verdicts_text(figures), "false-verdicts" in one.unmet),
        _marked(f"{figures.bandwidth:,.0f} B/s", "bandwidth" in one.unmet),
    )


def _marked(text: str, is_unmet: bool) -> str:
    return f"{text} (!)" if is_unmet else text


def detection_text(figures: Figures) -> str:
    """`9.8 s`."""
    if math.isinf(figures.detection):
        return "not in time"
    return f"{figures.detection:.1f} s"


def verdicts_text(figures: Figures) -> str:
    """`at most 0.3`."""
    number = figures.verdicts_most * MONTH
    if number < VERDICTS_SHOWN_LEAST:
        return f"under {VERDICTS_SHOWN_LEAST}"
    return f"at most {rounded(number)}"


def settings_text(timings: Timings) -> str:
    """`probe 1s, timeout 500ms, …`."""
    found = timings.settings
    return ", ".join(
        f"{short} {_value(found[name])}" for name, short in SHORT.items() if name in found
    )


def _value(value: object) -> str:
    return duration_text(value) if isinstance(value, float) else str(value)


def progress_text(search: SettingsSearch, progress: TuneProgress, left: float) -> str:
    """What the search is at, and the best so far."""
    text = f"{STAGES[progress.stage]}: {progress.choices} choices, {progress.runs} runs"
    text = f"{text}, {duration_text(round(left))} left at most"
    if best := next(iter(search.finalists), None):
        figures = best.figures
        verdicts = verdicts_text(figures)
        kind = "rough" if best.is_rough else "so far"
        text += (
            f"\n{kind}: {settings_text(best.timings)}\n{detection_text(figures)}, {verdicts} false"
            f" verdicts a month, {figures.bandwidth:,.0f} B/s"
        )
    return text
