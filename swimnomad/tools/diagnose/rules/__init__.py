"""One `Rule` per cause. Those that a module here defines need no registration."""

from collections.abc import Mapping
from importlib import import_module
from pkgutil import iter_modules

from swimnomad.tools.diagnose.findings import Cause
from swimnomad.tools.diagnose.reasoning.rule import Rule

_MODULES = [import_module(f"{__name__}.{module.name}") for module in iter_modules(__path__)]
_RULES = [item for module in _MODULES for item in vars(module).values() if isinstance(item, Rule)]
_RULES.sort(key=lambda rule: rule.order)
RULES: Mapping[Cause, Rule] = {rule.cause: rule for rule in _RULES}
"""The rules by cause, in their order."""
