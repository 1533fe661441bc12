"""Stores the logs of simulated nodes in a directory, one file per node."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from swimnomad.errors import UsageError, error_text
from swimnomad.scenario.backends.sim.node_logs import APP_BANNER, BANNER, NodeLogs

BUFFERED_LINES_MAX = 100_000
"""Lines are written in batches, because a cluster may have more nodes than open files allowed."""
BANNER_BYTES_MAX = 100
"""Number of bytes that are read to tell whether a simulation has written a log."""


@contextmanager
def logs_in(directory: Path, on_unwritten: Callable[[str], None]) -> Iterator[NodeLogs]:
    """Write logs to `directory`, after removing those of an earlier simulation.

    If a write fails, `on_unwritten` gets a message and the run continues without logs.

    Raises:
        UsageError: If the directory cannot be created, or holds logs that are not simulated.
    """
    _prepare(directory)
    files = _LogFiles(directory, on_unwritten)
    try:
        yield NodeLogs(files.add)
    finally:
        files.flush()


def _prepare(directory: Path) -> None:
    try:
        directory.mkdir(parents=True, exist_ok=True)
        earlier = sorted(directory.glob("*.log"))
        for path in earlier:
            if not _is_simulated(path):
                raise UsageError(
                    f"--logs: {path} is not from a simulation; choose a directory without logs"
                )
        for path in earlier:
            path.unlink()
    except OSError as error:
        raise UsageError(f"--logs: {directory}: {error_text(error)}") from None


def _is_simulated(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.readline(BANNER_BYTES_MAX).rstrip() in (BANNER.encode(), APP_BANNER.encode())


class _LogFiles:
    def __init__(self, directory: Path, on_unwritten: Callable[[str], None]) -> None:
        self._directory = directory
        self._on_unwritten = on_unwritten
        self._lines: dict[str, list[str]] = {}
        self._count = 0
        self._has_failed = False

    def add(self, node: str, line: str) -> None:
        self._lines.setdefault(node, []).append(line)
        self._count += 1
        if self._count >= BUFFERED_LINES_MAX:
            self.flush()

    def flush(self) -> None:
        batch, self._lines, self._count = self._lines, {}, 0
        for node, lines in batch.items():
            if self._has_failed:
                return
            path = self._directory / f"{node}.log"
            try:
                with path.open("a", encoding="utf-8") as file:
                    file.writelines(f"{line}\n" for line in lines)
            except OSError as error:
                self._has_failed = True
                self._on_unwritten(f"{path} cannot be written: {error_text(error)}")
