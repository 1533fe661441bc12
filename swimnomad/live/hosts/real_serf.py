"""Real Serf agents on hosts: started, watched by what they log, asked by their own command line.

They have no HTTP API and no faults inside. Written for Serf 0.8 and later (Debian package serf).
"""

from __future__ import annotations

import re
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

_EVENT = re.compile(
    rb"serf: Event(Member\w+)(?: \(forced\))?: (\S+)|agent: Received event: user-event: (.+)"
)
_ANSWER_TIME = 10.0
_POLL = 0.05
_LINE_BYTES_MAX = 65_536


@dataclass(eq=False, repr=False)
class RealSerf:
    """One agent, which may be started several times.

    Args:
        name: In the pool.
        address: Where it gossips.
        enter: What stands before a command to run it on the agent's host.
        flags: For `serf agent`, beyond names and addresses.
        folder: Where it keeps the members it knows, and its keys.
        key: The first of these in Base64; empty if it does not encrypt.
    """

    name: str
    address: Address
    enter: Sequence[str]
    flags: Sequence[str]
    folder: Path
    key: str = ""

    def __post_init__(self) -> None:
        """It does not run yet."""
        self._process: trio.Process | None = None

    @property
    def is_running(self) -> bool:
        """Whether its process is there; a paused one is."""
        return self._process is not None and self._process.poll() is None

    @property
    def pid(self) -> int:
        """The number of its process.

        Raises:
            UsageError: If it does not run.
        """
        return self._running().pid

    async def start(self, *, wipe: bool = False) -> None:
        """Start it and wait until it answers.

        Raises:
            OperationError: If it does not.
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

    async def events(self) -> AsyncIterator[tuple[str, str]]:
        """What it reports (`event_in`), until it ends."""
        assert self._process is not None
        assert self._process.stdout is not None
        rest = b""
        async for chunk in self._process.stdout:
            *lines, rest = (rest + chunk).split(b"\n")
            rest = rest[-_LINE_BYTES_MAX:]
            for line in lines:
                if event := event_in(line):
                    yield event

    async def ask(self, command: str, *arguments: str) -> bytes:
        """What its command line answers.

        Raises:
            OperationError: With its words, if it fails.
        """
        line = [*self.enter, "serf", command, *arguments]
        done = await trio.run_process(line, capture_stdout=True, capture_stderr=True, check=False)
        if done.returncode:
            words = (done.stderr + done.stdout).decode(errors="replace").strip()
            raise OperationError(f"{self.name}: serf {command}: {words}", may_have_happened=True)
        return done.stdout

    async def statuses(self) -> dict[str, str]:
        """Name of each member to its status, as this agent sees them.

        Raises:
            OperationError: As `ask`.
        """
        found = msgspec.json.decode(await self.ask("members", "-format=json"))
        return {member["name"]: member["status"] for member in found["members"]}

    async def leave(self) -> None:
        """Let it leave the pool, and wait until it has stopped."""
        process = self._running()
        await self.ask("leave")
        await process.wait()

    async def kill(self) -> None:
        """End it at once, if it runs."""
        if self._process is not None:
            self._process.kill()
            await self._process.wait()

    def pause(self) -> None:
        """Let it stand still."""
        self._running().send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Let it go on."""
        self._running().send_signal(signal.SIGCONT)

    def _running(self) -> trio.Process:
        if self._process is None or not self.is_running:
            raise UsageError(f"the serf agent {self.name} is not running")
        return self._process


def event_in(line: bytes) -> tuple[str, str] | None:
    """Kind and subject of the event that a line of the log reports, if it does.

    Kinds are Serf's, as `MemberFailed`; a user event is `Received`.
    """
    if not (found := _EVENT.search(line)):
        return None
    kind, subject = (found[1], found[2]) if found[1] else (b"Received", found[3])
    return kind.decode(), subject.decode(errors="replace")
