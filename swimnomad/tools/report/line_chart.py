"""A chart with a few lines or lanes, drawn as static SVG."""

from collections.abc import Mapping, Sequence
from xml.etree.ElementTree import Element

from swimnomad.tools.report.axes import Axis, Frame, Plot
from swimnomad.tools.report.markup import tag
lazy from swimnomad.tools.report.figures import DrawnLane

Points = Sequence[tuple[float, float]]
FRAME = Frame(400, 170, left=62, right=378, top=10, floor=128)
"""Narrow enough that a phone shows the labels at nearly their full size."""
ROW = 14
"""The height of one row of a lane, in pixels."""


def line_chart(
    caption: str,
    lines: Mapping[str, tuple[int, Points]],
    across: Axis,
    up: Axis,
    marks: Sequence[float] = (),
    frame: Frame = FRAME,
) -> Element:
    """Draw lines, each with its label and the number of its colour, and a tick at each mark."""
    plot = Plot(frame, across, up)
    ticks = (
        tag("line", x1=x, x2=x, y1=frame.floor, y2=frame.floor + 7, class_="mark")
        for x in dict.fromkeys(round(plot.x(mark)) for mark in marks)
    )
    paths = {
        label: (colour, _path([(plot.x(a), plot.y(b)) for a, b in points]))
        for label, (colour, points) in lines.items()
    }
    return path_chart(caption, plot, paths, *ticks)


def path_chart(
    caption: str, plot: Plot, lines: Mapping[str, tuple[int, str]], *others: Element
) -> Element:
    """Draw SVG paths, each with its label and the number of its colour, and a legend."""
    paths = (tag("path", d=path, class_=f"series-{colour}") for colour, path in lines.values())
    against = f", against the {plot.across.title}" if plot.across.title else ""
    drawing = plot.picture(*plot.axes(), *others, *paths, role="img", description=caption + against)
    labels = [
        tag("span", tag("i", class_=f"series-{colour}"), label)
        for label, (colour, _) in lines.items()
        if label
    ]
    legend = tag("p", *labels, class_="key") if labels else None
    return tag("figure", tag("figcaption", caption), drawing, legend, class_="epidemic")


def lane_chart(lanes: Sequence[DrawnLane], across: Axis, end: float) -> Element:
    """Draw the periods of some lanes. Those that have not ended last until `end`."""
    floor = FRAME.top + sum((lane.rows + 1) * ROW for lane in lanes)
    plot = Plot(FRAME._replace(height=floor + 26, left=84, floor=floor), across, Axis(0, 1, {}))
    parts, top = list(plot.axes(has_columns=True)), FRAME.top + ROW / 2
    for lane in lanes:
        parts.append(tag("text", lane.label, class_="tick name", x=plot.frame.left - 6, y=top + 10))
        for period in lane.periods:
            left, right = plot.x(period.start), plot.x(end if period.end is None else period.end)
            bar = tag(
                "rect",
                tag("title", f"{period.text}, {period.length}"),
                class_="outage" if lane.is_outage else "degraded",
                x=left,
                y=top + period.row * ROW,
                width=max(right - left, 1),
                height=ROW - 2,
            )
            parts.append(bar)
        top += (lane.rows + 1) * ROW
    drawing = plot.picture(*parts, role="img", description="Timeline of the periods")
    return tag("figure", drawing, class_="epidemic")


def _path(points: Points) -> str:
    """Return an SVG path through the lowest and the highest point in each column of pixels."""
    columns: dict[int, list[tuple[float, float]]] = {}
    for point in points:
        columns.setdefault(round(point[0]), []).append(point)
    extremes = (
        sorted({min(column, key=_height), max(column, key=_height)}) for column in columns.values()
    )
    return "M" + "L".join(f"{x:.1f},{y:.1f}" for pair in extremes for x, y in pair)


def _height(point: tuple[float, float]) -> float:
    return point[1]
