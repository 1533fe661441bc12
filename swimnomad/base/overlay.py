"""A mapping that stores only its differences from a shared one.

Each node of a simulated cluster has several tables with a row for every member. In a cluster that
begins converged they are all the same at first, and a failure changes one row. Copies would take
memory by the square of the cluster's size: 2 GB for each table of 10,000 members.
"""

from __future__ import annotations

from collections.abc import ItemsView, Iterator, Mapping, MutableMapping, ValuesView
from typing import Any, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class Overlay(MutableMapping[K, V]):
    """Behaves as `dict(base)` would, in the order of its keys too. `base` must never change.

    Iteration, `items` and `values` show the mapping as it was when they were called.
    """

    __slots__ = ("_length", "_own", "_removed", "base")

    def __init__(self, base: Mapping[K, V]) -> None:
        self.base = base
        self._own: dict[K, V] = {}
        self._removed: dict[K, None] = {}
        """Keys of `base`. One that is set again stays here, since its place is at the end then."""
        self._length = len(base)

    def __getitem__(self, key: K) -> V:
        """The value of a key."""
        return self._own[key] if key in self._own or key in self._removed else self.base[key]

    def get(self, key: K, default: Any = None) -> Any:  # noqa: ANN401 - as `dict.get`
        """The value of a key, or `default`."""
        if key in self._own:
            return self._own[key]
        return default if key in self._removed else self.base.get(key, default)

    def __contains__(self, key: object) -> bool:
        """Whether the key has a value."""
        return key in self._own or (key in self.base and key not in self._removed)

    def __setitem__(self, key: K, value: V) -> None:
        """Set the value of a key."""
        self._length += key not in self
        self._own[key] = value

    def __delitem__(self, key: K) -> None:
        """Remove a key."""
        if key not in self:
            raise KeyError(key)
        self._length -= 1
        self._own.pop(key, None)
        if key in self.base:
            self._removed[key] = None

    def __len__(self) -> int:
        """Number of keys."""
        return self._length

    def __iter__(self) -> Iterator[K]:
        """Iterate over the keys."""
        return iter(self.as_dict())

    def __copy__(self) -> Overlay[K, V]:
        """An equal mapping over the same base."""
        other = Overlay(self.base)
        other._own, other._removed = dict(self._own), dict(self._removed)
        other._length = self._length
        return other

    def items(self) -> ItemsView[K, V]:
        """Keys with their values."""
        return self.as_dict().items()

    def values(self) -> ValuesView[V]:
        """The values."""
        return self.as_dict().values()

    def as_dict(self) -> dict[K, V]:
        """The same as a new dictionary, which is quicker for looking up many keys."""
        whole = dict(self.base)
        for key in self._removed:
            del whole[key]
        whole.update(self._own)
        return whole

    def changed_keys(self) -> list[K]:
        """The keys that were set or removed; all others are as in `base`."""
        return list(self._removed | self._own)


def flattened(mapping: Mapping[K, V]) -> Mapping[K, V]:
    """A mapping in the form that is quickest for looking up all of its keys."""
    return mapping.as_dict() if isinstance(mapping, Overlay) else mapping
