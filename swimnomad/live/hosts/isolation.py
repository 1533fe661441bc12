"""A place that vanishes with the command that made it: own processes, network and mounts.

The command starts one process inside, the first of a new process namespace, and holds its standard
input open. However the command ends, the input ends with it, that process follows, and the kernel
ends every other process of the namespace, the network devices and the mounts. Nothing is ever left,
unless somebody has stopped that first process by a signal; `find_leftovers` finds such a one.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from swimnomad.errors import UsageError
from swimnomad.live.runtime.processes import ProcessMark, mark_of

_ENTER = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--net", "--mount")
_OWNER = "--isolated-for"
"""Flag of every first process; its value is the mark of the command that made the place."""
_END_TIME = 10.0
_POLL = 0.02


def check_possible(tools: Sequence[str] = ()) -> None:
    """Check that this machine can have such places.

    Args:
        tools: Programs that are wanted inside.

    Raises:
        UsageError: Saying what is missing.
    """
    if sys.platform != "linux":
        raise UsageError("hosts are network namespaces, which only Linux has")
    if os.geteuid() != 0:
        raise UsageError("hosts are network namespaces, which only root can make: run it as root")
    for tool in ("unshare", "mount", *tools):
        if shutil.which(tool) is None:
            raise UsageError(f"the program {tool} is missing; hosts need it")
    tried = subprocess.run([*_ENTER, "true"], capture_output=True, text=True)
    if tried.returncode:
        why = tried.stderr.strip().removeprefix("unshare: ") or f"status {tried.returncode}"
        raise UsageError(f"this machine allows no network namespaces: {why}")


def isolated(module: str, *arguments: str) -> list[str]:
    """The command that runs a Python module as the first process of a new place.

    Start it with a pipe as its standard input; the module must call `end_with_the_command`.
    """
    own = mark_of(os.getpid())
    assert own is not None
    return [*_ENTER, sys.executable, "-m", module, _OWNER, f"{own.pid}:{own.start}", *arguments]


def end_with_the_command() -> None:
    """In the first process: end at once when our standard input does."""

    def wait() -> None:
        while os.read(0, 4096):
            pass
        os._exit(1)

    threading.Thread(target=wait, daemon=True).start()


def find_leftovers() -> list[ProcessMark]:
    """First processes of places whose command is gone; other people's are never among them."""
    found = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or (owner := _owner_of(entry)) is None:
            continue
        left = mark_of(int(entry.name))
        if left is not None and mark_of(owner.pid) != owner:
            found.append(left)
    return found


def _owner_of(entry: Path) -> ProcessMark | None:
    """The command that a process says it was made for, if it is a first process of ours."""
    try:
        words = (entry / "cmdline").read_bytes().decode(errors="replace").split("\0")
        namespaces = (entry / "status").read_text().partition("NSpid:")[2].partition("\n")[0]
    except OSError:  # it has ended meanwhile
        return None
    # One number more would mean that its command is in a container, where numbers are others.
    if "-m" not in words or _OWNER not in words or namespaces.split()[1:] != ["1"]:
        return None
    pid, _, start = words[words.index(_OWNER) + 1].partition(":")
    return ProcessMark(int(pid), start) if pid.isdecimal() else None


def remove_leftovers() -> list[int]:
    """End what an earlier command left, with everything in it; return the process numbers.

    Raises:
        UsageError: If one does not end.
    """
    left = find_leftovers()
    for mark in left:
        os.kill(mark.pid, signal.SIGKILL)
    deadline = time.monotonic() + _END_TIME
    for mark in left:
        while mark_of(mark.pid) == mark:
            if time.monotonic() > deadline:
                raise UsageError(f"process {mark.pid}, left by an earlier run, does not end")
            time.sleep(_POLL)
    return [mark.pid for mark in left]
