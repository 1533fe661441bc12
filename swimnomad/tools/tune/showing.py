"""Format the results and progress of a search as text."""

from __future__ import annotations

import math
from collections.abc import Iterator

from swimnomad.base.durations import duration_text
from swimnomad.tools.tune.advice import Advice, Option
from swimnomad.tools.tune.choices import Figures
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.search import SettingsSearch, TuneProgress
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.timings import Timings

HEADINGS = ("", "detection (p99)", "false positives/month", "traffic/member", "settings")
RATE_SHOWN_MIN = 0.01
STAGES = {"search": "screening candidates", "check": "validating the best candidates"}
SHORT = {
    "probe_interval": "probe",
    "probe_timeout": "timeout",
    "suspicion_mult": "suspicion",
    "gossip_interval": "gossip",
    "gossip_nodes": "nodes",
    "retransmit_mult": "retransmit",
}
"""Short names of the settings in a table row, most influential first."""


def rows(advice: Advice) -> Iterator[tuple[str, ...]]:
    """Yield the table rows: the targets, then each option with its results."""
    targets = advice.targets
    yield "target", *_wanted(targets), ""
    for one in advice.options:
        yield one.name, *_figures(one), settings_text(one.timings)


def _wanted(targets: Targets) -> tuple[str, str, str]:
    within, false_positives, bandwidth = (
        targets.detect_within,
        targets.false_verdicts,
        targets.bandwidth,
    )
    return (
        "any" if within is None else f"{within:g} s",
        "any" if false_positives is None else f"{rounded(false_positives * MONTH)}",
        "any" if bandwidth is None else f"{bandwidth:,.0f} B/s",
    )


def _figures(one: Option) -> tuple[str, str, str]:
    figures = one.figures
    return (
        _marked(detection_text(figures), "detect-within" in one.unmet),
        _marked(false_positives_text(figures), "false-verdicts" in one.unmet),
        _marked(f"{figures.bandwidth:,.0f} B/s", "bandwidth" in one.unmet),
    )


def _marked(text: str, is_unmet: bool) -> str:
    return f"{text} (!)" if is_unmet else text


def detection_text(figures: Figures) -> str:
    """Format the detection time, such as `9.8 s`."""
    if math.isinf(figures.detection):
        return "timed out"
    return f"{figures.detection:.1f} s"


def false_positives_text(figures: Figures) -> str:
    """Format the bound on false positives per month, such as `at most 0.3`."""
    number = figures.false_positives_max * MONTH
    if number < RATE_SHOWN_MIN:
        return f"under {RATE_SHOWN_MIN}"
    return f"at most {rounded(number)}"


def settings_text(timings: Timings) -> str:
    """Format settings on one line, such as `probe 1s, timeout 500ms, …`."""
    found = timings.settings
    return ", ".join(
        f"{short} {_value(found[name])}" for name, short in SHORT.items() if name in found
    )


def _value(value: object) -> str:
    return duration_text(value) if isinstance(value, float) else str(value)


def progress_text(search: SettingsSearch, progress: TuneProgress, left: float) -> str:
    """Describe the progress of the search and the best candidate so far."""
    text = f"{STAGES[progress.stage]}: {progress.choices} candidates, {progress.runs} runs"
    text = f"{text}, at most {duration_text(round(left))} remaining"
    if best := next(iter(search.finalists), None):
        figures = best.figures
        false_positives = false_positives_text(figures)
        kind = "best so far (rough estimate)" if best.is_rough else "best so far"
        text += (
            f"\n{kind}: {settings_text(best.timings)}\n{detection_text(figures)},"
            f" {false_positives} false positives per month, {figures.bandwidth:,.0f} B/s"
        )
    return text
