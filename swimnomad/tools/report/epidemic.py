"""The epidemic chart: the fraction of nodes that know of an event or a failure, against time."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from xml.etree.ElementTree import Element, tostring

import msgspec

from swimnomad.scenario.results.result import Spread
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.distributions import nice_step
from swimnomad.tools.report.markup import tag

Curve = Sequence[float | None]
"""The `times_s` of a `Spread`."""
TITLES = {
    "event_spread": ("Nodes that have received an event", "time since it was sent"),
    "failure_spread": ("Peers that know of the crash", "time since the first marked it failed"),
}
"""The caption and the axis title for each field of a result that holds a `Spread`."""
CURVES_MAX = 6
"""Maximum number of lines per chart, limited by the number of distinguishable colours."""
WIDTH, HEIGHT = 520, 190
LEFT, RIGHT, TOP, FLOOR = 48, 495, 10, 148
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
            curve = msgspec.convert(result.get(field), Spread).times_s
            if all(0 <= (time or 0) <= SPREAD_SECONDS_MAX for time in curve):
                charts.append(epidemic_chart(field, {"": curve}))
    return charts


def epidemic_chart(field: str, curves: Mapping[str, Curve]) -> Element:
    """Draw one or more curves by their labels. A single curve needs no label."""
    caption, axis_title = TITLES[field]
    shown = dict(list(curves.items())[:CURVES_MAX])
    if len(shown) < len(curves):
        caption += f" (the first {len(shown)} of {len(curves):,} combinations)"
    longest = max([SHORTEST_AXIS, *(time or 0.0 for curve in shown.values() for time in curve)])
    step = nice_step(longest, TICKS_MAX)
    ticks = [number * step for number in range(math.ceil(longest / step) + 1)]
    lines = (
        tag("path", d=_staircase(curve, ticks[-1]), class_=f"series-{number}")
        for number, curve in enumerate(shown.values())
    )
    drawing = tag(
        "svg",
        *_axes(ticks),
        tag("text", axis_title, x=(LEFT + RIGHT) / 2, y=HEIGHT - 6),
        *lines,
        viewBox=f"0 0 {WIDTH} {HEIGHT}",
        role="img",
        aria_label=f"{caption}, against the {axis_title}",
    )
    labels = [
        tag("span", tag("i", class_=f"series-{number}"), label)
        for number, label in enumerate(shown)
        if label
    ]
    legend = tag("p", *labels, class_="key") if labels else None
    return tag("figure", tag("figcaption", caption), drawing, legend, class_="epidemic", id=field)


def _x(fraction: float) -> float:
    return LEFT + fraction * (RIGHT - LEFT)


def _y(fraction: float) -> float:
    return FLOOR - fraction * (FLOOR - TOP)


def _axes(ticks: Sequence[float]) -> Iterator[Element]:
    for fraction in (0.0, 0.5, 1.0):
        yield tag("line", x1=LEFT, x2=RIGHT, y1=_y(fraction), y2=_y(fraction))
        yield tag("text", f"{fraction:.0%}", x=LEFT / 2, y=_y(fraction) + 4)
    for tick in ticks:
        yield tag("text", show_seconds(tick), x=_x(tick / ticks[-1]), y=FLOOR + 17)


def _staircase(curve: Curve, end: float) -> str:
    """Return an SVG path, which stays below 100% if some nodes never knew."""
    steps = (
        f"H{_x(time / end):.1f}V{_y(number / len(curve)):.1f}"
        for number, time in enumerate(curve, 1)
        if time is not None
    )
    return f"M{LEFT},{FLOOR}{''.join(steps)}H{RIGHT}"
