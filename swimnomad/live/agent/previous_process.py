"""Makes a restarting server wait for its previous process to exit.

A supervisor or container runtime may start the new process while the old one is still shutting
down. Both would have the same name, node ID and Raft log. A process holds a lock on the log, which
also works on shared disks. The lock shows that both use the same directory rather than a copy, and
its release shows that the old process has exited.
"""

import fcntl
import struct
from functools import partial
from pathlib import Path
from typing import Final

import trio

from swimnomad.base.platforms import IS_LINUX
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.storage.raft_directory import raft_directory
from swimnomad.live.storage.sqlite_log import FILE
from swimnomad.nomad.config.agent import AgentConfig

PATIENCE: Final = 60.0
"""Seconds after which the agent starts anyway and reports the conflicting process."""
INTERVAL: Final = 0.1
_LOCK: Final = struct.Struct("hhqqi")
"""Linux's `struct flock`: type, whence, start, length and PID."""


async def previous_process_ended(
    config: AgentConfig, write_log: LogWriter, patience: float = PATIENCE
) -> None:
    """Wait up to `patience` seconds until no other process uses the server's Raft log."""
    if not (IS_LINUX and config.server.enabled and config.durable_dir):  # see `_LOCK`
        return
    path = raft_directory(config.durable_dir) / FILE
    has_logged = False
    with trio.move_on_after(patience):
        while process := await _in_thread(path):
            if not has_logged:
                has_logged = True
                text = "another process is using the data directory, waiting for it to exit"
                write_log(Level.WARN, "agent", text, file=str(path), process=process)
            await trio.sleep(INTERVAL)


async def _in_thread(path: Path) -> str:
    """Run `user_of` in a thread, because a shared disk may hang."""
    return await trio.to_thread.run_sync(partial(user_of, path), abandon_on_cancel=True)


def user_of(path: Path) -> str:
    """Return the PID of the process that has locked a file, or an empty string."""
    wanted = _LOCK.pack(fcntl.F_WRLCK, 0, 0, 0, 0)
    try:
        with path.open("rb+") as file:
            found = _LOCK.unpack(fcntl.fcntl(file, fcntl.F_GETLK, wanted))
    except OSError:  # no log yet, or an error that opening the log will report
        return ""
    kind, *_, process = found
    if kind == fcntl.F_UNLCK:
        return ""
    return str(process) if process > 0 else "on another host, or in another container"
