"""Runs real Serf agents on hosts, observing their logs and querying them with the `serf` CLI.

They have no HTTP API or built-in fault injection. Requires Serf 0.8 or later (Debian package serf).
"""

from __future__ import annotations

import shutil
import signal
import subprocess
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec
import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError, UsageError

_ANSWER_TIME = 10.0
_POLL = 0.05
_LINE_BYTES_MAX = 65_536


@dataclass(eq=False, repr=False)
class RealSerf:
    """A real Serf agent that can be restarted.

    Args:
        name: The member name.
        address: The gossip address.
        enter: The command prefix that runs a program on the agent's host.
        flags: Extra flags for `serf agent`.
        folder: The directory for its snapshot and keyring.
        key: The primary encryption key in Base64, or empty for no encryption.
    """

    name: str
    address: Address
    enter: Sequence[str]
    flags: Sequence[str]
    folder: Path
    key: str = ""

    def __post_init__(self) -> None:
        self._process: trio.Process | None = None

    @property
    def is_running(self) -> bool:
        """Whether the process exists, paused or not."""
        return self._process is not None and self._process.poll() is None

    @property
    def pid(self) -> int:
        """The agent's PID.

        Raises:
            UsageError: If the agent is not running.
        """
        return self._running().pid

    async def start(self, *, wipe: bool = False) -> None:
        """Start the agent and wait until it responds.

        Raises:
            OperationError: If it exits or does not respond in time.
        """
        if wipe:
            shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True, exist_ok=True)
        command = [*self.enter, "serf", "agent", f"-node={self.name}", f"-bind={self.address}"]
        command += ["-log-level=info", f"-snapshot={self.folder / 'snapshot'}", "-rejoin"]
        if self.key:
            keys = self.folder / "keyring"
            if not keys.exists():
                keys.write_bytes(msgspec.json.encode([self.key]))
            command.append(f"-keyring-file={keys}")
        command += self.flags
        self._process = await trio.lowlevel.open_process(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        with trio.move_on_after(_ANSWER_TIME):
            while self.is_running:
                try:
                    await self.statuses()
                    return
                except OperationError:
                    await trio.sleep(_POLL)
        raise OperationError(f"the serf agent {self.name} did not start", may_have_happened=True)

    async def log_lines(self) -> AsyncIterator[str]:
        """Yield the lines of the agent's log until it exits."""
        assert self._process is not None
        assert self._process.stdout is not None
        rest = b""
        async for chunk in self._process.stdout:
            *lines, rest = (rest + chunk).split(b"\n")
            rest = rest[-_LINE_BYTES_MAX:]
            for line in lines:
                yield line.decode(errors="replace")

    async def ask(self, command: str, *arguments: str) -> bytes:
        """Run a `serf` subcommand against the agent and return its output.

        Raises:
            OperationError: If the command fails.
        """
        line = [*self.enter, "serf", command, *arguments]
        done = await trio.run_process(line, capture_stdout=True, capture_stderr=True, check=False)
        if done.returncode:
            words = (done.stderr + done.stdout).decode(errors="replace").strip()
            raise OperationError(f"{self.name}: serf {command}: {words}", may_have_happened=True)
        return done.stdout

    async def statuses(self) -> dict[str, str]:
        """Return the status of each member in this agent's member list.

        Raises:
            OperationError: As `ask`.
        """
        found = msgspec.json.decode(await self.ask("members", "-format=json"))
        return {member["name"]: member["status"] for member in found["members"]}

    async def leave(self) -> None:
        """Make the agent leave gracefully and wait for it to exit."""
        process = self._running()
        await self.ask("leave")
        await process.wait()

    async def kill(self) -> None:
        """Kill the agent if it is running."""
        if self._process is not None:
            self._process.kill()
            await self._process.wait()

    def pause(self) -> None:
        """Pause the agent with SIGSTOP."""
        self._running().send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resume the agent with SIGCONT."""
        self._running().send_signal(signal.SIGCONT)

    def _running(self) -> trio.Process:
        if self._process is None or not self.is_running:
            raise UsageError(f"the serf agent {self.name} is not running")
        return self._process
