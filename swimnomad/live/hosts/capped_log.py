"""Saves a program's output in a file of bounded size."""

import logging
from collections.abc import AsyncIterable, AsyncIterator
from pathlib import Path

import trio

from swimnomad.errors import error_text

logger = logging.getLogger(__name__)

LOG_BYTES_MAX = 10_000_000
"""Default maximum size of one node's log file."""
LINE_BYTES_MAX = 65_536
"""Maximum length of a line that is yielded; the file keeps longer ones whole."""
BYTES_PER_SECOND, LINES_PER_SECOND = 4_000_000, 10_000
"""Maximum read rates. A faster program blocks on its output instead of starving the run of CPU."""
_LINES_PER_TURN = 50
"""Lines after which other tasks run, so that one flood does not delay other nodes' events."""
GAP = b"[swimnomad: log size limit reached; lines omitted here]\n"


class CappedLog:
    """A log file that keeps the start and the end of the output, and drops the middle.

    Output is appended, so the file spans restarts of the program.

    Args:
        path: The file. Its directory must exist.
        bytes_max: The size that the file never exceeds.
    """

    def __init__(self, path: Path, bytes_max: int = LOG_BYTES_MAX) -> None:
        self.path = path
        self._bytes_max = bytes_max
        self._has_failed = False

    async def follow(self, output: AsyncIterable[bytes | bytearray]) -> AsyncIterator[str]:
        """Save a program's output until EOF, yielding every line, even if the file drops it."""
        rest = b""
        async for chunk in output:
            self.write(bytes(chunk))
            *lines, rest = (rest + chunk).split(b"\n")
            rest = rest[:LINE_BYTES_MAX]
            for number, line in enumerate(lines, 1):
                yield _decoded(line)
                if number % _LINES_PER_TURN == 0:
                    await trio.lowlevel.checkpoint()
            await trio.sleep(max(len(chunk) / BYTES_PER_SECOND, len(lines) / LINES_PER_SECOND))
        if rest:
            self.write(b"\n")
            yield _decoded(rest)

    def write(self, data: bytes) -> None:
        """Append to the file. A failure is logged once and does not end the run."""
        try:
            with self.path.open("ab+") as file:
                if file.tell() + len(data) > self._bytes_max:
                    file.seek(0)
                    data = self._shortened(file.read() + data)
                    file.truncate(0)
                file.write(data)
        except OSError as error:
            if not self._has_failed:
                logger.warning("cannot write %s: %s", self.path, error_text(error))
            self._has_failed = True

    def _shortened(self, content: bytes) -> bytes:
        """Keep a quarter of the limit from each end, in whole lines where possible."""
        quarter = self._bytes_max // 4
        head, tail = content[:quarter].partition(GAP)[0], content[-quarter:]
        head = head.rpartition(b"\n")[0] or head
        return head + b"\n" + GAP + (tail.partition(b"\n")[2] or tail)


def _decoded(line: bytes) -> str:
    return line[:LINE_BYTES_MAX].removesuffix(b"\r").decode(errors="replace")
