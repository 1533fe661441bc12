"""The fields of a result that hold the user's own figures."""

from collections.abc import Iterator, Mapping

import msgspec

from swimnomad.scenario.results.measures import FigureDefinition, Figures, Unit
from swimnomad.scenario.spec.units import show_seconds


class OwnFigures(Figures, frozen=True):
    """The user's own figures.

    Attributes:
        figures: The value of each, by the name of its function; null if it has none.
        figure_definitions: The `unit` and the description (`about`) of each.
    """

    figures: dict[str, float | None] = msgspec.field(default_factory=dict)
    figure_definitions: dict[str, FigureDefinition] = msgspec.field(default_factory=dict)

    def in_brief(self) -> Iterator[str]:
        return (f"{name} {text}" for name, text in self.own_texts().items())

    def own_texts(self) -> Mapping[str, str]:
        definitions = self.figure_definitions.items()
        return {name: _shown(self.figures.get(name), one.unit) for name, one in definitions}

    def declared(self) -> Mapping[str, FigureDefinition]:
        return self.figure_definitions


def _shown(value: float | None, unit: Unit) -> str:
    if value is None:
        return "unknown"
    if unit == "s":
        return show_seconds(value)
    if unit == "%":
        return f"{100 * value:.3g}%"
    return f"{value:,.0f}" if value >= 99.95 else f"{value:.3g}"
