"""The actions that a plan can use. Those that a module here defines need no registration."""

from importlib import import_module
from pkgutil import iter_modules

from swimnomad.tools.diagnose.state.planning.actions.action import Action

for _module in iter_modules(__path__):
    import_module(f"{__name__}.{_module.name}")

ACTIONS = sorted(Action.__subclasses__(), key=lambda action: action.order)
"""The types of actions, the preferred ones first."""
