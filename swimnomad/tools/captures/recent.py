"""A table that forgets, so that reading a capture of any size takes bounded memory."""

from collections.abc import Hashable
from typing import Final

ENTRIES_MIN: Final = 50_000


class Recent[Value]:
    """Keeps each entry for one to two `seconds` after it was put, unless `ENTRIES_MIN` follow."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._since = 0.0
        self._new: dict[Hashable, Value] = {}
        self._old: dict[Hashable, Value] = {}

    def get(self, key: Hashable, now: float) -> Value | None:
        """Return the value of a key, or None."""
        # The clock of a capture can also jump backwards.
        age = abs(now - self._since)
        if age > self._seconds or len(self._new) >= ENTRIES_MIN:
            self._old = self._new if age <= 2 * self._seconds else {}
            self._new, self._since = {}, now
        value = self._new.get(key)
        return self._old.get(key) if value is None else value

    def put(self, key: Hashable, value: Value) -> None:
        """Store a value, at the time of the last `get`."""
        self._new[key] = value
