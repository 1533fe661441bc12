"""One module per cause, each with a `RULE`. A new module here needs no registration."""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from pkgutil import iter_modules

from swimnomad.tools.diagnose.findings import Cause
from swimnomad.tools.diagnose.reasoning.rule import Rule

_FOUND: list[Rule] = [
    import_module(f"{__name__}.{module.name}").RULE for module in iter_modules(__path__)
]
RULES: Mapping[Cause, Rule] = {rule.cause: rule for rule in sorted(_FOUND, key=lambda r: r.order)}
"""The rules by cause, in their order."""
