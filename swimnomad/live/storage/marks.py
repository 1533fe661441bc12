"""The file `remembered`: what a server knows of the others' logs, see `raft.memory`.

It is written often and never synchronised, since older marks only say less. A file that is damaged
says nothing. The first line is the checksum of the rest.
"""

from __future__ import annotations

import os
import zlib
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.protocol.raft.messages import Mark

FILE: Final = "remembered"
BYTES_MAX: Final = 1024 * 1024


def write_marks(directory: Path, marks: tuple[Mark, ...]) -> None:
    """Keep marks in place of those before.

    Raises:
        OSError: That is not possible.
    """
    body = msgspec.json.encode([(mark.server, mark.index, mark.term) for mark in marks])
    draft = directory / f"{FILE}.new"
    file = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with open(file, "wb") as stream:
        stream.write(b"%08x\n" % zlib.crc32(body) + body)
    draft.replace(directory / FILE)


def forget_marks(directory: Path) -> None:
    """Remove what was kept.

    Raises:
        OSError: That is not possible.
    """
    (directory / FILE).unlink(missing_ok=True)


def read_marks(directory: Path) -> tuple[Mark, ...]:
    """The marks that were kept; none if there is no file, or none that is whole."""
    try:
        with (directory / FILE).open("rb") as stream:
            checksum, _, body = stream.read(BYTES_MAX).partition(b"\n")
        if int(checksum, 16) != zlib.crc32(body):
            return ()
        found = msgspec.json.decode(body, type=list[tuple[str, int, int]])
    except (OSError, ValueError):  # msgspec's errors among them
        return ()
    return tuple(Mark(*mark) for mark in found)
