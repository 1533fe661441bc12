"""Gives a function its own import path and log level, although it shares the interpreter."""

import logging
import sys
from collections.abc import Sequence
from functools import cache
from importlib.machinery import ModuleSpec, PathFinder

from swimnomad.features.apps.sim.hooks.redirect import redirect_method
from swimnomad.features.apps.sim.process import running


class _ModuleFinder:
    """Finds the application's modules for imports inside its functions."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        directories: Sequence[str] = getattr(running.process, "import_path", ())
        if not directories or path is not None:
            return None
        return PathFinder.find_spec(name, list(directories))


def _is_enabled_for(_: object, logger: logging.Logger, level: int) -> bool:
    """Decide as if the root logger passed `INFO`. Setting its level would affect all threads."""
    if logger.disabled or logger.manager.disable >= level:
        return False
    while logger.parent is not None:
        if logger.level:
            return level >= logger.level
        logger = logger.parent
    return level >= min(logger.level, logging.INFO)


@cache
def install_environment() -> None:
    sys.meta_path.append(_ModuleFinder())
    redirect_method(logging.Logger, "isEnabledFor", _is_enabled_for)
