"""Every step by its word; a new one is a class in one of these files. See `model.StepKind`."""

from __future__ import annotations

from swimnomad.scenario.runtime.kinds import StepKind, by_word
from swimnomad.scenario.steps import links, loops, machines, nodes, requests

STEPS = by_word(StepKind, nodes, machines, links, requests, loops)
