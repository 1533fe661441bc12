"""The epidemic chart: the fraction of nodes that know of an event or a failure, against time."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from xml.etree.ElementTree import Element, tostring

import msgspec

from swimnomad.scenario.results.result import Spread
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.axes import Axis, Plot
from swimnomad.tools.report.line_chart import FRAME, path_chart
from swimnomad.tools.report.markup import tag

Curve = Sequence[tuple[float, float]]
"""Times in ascending order, each with the fraction that knew by then."""
P99_FIELDS = {"update_spread": "update_p99_s"}
"""The figure with the time to 99%, for the spreads whose summary quotes it."""
TITLES = {
    "event_spread": ("Nodes that have received an event", "time since it was sent"),
    "update_spread": ("Peers that have received an update", "time since it was sent"),
    "failure_spread": ("Peers that know of the crash", "time since the first marked it failed"),
}
"""The caption and the axis title for each field of a result that holds a `Spread`."""
CURVES_MAX = 6
"""Maximum number of lines per chart, limited by the number of distinguishable colours."""
TICKS_MAX = 6
SHORTEST_AXIS = 0.001
"""Length of the time axis in seconds if all nodes knew at once."""
SPREAD_SECONDS_MAX = 1e9
"""Limit on the times of a curve, since a record may come from anywhere."""


def spread_section(result: Mapping[str, object]) -> str:
    """Return the HTML of a run's epidemic charts; empty if its result has no valid curve."""
    charts = spread_charts(result)
    section = tag("section", tag("h2", "Spread"), *charts, id="spread")
    return tostring(section, "unicode", method="html") if charts else ""


def spread_charts(result: Mapping[str, object]) -> list[Element]:
    """Return a chart for each valid curve in a run's result."""
    charts = []
    for field in TITLES:
        with suppress(msgspec.ValidationError):
            times = msgspec.convert(result.get(field), Spread).times_s
            p99 = msgspec.convert(result.get(P99_FIELDS.get(field, "")), float | None)
            curve = curve_of(times, p99)
            if all(0 <= time <= SPREAD_SECONDS_MAX for time, _ in curve):
                charts.append(epidemic_chart(field, {"": curve}))
    return charts


def curve_of(times: Sequence[float | None], p99: float | None = None) -> Curve:
    """Return the curve with the `times_s` of a `Spread`, and with the time to 99% if it is known.

    Without that point, the curve would stay at 95% for the whole tail.
    """
    points = [(time, number / len(times)) for number, time in enumerate(times, 1)]
    return sorted((time, fraction) for time, fraction in (*points, (p99, 0.99)) if time is not None)


def epidemic_chart(field: str, curves: Mapping[str, Curve]) -> Element:
    """Draw one or more curves by their labels. A single curve needs no label."""
    caption, axis_title = TITLES[field]
    shown = dict(list(curves.items())[:CURVES_MAX])
    if len(shown) < len(curves):
        caption += f" (the first {len(shown)} of {len(curves):,} combinations)"
    longest = max([SHORTEST_AXIS, *(time for curve in shown.values() for time, _ in curve)])
    across = Axis.up_to(longest, TICKS_MAX, show_seconds, axis_title)
    plot = Plot(FRAME, across, Axis.up_to(1.0, 2, "{:.0%}".format))
    paths = {
        label: (colour, _staircase(curve, plot))
        for colour, (label, curve) in enumerate(shown.items())
    }
    chart = path_chart(caption, plot, paths)
    chart.set("id", field)
    return chart


def _staircase(curve: Curve, plot: Plot) -> str:
    """Return an SVG path, which stays below 100% if some nodes never knew."""
    steps = (f"H{plot.x(time):.1f}V{plot.y(fraction):.1f}" for time, fraction in curve)
    return f"M{FRAME.left},{FRAME.floor}{''.join(steps)}H{FRAME.right}"
