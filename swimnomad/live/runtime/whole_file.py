"""Atomic file writes that survive a power failure."""

import os
from contextlib import suppress
from pathlib import Path


def write_whole(path: Path, data: bytes, mode: int = 0o600) -> None:
    """Atomically write or replace a file, using a temporary file in the same directory.

    Raises:
        OSError: If it cannot be written; the previous contents are kept.
    """
    draft = path.with_name(f"{path.name}.{os.getpid()}.tmp")
    try:
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
        with os.fdopen(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(path)
    except OSError as error:
        with suppress(OSError):
            draft.unlink()
        error.filename = str(path)  # A failed write has no name, and a failed open the draft's.
        raise
    _sync_names(path.parent)


def _sync_names(directory: Path) -> None:
    """Sync a directory so that a rename is durable; a server must never lose its node ID."""
    with suppress(OSError):  # not supported by every file system, nor on Windows
        descriptor = os.open(directory, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
