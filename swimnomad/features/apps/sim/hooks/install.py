"""Installs all hooks."""

import gc
import threading
from functools import cache

from swimnomad.features.apps.sim.hooks import (
    clocks,
    descriptors,
    exceptions,
    identity,
    locks,
    network,
    ordering,
    pipes,
    randomness,
    refusals,
    signals,
    sockets,
    sqlite,
    threads,
)
from swimnomad.features.apps.sim.hooks.redirect import FunctionHooks, Simulated, redirect_method

_INSTALLING = threading.Lock()


def install_hooks() -> None:
    """Install the hooks that are not installed yet. Call this before each run."""
    with _INSTALLING:
        gc.unfreeze()  # The collector does not list frozen objects.
        clocks.install_wall_clock()
        _install_once().install()
        sqlite.forget_randomness()


@cache
def _install_once() -> FunctionHooks:
    for module in (exceptions, network, ordering, randomness, refusals, threads):
        for owner, name, simulated in module.METHODS:
            redirect_method(owner, name, simulated)
    for module in (exceptions, locks, ordering, refusals, sockets, sqlite, threads):
        module.install()
    functions: dict[str, Simulated] = {}
    for module in (
        *(clocks, descriptors, exceptions, identity, locks, network, ordering),
        *(pipes, randomness, refusals, signals, sockets, threads),
    ):
        functions |= module.FUNCTIONS
    return FunctionHooks(functions)
