"""The checks of the scenario language, by name. Each is a subclass of `CheckKind`.

Start with `views.py`. To add a check, add a class to one of these modules, or to a feature.
"""

from swimnomad.scenario.expect import (
    failures,
    load,
    messages,
    nodes,
    programs,
    servers,
    views,
)
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.keywords import Vocabulary

CHECKS = Vocabulary(CheckKind, "checks", views, failures, messages, load, nodes, servers, programs)


def is_condition(word: str) -> bool:
    """Return whether a step can wait for the check with this name."""
    return CHECKS[word].KIND in ("state", "news") or CHECKS[word] is failures.DetectedCheck


def conditions() -> list[str]:
    """Return the names of the checks that a step can wait for."""
    return list(filter(is_condition, CHECKS))
