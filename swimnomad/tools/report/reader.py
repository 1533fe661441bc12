"""Reads a record, whole or cut short."""

from __future__ import annotations

import codecs
from pathlib import Path

from swimnomad.base.texts import decode_text
from swimnomad.errors import UsageError
from swimnomad.tools.report.record import Ending, RecordLine, RunRecord, decode_header, decode_line

RECORD_BYTES_MAX = 512 * 1024 * 1024


def read_record(path: Path) -> RunRecord:
    """The record in a file. A last line that was torn off is left out.

    Raises:
        UsageError: If it is no record that can be read; names the file, and the line if it is one.
    """
    numbered = enumerate(read_record_bytes(path).splitlines(), 1)
    rows = [(number, row) for number, row in numbered if row.strip()]
    if not rows:
        raise UsageError(f"{path}: found an empty file; allowed is the record of a run")
    number, first = rows[0]
    try:
        header = decode_header(first)
    except UsageError as error:
        raise UsageError(f"{path}: {error}") from None
    lines: list[RecordLine] = []
    ending = None
    for number, row in rows[1:]:
        try:
            line = decode_line(row)
        except UsageError as error:
            if number == rows[-1][0]:
                break
            raise UsageError(f"{path}:{number}: {error}") from None
        if isinstance(line, Ending):
            ending = line
        elif line is not None:
            lines.append(line)
    return RunRecord(header, tuple(lines), ending)


def read_record_bytes(path: Path) -> bytes:
    """What is in the file of a record, in UTF-8.

    Raises:
        UsageError: If it cannot be read or is too large.
    """
    try:
        if path.exists() and not path.is_file():  # a pipe might never end
            raise UsageError(f"{path}: found something else; allowed is a file")
        with path.open("rb") as file:
            data = file.read(RECORD_BYTES_MAX + 1)
    except (OSError, ValueError) as error:  # ValueError: such a name no file can have
        found = getattr(error, "strerror", None) or error
        raise UsageError(f"{path}: {found}; allowed is a file that can be read") from None
    if len(data) > RECORD_BYTES_MAX:
        raise UsageError(f"{path}: found more than the {RECORD_BYTES_MAX} bytes allowed")
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        data = decode_text(data, path).encode()
    # After a power cut a file may end in zeros that were never written.
    return data.removeprefix(codecs.BOM_UTF8).rstrip(b"\0")
