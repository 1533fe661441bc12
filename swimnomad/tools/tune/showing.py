"""Format the results and progress of a search as text."""

from __future__ import annotations

import math
from collections.abc import Iterator

from swimnomad.base.durations import duration_text
from swimnomad.tools.tune.advice import Advice, Option, row_name
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.scorecard import Figures
from swimnomad.tools.tune.search import OUTAGE_MIN, TuneProgress
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.timings import Timings

HEADINGS = (
    *("", "detection", "false positives/month", "traffic/member"),
    *("longest pause", "longest stall"),
)
RATE_SHOWN_MIN = 0.01


def rows(advice: Advice) -> Iterator[tuple[str, ...]]:
    """Yield the table rows: the targets, then each option with its results."""
    targets = advice.targets
    if targets.has_target:
        yield "target", *_wanted(targets), "", ""
    for one in advice.options:
        yield row_name(one, targets), *_figures(one, targets)


def change_rows(advice: Advice) -> Iterator[tuple[str, str, str]]:
    """Yield the product's name, the current value and the new value of each setting to change."""
    targets = advice.targets
    if advice.profile != targets.profile:
        yield "profile", targets.profile, advice.profile
    before = targets.current.settings
    for name, value in advice.changes.items():
        yield targets.definition.settings[name], _value(before[name]), _value(value)


def _wanted(targets: Targets) -> tuple[str, str, str]:
    within, rate, bandwidth = targets.detect_within, targets.false_verdicts, targets.bandwidth
    return (
        "any" if within is None else f"{within:g} s",
        "any" if rate is None else f"{rounded(rate * MONTH)}",
        "any" if bandwidth is None else f"{bandwidth:,.0f} B/s",
    )


def _figures(one: Option, targets: Targets) -> tuple[str, ...]:
    figures, network = one.figures, targets.network
    detection = "timed out" if math.isinf(figures.detection) else f"{figures.detection:.1f} s"
    rate, stall = false_positives_text(figures), _outage(figures.longest_stall)
    if figures.longest_stall and figures.longest_stall == figures.longest_pause:
        stall = f"at least {stall}"
    if one.storm_members < targets.members:
        size = f" ({one.storm_members} members)"
        has_bursts = any(fields.burst for fields in (network, *network.links))
        stall += size if figures.longest_stall is not None else ""
        rate += size if has_bursts or any(spec.of == "all" for spec in network.stalls) else ""
    return (
        _marked(detection, "detect-within" in one.unmet),
        _marked(rate, "false-verdicts" in one.unmet),
        _marked(f"{figures.bandwidth:,.0f} B/s", "bandwidth" in one.unmet),
        _outage(figures.longest_pause),
        stall,
    )


def _marked(text: str, is_unmet: bool) -> str:
    return f"{text} (!)" if is_unmet else text


def _outage(seconds: float | None) -> str:
    if seconds is None:
        return "not measured"
    return f"{seconds:g} s" if seconds else f"under {OUTAGE_MIN:g} s"


def false_positives_text(figures: Figures) -> str:
    """Format the bound on false positives per month, rounded up, such as `at most 0.3`."""
    number = figures.false_positives_max * MONTH
    if number < RATE_SHOWN_MIN:
        return f"under {RATE_SHOWN_MIN}"
    unit = 10 ** (math.floor(math.log10(number)) - 1)
    return f"at most {rounded(math.ceil(number / unit - 1e-9) * unit)}"


def changes_text(targets: Targets, timings: Timings) -> str:
    """Describe how timings differ from the current ones, such as `probe_interval 500ms`."""
    if timings.profile != targets.profile:
        return f"profile {timings.profile}"
    own = targets.definition.own_names(timings.changes_from(targets.current))
    return ", ".join(f"{name} {_value(value)}" for name, value in own.items()) or targets.baseline


def _value(value: object) -> str:
    return duration_text(value) if isinstance(value, float) else str(value)


def progress_text(targets: Targets, progress: TuneProgress, left: float) -> str:
    """Describe the progress of the search."""
    return (
        f"simulating {changes_text(targets, progress.timings)}\n"
        f"{progress.runs} runs, at most {duration_text(round(left))} remaining"
    )
