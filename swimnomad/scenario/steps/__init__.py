"""The steps of the scenario language, by name. Each is a subclass of `StepKind`.

Start with `nodes.py`. To add a step, add a class to one of these modules.
"""

from swimnomad.scenario.steps import (
    boots,
    broadcast,
    links,
    loops,
    machines,
    nodes,
    requests,
    rollout,
    servers,
)
from swimnomad.scenario.steps.base.keywords import by_word
from swimnomad.scenario.steps.base.step import StepKind

STEPS = by_word(
    StepKind, boots, nodes, machines, links, requests, broadcast, loops, rollout, servers
)
