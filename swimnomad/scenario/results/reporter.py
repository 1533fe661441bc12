"""How a feature adds to the result of a run."""

from collections.abc import Container, Iterator

from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.measures import Figures
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses
from swimnomad.scenario.spec.features import declared
from swimnomad.scenario.steps.base.scenario import Scenario


class Reporter:
    """Base class for the figures and the sentences of a feature. They only read the facts."""

    def figures(self, scenario: Scenario, facts: Facts, result: Result, now: float) -> Figures:
        """Return the feature's fields. `result` has the engine's figures."""
        raise NotImplementedError

    def clauses(self, run: ObservedRun) -> Clauses:
        """Yield what the summary says about the feature."""
        yield from ()

    def notes(self, run: ObservedRun) -> Iterator[str]:
        """Yield sentences on what was assumed, and on how to read the figures."""
        yield from ()


def reporters(features: Container[str]) -> list[Reporter]:
    """Return the reporters of some features."""
    return [kind() for kind in declared(Reporter, "results", features)]
