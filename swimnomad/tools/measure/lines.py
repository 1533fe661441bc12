"""Stream the lines of a measurement file, in any encoding that a shell or console saves."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from io import BufferedReader
from pathlib import Path
from typing import BinaryIO, cast

from swimnomad.base.texts import SAVE_AS, decode_chunks, plain_lines
from swimnomad.errors import UsageError
from swimnomad.products.logs.lines import without_colours

FILE_BYTES_MAX = 2**31
"""Maximum size of an input, enough for a month of `ping -D -i 0.2`."""
DOCUMENT_MAX = 2**24
"""Maximum number of characters held in memory: one line, or a whole JSON or mtr file."""
_CHUNK_BYTES = 2**18


def name_of(path: Path) -> str:
    """Return the name of an input for use in messages."""
    return "standard input" if str(path) == "-" else str(path)


@contextmanager
def opened(path: Path) -> Iterator[BufferedReader]:
    """Open a file, or standard input if `path` is `-`. Raise `UsageError` if it is unreadable."""
    is_stdin = str(path) == "-"
    try:
        # Opening a named pipe could block forever.
        if not is_stdin and path.exists() and not path.is_file():
            raise UsageError(f"{path}: not a regular file; use - to read standard input")
        with nullcontext(sys.stdin.buffer) if is_stdin else path.open("rb") as file:
            yield cast("BufferedReader", file)
    except (OSError, ValueError) as error:  # ValueError: the path is invalid.
        raise UsageError(f"{name_of(path)}: {getattr(error, 'strerror', None) or error}") from None


def read_lines(path: Path) -> Iterator[str]:
    """Yield the lines of a file; see `opened` and `lines_in`."""
    with opened(path) as file:
        if str(path) != "-":
            _check_size(path.stat().st_size, str(path))
        yield from lines_in(file, name_of(path))


def lines_in(file: BinaryIO, source: str) -> Iterator[str]:
    """Yield the lines of an open file.

    Bytes that are not UTF-8 become U+FFFD. Windows consoles write translated words in a legacy code
    page, and only the ASCII parts of a line carry data. Terminal colours are removed, and no-break
    spaces become spaces.

    Raises:
        UsageError: If the file is not text, or exceeds a limit.
    """
    rest = ""
    for piece in decode_chunks(_chunks(file, source)):
        text = rest + piece
        if "\0" in text:
            problem = "the file contains NUL characters, so it is compressed or not plain text"
            raise UsageError(f"{source}: {problem}; {SAVE_AS}")
        text = without_colours(text).replace("\xa0", " ").replace("\u202f", " ")
        # A final CR may be the first half of a CRLF.
        *lines, rest = plain_lines(text.removesuffix("\r")).split("\n")
        rest += "\r" if text.endswith("\r") else ""
        if len(rest) > DOCUMENT_MAX:
            raise UsageError(f"{source}: a line exceeds the limit of {DOCUMENT_MAX} characters")
        yield from lines
    if rest:
        yield rest.removesuffix("\r")


def _chunks(file: BinaryIO, source: str) -> Iterator[bytes]:
    size = 0
    while chunk := file.read(_CHUNK_BYTES):
        size += len(chunk)
        _check_size(size, source)
        yield chunk


def _check_size(size: int, source: str) -> None:
    if size > FILE_BYTES_MAX:
        raise UsageError(f"{source}: the input exceeds the limit of {FILE_BYTES_MAX} bytes")
