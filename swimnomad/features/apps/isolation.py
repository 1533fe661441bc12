"""Runs an `app` in a forked child, so that it leaves no state behind for the next run."""

import os
import pickle
import signal
import sys
import warnings
from collections.abc import Callable, Iterable
from contextlib import redirect_stdout, suppress
from importlib import import_module
from typing import NoReturn

import outcome

from swimnomad.base.children import exit_text
from swimnomad.errors import OperationError
from swimnomad.features.apps.keys import AppKeys
from swimnomad.features.apps.sim.confinement import confine_thread, is_unconfined_allowed
from swimnomad.features.apps.sim.installation import is_installed
from swimnomad.scenario.spec.cluster import ScenarioCluster

CAN_ISOLATE = hasattr(os, "fork")


def in_child[T](cluster: ScenarioCluster, run: Callable[[], T], *, preloads: bool) -> T:
    """Return the result of a function that runs a cluster, which must be picklable.

    Args:
        cluster: The cluster.
        run: The function.
        preloads: Whether to import the installed packages that the run has needed, which speeds up
            later runs. Only their top-level code ever runs in this process.

    Raises:
        OperationError: If the application has crashed the interpreter.
    """
    import_module("swimnomad.features.apps.processes.function").prepare_interpreter()
    sys.stdout.flush()
    sys.stderr.flush()
    reading, writing = os.pipe()
    with warnings.catch_warnings():
        # The other threads only draw the progress bar, or talk to a scheduler.
        warnings.simplefilter("ignore", DeprecationWarning)
        if (child := os.fork()) == 0:
            _answer(run, writing)
    os.close(writing)
    try:
        with open(reading, "rb") as pipe:
            answer = pipe.read()
    except BaseException:
        os.kill(child, signal.SIGKILL)
        raise
    finally:
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if not answer:
        raise OperationError(f"the application {exit_text(status)}", may_have_happened=False)
    ending, modules = pickle.loads(answer)
    if preloads:
        own_package = cluster.of(AppKeys).app.partition(":")[0].partition(".")[0]
        _preload(name for name in modules if name.partition(".")[0] != own_package)
    result: T = ending.unwrap()
    return result


def _answer(run: Callable[[], object], descriptor: int) -> NoReturn:
    status = 1
    try:
        if not is_unconfined_allowed():
            confine_thread()  # This child ends with the run, so its app needs no thread of its own.
        before = set(sys.modules)
        ending = outcome.capture(run)
        modules = [
            name
            for name, module in list(sys.modules.items())
            if name not in before and _is_library(name, module)
        ]
        with open(descriptor, "wb") as pipe:
            pipe.write(pickle.dumps((ending, modules)))
        status = 0
    finally:
        os._exit(status)


def _is_library(name: str, module: object) -> bool:
    """Return whether a module is not the user's. Ours may run from a checkout."""
    return name.startswith("swimnomad.") or is_installed(str(getattr(module, "__file__", "")))


def _preload(modules: Iterable[str]) -> None:
    with redirect_stdout(sys.stderr), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        for name in modules:
            with suppress(Exception):  # It may need the application's settings.
                import_module(name)
