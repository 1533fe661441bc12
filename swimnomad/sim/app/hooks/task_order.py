"""Makes task groups cancel in the order of creation, not in that of memory addresses."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, MutableSet
from functools import partial
from typing import Any

from anyio._backends._asyncio import CancelScope

from swimnomad.sim.app.hooks.redirect import Simulated, original
from swimnomad.sim.app.running import Process


class _OrderedSet(MutableSet[object]):
    def __init__(self, values: Iterable[object] = ()) -> None:
        self._values = dict.fromkeys(values)

    def __contains__(self, value: object) -> bool:
        return value in self._values

    def __iter__(self) -> Iterator[object]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def add(self, value: object) -> None:
        self._values[value] = None

    def discard(self, value: object) -> None:
        self._values.pop(value, None)


def _init(cls: type[Any], _: Process, group: object, *arguments: object, **options: object) -> None:
    original(cls.__init__)(group, *arguments, **options)
    for name in ("_tasks", "_child_scopes"):
        if isinstance(getattr(group, name, None), set):
            setattr(group, name, _OrderedSet())


METHODS: list[tuple[type, str, Simulated]] = [
    (cls, "__init__", partial(_init, cls)) for cls in (asyncio.TaskGroup, CancelScope)
]
