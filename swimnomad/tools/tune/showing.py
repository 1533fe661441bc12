"""Format the results and progress of a search as text."""

import math

from swimnomad.base.durations import duration_text
from swimnomad.base.prose import plural
from swimnomad.tools.tune.advice import Advice, Option, row_name
from swimnomad.tools.tune.conclusion import changes_text, outage_text, time_text, value_text
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.scorecard import Figures
from swimnomad.tools.tune.search import TuneProgress
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.trials import longest_outage

RATE_SHOWN_MIN = 0.01


def table(advice: Advice) -> list[tuple[str, ...]]:
    """Return the headings and rows: the settings that differ, then the figures of each option."""
    targets = advice.targets
    current = next(one for one in advice.options if one.timings == targets.current)
    options = [current, *(one for one in advice.options if one is not current)]
    changed = {name for one in options for name in one.timings.changes_from(targets.current)}
    columns = [
        {"": row_name(one, targets), **_settings(one, targets, changed), **_figures(one, targets)}
        for one in options
    ]
    if targets.has_target:
        columns.append({"": "target", **_wanted(targets)})
    return [(name, *(column.get(name, "") for column in columns)) for name in columns[0]]


def _settings(one: Option, targets: Targets, changed: set[str]) -> dict[str, str]:
    if not targets.tunable:
        return {"profile": one.timings.profile} if changed else {}
    values = {name: value for name, value in one.timings.settings.items() if name in changed}
    return {name: value_text(value) for name, value in targets.definition.own_names(values).items()}


def _wanted(targets: Targets) -> dict[str, str]:
    within, rate, bandwidth = targets.detect_within, targets.false_positives, targets.bandwidth
    return {
        "slowest detection": "any" if within is None else f"{within:g} s",
        "false positives/month": "any" if rate is None else f"{rounded(rate * MONTH)}",
        "flaps/run": "0",
        "elections/run": "0",
        "clients down/run": "0",
        "traffic/member": "any" if bandwidth is None else f"{bandwidth:,.0f} B/s",
    }


def _figures(one: Option, targets: Targets) -> dict[str, str]:
    figures, network = one.figures, targets.network
    cells = {
        "typical detection": time_text(figures.typical_detection),
        "slowest detection": _marked(time_text(figures.detection), "detect-within" in one.unmet),
    }
    size = f" ({one.storm_members} members)" if one.storm_members < targets.members else ""
    if targets.scenario is None:
        rate = false_positives_text(figures)
        has_bursts = any(fields.burst for fields in (network, *network.links))
        rate += size if has_bursts or any(spec.of == "all" for spec in network.stalls) else ""
        cells["false positives/month"] = _marked(rate, "false-positives" in one.unmet)
    else:
        cells["flaps/run"] = _mean(figures.flaps)
    if targets.has_servers:
        cells["elections/run"] = _mean(figures.leader_changes)
        cells["typical failover"] = time_text(figures.typical_failover)
        cells["slowest failover"] = time_text(figures.failover)
    if targets.has_clients:
        cells["clients down/run"] = _mean(figures.clients_down)
    least = "at least " if targets.definition.app_gossip else ""
    traffic = f"{least}{figures.bandwidth:,.0f} B/s"
    cells["traffic/member"] = _marked(traffic, "bandwidth" in one.unmet)
    cells["longest pause"] = outage_text(figures.longest_pause)
    if targets.scenario is None or longest_outage(targets, "stall"):
        stall = outage_text(figures.longest_stall)
        if figures.longest_stall and figures.longest_stall == figures.longest_pause:
            stall = f"at least {stall}"
        cells["longest stall"] = stall + (size if figures.longest_stall is not None else "")
    return cells


def _mean(count: float | None) -> str:
    return "not measured" if count is None else _marked(rounded(count), count > 0)


def _marked(text: str, is_unmet: bool) -> str:
    return f"{text} (!)" if is_unmet else text


def false_positives_text(figures: Figures) -> str:
    """Format the bound on false positives per month, rounded up, such as `at most 0.3`."""
    number = figures.false_positives_max * MONTH
    if number < RATE_SHOWN_MIN:
        return f"under {RATE_SHOWN_MIN}"
    unit = 10 ** (math.floor(math.log10(number)) - 1)
    return f"at most {rounded(math.ceil(number / unit - 1e-9) * unit)}"


def progress_text(targets: Targets, progress: TuneProgress, left: float) -> str:
    """Describe the progress of the search."""
    return (
        f"simulating {changes_text(targets, progress.timings)}\n"
        f"{plural(progress.runs, 'run')}, at most {duration_text(round(left))} remaining"
    )
