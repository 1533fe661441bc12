"""How a feature adds to the result of a run."""

from collections.abc import Callable, Iterator, Sequence
from typing import Literal

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.measures import Figures
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses
from swimnomad.scenario.spec.features import declared
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step_context import StepContext

Ending = Literal["preview", "over", "abandoned"]
"""Why a complete result is wanted. After a preview, the run can continue."""
Writer = Callable[[ObservedRun], Clauses]


class Reporter:
    """Base class for the figures and the sentences of a feature, in one result.

    A reporter must not change the run, because the lab asks for a result at any time.
    """

    def __init__(self, scenario: Scenario, facts: Facts, seed: int, now: float) -> None:
        self._scenario, self._facts, self._seed, self._now = scenario, facts, seed, now

    async def ask(self, run: StepContext, ending: Ending) -> None:
        """Read from the nodes what the facts do not have. A result so far goes without this."""

    def checks(self) -> Iterator[CheckResult]:
        """Yield the checks that every run with the feature has. They precede the scenario's."""
        yield from ()

    def figures(self, result: Result) -> Figures | None:
        """Return the feature's fields, if it has any. `result` has the engine's figures."""
        return None

    def completed(self, result: Result) -> Result:
        """Return a result that has all other fields, with those that are computed from them."""
        return result

    def clauses(self, run: ObservedRun) -> Clauses:
        """Yield what the summary says about the feature."""
        yield from ()

    def writers_instead(self, others: Sequence[Reporter]) -> Sequence[Writer] | None:
        """Return the writers of a summary that is about this feature; None for the usual ones."""
        return None

    def rows(self, run: ObservedRun) -> dict[str, str]:
        """Return the findings that directly follow the headline, by label."""
        return {}

    def notes(self, run: ObservedRun) -> Iterator[str]:
        """Yield sentences on what was assumed, and on how to read the figures."""
        yield from ()


def reporters_of(scenario: Scenario, facts: Facts, seed: int, now: float) -> list[Reporter]:
    """Return the reporters of the features that have a topic in a run's facts."""
    kinds = declared(Reporter, "results", facts.features)
    return [kind(scenario, facts, seed, now) for kind in kinds]
