"""Writes a record as a run goes on, so that one that is killed leaves all but its last moments."""

from __future__ import annotations

from pathlib import Path
from time import monotonic  # noqa: TID251 - decides when lines are written, not what they say

from swimnomad.tools.report.record import Ending, Header, RecordLine, encode_line, encode_lines

FLUSH_INTERVAL = 1.0
"""Seconds of real time that lines may wait. In a simulation that is minutes of cluster time."""
PENDING_MAX = 1_000
"""Lines that wait to be encoded: many at once take half the time of one by one."""


class RecordWriter:
    """A record under way. Once a line could not be written, nothing more is tried.

    Attributes:
        add: Takes a line in less time than `write`; it waits until `write_due` or `write`.

    Raises:
        OSError: If the file cannot be made.
    """

    def __init__(self, path: Path, header: Header) -> None:
        self.path = path
        self.problem: OSError | None = None
        """Why the record is not whole."""
        self._file = path.open("wb")
        self._pending: list[RecordLine] = []
        self.add = self._pending.append
        self._flush_at = monotonic() + FLUSH_INTERVAL
        self._write(encode_line(header) + b"\n")

    def write(self, line: RecordLine) -> None:
        """Add a line."""
        self._pending.append(line)
        self.write_due()

    def write_due(self) -> None:
        """Write the lines that wait, if they are many or old."""
        now = monotonic()
        if now > self._flush_at or len(self._pending) >= PENDING_MAX:
            self._flush_at = now + FLUSH_INTERVAL
            self._write_pending()

    def close(self, ending: Ending | None = None) -> None:
        """End the record; without an ending it tells that the run was cut short."""
        if self._file.closed:
            return
        self._write_pending()
        if ending is not None:
            self._write(encode_line(ending) + b"\n")
        try:
            self._file.close()
        except OSError as error:
            self.problem = self.problem or error

    def _write_pending(self) -> None:
        data = encode_lines(self._pending)
        self._pending.clear()
        self._write(data)

    def _write(self, data: bytes) -> None:
        """Give bytes to the system."""
        if self.problem is None:
            try:
                self._file.write(data)
                self._file.flush()
            except OSError as error:
                self.problem = error
