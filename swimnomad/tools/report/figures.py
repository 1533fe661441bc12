"""The figures and the lanes of a result, as every page shows them.

Both follow from what the engine, the features and the user have declared, so no page has a list of
its own. A result may come from a record of any release, and its invalid fields are ignored.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

import msgspec

from swimnomad.scenario.results.measures import Figures, Lane, Period, all_figures
from swimnomad.scenario.results.result import declared_figures
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.measures import show_figure

ROWS_MAX = 6
"""Maximum number of rows in a lane. Further periods are drawn on top of those in the last row."""


class DrawnPeriod(msgspec.Struct, frozen=True):
    """A `Period` with its `length` as text, and the `row` in which it overlaps no other."""

    start: float
    end: float | None
    text: str
    length: str
    row: int


class DrawnLane(msgspec.Struct, frozen=True):
    """A `Lane` that has at least one period."""

    label: str
    periods: list[DrawnPeriod]
    is_outage: bool
    rows: int


class ShownFigure(NamedTuple):
    """The title of a figure, and its value as text."""

    title: str
    text: str


def field_of[Field](result: Mapping[str, object], name: str, kind: type[Field]) -> Field | None:
    """Return a field of a result, or None if it is missing or invalid."""
    try:
        return msgspec.convert(result.get(name), kind)
    except msgspec.ValidationError:
        return None


def shown_figures(result: Mapping[str, object]) -> Iterator[ShownFigure]:
    """Yield each figure that has a value, and then all of the user's own."""
    has_membership = result.get("has_membership", True)
    for field, figure in declared_figures().items():
        is_whole = figure.quantity.is_whole
        value = field_of(result, field, int) if is_whole else field_of(result, field, float)
        if value is not None and value >= figure.shown_from and (value or has_membership):
            is_bound = bool(result.get(figure.lower_bound))
            text = show_figure(value, figure.quantity, is_lower_bound=is_bound)
            yield ShownFigure(figure.title, text)
    for fields in _features(result):
        yield from (ShownFigure(*pair) for pair in fields.own_texts().items())


def drawn_lanes(result: Mapping[str, object]) -> list[DrawnLane]:
    """Return the lanes of all features."""
    lanes = (lane for fields in _features(result) for lane in fields.lanes())
    return [_drawn(lane) for lane in lanes if lane.periods]


def _features(result: Mapping[str, object]) -> Iterator[Figures]:
    for kind in all_figures():
        with suppress(msgspec.ValidationError):
            yield msgspec.convert(result, kind)


def _drawn(lane: Lane) -> DrawnLane:
    periods: list[DrawnPeriod] = []
    latest: dict[int, Period] = {}
    for period in sorted(lane.periods, key=lambda one: one.start):
        free = (row for row, last in latest.items() if _ends_before(last, period))
        row = next(free, min(len(latest), ROWS_MAX - 1))
        latest[row] = period
        start, end = period.start, period.end
        length = "until the end" if end is None else show_seconds(end - start)
        periods.append(DrawnPeriod(start, end, period.text, length, row))
    return DrawnLane(lane.label, periods, lane.is_outage, len(latest))


def _ends_before(one: Period, other: Period) -> bool:
    return one.end is not None and one.end <= other.start
