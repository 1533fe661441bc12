"""Read record files, including truncated ones."""

import os
import shlex
from io import BufferedReader, BytesIO
from pathlib import Path

from swimnomad.base.texts import decode_chunks, decompressed
from swimnomad.errors import UsageError
from swimnomad.tools.report.record import Ending, RecordLine, RunRecord, decode_header, decode_line
lazy from swimnomad.tools.captures.files import is_capture

RECORD_BYTES_MAX = 512 * 1024 * 1024


def read_record(path: str | os.PathLike[str]) -> RunRecord:
    """Read a record file, ignoring an incomplete last line.

    Raises:
        UsageError: If the record is invalid. The message names the file and any offending line.
    """
    numbered = enumerate(read_record_bytes(Path(path)).splitlines(), 1)
    rows = [(number, row) for number, row in numbered if row.strip()]
    if not rows:
        raise UsageError(f"{path}: expected a run record, got an empty file")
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
    """Return the contents of a record file, which may be compressed, as UTF-8.

    Raises:
        UsageError: If the file is unreadable or too large.
    """
    if os.path.exists(path) and not os.path.isfile(path):  # a pipe might never end
        raise UsageError(f"{path}: not a regular file")
    try:
        with path.open("rb") as file, decompressed(file) as plain:
            data = plain.read(RECORD_BYTES_MAX + 1)
    except (OSError, ValueError, UsageError) as error:  # ValueError: the path is invalid.
        raise UsageError(f"{path}: {getattr(error, 'strerror', None) or error}") from None
    if not data.startswith(b"{") and is_capture(BufferedReader(BytesIO(data))):
        remedy = f"list its packets with `swimnomad replay {shlex.quote(str(path))} --packets`"
        raise UsageError(f"{path}: this is a packet capture, not a record; {remedy}")
    if len(data) > RECORD_BYTES_MAX:
        raise UsageError(f"{path}: the record is larger than {RECORD_BYTES_MAX} bytes")
    # After a power failure, a file may end in NUL bytes where data was never written.
    return "".join(decode_chunks([data])).rstrip("\0").encode()
