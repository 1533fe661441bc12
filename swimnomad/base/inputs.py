"""Tracks the files that a command reads, so that `check_outputs` can protect them."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

_READ: ContextVar[set[Path] | None] = ContextVar("files_read", default=None)


@contextmanager
def files_read(*known: Path | None) -> Iterator[set[Path]]:
    """Yield a set that collects `known` and the files passed to `note_input` in the block."""
    read = {path for path in known if path is not None}
    token = _READ.set(read)
    try:
        yield read
    finally:
        _READ.reset(token)
        for path in read:  # An enclosing block has read them too.
            note_input(path)


def note_input(path: Path) -> None:
    """Report a file that is being read, such as a trace named by a scenario."""
    if (read := _READ.get()) is not None:
        read.add(path)
