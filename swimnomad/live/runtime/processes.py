"""Child processes, identified by PID and start time so that a reused PID is never signalled."""

import os
import signal
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

import trio
lazy import psutil  # Slow to import, and not needed on Linux.

from swimnomad.base.values import Value
from swimnomad.errors import OperationError, error_text

_POLL = 0.02
_AFTER_ONE_LINE = 'read -r _ && exec "$@" </dev/null'
"""A script that becomes a command after a line of input, or exits if its input closes first."""


class ProcessMark(Value, frozen=True):
    """A unique process identity: PIDs are reused, but not with the same start time."""

    pid: int
    start: str


def mark_of(pid: int) -> ProcessMark | None:
    """Return the identity of a running process, or None if it is gone or a zombie."""
    try:
        # The command name in parentheses can contain anything, so split at the last one.
        fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii", errors="replace")
    except ProcessLookupError:
        return None
    except FileNotFoundError:
        return None if Path("/proc/self/stat").exists() else _portable_mark(pid)
    state, *rest = fields.rpartition(")")[2].split()
    threads, start = int(rest[16]), rest[18]
    # The state is the main thread's. Sockets and locks stay open until the last thread has exited.
    return None if state in "ZX" and threads <= 1 else ProcessMark(pid, start)


def _portable_mark(pid: int) -> ProcessMark | None:
    try:
        process = psutil.Process(pid)
        if process.status() == psutil.STATUS_ZOMBIE:
            return None
        return ProcessMark(pid, f"{process.create_time():.2f}")
    except psutil.NoSuchProcess:
        return None


class OwnProcess:
    """A process that this program started, now or in an earlier run."""

    def __init__(self, mark: ProcessMark, child: subprocess.Popen[bytes] | None = None) -> None:
        self.mark = mark
        self._child = child

    @classmethod
    def spawn(
        cls, command: list[str], output: Path, record: Callable[[OwnProcess], None]
    ) -> OwnProcess:
        """Start a program in a new session, appending its output to a file.

        The new session keeps Ctrl-C from reaching the child directly. The program starts only after
        `record` has returned, so neither a full disk nor SIGKILL leaves an unrecorded one running.

        Raises:
            OperationError: If it cannot be started.
        """
        try:
            with output.open("ab") as file:
                child = subprocess.Popen(
                    ["/bin/sh", "-c", _AFTER_ONE_LINE, "sh", *command],
                    stdin=subprocess.PIPE,
                    stdout=file,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                )
        except OSError as error:
            text = f"cannot start a process with the log {output}: {error_text(error)}"
            raise OperationError(text, may_have_happened=False) from None
        # The PID stays reserved until we reap the child, even if it has already exited.
        process = cls(mark_of(child.pid) or ProcessMark(child.pid, "ended"), child)
        assert child.stdin is not None
        with child.stdin:
            record(process)
            child.stdin.write(b"\n")
        return process

    @property
    def is_running(self) -> bool:
        """Whether the process still exists, paused or not."""
        if self._child is not None:
            return self._child.poll() is None
        return mark_of(self.mark.pid) == self.mark

    @property
    def exit_status(self) -> int | None:
        """Exit status, negative for a signal; None if unknown or still running."""
        return None if self._child is None else self._child.poll()

    def detach(self) -> None:
        """Let a child outlive this object. A thread reaps it if it exits before we do."""
        if self._child is not None:
            threading.Thread(target=self._child.wait, daemon=True).start()

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal; return False if the process has exited."""
        if not self.is_running:
            return False
        try:
            os.kill(self.mark.pid, number)
        except ProcessLookupError:
            return False
        return True

    async def wait(self, seconds: float) -> bool:
        """Wait up to `seconds` for the process to exit, and return whether it did."""
        deadline = trio.current_time() + seconds
        while self.is_running:
            if trio.current_time() >= deadline:
                return False
            await trio.sleep(_POLL)
        return True

    async def end(self, seconds: float) -> None:
        """Send SIGTERM, resuming the process if paused, and SIGKILL after `seconds`."""
        self.signal(signal.SIGTERM)
        self.signal(signal.SIGCONT)
        if not await self.wait(seconds):
            await self.kill()

    async def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""
        self.signal(signal.SIGKILL)
        await self.wait(10.0)
