"""The checks of the scenario language, by name. Each is a subclass of `CheckKind`.

Start with `views.py`. To add a check, add a class to one of these modules, or to a feature.

Checks read the facts; only `load` and `no-lost-writes` ask the nodes. A check passes on evidence:
its `Judgement` counts what it has examined, and it is unknown if that is nothing.

An oracle in `tests/scenario/verdicts` computes the verdicts and figures again from a run's record.
It follows the manual, so `tests/properties/test_longer_runs.py` also tests the verdicts without any
of the manual's rules.
"""

from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.keywords import Vocabulary
lazy from swimnomad.scenario.expect.failures import DetectedCheck

_MODULES = ("views", "failures", "messages", "load", "nodes")
CHECKS = Vocabulary(CheckKind, (f"{__name__}.{module}" for module in _MODULES), "checks")


def is_condition(kind: type[CheckKind]) -> bool:
    """Return whether a step can wait for a check."""
    return kind.KIND in ("state", "news") or kind is DetectedCheck


def conditions() -> list[str]:
    """Return the names of the checks that a step can wait for."""
    return [word for word, kind in CHECKS.items() if is_condition(kind)]
