"""Tails a log file, masking and escaping its lines for display in a terminal."""

import os
from collections.abc import Iterator
from pathlib import Path
from types import TracebackType
from typing import Self

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable

_BLOCK_BYTES = 64 * 1024
_LINE_BYTES_MAX = 1024 * 1024
"""Maximum line length; longer lines are split."""


class LogReader:
    """Follows a log file from its last lines, escaping all control characters except tabs."""

    def __init__(self, path: Path, count: int) -> None:
        """Open the file, positioned `count` lines before its end.

        Raises:
            OSError: The file cannot be read.
        """
        self._file = path.open("rb")
        self._file.seek(self._start_of_last(count))
        self._unfinished = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._file.close()

    def new_lines(self) -> Iterator[str]:
        """Yield the lines completed since the last call."""
        while block := self._file.read(_BLOCK_BYTES):
            *lines, self._unfinished = (self._unfinished + block).split(b"\n")
            yield from map(_readable, lines)
            if len(self._unfinished) > _LINE_BYTES_MAX:
                yield from self.last_line()

    def last_line(self) -> Iterator[str]:
        """Yield the unterminated last line, if there is one."""
        if self._unfinished:
            yield _readable(self._unfinished)
        self._unfinished = b""

    def _start_of_last(self, count: int) -> int:
        """Return the offset at which the last `count` lines start."""
        position = self._file.seek(0, os.SEEK_END)
        if count == 0 or position == 0:
            return position
        self._file.seek(-1, os.SEEK_END)
        # A trailing newline does not start another line.
        wanted = count + (self._file.read() == b"\n")
        while position > 0:
            size = min(position, _BLOCK_BYTES)
            position -= size
            self._file.seek(position)
            block = self._file.read(size)
            if (found := block.count(b"\n")) < wanted:
                wanted -= found
                continue
            index = size
            for _ in range(wanted):
                index = block.rindex(b"\n", 0, index)
            return position + index + 1
        return 0


def last_lines(path: Path, count: int) -> list[str]:
    """Return the last `count` lines of a file, without line endings.

    Raises:
        OSError: It cannot be read.
    """
    with LogReader(path, count) as reader:
        return [*reader.new_lines(), *reader.last_line()]


def _readable(line: bytes) -> str:
    return printable(redact(line.removesuffix(b"\r").decode("utf-8", "backslashreplace")), "\t")
