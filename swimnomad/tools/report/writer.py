"""Write a record incrementally, so that a killed run loses only its most recent events."""

from pathlib import Path
from time import monotonic  # noqa: TID251 - affects only when lines are flushed, not their content

from swimnomad.base.output_kinds import REAL_RECORD, SIMULATED_RECORD
from swimnomad.base.outputs import OutputFile
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.tools.report.record import Ending, Header, RecordLine, encode_line, encode_lines

FLUSH_INTERVAL = 1.0
"""Maximum real seconds that lines are buffered, which can be minutes of simulated time."""
PENDING_MAX = 1_000
"""Number of buffered lines that triggers a write; encoding in batches is twice as fast."""


class RecordWriter:
    """A buffered writer for a record file. It stops writing after the first error.

    Attributes:
        add: A faster alternative to `write` that buffers a line until `write_due` or `write`.

    Raises:
        OSError: If the file cannot be created.
    """

    def __init__(self, path: Path, header: Header) -> None:
        self.path = path
        self.problem: OSError | None = None
        """The write error that left the record incomplete, if any."""
        is_simulated = capabilities(header.backend).is_simulated
        self._file = OutputFile(path, SIMULATED_RECORD if is_simulated else REAL_RECORD)
        self._is_closed = False
        self._pending: list[RecordLine] = []
        self.add = self._pending.append
        self._flush_at = monotonic() + FLUSH_INTERVAL
        self._write(encode_line(header) + b"\n")

    def write(self, line: RecordLine) -> None:
        """Add a line."""
        self._pending.append(line)
        self.write_due()

    def write_due(self) -> None:
        """Flush the buffered lines if the size or time limit has been reached."""
        now = monotonic()
        if now > self._flush_at or len(self._pending) >= PENDING_MAX:
            self._flush_at = now + FLUSH_INTERVAL
            self._write_pending()

    def close(self, ending: Ending | None = None) -> None:
        """Close the record. Omitting `ending` marks the run as interrupted."""
        if self._is_closed:
            return
        self._is_closed = True
        self._write_pending()
        if ending is not None:
            self._write(encode_line(ending) + b"\n")
        if self.problem is not None:
            self._file.abandon()
            return
        try:
            self._file.finish()
        except OSError as error:
            self.problem = error

    def _write_pending(self) -> None:
        data = encode_lines(self._pending)
        self._pending.clear()
        self._write(data)

    def _write(self, data: bytes) -> None:
        """Write bytes to the file, remembering any error."""
        if self.problem is None:
            try:
                self._file.write(data)
                self._file.flush()
            except OSError as error:
                self.problem = error
