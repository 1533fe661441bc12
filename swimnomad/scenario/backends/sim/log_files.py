"""Stores the logs of simulated nodes in a directory, one file per node."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from swimnomad.base.output_kinds import SIMULATED_LOG
from swimnomad.base.outputs import (
    Output,
    OutputFile,
    check_outputs,
    is_replaceable,
    move_into,
    notify_kept,
)
from swimnomad.errors import UsageError, error_text
from swimnomad.scenario.backends.sim.node_logs import NodeLogs

BUFFERED_LINES_MAX = 100_000
"""Lines are written in batches, because a cluster may have more nodes than open files allowed."""


@contextmanager
def logs_in(directory: Path, on_unwritten: Callable[[str], None]) -> Iterator[NodeLogs]:
    """Write logs to `directory`, from which all earlier logs are removed or moved away.

    If a write fails, `on_unwritten` gets a message and the run continues without logs.

    Raises:
        UsageError: If the directory cannot be created or cleared.
    """
    try:
        directory.mkdir(parents=True, exist_ok=True)
        if kept := _other_logs(directory):
            # `diagnose` reads subdirectories too, unless they are hidden.
            notify_kept("the earlier logs", move_into(directory / ".earlier", kept), SIMULATED_LOG)
        for path in directory.glob("*.log"):
            path.unlink()
    except OSError as error:
        raise UsageError(f"--logs: {directory}: {error_text(error)}") from None
    files = _LogFiles(directory, on_unwritten)
    try:
        yield NodeLogs(files.add)
    finally:
        files.finish()


def check_log_directory(directory: Path, inputs: Collection[Path], nodes: Collection[str]) -> None:
    """Raise `UsageError` if a directory is not writable, or its logs are not of these nodes."""
    logs = {directory / "NODE.log", *directory.glob("*.log")}
    check_outputs(
        inputs, [Output("--logs", one, SIMULATED_LOG, makes_directory=True) for one in logs]
    )
    try:
        others = _other_logs(directory)
    except OSError as error:
        raise UsageError(f"--logs: {directory}: {error_text(error)}") from None
    if others and not any((directory / f"{node}.log").exists() for node in nodes):
        raise UsageError(
            f"--logs: {others[0]} is not from a simulation; choose a directory without logs"
        )


def _other_logs(directory: Path) -> list[Path]:
    """Return the logs in a directory that are not proved to be those of a simulation."""
    return [
        one for one in sorted(directory.glob("*.log")) if not is_replaceable(one, SIMULATED_LOG)
    ]


class _LogFiles:
    def __init__(self, directory: Path, on_unwritten: Callable[[str], None]) -> None:
        self._directory = directory
        self._on_unwritten = on_unwritten
        self._lines: dict[str, list[str]] = {}
        self._files: dict[Path, OutputFile] = {}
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
            with self._writing(path):
                if path not in self._files:
                    self._files[path] = OutputFile(path, SIMULATED_LOG)
                self._files[path].write("".join(f"{line}\n" for line in lines).encode())
                self._files[path].release()

    def finish(self) -> None:
        self.flush()
        for path, file in self._files.items():
            with self._writing(path):
                file.finish()

    @contextmanager
    def _writing(self, path: Path) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if not self._has_failed:
                self._on_unwritten(f"{path} cannot be written: {error_text(error)}")
            self._has_failed = True
