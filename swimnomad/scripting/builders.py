"""The objects `steps` and `checks`, whose methods build arguments for a `Cluster`."""

from swimnomad.scripting.arguments import StepSpec
from swimnomad.scripting.generated.checks import CheckBuilder
from swimnomad.scripting.generated.steps import StepMethods


class StepBuilder(StepMethods[StepSpec]):
    """The steps of the scenario language.

    Each is also a method of `Cluster`, which runs it and returns a `StepResult`. Here they
    return a `StepSpec`, for use inside `repeat` and `rolling`.
    """

    def _step(self, spec: StepSpec) -> StepSpec:
        return spec


steps = StepBuilder()
checks = CheckBuilder()
