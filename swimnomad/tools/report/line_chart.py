"""A chart with a few lines, drawn as static SVG."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple
from xml.etree.ElementTree import Element

from swimnomad.tools.report.distributions import nice_step
from swimnomad.tools.report.markup import tag

Points = Sequence[tuple[float, float]]
WIDTH, HEIGHT = 520, 190
LEFT, RIGHT, TOP, FLOOR = 62, 495, 10, 160


class Axis(NamedTuple):
    """An axis from 0, with round ticks."""

    ticks: Sequence[float]
    show: Callable[[float], str]

    @classmethod
    def up_to(cls, most: float, parts: int, show: Callable[[float], str]) -> Axis:
        """Return an axis that reaches `most`, which must be positive, in at most `parts` steps."""
        step = nice_step(most, parts)
        return cls([number * step for number in range(math.ceil(most / step - 1e-9) + 1)], show)


def line_chart(
    caption: str,
    lines: Mapping[str, tuple[int, Points]],
    across: Axis,
    up: Axis,
    marks: Sequence[float] = (),
) -> Element:
    """Draw lines, each with its label and the number of its colour, and a tick at each mark."""

    def x(value: float) -> float:
        return LEFT + value / across.ticks[-1] * (RIGHT - LEFT)

    def y(value: float) -> float:
        return FLOOR - value / up.ticks[-1] * (FLOOR - TOP)

    def axes() -> Iterator[Element]:
        for tick in up.ticks:
            yield tag("line", x1=LEFT, x2=RIGHT, y1=y(tick), y2=y(tick))
            yield tag("text", up.show(tick), x=LEFT - 6, y=y(tick) + 4, class_="value")
        for tick in across.ticks:
            yield tag("text", across.show(tick), x=x(tick), y=FLOOR + 22)
        for place in dict.fromkeys(round(x(mark)) for mark in marks):
            yield tag("line", x1=place, x2=place, y1=FLOOR, y2=FLOOR + 7, class_="mark")

    paths = (
        tag("path", d=_path([(x(a), y(b)) for a, b in points]), class_=f"series-{colour}")
        for colour, points in lines.values()
    )
    box = f"0 0 {WIDTH} {HEIGHT}"
    drawing = tag("svg", *axes(), *paths, viewBox=box, role="img", aria_label=caption)
    labels = [
        tag("span", tag("i", class_=f"series-{colour}"), label)
        for label, (colour, _) in lines.items()
        if label
    ]
    legend = tag("p", *labels, class_="key") if labels else None
    return tag("figure", tag("figcaption", caption), drawing, legend, class_="epidemic")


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
