"""Finds the modules that a template may import, because all nodes would get the same result.

Such a module is installed, imports only others of its kind, and has top-level code that neither
asks for anything that belongs to one process, nor leaves anything behind in it.
"""

# ruff: noqa: ANN401 - wraps the functions of the import system

import asyncio
import builtins
import importlib.util
import os
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from importlib import _bootstrap
from importlib.machinery import ModuleSpec
from typing import Any

from swimnomad.features.apps.sim.hooks.redirect import outside
from swimnomad.features.apps.sim.installation import is_installed
from swimnomad.features.apps.sim.process import Process, running
from swimnomad.features.apps.sim.program.messages import Preload

_SYSTEM_FILES = ("/etc/", "/usr/", "/sys/", "/proc/cpuinfo", "/dev/null")
_TEMPORARY_VARIABLES = ("TMPDIR", "TEMP", "TMP")
_FILE_EVENTS = ("open", "os.mkdir", "sqlite3.connect")


class ImportTracker:
    """Follows the imports of whichever process this interpreter runs.

    Attributes:
        environment: The environment variables that are the same on all nodes.
        unshareable: The modules that have been imported, and that a template must not import.
    """

    def __init__(self) -> None:
        self.environment: Mapping[str, str] = {}
        self.own_variables: frozenset[str] = frozenset()
        self.unshareable: set[str] = set()
        self._loading: list[str] = []
        self._loaded: dict[str, set[str]] = {}
        """What each module has imported, in the order in which their imports started."""
        self._variables: dict[str, str | None] = {}
        self._real_load, self._real_import = vars(_bootstrap)["_load_unlocked"], builtins.__import__
        self._real_temporary: Callable[[], str] = vars(tempfile)["_gettempdir"]

    def install(self) -> None:
        vars(_bootstrap)["_load_unlocked"] = self._load
        os.environ.__class__ = _Environment
        vars(tempfile)["_gettempdir"] = self._temporary_directory
        sys.addaudithook(self._audit)

    def _temporary_directory(self) -> str:
        """Return `tempfile`'s directory, whose cache would hide the variables that select it."""
        for name in _TEMPORARY_VARIABLES:
            self.read_variable(name, os.environ.get(name))
        loading, self._loading = self._loading, []  # Its trial file leaves nothing behind.
        try:
            with outside():
                return self._real_temporary()
        finally:
            self._loading = loading

    def take_shareable(self) -> Preload | None:
        """Return the shareable modules that were imported since the last call, if any."""
        if self._loading or not self._loaded:
            return None
        loaded, self._loaded = self._loaded, {}
        variables, self._variables = self._variables, {}
        while dependents := [name for name, its in loaded.items() if its & self.unshareable]:
            self.unshareable.update(dependents)
            for name in dependents:
                del loaded[name]
        modules = [name for name in loaded if name in sys.modules and name not in self.unshareable]
        return Preload(modules, variables) if modules else None

    def observe(self) -> None:
        """Record that the modules being imported depend on their process."""
        self.unshareable.update(self._loading)

    def read_variable(self, name: str, value: str | None) -> None:
        if name in self.own_variables or value != self.environment.get(name):
            self.observe()
        elif self._loading:
            self._variables[name] = value

    def _load(self, spec: ModuleSpec) -> Any:
        if (process := running.process) is None:
            return self._real_load(spec)
        process.restart_watchdog()  # All imports together may take longer than a turn may.
        self._loaded[spec.name] = {spec.name.rpartition(".")[0]}
        self._loading.append(spec.name)
        places = [spec.origin] if spec.has_location else spec.submodule_search_locations or ()
        if not all(is_installed(str(place)) for place in places):
            self.observe()
        if builtins.__import__ is self._real_import:
            builtins.__import__ = self._import
        before, ports_used = _footprint(process), process.sockets.ports_used
        try:
            module = self._real_load(spec)
            if spec.name == "uvloop":
                module.Loop = _UvloopStandIn
            return module
        finally:
            if _footprint(process) != before:
                self.observe()
            else:  # urllib3 briefly binds a port, which must not shift the later ones.
                process.sockets.ports_used = ports_used
            self._loading.remove(spec.name)
            if not self._loading and builtins.__import__ == self._import:
                builtins.__import__ = self._real_import

    def _import(
        self,
        name: str,
        globals: Any = None,  # noqa: A002
        locals: Any = None,  # noqa: A002
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> Any:
        """Record an import statement, which may name a module that is already loaded."""
        module = self._real_import(name, globals, locals, fromlist, level)
        if self._loading:
            if level:
                name = importlib.util.resolve_name("." * level + name, globals["__package__"])
            self._loaded[self._loading[-1]] |= {name, *(f"{name}.{one}" for one in fromlist or ())}
        return module

    def _audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if self._loading and event in _FILE_EVENTS and not isinstance(arguments[0], int):
            path = os.fsdecode(arguments[0])
            is_cache = sys.pycache_prefix and path.startswith(sys.pycache_prefix)
            is_shared = is_installed(path) or path in sys.path or path.startswith(_SYSTEM_FILES)
            if not (is_cache or is_shared):
                self.observe()


def _footprint(process: Process) -> tuple[object, ...]:
    """Return values that change if code reads or changes the state of its process."""
    free_descriptor = os.dup(0)
    os.close(free_descriptor)
    native_threads = 0
    with suppress(OSError):
        native_threads = os.stat("/proc/self/task").st_nlink
    return (
        *(process.observations, process.clocks.readings, process.scheduler.cpu_seconds),
        *(len(process.sockets.states), dict(process.signals.handlers)),
        *(free_descriptor, native_threads, os.fstat(1).st_size),
    )


tracker = ImportTracker()


class _Environment(type(os.environ)):  # type: ignore[misc]
    """`os.environ`, which reports its use."""

    def __getitem__(self, name: str) -> str:
        value = None
        try:
            value = super().__getitem__(name)
        finally:
            tracker.read_variable(name, value)
        return str(value)

    def __setitem__(self, name: str, value: str) -> None:
        tracker.observe()
        super().__setitem__(name, value)

    def __iter__(self) -> Iterator[str]:
        tracker.observe()
        return super().__iter__()  # type: ignore[no-any-return]


class Arguments(list[str]):
    """`sys.argv`, which reports its use."""

    def __getitem__(self, index: Any) -> Any:
        tracker.observe()
        return super().__getitem__(index)

    def __iter__(self) -> Iterator[str]:
        tracker.observe()
        return super().__iter__()

    def __contains__(self, value: object) -> bool:
        tracker.observe()
        return super().__contains__(value)


class _UvloopStandIn(asyncio.SelectorEventLoop):
    """Replaces `uvloop.Loop`, which makes its system calls in C."""

    def __init__(self) -> None:
        super().__init__()
        if running.process is not None:
            running.process.note("The program asked for uvloop, and ran on asyncio's own loop.")
