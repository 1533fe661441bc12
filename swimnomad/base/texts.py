"""Text files as people save them: configuration, scenarios, traces of delays."""

from __future__ import annotations

import codecs
from pathlib import Path

from swimnomad.base.inputs import note_input
from swimnomad.errors import UsageError

SAVE_AS = "save the file as UTF-8"


def decode_text(data: bytes, source: object) -> str:
    r"""The text of a file: UTF-8, or UTF-16 if it begins with the mark of that.

    PowerShell's `>` writes UTF-16, and so does the Editor of Windows if asked for "Unicode".
    Lines end with `\n` in what is returned.

    Raises:
        UsageError: If it is neither; names `source`, the line and what is allowed.
    """
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    encoding, name = ("utf-16", "UTF-16") if is_wide else ("utf-8-sig", "UTF-8")
    try:
        text = plain_lines(data.decode(encoding))
    except UnicodeDecodeError as error:
        line = plain_lines(data[: error.start].decode(encoding, "ignore")).count("\n") + 1
        found = data[error.start : error.end][:4].hex()
        problem = f"found bytes that are no text in {name} ({found}); {SAVE_AS}"
        raise UsageError(f"{source}:{line}: {problem}") from None
    if "\0" in text:  # every second byte of English text in UTF-16
        line = text.count("\n", 0, text.index("\0")) + 1
        raise UsageError(f"{source}:{line}: found NUL characters, which no text has; {SAVE_AS}")
    return text


def plain_lines(text: str) -> str:
    r"""The same text with `\n` at the end of lines that end with `\r\n` or `\r`."""
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


def printable(text: str, keep: str = "") -> str:
    r"""The same text with control characters as escapes, `\x1b`: a terminal obeys them.

    Those in `keep` stay.
    """
    if text.isprintable():
        return text
    return "".join(
        char if char.isprintable() or char in keep else ascii(char)[1:-1] for char in text
    )


def read_text(path: Path, bytes_max: int) -> str:
    """The text of a file that is no longer than this; see `decode_text`.

    Raises:
        UsageError: If it is no such file; names it, what was found and what is allowed.
    """
    note_input(path)
    try:
        if path.exists() and not path.is_file():  # a pipe might never end
            raise UsageError(f"{path}: found something else; allowed is a file of text")
        with path.open("rb") as file:
            data = file.read(bytes_max + 1)
        if len(data) > bytes_max:
            raise UsageError(f"{path}: found more bytes than the {bytes_max} allowed")
        return decode_text(data, path)
    except (OSError, ValueError) as error:  # ValueError: such a name no file can have
        found = getattr(error, "strerror", None) or error
        raise UsageError(f"{path}: {found}; allowed is a file that can be read") from None
