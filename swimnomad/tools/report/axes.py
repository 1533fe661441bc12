"""The axes of all static charts: round ticks, the scale to pixels, the grid and the labels."""

import math
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple
from xml.etree.ElementTree import Element

from swimnomad.tools.report.markup import tag

LETTER = 6.5
"""Approximate width of one character in a label, in pixels."""
Show = Callable[[float], str]


def nice_step(span: float, parts_max: int) -> float:
    """Return the smallest 1-2-5 tick step that gives at most `parts_max` intervals."""
    rough = span / parts_max
    power = 10.0 ** math.floor(math.log10(rough))
    return next(power * part for part in (1, 2, 5, 10) if power * part >= rough * (1 - 1e-9))


class Axis(NamedTuple):
    """A linear range of values, with the label of each tick in ascending order."""

    low: float
    high: float
    ticks: Mapping[float, str]
    title: str = ""

    @classmethod
    def between(cls, low: float, high: float, step: float, show: Show, title: str = "") -> Axis:
        """Return an axis with a tick at each multiple of `step`."""
        numbers = range(math.ceil(low / step - 1e-6), math.floor(high / step + 1e-6) + 1)
        return cls(low, high, {number * step: show(number * step) for number in numbers}, title)

    @classmethod
    def up_to(cls, most: float, parts: int, show: Show, title: str = "") -> Axis:
        """Return an axis from 0 to a round number that is at least `most`, in at most `parts`."""
        step = nice_step(most or 1.0, parts)
        return cls.between(0.0, max(math.ceil(most / step - 1e-9), 1) * step, step, show, title)

    def fraction(self, value: float) -> float:
        """Return how far along the axis a value is. A value beyond an end is at that end."""
        return min(max((value - self.low) / (self.high - self.low), 0.0), 1.0)


class Frame(NamedTuple):
    """The size of a picture, and the edges of its plot area, in pixels from the upper left."""

    width: int
    height: int
    left: int
    right: int
    top: int
    floor: int


class Plot(NamedTuple):
    """Two axes in a frame."""

    frame: Frame
    across: Axis
    up: Axis

    def x(self, value: float) -> float:
        """Return the horizontal position of a value."""
        return self.frame.left + self.across.fraction(value) * (self.frame.right - self.frame.left)

    def y(self, value: float) -> float:
        """Return the vertical position of a value."""
        return self.frame.floor - self.up.fraction(value) * (self.frame.floor - self.frame.top)

    def axes(self, *, has_columns: bool = False, label_y: int | None = None) -> Iterator[Element]:
        """Yield the grid, the labels and the titles.

        Args:
            has_columns: Whether the grid also has vertical lines.
            label_y: The baseline of the horizontal axis's labels; by default below the plot area.
        """
        frame, taken_until = self.frame, -math.inf
        for value, text in self.up.ticks.items():
            y = self.y(value)
            yield tag("line", class_="grid", x1=frame.left, x2=frame.right, y1=y, y2=y)
            yield tag("text", text, class_="tick name", x=frame.left - 6, y=y + 4)
        for value, text in self.across.ticks.items():
            x, half = self.x(value), (len(text) + 1) * LETTER / 2
            if has_columns:
                yield tag("line", class_="grid", x1=x, x2=x, y1=frame.top, y2=frame.floor)
            if x - half >= taken_until:  # Otherwise the label would overlap the previous one.
                taken_until = x + half
                yield tag("text", text, class_="tick", x=x, y=label_y or frame.floor + 19)
        if self.across.title:
            middle = (frame.left + frame.right) / 2
            yield tag("text", self.across.title, class_="tick title", x=middle, y=frame.height - 7)
        if self.up.title:
            turned = f"translate(14 {(frame.top + frame.floor) / 2}) rotate(-90)"
            yield tag("text", self.up.title, class_="tick title", transform=turned)

    def picture(self, *parts: Element | None, role: str, description: str) -> Element:
        """Return the SVG element. Its `role` is `group` if it has links, and otherwise `img`."""
        box = f"0 0 {self.frame.width} {self.frame.height}"
        return tag("svg", *parts, viewBox=box, role=role, aria_label=description)
