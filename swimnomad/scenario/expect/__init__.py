"""The checks of the scenario language, by name. Each is a subclass of `CheckKind`.

Start with `views.py`. To add a check, add a class to one of these modules, or to a feature.
"""

from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.keywords import Vocabulary
lazy from swimnomad.scenario.expect.failures import DetectedCheck

_MODULES = ("views", "failures", "messages", "load", "nodes")
CHECKS = Vocabulary(CheckKind, (f"{__name__}.{module}" for module in _MODULES), "checks")


def is_condition(word: str) -> bool:
    """Return whether a step can wait for the check with this name."""
    return CHECKS[word].KIND in ("state", "news") or CHECKS[word] is DetectedCheck


def conditions() -> list[str]:
    """Return the names of the checks that a step can wait for."""
    return list(filter(is_condition, CHECKS))
