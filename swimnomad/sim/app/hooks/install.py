"""Installs all hooks."""

from __future__ import annotations

import sys
import threading
from functools import cache

from swimnomad.sim.app.hooks import (
    clocks,
    environment,
    network,
    randomness,
    refusals,
    task_order,
    threads,
)
from swimnomad.sim.app.hooks.redirect import Simulated, redirect_functions, redirect_method

_INSTALLING = threading.Lock()


def install_hooks() -> None:
    """Install the hooks, unless they are installed."""
    with _INSTALLING:
        _install()


@cache
def _install() -> None:
    clocks.install_wall_clock()  # First, because time-machine needs the built-in functions.
    functions: dict[str, Simulated] = {}
    for module in (clocks, environment, network, randomness, refusals, threads):
        functions |= module.FUNCTIONS
    redirect_functions(functions)
    for module in (environment, network, randomness, refusals, task_order, threads):
        for owner, name, simulated in module.METHODS:
            redirect_method(owner, name, simulated)
    sys.meta_path.append(environment.AppModuleFinder())
    sys.addaudithook(refusals.audit)
