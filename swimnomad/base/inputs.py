"""Tracks the files that a command reads, so that it can refuse to overwrite them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

from swimnomad.errors import UsageError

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


def check_outputs(inputs: Iterable[Path], outputs: Mapping[str, Path | None]) -> None:
    """Check that no output would overwrite an input or another output.

    Args:
        inputs: The files that were read.
        outputs: Output paths by option name. None, `-` and devices such as `/dev/null` are ignored.

    Raises:
        UsageError: If two paths name the same file, directly or through a link.
    """
    read = {_identity(path): path for path in inputs}
    written: dict[object, str] = {}
    for option, path in outputs.items():
        if path is None or str(path) == "-" or (identity := _identity(path)) is None:
            continue
        if identity in read:
            raise UsageError(
                f"{option} would overwrite the input file {read[identity]}; choose another path"
            )
        if identity in written:
            raise UsageError(f"{written[identity]} and {option} would both write to {path}")
        written[identity] = option


def _identity(path: Path) -> object:
    """Return a key that identifies the file at a path, or None if it is not a regular file."""
    try:
        if not path.exists():
            return path.resolve()
        status = path.stat()
    except (OSError, RuntimeError):  # RuntimeError: a symlink loop. Writing reports the cause.
        return None
    return (status.st_dev, status.st_ino) if path.is_file() else None
