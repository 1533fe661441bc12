"""Replaces functions and methods with ones that behave differently in a simulated process."""

# ruff: noqa: ANN401 - wraps functions of any signature

from __future__ import annotations

import gc
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial, wraps
from pkgutil import resolve_name
from types import CellType, FunctionType
from typing import Any

from swimnomad.sim.app.running import running

Simulated = Callable[..., Any]
"""A replacement, which gets the running process before the original's arguments."""


class Redirect:
    """A replaced function. Like a built-in one, it does not become a method in a class."""

    __slots__ = ("__weakref__", "__wrapped__", "_path", "_simulated")

    def __init__(self, path: str, simulated: Simulated) -> None:
        self.__wrapped__, self._path, self._simulated = resolve_name(path), path, simulated

    def __call__(self, /, *arguments: Any, **options: Any) -> Any:
        if (process := running.process) is None:
            return self.__wrapped__(*arguments, **options)
        return self._simulated(process, *arguments, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__wrapped__, name)

    def __reduce__(self) -> tuple[Any, ...]:
        return resolve_name, (self._path,)


def original(function: Any) -> Any:
    """Return the function or method that a hook has replaced."""
    return function.__wrapped__


def redirect_method(owner: type, name: str, simulated: Simulated) -> None:
    real = getattr(owner, name)

    @wraps(real)
    def method(*arguments: Any, **options: Any) -> Any:
        if (process := running.process) is None:
            return real(*arguments, **options)
        return simulated(process, *arguments, **options)

    setattr(owner, name, method)


def redirect_functions(functions: Mapping[str, Simulated]) -> None:
    """Replace each `module:function`, also wherever a reference to it was stored before."""
    redirects: dict[int, Redirect] = {}
    for path, simulated in functions.items():
        with suppress(AttributeError):  # Not on this platform, or not in this Python.
            redirect = Redirect(path, simulated)
            redirects[id(redirect.__wrapped__)] = redirect
    was_frozen = gc.get_freeze_count()
    gc.unfreeze()  # The collector does not list frozen objects.
    # Classes come first: changing their dictionaries directly would leave stale caches.
    for holder in gc.get_objects():
        if issubclass(type(holder), type):
            for name, value in list(vars(holder).items()):
                function = value.__func__ if type(value) is staticmethod else value
                if id(function) in redirects:
                    type.__setattr__(holder, name, redirects[id(function)])
        elif type(holder) is FunctionType:
            defaults = holder.__defaults__ or ()
            if any(id(value) in redirects for value in defaults):
                holder.__defaults__ = tuple(redirects.get(id(value), value) for value in defaults)
    for holder in gc.get_referrers(*map(original, redirects.values())):
        _replace_references(holder, redirects)
    if was_frozen:
        gc.freeze()


def _replace_references(holder: Any, redirects: Mapping[int, Redirect]) -> None:
    if type(holder) is dict:
        for key, value in list(holder.items()):
            if id(value) in redirects:
                holder[key] = redirects[id(value)]
    elif type(holder) is CellType:
        holder.cell_contents = redirects.get(id(holder.cell_contents), holder.cell_contents)
    elif type(holder) is partial:
        function = redirects.get(id(holder.func), holder.func)
        holder.__setstate__((function, holder.args, holder.keywords, vars(holder)))  # type: ignore[attr-defined]
    else:
        with suppress(AttributeError):
            _replace_references(object.__getattribute__(holder, "__dict__"), redirects)
