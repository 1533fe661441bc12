"""Log files as `log_file` and `log_rotate_*` ask for them.

Names and rotation are those of Nomad 1.0.4 (command/agent/log_file.go): each file is called after
the moment at which it was begun, and each start begins one.
"""

from __future__ import annotations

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
"""Another file is begun after this time, unless the configuration says otherwise."""
_DEFAULT_NAME = "nomad.log"
_DEFAULT_SUFFIX = ".log"


class LogFile:
    """Writes lines to a file, and now and then to a new one.

    Attributes:
        name: What it is, for messages.
    """

    def __init__(
        self,
        path: str,
        *,
        as_json: bool = False,
        bytes_max: int = 0,
        age_max: float = 0.0,
        older_max: int = 0,
    ) -> None:
        """Opens nothing yet.

        Args:
            path: Its stem and suffix become those of the files; one that ends with a slash is the
                folder of files called nomad.
            as_json: Whether lines are JSON objects.
            bytes_max: A file is not continued from this size on; 0 for any size.
            age_max: Nor after so many seconds; 0 for ever.
            older_max: Files that stay beside the one in use; 0 for all, below 0 for none.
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
        """Begin a file.

        Raises:
            OSError: It cannot be made.
        """
        self._remove_older()
        # O_APPEND: a file that is emptied from outside gets no hole at its beginning.
        flags = os.O_CREAT | os.O_TRUNC | os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC
        path = self._folder / f"{self._stem}-{time.time_ns()}{self._suffix}"
        self._descriptor = os.open(path, flags, MODE)
        self._begun, self._size, self._is_torn = time.monotonic(), 0, False

    def write(self, line: LogLine) -> None:
        """Write a line.

        Raises:
            OSError: It could not be written, or not whole. The next one may fare better.
        """
        if self._descriptor is not None and self._is_over(self._descriptor):
            self.close()
        if self._descriptor is None:
            self.open()
        text = encoded(line, as_json=self._as_json)
        self._write_all(b"\n" + text if self._is_torn else text)

    def close(self) -> None:
        """Close the file; another line begins a new one."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _is_over(self, descriptor: int) -> bool:
        """Whether the file is large or old enough, or is not there any more."""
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
        """Make room for a new file, as far as that is possible."""
        if self._older_max == 0:
            return
        ours = re.compile(rf"{re.escape(self._stem)}-([0-9]+){re.escape(self._suffix)}")
        with suppress(OSError):
            found = {path: ours.fullmatch(path.name) for path in self._folder.iterdir()}
            older = sorted((int(match[1]), path) for path, match in found.items() if match)
            for _, path in older[: max(0, len(older) - max(0, self._older_max))]:
                path.unlink()


def log_file_of(config: AgentConfig) -> LogFile | None:
    """The log file that a checked configuration asks for; None if it asks for none."""
    if not config.log_file:
        return None
    return LogFile(
        config.log_file,
        as_json=config.log_json,
        bytes_max=config.log_rotate_bytes,
        age_max=parse_duration(config.log_rotate_duration or AGE_MAX),
        older_max=config.log_rotate_max_files,
    )
