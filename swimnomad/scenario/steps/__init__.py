"""The steps of the scenario language, by name. Each is a subclass of `StepKind`.

Start with `nodes.py`. To add a step, add a class to one of these modules, or to a feature.
"""

from swimnomad.scenario.steps.base.keywords import Vocabulary
from swimnomad.scenario.steps.base.step import StepKind

_MODULES = ("boots", "nodes", "machines", "links", "requests", "loops", "rollout")
STEPS = Vocabulary(StepKind, (f"{__name__}.{module}" for module in _MODULES), "steps")
