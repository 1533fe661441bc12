"""How a feature follows a run beside its steps, on every backend."""

from collections.abc import Awaitable, Callable

from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step_context import StepContext


class Overseer:
    """Base class for what a feature does during a run. It is created before the nodes start."""

    def __init__(self, run: StepContext) -> None:
        self._run, self._backend, self._facts = run, run.backend, run.facts

    @classmethod
    def completed(cls, scenario: Scenario) -> Scenario:
        """Return the scenario with the checks that the feature implies."""
        return scenario

    def awaited(self) -> str:
        """Return what `start: ready` still waits for, as in `waiting for …`; or else nothing."""
        return ""

    def start(self) -> None:
        """Begin, now that the cluster has started."""

    def take_turn(self) -> None:
        """React to the present state, at each turn of the run's loop."""

    @property
    def is_hopeless(self) -> bool:
        """Whether the cluster is too broken to recover, so that a search may abandon the run."""
        return False

    async def wind_down(self, wait_until: Callable[[float], Awaitable[None]]) -> None:
        """Wait, after the last step and check, until the feature's own outcome is known."""

    def conclude(self, scenario: Scenario) -> None:
        """Emit that outcome, before the remaining checks are decided."""

    def stop(self) -> None:
        """Schedule nothing further, because the run is being closed."""
