"""The `remembered` file, in which a server records the progress of its peers' logs.

It is written often and never synced, because stale marks are still correct, only less informative.
A corrupt file is ignored. The first line is a checksum of the rest. See `raft.memory`.
"""

import os
import zlib
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.protocol.raft.messages import Mark

FILE: Final = "remembered"
BYTES_MAX: Final = 1024 * 1024


def write_marks(directory: Path, marks: tuple[Mark, ...]) -> None:
    """Replace the stored marks.

    Raises:
        OSError: If the file cannot be written.
    """
    body = msgspec.json.encode([(mark.server, mark.index, mark.term) for mark in marks])
    draft = directory / f"{FILE}.new"
    file = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with open(file, "wb") as stream:
        stream.write(b"%08x\n" % zlib.crc32(body) + body)
    draft.replace(directory / FILE)


def forget_marks(directory: Path) -> None:
    """Delete the stored marks.

    Raises:
        OSError: If the file cannot be removed.
    """
    (directory / FILE).unlink(missing_ok=True)


def read_marks(directory: Path) -> tuple[Mark, ...]:
    """Return the stored marks, or none if the file is missing or corrupt."""
    try:
        with (directory / FILE).open("rb") as stream:
            checksum, _, body = stream.read(BYTES_MAX).partition(b"\n")
        if int(checksum, 16) != zlib.crc32(body):
            return ()
        found = msgspec.json.decode(body, type=list[tuple[str, int, int]])
    except OSError, ValueError:  # includes msgspec's errors
        return ()
    return tuple(Mark(*mark) for mark in found)
