"""Loading of the delay traces that a scenario uses as latencies.

A loaded scenario holds the delays rather than the file name. It can therefore be sent to another
process or to agents, or be written out again, without the trace file.
"""

import math
from pathlib import Path

import msgspec

from swimnomad.base.latency import DELAY_MAX, TRACE_LENGTH_MAX, Latency
from swimnomad.base.redaction import redact
from swimnomad.base.texts import read_text
from swimnomad.errors import UsageError
from swimnomad.scenario.files.outside import unquoted_outside

TRACE_BYTES_MAX = 16 * 1024 * 1024
"""Maximum size of a trace file, including comments."""
SHEET_ERRORS = ("#N/A", "#DIV/0!", "#VALUE!", "#REF!", "#NUM!", "#NAME?", "#NULL!")
"""Spreadsheet error values, which start like a comment but must not be skipped as one."""
DELAYS_MAX = 50_000
"""Maximum number of delays in a scenario; a trace counts each time it is used.

At up to 17 bytes each, this many still fit into a scenario file, or into one request to an agent.
"""


def read_trace(path: Path, *, shuffled: bool = False) -> Latency:
    """Read a trace file: one delay in seconds per line, with `#` starting a comment.

    Delays are rounded to nanoseconds.

    Raises:
        UsageError: If the file is malformed or too long.
    """
    values: list[float] = []
    for number, line in enumerate(read_text(path, TRACE_BYTES_MAX).split("\n"), 1):
        text = line.strip()
        if text not in SHEET_ERRORS:
            text = text.partition("#")[0].strip()
        if not text:
            continue
        try:
            seconds = float(text)
        except ValueError:
            seconds = math.nan
        if not 0.0 <= seconds <= DELAY_MAX:
            allowed = f"a number of seconds from 0 to {DELAY_MAX:g}"
            raise UsageError(f"{path}:{number}: expected {allowed}, got {redact(text)[:40]!r}")
        values.append(round(abs(seconds), 9))  # `abs` turns -0.0 into 0.0.
    if not 0 < len(values) <= TRACE_LENGTH_MAX:
        allowed = f"1 to {TRACE_LENGTH_MAX} delays, one per line"
        raise UsageError(f"{path}: expected {allowed}, got {len(values)}")
    return Latency("trace", values=tuple(values), shuffled=shuffled)


class Traces:
    """The traces of one scenario.

    Args:
        folder: The scenario's directory; None if the scenario is not in a file.
    """

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder
        self._read: dict[str, Latency] = {}
        self._count = 0

    def from_file(self, name: str, *, quotable: Path | None, shuffled: bool) -> Latency:
        """Read a trace file, whose name is relative to the scenario file; see `Reader.quotable`.

        Raises:
            UsageError: If the file is missing or invalid.
        """
        if self._folder is None:
            text = f"cannot load {name!r}, because the scenario is not in a file"
            raise UsageError(f"{text}; write the delays as a list")
        latency = self._read.get(name)
        if latency is None:
            try:
                with unquoted_outside(quotable, "trace"):
                    latency = self._read[name] = read_trace(self._folder / name)
            except UsageError as error:
                raise UsageError(f"cannot load {name!r}: {error}") from None
        return msgspec.structs.replace(latency, shuffled=shuffled)

    def add(self, latency: Latency) -> None:
        """Count a trace's delays toward the scenario's limit.

        Raises:
            UsageError: If the limit is exceeded.
        """
        self._count += len(latency.values)
        if self._count > DELAYS_MAX:
            raise UsageError(
                f"the traces so far have {self._count} delays; the limit is {DELAYS_MAX} "
                "per scenario, counting a trace each time it is used"
            )
