"""Computes the user's own figures."""

import math
from collections.abc import Callable, Iterator
from numbers import Real
from typing import NamedTuple

from swimnomad.base.user_code.modules import Definition, guarded, resolve
from swimnomad.errors import UserCodeError
from swimnomad.features.extensions.figures import OwnFigures
from swimnomad.features.extensions.views import History, Members, NotObserved
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.measures import FigureDefinition
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.results.result import Result, with_figures
from swimnomad.scenario.steps.base.scenario import Scenario

VIEWS = (History, Members, Result)
"""The types that the parameters of a figure can have."""


class FigureFunction(NamedTuple):
    """A user's figure, with the type of each of its parameters."""

    function: Callable[..., object]
    views: tuple[type, ...]
    definition: FigureDefinition


class OwnFigureReporter(Reporter):
    """Calls each figure once, for a complete result."""

    def __init__(self, scenario: Scenario, facts: Facts, seed: int, now: float) -> None:
        super().__init__(scenario, facts, seed, now)
        self._notes: list[str] = []

    def completed(self, result: Result) -> Result:
        facts, own = self._facts, list(map(resolve, self._scenario.figures))
        views = {History: History(facts, self._now), Members: Members(facts), Result: result}
        values = {one.word: self._value(one, [*map(views.get, one.value.views)]) for one in own}
        definitions = {one.word: one.value.definition for one in own}
        return with_figures(result, OwnFigures(values, definitions))

    def _value(self, figure: Definition, views: list[object]) -> float | None:
        try:
            value = guarded(figure, figure.value.function, *views)
        except NotObserved as reason:
            self._notes.append(f"The figure `{figure.word}` is unknown, because {reason}.")
            return None
        if value is None:
            return None
        is_count = figure.value.definition.unit == "count"
        number = float(value) if isinstance(value, Real) else math.nan
        if not 0 <= number < math.inf or (is_count and not number.is_integer()):
            expected = f"a non-negative {'whole ' if is_count else ''}number or None"
            raise UserCodeError(f"{figure} returned {value!r:.80}; expected {expected}")
        return number

    def rows(self, run: ObservedRun) -> dict[str, str]:
        texts = ", ".join(run.result.of(OwnFigures).in_brief())
        return {"Your figures": texts} if texts else {}

    def notes(self, run: ObservedRun) -> Iterator[str]:
        yield from self._notes
