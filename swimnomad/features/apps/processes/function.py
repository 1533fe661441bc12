"""The user's function, `cluster.app`: importing it, and the processes that run it."""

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
from swimnomad.features.apps.keys import AppKeys
from swimnomad.features.apps.processes.application import Application, NodeStart
from swimnomad.features.apps.sim.function.confined_thread import ConfinedThread
from swimnomad.features.apps.sim.function.environment import install_environment
from swimnomad.features.apps.sim.function.loop_state import thread_locals
from swimnomad.features.apps.sim.function.output import CapturedStream
from swimnomad.features.apps.sim.function.process import AppFunction, FunctionProcess
from swimnomad.features.apps.sim.hooks.install import install_hooks
from swimnomad.features.apps.sim.member_list import Members
from swimnomad.features.apps.sim.tracebacks import message_of
from swimnomad.scenario.spec.cluster import ScenarioCluster

Main = Callable[[str], Awaitable[object]]


class FunctionApp(Application):
    """Calls an async function on each node. Only `close` runs the clean-up code of killed ones.

    Args:
        cluster: The cluster, whose `app` is imported unless `main` is given.
        main: The function that each process calls.
        members: The function that returns a node's member list, in place of `app_members`.
        is_recorded: Whether processes keep their turns for a replay.
    """

    def __init__(
        self,
        cluster: ScenarioCluster,
        main: Main | None = None,
        members: Members | None = None,
        *,
        is_recorded: bool = False,
    ) -> None:
        super().__init__(is_recorded=is_recorded)
        install_hooks()
        install_environment()
        self._member_numbers: dict[str, Iterator[int]] = {}
        self._thread = ConfinedThread()
        try:
            self._function = self._load(cluster, main, members)
        except BaseException:
            self._thread.stop()
            raise
        self.has_members = self._function.members is not None

    def close(self) -> None:
        if not self.is_closed:
            super().close()
            self._thread.stop()

    def _load(
        self, cluster: ScenarioCluster, main: Main | None, members: Members | None
    ) -> AppFunction:
        keys = cluster.of(AppKeys)
        directories = [os.path.abspath(keys.app_dir), os.getcwd()]
        names = ["" if main else keys.app, "" if members else keys.app_members]
        # Top-level code is confined too, or it could open a connection that the nodes then use.
        imported = self._thread.call(
            partial(
                _import, list(filter(None, names)), directories, is_new_copy=not (main or members)
            )
        )
        main, members = main or imported[keys.app], members or imported.get(keys.app_members)
        if not any(map(inspect.iscoroutinefunction, (main, type(main).__call__))):
            raise ConfigError(f"app: expected an async function, got {main!r:.80}")
        if keys.app_members and (not callable(members) or inspect.iscoroutinefunction(members)):
            raise ConfigError(f"members: expected a plain function, got {members!r:.80}")
        library = keys.app_loop or _library_of(main)
        return AppFunction(main, library, members, directories if imported else (), self._thread)

    def _start(self, start: NodeStart) -> FunctionProcess:
        numbers = self._member_numbers.setdefault(start.name, count(1))
        return self._thread.call(
            partial(FunctionProcess, self._function, start.name, start.seed, numbers)
        )


def prepare_interpreter() -> None:
    """Do the work that is needed once in each interpreter, so that forked runs inherit it."""
    install_hooks()
    thread_locals()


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
