"""Collects the errors of an input file, so that one run reports all of them."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from swimnomad.errors import ConfigError

ERRORS_MAX = 20
"""Number of errors after which reading stops."""


class FileError(NamedTuple):
    """One error in a file. `key` is the dotted name of the invalid value."""

    source: str
    line: int
    key: str
    text: str

    def __str__(self) -> str:
        return f"{self.source}:{self.line}: {self.key}: {self.text}"


class InvalidFile(ConfigError):
    """One or more errors in a file. The text has one line per error, in file order.

    Attributes:
        errors: The errors, sorted by line.
    """

    def __init__(self, errors: Iterable[FileError]) -> None:
        self.errors = sorted(errors, key=lambda error: error.line)[:ERRORS_MAX]
        super().__init__(self.errors)

    def __str__(self) -> str:
        """Return the messages, one per line."""
        return "\n".join(map(str, self.errors))


class Errors:
    """The errors found so far in independent parts of a file."""

    def __init__(self) -> None:
        self._found: list[FileError] = []

    @contextmanager
    def collect(self) -> Iterator[None]:
        """Record an `InvalidFile` raised in the block and continue, up to `ERRORS_MAX` errors."""
        try:
            yield
        except InvalidFile as error:
            # A YAML alias repeats the errors of its anchor.
            self._found += [one for one in error.errors if one not in self._found]
            if len(self._found) >= ERRORS_MAX:
                raise InvalidFile(self._found) from None

    def raise_any(self) -> None:
        """Raise `InvalidFile` with all recorded errors, if there are any."""
        if self._found:
            raise InvalidFile(self._found)


def read_each[Item, Value](items: Iterable[Item], read: Callable[[Item], Value]) -> list[Value]:
    """Return `read(item)` for every item, or raise `InvalidFile` with the errors of all items."""
    errors, values = Errors(), []
    for item in items:
        with errors.collect():
            values.append(read(item))
    errors.raise_any()
    return values
