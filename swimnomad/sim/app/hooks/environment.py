"""Gives a process its own import path, log level and signal handlers."""

from __future__ import annotations

import logging
import signal
from importlib.machinery import ModuleSpec, PathFinder

from swimnomad.sim.app.hooks.redirect import Simulated
from swimnomad.sim.app.running import Process, running


class AppModuleFinder:
    """Finds the application's modules for imports inside its functions."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if running.process is None or path is not None:
            return None
        return PathFinder.find_spec(name, list(running.process.import_path))


def _is_enabled_for(_: Process, logger: logging.Logger, level: int) -> bool:
    """Decide as if the root logger passed `INFO`. Setting its level would affect all threads."""
    if logger.disabled or logger.manager.disable >= level:
        return False
    while logger.parent is not None:
        if logger.level:
            return level >= logger.level
        logger = logger.parent
    return level >= min(logger.level, logging.INFO)


# A server that handled signals would take Ctrl-C away from the simulator.
FUNCTIONS: dict[str, Simulated] = {"signal:signal": lambda *_: signal.SIG_DFL}
METHODS: list[tuple[type, str, Simulated]] = [(logging.Logger, "isEnabledFor", _is_enabled_for)]
