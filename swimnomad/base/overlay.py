"""A copy-on-write mapping that stores only its differences from a shared base.

Each simulated node has several tables with one row per member. In a cluster that starts converged,
they are all identical, and a failure changes a single row. Full copies would need memory quadratic
in the cluster size: 2 GB per table at 10,000 members.
"""

from collections.abc import Callable, ItemsView, Iterator, Mapping, MutableMapping, ValuesView
from typing import Any


class _Changes[K, V](dict[K, V]):
    """The items set in an overlay. Indexing falls back to the base, and then to None."""

    __slots__ = ("base", "removed")

    def __init__(self, base: Mapping[K, V], removed: dict[K, None]) -> None:
        self.base, self.removed = base, removed

    def __missing__(self, key: K) -> V | None:
        return None if key in self.removed else self.base.get(key)


class Overlay[K, V](MutableMapping[K, V]):
    """A mapping that behaves like `dict(base)`, including key order. `base` must not change.

    Iteration, `items` and `values` return snapshots rather than live views.
    """

    __slots__ = ("_length", "_own", "_removed", "base", "find")

    def __init__(self, base: Mapping[K, V]) -> None:
        self.base = base
        self._removed: dict[K, None] = {}
        """Keys removed from `base`. Includes re-added keys, which move to the end of the order."""
        self._own = _Changes(base, self._removed)
        self.find: Callable[[K], V | None] = self._own.__getitem__
        """Like `get`, but as fast as a dict for changed keys, which gossip looks up most."""
        self._length = len(base)

    def __getitem__(self, key: K) -> V:
        if key in self._own:
            return self._own[key]
        if key in self._removed:
            raise KeyError(key)
        return self.base[key]

    def get(self, key: K, default: Any = None) -> Any:  # noqa: ANN401 - as `dict.get`
        if key in self._own:
            return self._own[key]
        return default if key in self._removed else self.base.get(key, default)

    def __contains__(self, key: object) -> bool:
        return key in self._own or (key in self.base and key not in self._removed)

    def __setitem__(self, key: K, value: V) -> None:
        self._length += key not in self
        self._own[key] = value

    def __delitem__(self, key: K) -> None:
        if key not in self:
            raise KeyError(key)
        self._length -= 1
        self._own.pop(key, None)
        if key in self.base:
            self._removed[key] = None

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[K]:
        return iter(self.as_dict())

    def __copy__(self) -> Overlay[K, V]:
        """Return a copy that shares the same base."""
        other = Overlay(self.base)
        other._own.update(self._own)
        other._removed.update(self._removed)
        other._length = self._length
        return other

    def items(self) -> ItemsView[K, V]:
        return self.as_dict().items()

    def values(self) -> ValuesView[V]:
        return self.as_dict().values()

    def as_dict(self) -> dict[K, V]:
        """Return the contents as a new dict, which is faster for many lookups."""
        whole = dict(self.base)
        for key in self._removed:
            del whole[key]
        whole.update(self._own)
        return whole

    def changed_keys(self) -> list[K]:
        """Return the keys that were set or removed since the overlay was created."""
        return list(self._removed | self._own)


def flattened[K, V](mapping: Mapping[K, V]) -> Mapping[K, V]:
    """Return an equivalent mapping that is optimized for bulk lookups."""
    return mapping.as_dict() if isinstance(mapping, Overlay) else mapping


def differing_keys[K, V](one: Mapping[K, V], other: Mapping[K, V]) -> set[K]:
    """Return the keys whose hashable values differ, or that only one mapping has."""
    if isinstance(one, Overlay) and isinstance(other, Overlay) and one.base is other.base:
        changed = (*one.changed_keys(), *other.changed_keys())
        return {key for key in changed if one.find(key) != other.find(key)}
    return {key for key, _ in flattened(one).items() ^ flattened(other).items()}
