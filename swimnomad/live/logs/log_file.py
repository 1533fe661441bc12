"""Log files and their rotation, configured by `log_file` and `log_rotate_*`.

Naming and rotation follow Nomad 1.0.4 (command/agent/log_file.go): each file is named after its
creation time, and every agent start creates a new one.
"""

import os
import re
import time
from contextlib import suppress
from pathlib import Path

from swimnomad.base.durations import parse_duration
from swimnomad.live.logs.log import LogLine, encoded
from swimnomad.nomad.config.agent import AgentConfig

MODE = 0o640
AGE_MAX = "24h"
"""The default age at which a log file is rotated."""
_DEFAULT_NAME = "nomad.log"
_DEFAULT_SUFFIX = ".log"


class LogFile:
    """A rotating log file; `name` identifies it in error messages."""

    def __init__(
        self,
        path: str,
        *,
        as_json: bool = False,
        bytes_max: int = 0,
        age_max: float = 0.0,
        older_max: int = 0,
    ) -> None:
        """Configure the log file without opening it.

        Args:
            path: Supplies the stem and suffix of the file names. With a trailing slash it is a
                directory, and the stem is `nomad`.
            as_json: Whether to write lines as JSON.
            bytes_max: Rotate at this size; 0 for no limit.
            age_max: Rotate after this many seconds; 0 for no limit.
            older_max: Number of rotated files to keep; 0 for all, negative for none.
        """
        folder, slash, name = path.rpartition("/")
        self._folder = Path(folder + slash)
        stem, dot, suffix = (name or _DEFAULT_NAME).rpartition(".")
        self._stem, self._suffix = (stem, dot + suffix) if dot else (suffix, _DEFAULT_SUFFIX)
        self._as_json = as_json
        self._bytes_max, self._age_max, self._older_max = bytes_max, age_max, older_max
        self._descriptor: int | None = None
        self._size = 0
        self._begun = 0.0
        self._is_torn = False
        self.name = path

    def open(self) -> None:
        """Create and open a new file.

        Raises:
            OSError: If it cannot be created.
        """
        self._remove_older()
        # With O_APPEND, truncating the file externally does not leave a hole at its start.
        flags = os.O_CREAT | os.O_TRUNC | os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC
        path = self._folder / f"{self._stem}-{time.time_ns()}{self._suffix}"
        self._descriptor = os.open(path, flags, MODE)
        self._begun, self._size, self._is_torn = time.monotonic(), 0, False

    def write(self, line: LogLine) -> None:
        """Write a line.

        Raises:
            OSError: If the line was not written completely. Later writes may still succeed.
        """
        if self._descriptor is not None and self._is_over(self._descriptor):
            self.close()
        if self._descriptor is None:
            self.open()
        text = encoded(line, as_json=self._as_json)
        self._write_all(b"\n" + text if self._is_torn else text)

    def close(self) -> None:
        """Close the file; the next write opens a new one."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _is_over(self, descriptor: int) -> bool:
        """Return whether the file is too large, too old or deleted, and must be rotated."""
        if 0 < self._bytes_max <= self._size:
            return True
        if 0 < self._age_max <= time.monotonic() - self._begun:
            return True
        return os.fstat(descriptor).st_nlink == 0

    def _write_all(self, text: bytes) -> None:
        assert self._descriptor is not None
        while text:
            written = os.write(self._descriptor, text)
            self._size += written
            text = text[written:]
            self._is_torn = bool(text)

    def _remove_older(self) -> None:
        """Delete the oldest rotated files beyond the limit, ignoring errors."""
        if self._older_max == 0:
            return
        ours = re.compile(rf"{re.escape(self._stem)}-([0-9]+){re.escape(self._suffix)}")
        with suppress(OSError):
            found = {path: ours.fullmatch(path.name) for path in self._folder.iterdir()}
            older = sorted((int(match[1]), path) for path, match in found.items() if match)
            for _, path in older[: max(0, len(older) - max(0, self._older_max))]:
                path.unlink()


def log_file_of(config: AgentConfig) -> LogFile | None:
    """Return the configured log file, or None if there is none."""
    if not config.log_file:
        return None
    return LogFile(
        config.log_file,
        as_json=config.log_json,
        bytes_max=config.log_rotate_bytes,
        age_max=parse_duration(config.log_rotate_duration or AGE_MAX),
        older_max=config.log_rotate_max_files,
    )
