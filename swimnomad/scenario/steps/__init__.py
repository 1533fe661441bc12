"""The steps of the scenario language, by name. Each is a subclass of `StepKind`.

Start with `nodes.py`. To add a step, add a class to one of these modules, or to a feature.
"""

from swimnomad.scenario.steps import (
    boots,
    links,
    loops,
    machines,
    nodes,
    requests,
    rollout,
    servers,
)
from swimnomad.scenario.steps.base.keywords import Vocabulary
from swimnomad.scenario.steps.base.step import StepKind

STEPS = Vocabulary(
    StepKind, "steps", boots, nodes, machines, links, requests, loops, rollout, servers
)
