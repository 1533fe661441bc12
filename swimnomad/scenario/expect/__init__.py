"""The checks of the scenario language, by name. Each is a subclass of `CheckKind`.

Start with `views.py`. To add a check, add a class to one of these modules.
"""

from swimnomad.scenario.expect import (
    failures,
    load,
    messages,
    nodes,
    programs,
    servers,
    updates,
    views,
)
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.keywords import by_word

CHECKS = by_word(CheckKind, views, failures, messages, updates, load, nodes, servers, programs)
CONDITIONS = [
    word
    for word, kind in CHECKS.items()
    if kind.KIND in ("state", "news") or kind is failures.DetectedCheck
]
"""Checks that a step can wait for."""
