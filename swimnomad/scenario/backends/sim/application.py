"""The user's application: importing it, and the processes that run it."""

from __future__ import annotations

import inspect
import os
import sys
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from itertools import count
from pkgutil import resolve_name
from types import ModuleType

from swimnomad.base.texts import printable
from swimnomad.errors import ConfigError
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.app.process import AppProcess, Fail

Main = Callable[[str], Awaitable[object]]


class Application:
    """The processes of one run.

    Args:
        cluster: The cluster, whose `app` is imported unless `main` is given.
        main: The function that each process calls.
        is_recorded: Whether processes keep their turns for a replay.

    Attributes:
        conditions: Functions that are called after every turn, until they raise an exception.
    """

    def __init__(
        self, cluster: ScenarioCluster, main: Main | None = None, *, is_recorded: bool = False
    ) -> None:
        self._main = main or _import_main(cluster)
        if not any(map(inspect.iscoroutinefunction, (self._main, type(self._main).__call__))):
            raise ConfigError(f"app: expected an async function, got {self._main!r:.80}")
        self._library = cluster.app_loop or _library_of(self._main)
        self._processes: dict[str, AppProcess] = {}
        self._numbers: dict[str, Iterator[int]] = {}
        self.is_recorded = is_recorded
        self.is_closed = False
        self.conditions: list[Callable[[], None]] = []

    def process(self, name: str, seed: str) -> AppProcess:
        """Return the process for one start of a node, which its seed identifies."""
        if seed not in self._processes:
            numbers = self._numbers.setdefault(name, count(1))
            self._processes[seed] = AppProcess(self._main, self._library, name, seed, numbers)
        return self._processes[seed]

    def check_conditions(self) -> list[Fail]:
        failures = []
        for condition in list(self.conditions):
            try:
                condition()
            except Exception as error:
                self.conditions.remove(condition)
                failures.append(Fail(error, is_fatal=False))
        return failures

    def close(self) -> None:
        """Discard the processes. Only now does the clean-up code of killed ones run."""
        if not self.is_closed:
            self.is_closed = True
            for process in self._processes.values():
                process.close()


def _import_main(cluster: ScenarioCluster) -> Main:
    """Import a new copy of the application's module, so that runs do not share its variables."""
    module = cluster.app.partition(":")[0]
    sys.path[:] = dict.fromkeys([cluster.app_dir or os.getcwd(), *sys.path, os.getcwd()])
    previous = sys.modules.pop(module, None)
    try:
        main: Main = resolve_name(cluster.app)
    except (Exception, SystemExit) as error:
        text = f"app: cannot import {cluster.app}: {type(error).__name__}: {error}"
        raise ConfigError(printable(text)) from error
    finally:
        if previous is not None:
            sys.modules[module] = previous
    return main


def _library_of(main: Main) -> str:
    """Return the only event loop library that a function, or else its module, refers to."""
    while isinstance(main, partial):
        main = main.func
    function = inspect.unwrap(main if inspect.isroutine(main) else type(main).__call__)
    imported = [
        one.__name__ if isinstance(one, ModuleType) else one.__module__ or ""
        for one in function.__globals__.values()
        if isinstance(one, ModuleType | type) or inspect.isfunction(one)
    ]
    for names in (function.__code__.co_names, imported):
        if len(found := {name.partition(".")[0] for name in names} & {"asyncio", "trio"}) == 1:
            return str(found.pop())
    return "asyncio"
