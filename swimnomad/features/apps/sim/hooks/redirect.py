"""Replaces functions, classes and methods with ones that differ in a simulated process."""

# ruff: noqa: ANN401 - wraps functions of any signature

import gc
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial, wraps
from importlib import import_module
from inspect import unwrap
from pkgutil import resolve_name
from types import BuiltinFunctionType, CellType, FunctionType, MethodType, ModuleType
from typing import Any

from swimnomad.features.apps.sim.process import running

Simulated = Callable[..., Any]
"""A replacement, which gets the running process before the original's arguments."""
Replacements = Mapping[int, object]
"""The replacement of each object, by the object's ID."""
_hooks: dict[tuple[object, str], Any] = {}
"""The hook of each function and method, by its module or class and its name."""


class Redirect:
    """A replaced function or class. Like a built-in one, it does not become a method in a class."""

    __slots__ = ("__weakref__", "__wrapped__", "_path", "_simulated")

    def __init__(self, path: str, simulated: Simulated) -> None:
        self.__wrapped__, self._path, self._simulated = resolve_name(path), path, simulated
        _hooks[owner_and_name(path)] = self

    def __call__(self, /, *arguments: Any, **options: Any) -> Any:
        if (process := running.process) is None:
            return self.__wrapped__(*arguments, **options)
        return self._simulated(process, *arguments, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__wrapped__, name)

    def __reduce__(self) -> tuple[Any, ...]:
        return resolve_name, (self._path,)


def redirect_class(path: str, simulated: Simulated) -> type:
    """Return a class, since programs use the original in annotations and with `isinstance`."""
    redirect = Redirect(path, simulated)

    class Redirected(type):
        def __call__(cls, /, *arguments: Any, **options: Any) -> Any:
            return redirect(*arguments, **options)

        def __instancecheck__(cls, instance: object) -> bool:
            return isinstance(instance, redirect.__wrapped__)

        def __getattr__(cls, name: str) -> Any:
            return getattr(redirect, name)

    module, _, name = path.partition(":")
    return Redirected(name, (), {"__module__": module})


def owner_and_name(path: str) -> tuple[ModuleType, str]:
    """Return the module and the attribute that `module:name` refers to."""
    module, _, name = path.partition(":")
    return import_module(module), name


def original(owner: object, name: str) -> Any:
    """Return the function or method that a hook has replaced.

    The attribute itself does not lead there, since the application may have wrapped the hook.
    """
    hook = _hooks.get((owner, name))
    return unwrap(getattr(owner, name)) if hook is None else hook.__wrapped__


@contextmanager
def outside() -> Iterator[None]:
    """Let a block use the real operating system."""
    process, running.process = running.process, None
    try:
        yield
    finally:
        running.process = process


def redirect_method(owner: type, name: str, simulated: Simulated) -> None:
    real = getattr(owner, name)

    @wraps(real)
    def method(*arguments: Any, **options: Any) -> Any:
        if (process := running.process) is None:
            return real(*arguments, **options)
        return simulated(process, *arguments, **options)

    setattr(owner, name, method)
    _hooks[owner, name] = method


class FunctionHooks:
    """The hooks of functions and classes, by `module:name`."""

    def __init__(self, functions: Mapping[str, Simulated]) -> None:
        self._missing = dict(functions)
        self._installed: dict[str, Any] = {}

    def install(self) -> None:
        """Replace each function, also wherever a reference to it was stored before.

        A function that a test has patched is left to a later call, so that the patch applies.
        """
        redirects: dict[int, Any] = {}
        for path, simulated in list(self._missing.items()):
            try:
                real = resolve_name(path)
            except AttributeError, ImportError:  # Not on this platform, or not in this Python.
                del self._missing[path]
                continue
            if _is_genuine(real, path):
                make = redirect_class if isinstance(real, type) else Redirect
                self._installed[path] = redirects.setdefault(id(real), make(path, simulated))
                del self._missing[path]
        if redirects:
            _replace_everywhere(redirects)
        for path, redirect in self._installed.items():
            module, name = owner_and_name(path)
            if getattr(module, name, None) is redirect.__wrapped__:
                setattr(module, name, redirect)  # A patch has restored it.


def _is_genuine(function: object, path: str) -> bool:
    """Return whether a function comes from its library, rather than from a test."""
    if not isinstance(function, BuiltinFunctionType | FunctionType | MethodType | type):
        return False
    package = (function.__module__ or "builtins").partition(".")[0]
    return package in sys.stdlib_module_names or path.startswith(package)


def _replace_everywhere(redirects: Mapping[int, Any]) -> None:
    # Classes come first: changing their dictionaries directly would leave stale caches.
    for holder in gc.get_objects():
        if issubclass(type(holder), type):
            _replace_attributes(holder, redirects)
        elif type(holder) is FunctionType:
            defaults = holder.__defaults__ or ()
            if any(id(value) in redirects for value in defaults):
                holder.__defaults__ = tuple(redirects.get(id(value), value) for value in defaults)
    for holder in gc.get_referrers(*(hook.__wrapped__ for hook in redirects.values())):
        replace_references(holder, redirects)


def _replace_attributes(cls: Any, replacements: Replacements) -> None:
    for name, value in list(vars(cls).items()):
        function = value.__func__ if type(value) is staticmethod else value
        if id(function) in replacements:
            with suppress(TypeError):  # The class is immutable.
                type.__setattr__(cls, name, replacements[id(function)])


def replace_references(holder: Any, replacements: Replacements) -> None:
    """Replace the objects that a dictionary, a closure's cell or an instance refers to."""
    if type(holder) is dict:
        for key, value in list(holder.items()):
            if id(value) in replacements:
                holder[key] = replacements[id(value)]
    elif type(holder) is CellType:
        holder.cell_contents = replacements.get(id(holder.cell_contents), holder.cell_contents)
    elif type(holder) is partial:
        function = replacements.get(id(holder.func), holder.func)
        holder.__setstate__((function, holder.args, holder.keywords, vars(holder)))  # type: ignore[attr-defined]
    else:
        with suppress(AttributeError):
            replace_references(object.__getattribute__(holder, "__dict__"), replacements)


def replace_objects(objects: list[Any], replacements: Replacements) -> None:
    """Replace objects wherever a module, class, instance, closure or list holds them."""
    for holder in gc.get_referrers(*objects):
        if type(holder) is list and holder is not objects:
            holder[:] = [replacements.get(id(value), value) for value in holder]
        elif type(holder) is dict and "__module__" in holder:
            # Changing the dictionary of a class directly would leave stale caches.
            for cls in gc.get_referrers(holder):
                if issubclass(type(cls), type):
                    _replace_attributes(cls, replacements)
        replace_references(holder, replacements)
