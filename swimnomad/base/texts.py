"""Reads user-supplied text files, whatever their encoding and line endings."""

import gzip
import os
import re
import zlib
from collections.abc import Buffer, Iterable, Iterator
from io import BufferedReader, RawIOBase
from pathlib import Path
from types import ModuleType

import webencodings

from swimnomad.base.inputs import note_input
from swimnomad.errors import ConfigError, MalformedDocument

SAVE_AS = "save the file as UTF-8"
_GZIP_MAGIC = b"\x1f\x8b"
_ZSTD_MAGICS = (b"\x28\xb5\x2f\xfd", b"\x50\x2a\x4d\x18")
"""The start of a frame, and of the skippable frame that pzstd writes first (RFC 8878, 3.1)."""
_STRING = r'"(?:[^"\\]|\\.)*+"?'
_FOREIGN_SYNTAX = {
    r"^\s*+```": "remove the Markdown code fence",
    r"\{[{%#]|<%": "this is a template, such as one for Ansible or Helm; render it first",
    r"[\u201c\u201d]": "replace the typographic quotes with straight ones",
}
"""Text that does not belong in a configuration file, as regular expressions, with the remedies."""


def decode_text(data: bytes, source: object) -> str:
    r"""Decode a file as UTF-8, or as UTF-16 if it has a byte order mark, with `\n` line endings.

    PowerShell's `>` writes UTF-16, as does Notepad when saving as "Unicode".

    Raises:
        MalformedDocument: If decoding fails. The message names `source` and the line.
    """
    try:
        text = plain_lines(webencodings.decode(data, "utf-8", "strict")[0])
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode(error.encoding)
        line, found = plain_lines(before).count("\n") + 1, error.object[error.start : error.end]
        problem = f"invalid {error.encoding[:6].upper()} bytes ({found[:4].hex()}); {SAVE_AS}"
        raise MalformedDocument(f"{source}:{line}", problem) from None
    if "\0" in text:  # Probably UTF-16 without a byte order mark.
        line = text.count("\n", 0, text.index("\0")) + 1
        raise MalformedDocument(f"{source}:{line}", f"the file contains NUL characters; {SAVE_AS}")
    return text


def decode_chunks(chunks: Iterable[bytes]) -> Iterator[str]:
    """Decode a stream like `decode_text`. Line endings stay, and invalid bytes become U+FFFD."""
    pieces: Iterator[str] = webencodings.iter_decode(chunks, "utf-8")[0]
    return pieces


def is_utf16(head: bytes) -> bool:
    """Return whether those functions decode a file that starts with these bytes as UTF-16."""
    return webencodings.decode(head[:2], "utf-8")[1] is not webencodings.UTF8


def plain_lines(text: str) -> str:
    r"""Convert `\r\n` and `\r` line endings to `\n`."""
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


def foreign_syntax_in(line: str) -> str:
    """Return why a line of a configuration file failed to parse; empty if no usual cause is found.

    Strings and comments are skipped, because they can hold anything.
    """
    code = re.sub(rf"{_STRING}|(?:(?<!\S)#|(?<!:)//).*", "", line)
    return next((why for pattern, why in _FOREIGN_SYNTAX.items() if re.search(pattern, code)), "")


def printable(text: str, keep: str = "") -> str:
    r"""Escape control characters (as in `\x1b`), so that a terminal does not interpret them.

    Characters in `keep` are left unchanged.
    """
    if text.isprintable():
        return text
    return "".join(
        char if char.isprintable() or char in keep else ascii(char)[1:-1] for char in text
    )


def read_file(path: Path, bytes_max: int) -> bytes:
    """Read a file or a pipe, or raise `ConfigError` if it is unreadable or too large."""
    try:
        with path.open("rb") as file:
            data = file.read(bytes_max + 1)
    except (OSError, ValueError) as error:  # ValueError: the path is invalid.
        raise ConfigError(f"{path}: {getattr(error, 'strerror', None) or error}") from None
    if len(data) > bytes_max:
        raise ConfigError(f"{path}: the file is larger than {bytes_max} bytes")
    return data


class _Decompressed(RawIOBase):
    """The contents of a compressed file. If that file is truncated, they end early.

    Args:
        module: The module of the format, such as `gzip`.
        damage: The exception that the module raises for invalid data, besides `OSError`.
    """

    def __init__(self, file: BufferedReader, module: ModuleType, damage: type[Exception]) -> None:
        self._file, self._damage = module.open(file), damage
        self._is_empty = True
        self.is_truncated = False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Buffer) -> int:
        try:
            size: int = self._file.readinto1(buffer)
        except EOFError:
            if self._is_empty:
                raise ConfigError("the compressed file is truncated before any data") from None
            self.is_truncated = True
            return 0
        except (OSError, self._damage) as error:
            raise ConfigError(f"the compressed file is damaged: {error}") from None
        self._is_empty = False
        return size


def decompressed(file: BufferedReader) -> BufferedReader:
    """Return a reader that undoes gzip or zstd compression, or else `file`, which may be a pipe.

    Reading damaged data raises `ConfigError`. A truncated file is read as far as possible, like a
    plain one; see `is_truncated`.
    """
    head = file.peek(4)
    if head.startswith(_GZIP_MAGIC):
        return BufferedReader(_Decompressed(file, gzip, zlib.error))
    if not head.startswith(_ZSTD_MAGICS):
        return file
    try:
        from compression import zstd
    except ImportError:
        raise ConfigError("this Python was built without zstd; run `unzstd` first") from None
    return BufferedReader(_Decompressed(file, zstd, zstd.ZstdError))


def is_truncated(file: BufferedReader) -> bool:
    """Return whether a reader from `decompressed` has found that its file ends too early."""
    return isinstance(file.raw, _Decompressed) and file.raw.is_truncated


def read_text(path: Path, bytes_max: int) -> str:
    """Read a regular file as text; see `read_file` and `decode_text`."""
    note_input(path)
    if os.path.exists(path) and not os.path.isfile(path):  # Reading a pipe could block forever.
        raise ConfigError(f"{path}: not a regular file; expected a text file")
    return decode_text(read_file(path, bytes_max), path)
