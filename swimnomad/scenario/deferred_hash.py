"""A result whose journal hash is computed when it is first read.

Hashing the journal adds a third to a quiet run, and few callers read the hash. A simulation is
deterministic, so for those who do, it is repeated.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from functools import cache
from typing import Any

from msgspec.structs import asdict

from swimnomad.scenario.runtime.result import Result


def with_deferred_hash(result: Result, repeat: Callable[[], Result]) -> Result:
    """Return `result` with the journal hash of `repeat()`, which is called at most once."""
    pending = object.__new__(_PendingHash)
    pending.compute = cache(lambda: repeat().journal_sha256)
    return _DeferredResult(**asdict(result) | {"journal_sha256": pending})


class _PendingHash(Enum):
    """The stored form of the hash.

    msgspec's encoders bypass properties, but ask an enum for its value. So callers can still pass
    the result to them.
    """

    compute: Callable[[], str | None]

    def __getattr__(self, name: str) -> str | None:
        if name != "_value_":
            raise AttributeError(name)
        return self.compute()

    def __repr__(self) -> str:
        return repr(self.compute())


class _DeferredResult(Result, frozen=True):
    """A result that holds a `_PendingHash`, and otherwise behaves like any other."""

    @property  # type: ignore[misc]  # read-only, like the field
    def journal_sha256(self) -> str | None:
        stored: _PendingHash | str | None = asdict(self)["journal_sha256"]
        return stored.compute() if isinstance(stored, _PendingHash) else stored

    def _complete(self) -> Result:
        return Result(**asdict(self) | {"journal_sha256": self.journal_sha256})

    def __eq__(self, other: object) -> bool:
        return self._complete() == other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __repr__(self) -> str:
        return repr(self._complete())

    def __reduce__(self) -> str | tuple[Any, ...]:
        return self._complete().__reduce__()
