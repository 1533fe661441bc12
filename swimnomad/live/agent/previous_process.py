"""Lets an earlier process of the same server end before a new one begins.

A restart may overlap: a supervisor, or a container's host, starts the new process while the old one
is still on its way out. Both would have the same name, node ID and Raft log. A process locks
the log while it uses it, also on a disk that several machines share. So the lock shows that both
use the same directory, not a copy, and when the old process has ended. Until then the new one does
nothing.
"""

from __future__ import annotations

import fcntl
import struct
from functools import partial
from pathlib import Path
from typing import Final

import trio

from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.storage.raft_directory import raft_directory
from swimnomad.live.storage.sqlite_log import FILE
from swimnomad.nomad.config.agent import AgentConfig

PATIENCE: Final = 60.0
"""Seconds after which the agent starts all the same, and says who is in its way."""
INTERVAL: Final = 0.1
_LOCK: Final = struct.Struct("hhqqi")
"""`struct flock` of Linux: type, from where, start, length, process."""


async def previous_process_ended(
    config: AgentConfig, write_log: LogWriter, patience: float = PATIENCE
) -> None:
    """Return once no other process uses a server's Raft log, or after `patience` seconds."""
    if not (config.server.enabled and config.durable_dir):
        return
    path = raft_directory(config.durable_dir) / FILE
    has_logged = False
    with trio.move_on_after(patience):
        while process := await _in_thread(path):
            if not has_logged:
                has_logged = True
                text = "another process uses the data directory: waiting until it has ended"
                write_log(Level.WARN, "agent", text, file=str(path), process=process)
            await trio.sleep(INTERVAL)


async def _in_thread(path: Path) -> str:
    """See `user_of`; a shared disk may not answer."""
    return await trio.to_thread.run_sync(partial(user_of, path), abandon_on_cancel=True)


def user_of(path: Path) -> str:
    """The number of another process that has locked a file, as text; empty if none has."""
    wanted = _LOCK.pack(fcntl.F_WRLCK, 0, 0, 0, 0)
    try:
        with path.open("rb+") as file:
            found = _LOCK.unpack(fcntl.fcntl(file, fcntl.F_GETLK, wanted))
    except OSError:  # there is no log yet, or it cannot be used, which opening it reports
        return ""
    kind, *_, process = found
    if kind == fcntl.F_UNLCK:
        return ""
    return str(process) if process > 0 else "on another host, or in another container"
