"""The user's application: importing it, and the processes that run it."""

from __future__ import annotations

import inspect
import os
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import redirect_stderr, redirect_stdout
from functools import partial
from itertools import count
from pkgutil import resolve_name
from types import ModuleType
from typing import Any

from swimnomad.base.texts import printable
from swimnomad.errors import ConfigError
from swimnomad.scenario.runtime.app_failures import message_of
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.app.hooks.install import install_hooks
from swimnomad.sim.app.member_list import Members
from swimnomad.sim.app.output import CapturedStream
from swimnomad.sim.app.process import AppProcess, Fail, Program

Main = Callable[[str], Awaitable[object]]


class Application:
    """The processes of one run.

    Args:
        cluster: The cluster, whose `app` is imported unless `main` is given.
        main: The function that each process calls.
        members: The function that returns a node's member list, in place of `app_members`.
        is_recorded: Whether processes keep their turns for a replay.

    Attributes:
        conditions: Functions that are called after every turn, until they raise an exception.
    """

    def __init__(
        self,
        cluster: ScenarioCluster,
        main: Main | None = None,
        members: Members | None = None,
        *,
        is_recorded: bool = False,
    ) -> None:
        install_hooks()
        directories = [os.path.abspath(cluster.app_dir), os.getcwd()]
        names = ["" if main else cluster.app, "" if members else cluster.app_members]
        imported = _import(
            list(filter(None, names)), directories, is_new_copy=not (main or members)
        )
        main, members = main or imported[cluster.app], members or imported.get(cluster.app_members)
        if not any(map(inspect.iscoroutinefunction, (main, type(main).__call__))):
            raise ConfigError(f"app: expected an async function, got {main!r:.80}")
        if cluster.app_members and (not callable(members) or inspect.iscoroutinefunction(members)):
            raise ConfigError(f"members: expected a plain function, got {members!r:.80}")
        library = cluster.app_loop or _library_of(main)
        self._program = Program(main, library, members, directories if imported else ())
        self.has_members = members is not None
        self._processes: dict[str, AppProcess] = {}
        self._numbers: dict[str, Iterator[int]] = {}
        self.is_recorded = is_recorded
        self.is_closed = self.has_hung = False
        self.conditions: list[Callable[[], None]] = []

    def process(self, name: str, seed: str) -> AppProcess:
        """Return the process for one start of a node, which its seed identifies."""
        if seed not in self._processes:
            numbers = self._numbers.setdefault(name, count(1))
            self._processes[seed] = AppProcess(self._program, name, seed, numbers)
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


def _import(names: list[str], directories: list[str], *, is_new_copy: bool) -> dict[str, Any]:
    """Import functions. With a new copy of their modules, runs do not share variables."""
    modules = {name.partition(":")[0] for name in names} if is_new_copy else set()
    previous = {module: sys.modules.pop(module) for module in modules & sys.modules.keys()}
    path, functions = list(sys.path), {}
    sys.path[:] = [directories[0], *path, *directories[1:]]
    try:
        # Standard output may be the result, and log handlers keep the stream that they find.
        with (
            redirect_stdout(CapturedStream("stdout", sys.stderr)),
            redirect_stderr(CapturedStream("stderr", sys.stderr)),
        ):
            for name in names:
                functions[name] = resolve_name(name)
    except (Exception, SystemExit) as error:
        text = f"app: cannot import {name}: {type(error).__name__}: {message_of(error)}"
        raise ConfigError(printable(text)) from error
    finally:
        # What the module itself has added stays.
        sys.path[:] = [*(entry for entry in sys.path if entry not in path + directories), *path]
        sys.modules.update(previous)
    return functions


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
