"""Charts for a sweep: a line chart for one setting, and heat maps for two or more."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import islice, product
from xml.etree.ElementTree import Element

from swimnomad.tools.batch.measures import show_round
from swimnomad.tools.batch.statistics import Estimate
from swimnomad.tools.report.axes import Axis, Frame, Plot
from swimnomad.tools.report.epidemic import CURVES_MAX
from swimnomad.tools.report.markup import tag
from swimnomad.tools.sweep.outcomes import Combination
from swimnomad.tools.sweep.settings import Setting

MAPS_MAX = 12
"""Maximum number of heat maps per measure. The table still lists every combination."""
LOG_RATIO = 20
"""Ratio of the highest to the lowest value from which an axis is logarithmic."""
INSET = 0.06
"""The fraction of a numeric axis between each of its ends and the outermost value."""
SERIES_GAP = 5
"""Pixels by which lines are shifted against each other, so that their intervals do not overlap."""
HEAT_MAX = 62
"""Colour intensity of the highest cell in percent, low enough to keep its text readable."""
FRAME = Frame(400, 230, left=62, right=386, top=12, floor=184)
"""Narrow enough that a phone shows the labels at nearly their full size."""
TICKS_MAX = 5
BARS_LEGEND = (
    "Bars are 95% confidence intervals. A point without a bar has too few runs for an interval, or"
    " the same value in all runs, or a measure for which none is computed."
)


@dataclass(frozen=True)
class Picture:
    """The chart data for one measure across all combinations.

    Attributes:
        name: Name of the measure.
        settings: The settings that vary, the one with the most values first.
        headings: Display name of each setting, by key.
        combinations: The results, keyed by the values of `settings`.
        pages: URL of each combination's slowest run, keyed by its values.
        limit: The value of the first setting that is marked as the limit, if any.
    """

    name: str
    settings: Sequence[Setting]
    headings: Mapping[str, str]
    combinations: Mapping[tuple[str, ...], Combination]
    pages: Mapping[tuple[str, ...], str]
    limit: str | None = None

    @cached_property
    def span(self) -> tuple[float, float]:
        """The minimum and maximum value."""
        values = [one.measures[self.name].value for one in self.combinations.values()]
        known = [value for value in values if math.isfinite(value)] or [0.0]
        return min(known), max(known)

    def found(self, values: tuple[str, ...]) -> Estimate | None:
        """Return the estimate for a combination, or None if it has not run."""
        one = self.combinations.get(values)
        return None if one is None else one.measures[self.name]

    def text(self, values: tuple[str, ...]) -> str:
        """Return the tooltip for a combination."""
        one = self.combinations[values]
        pairs = ", ".join(f"{self.headings[key]} {value}" for key, value in one.settings.items())
        number = f"{one.show(self.name)} ({one.cell(self.name)[1]})"
        return f"{pairs}: {number} in {one.runs} runs; slowest: seed {one.slowest_seed}"


def draw(picture: Picture) -> list[Element]:
    """Return the charts for one measure. At least one setting must vary."""
    if len(picture.settings) == 1:
        return [curves(picture)]
    rows, columns, *others = picture.settings
    maps = [
        heat_map(picture, rows, columns, dict(zip((one.key for one in others), rest, strict=True)))
        for rest in islice(product(*(one.values for one in others)), MAPS_MAX)
    ]
    is_plain = not others and len(columns.values) <= CURVES_MAX
    return [*maps, curves(picture)] if is_plain else maps


def heat_map(
    picture: Picture, rows: Setting, columns: Setting, others: Mapping[str, str]
) -> Element:
    """Return a heat map of two settings, in which higher values are darker.

    Args:
        picture: The chart data.
        rows: The setting on the vertical axis.
        columns: The setting on the horizontal axis.
        others: Fixed values of the remaining settings.
    """
    across, down = (picture.headings[one.key] for one in (columns, rows))
    head = [
        tag("tr", tag("td"), tag("th", across, scope="colgroup", colspan=str(len(columns.values)))),
        tag("tr", tag("th", down), *(tag("th", one, scope="col") for one in columns.values)),
    ]
    body = [
        tag(
            "tr",
            tag("th", row, scope="row"),
            *(_heat_cell(picture, (row, column, *others.values())) for column in columns.values),
        )
        for row in rows.values
    ]
    caption = ", ".join(f"{picture.headings[key]} {value}" for key, value in others.items())
    return tag(
        "table",
        tag("caption", caption) if caption else None,
        tag("thead", *head),
        tag("tbody", *body),
        class_="heat",
    )


def _heat_cell(picture: Picture, values: tuple[str, ...]) -> Element:
    found = picture.found(values)
    if found is None:
        return tag("td", "–")
    low, high = picture.span
    share = 1.0 if math.isinf(found.value) else (found.value - low) / (high - low or 1.0)
    one = picture.combinations[values]
    text = one.show(picture.name)
    page = picture.pages.get(values)
    return tag(
        "td",
        tag("a", text, href=page) if page else text,
        class_="never" if math.isinf(found.value) or one.has_broken else None,
        style=f"--heat: {share * HEAT_MAX:.0f}%",
        title=picture.text(values),
    )


def curves(picture: Picture) -> Element:
    """Plot the measure against the first setting, with one line per value of the second.

    Bars show 95% confidence intervals.
    """
    along, *others = picture.settings
    series = others[0].values if others else ("",)
    measure = next(iter(picture.combinations.values())).measure(picture.name)
    positions = _positions(along)
    heading = picture.headings[along.key] + (" (log scale)" if _is_logarithmic(along) else "")
    up = Axis.up_to(_top(picture), TICKS_MAX, lambda tick: show_round(tick, measure.quantity))
    plot = Plot(FRAME, Axis(0, 1, dict(positions), heading), up)
    parts = list(plot.axes())
    for x in (plot.x(position) for position, value in positions if value == picture.limit):
        parts.append(tag("line", class_="limit", x1=x, x2=x, y1=FRAME.top, y2=FRAME.floor))
        parts.append(tag("text", f"limit {picture.limit}", class_="tick", x=x, y=FRAME.top - 2))
    for number, one in enumerate(series):
        places = [
            (plot.x(x) + SERIES_GAP * (number - (len(series) - 1) / 2), values)
            for x, value in positions
            if (values := (value, one) if others else (value,)) in picture.combinations
        ]
        parts.append(_curve(picture, places, plot.y, number))
    drawing = plot.picture(*parts, role="group", description=f"{measure.title}, curves")
    return tag("figure", drawing, _key(picture, others[0]) if others else None)


Height = Callable[[float], float]


def _curve(
    picture: Picture, places: Sequence[tuple[float, tuple[str, ...]]], height: Height, number: int
) -> Element:
    points, marks = [], []
    for x, values in places:
        found = picture.combinations[values].measures[picture.name]
        if math.isinf(found.value):  # A point at the top of the axis would read as a measurement.
            label = picture.combinations[values].show(picture.name)
            marks.append(tag("text", label, class_="tick", x=x, y=FRAME.top - 2))
            continue
        y = height(found.value)
        points.append(f"{x:.1f},{y:.1f}")
        is_bound = picture.name in picture.combinations[values].lower_bounds  # As in the table.
        low = found.value if found.low is None or is_bound else found.low
        high = found.value if found.high is None or is_bound else found.high
        page = picture.pages.get(values)
        marks.append(
            tag(
                "a" if page else "g",
                tag("title", picture.text(values)),
                tag("line", x1=x, x2=x, y1=height(low), y2=height(high)),
                tag("circle", cx=x, cy=y, r=4),
                href=page,
            )
        )
    return tag("g", tag("polyline", points=" ".join(points)), *marks, class_=f"series-{number}")


def _top(picture: Picture) -> float:
    """Return the upper limit of the y-axis; intervals for rare events may extend far past it."""
    _, highest = picture.span
    found = [one.measures[picture.name] for one in picture.combinations.values()]
    ends = [end for one in found for end in (one.value, one.high or 0.0)]
    known = [end for end in ends if math.isfinite(end)]
    return min(max(known, default=highest), 2 * highest) or max(known, default=0.0) or 1.0


def _is_logarithmic(setting: Setting) -> bool:
    numbers = setting.numbers
    return numbers is not None and 0 < min(numbers) * LOG_RATIO <= max(numbers)


def _positions(setting: Setting) -> list[tuple[float, str]]:
    """Return each value with its position from 0 to 1, in ascending order of that."""
    numbers, values = setting.numbers, setting.values
    if numbers is None or min(numbers) == max(numbers):
        return [((index + 0.5) / len(values), value) for index, value in enumerate(values)]
    if _is_logarithmic(setting):
        numbers = [math.log(number) for number in numbers]
    lowest = min(numbers)
    scale = (1 - 2 * INSET) / (max(numbers) - lowest)
    positions = (INSET + (number - lowest) * scale for number in numbers)
    return sorted(zip(positions, values, strict=True))


def _key(picture: Picture, setting: Setting) -> Element:
    """Return the legend of a line chart."""
    parts: list[Element | str] = [f"{picture.headings[setting.key]}: "]
    for number, value in enumerate(setting.values):
        parts += [tag("i", class_=f"series-{number}"), tag("span", value)]
    return tag("figcaption", *parts, class_="key")
