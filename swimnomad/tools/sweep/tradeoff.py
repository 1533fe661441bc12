"""The trade-off chart of `sweep` and `tune`: a scatter plot of two competing measures."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from xml.etree.ElementTree import Element

from swimnomad.scenario.results.measures import Quantity
from swimnomad.tools.batch.harm import SEVERITY
from swimnomad.tools.batch.measures import (
    DETECTION,
    EVENT_SPREAD,
    FAULTY_FLAPS,
    HEALTHY_FLAPS,
    LEADER_CHANGES,
    LEADERLESS,
    MEASURES,
    TRAFFIC,
    show_round,
)
from swimnomad.tools.report.axes import LETTER, Axis, Frame, Plot
from swimnomad.tools.report.markup import tag
from swimnomad.tools.report.overview import overview_style
from swimnomad.tools.sweep.charts import TICKS_MAX
from swimnomad.tools.sweep.outcomes import Combination, SweepTable

AXES = (
    (DETECTION, HEALTHY_FLAPS),
    (DETECTION, FAULTY_FLAPS),
    (DETECTION, "false_positives"),
    (LEADERLESS, LEADER_CHANGES),
    (DETECTION, TRAFFIC),
    (EVENT_SPREAD, TRAFFIC),
    (TRAFFIC, HEALTHY_FLAPS),
    (TRAFFIC, FAULTY_FLAPS),
    (TRAFFIC, "false_positives"),
    (TRAFFIC, "close_calls"),
)
"""Candidate (x, y) measures in order of preference; the first pair with data is drawn."""
FRAME = Frame(760, 340, left=84, right=740, top=22, floor=290)
NARROW_FRAME = Frame(380, 320, left=76, right=358, top=22, floor=270)
"""The frame for narrow screens, on which `FRAME` would shrink the labels to half their size."""
LINE = 15
"""Height of a label, in pixels."""
LABELS_MAX = 24
LABEL_LENGTH_MAX = 30
POINTS_MAX = 2_000
OPTIMAL = "optimal"
"""The kind of a point of rank 1."""
HARMFUL = "harmful"
"""The kind of a point that is worse in something that matters more than the axes."""


@dataclass(frozen=True)
class Point:
    """A point with its label, tooltip and link. A `kind` is a CSS class that highlights it."""

    x: float
    y: float
    label: str
    title: str
    page: str | None = None
    kind: str = ""


def tradeoff_chart(
    table: SweepTable, headings: Mapping[str, str], pages: Mapping[int, str]
) -> Element | None:
    """Return the chart, or None if there are fewer than two choices or measures.

    Args:
        table: The results.
        headings: Display name of each setting, by key.
        pages: URL of each combination's slowest run, by table index.
    """
    names = next((pair for pair in AXES if all(map(table.is_nonzero, pair))), None)
    has_choice = any(
        len(setting.values) > 1 and not setting.is_condition for setting in table.settings
    )
    if names is None or not has_choice:
        return None
    varied = {one.key: headings[one.key] for one in table.settings if len(one.values) > 1}
    points = list(_points(table, names, varied, pages))
    if len(points) < 2:
        return None
    caption = f"Each point is one combination, labelled with {', '.join(varied.values())}."
    caption += " Lower left is better."
    front = _pareto_front([point for point in points if point.kind != HARMFUL])
    optimal = [point for point in points if point.kind == OPTIMAL]
    if optimal:
        caption += " Filled points have rank 1."
    if _is_line(front):
        caption += " The line joins the points that trade one axis for the other."
    if any(point not in front for point in optimal):
        where = "off the line" if _is_line(front) else "that is not the best on both axes"
        caption += f" A filled point {where} is nearly as good, or has another advantage."
    if any(point.kind == HARMFUL for point in points):
        caption += " Red rings are worse in something that matters more than either axis."
    if missing := len(table.combinations) - len(points):
        why = "an event missed nodes" if EVENT_SPREAD in names else "the crash was not detected"
        caption += f" Not shown, because {why}: {missing:,}."
    x, y = ((MEASURES[name].label, MEASURES[name].quantity) for name in names)
    return scatter_chart(points, x, y, caption)


def sweep_style() -> str:
    """Return the CSS for a page with the charts of this package."""
    return overview_style() + Path(__file__).with_name("page.css").read_text(encoding="utf-8")


def scatter_chart(
    points: Sequence[Point], x: tuple[str, Quantity], y: tuple[str, Quantity], caption: str
) -> Element:
    """Plot the points and their Pareto front; `x` and `y` are each axis's title and quantity."""
    across = _axis(*x, max(point.x for point in points))
    up = _axis(*y, max(point.y for point in points))
    wide, narrow = (_drawing(points, Plot(frame, across, up)) for frame in (FRAME, NARROW_FRAME))
    wide.set("class", "for-wide")
    narrow.set("class", "for-narrow")
    return tag(
        "figure", wide, narrow, tag("figcaption", caption, class_="quiet"), class_="tradeoff"
    )


def _drawing(points: Sequence[Point], plot: Plot) -> Element:
    front = _pareto_front([point for point in points if point.kind != HARMFUL])
    others = [point for point in points if point not in front]
    others.sort(key=lambda point: point.kind in ("", HARMFUL))  # Never omit a highlighted point.
    drawn = [*front, *others[:POINTS_MAX]]
    line = " ".join(f"{plot.x(one.x):.1f},{plot.y(one.y):.1f}" for one in front)
    return plot.picture(
        *plot.axes(has_columns=True),
        tag("path", class_="front", d=f"M{line}") if _is_line(front) else None,
        *(_mark(point, plot) for point in sorted(drawn, key=lambda point: bool(point.kind))),
        *_labels([point for point in drawn if point.label][:LABELS_MAX], plot),
        role="group",
        description=f"{plot.up.title} against {plot.across.title}",
    )


def _is_line(front: Sequence[Point]) -> bool:
    """Return whether a Pareto front has more than one position."""
    return len({(point.x, point.y) for point in front}) > 1


def _points(
    table: SweepTable, names: tuple[str, str], varied: Mapping[str, str], pages: Mapping[int, str]
) -> Iterator[Point]:
    for number, one in enumerate(table.combinations):
        x, y = map(one.value, names)
        if math.isfinite(x) and math.isfinite(y):
            label = ", ".join(one.settings[key] for key in varied)
            if len(label) > LABEL_LENGTH_MAX:
                label = f"{label[: LABEL_LENGTH_MAX - 1]}…"
            settings = ", ".join(f"{short} {one.settings[key]}" for key, short in varied.items())
            values = ", ".join(f"{MEASURES[name].title} {one.show(name)}" for name in names)
            title = f"{settings}: rank {one.rank}, {values}"
            yield Point(x, y, label, title, pages.get(number), _kind(one, names))


def _kind(one: Combination, axes: tuple[str, str]) -> str:
    """Return how to draw a combination, so that the chart agrees with its rank."""
    worst_axis = min(SEVERITY[name] for name in axes if name in SEVERITY)
    if one.has_broken or (one.worse_in and SEVERITY[one.worse_in] < worst_axis):
        return HARMFUL
    return OPTIMAL if one.rank == 1 else ""


def _pareto_front(points: Sequence[Point]) -> list[Point]:
    """Return the points that no other point dominates, from left to right."""
    front: list[Point] = []
    for point in sorted(points, key=lambda one: (one.x, one.y)):
        if not front or point.y < front[-1].y or (point.x, point.y) == (front[-1].x, front[-1].y):
            front.append(point)
    return front


def _axis(title: str, quantity: Quantity, highest: float) -> Axis:
    return Axis.up_to(highest, TICKS_MAX, lambda tick: show_round(tick, quantity), title)


def _mark(point: Point, plot: Plot) -> Element:
    kind = point.kind or "plain"
    circle = tag("circle", class_=kind, cx=plot.x(point.x), cy=plot.y(point.y), r=5)
    return tag("a" if point.page else "g", tag("title", point.title), circle, href=point.page)


def _labels(points: Sequence[Point], plot: Plot) -> Iterator[Element]:
    """Yield non-overlapping point labels, giving priority to earlier points."""
    frame = plot.frame
    centres = [(plot.x(point.x), plot.y(point.y)) for point in points]
    taken = [(x - 4, x + 4, y + 4) for x, y in centres]  # left, right, baseline
    for point, (x, y) in zip(points, centres, strict=True):
        width = len(point.label) * LETTER
        places = [
            (left, y + down)
            for down in (-8, 18, -8 - LINE)
            for left in (x + 6, x - 6 - width, x - width / 2)
        ]
        for left, base in places:
            is_inside = (
                frame.left <= left <= frame.width - width and LINE - 4 <= base <= frame.floor
            )
            if is_inside and not any(
                left < end + 1 and start < left + width + 1 and abs(base - other) < LINE - 3
                for start, end, other in taken
            ):
                taken.append((left, left + width, base))
                yield tag("text", point.label, class_="label", x=left, y=base)
                break
