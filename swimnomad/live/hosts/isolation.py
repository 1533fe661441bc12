"""A sandbox of PID, network and mount namespaces that disappears with its parent command.

The command starts the init process of a new PID namespace and holds its standard input open. When
the command exits for any reason, init sees EOF and exits, and the kernel removes all other
processes, network devices and mounts in the sandbox. Something is left behind only if init was
stopped by a signal; `find_leftovers` detects that case.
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
"""Flag on every sandbox's init process; its value identifies the parent command."""
_END_TIME = 10.0
_POLL = 0.02


def check_possible(tools: Sequence[str] = ()) -> None:
    """Check that this machine can create sandboxes.

    Args:
        tools: Programs that are needed inside the sandbox.

    Raises:
        UsageError: If a requirement is not met.
    """
    if sys.platform != "linux":
        raise UsageError("emulated hosts require Linux network namespaces")
    if os.geteuid() != 0:
        raise UsageError("emulated hosts require root to create network namespaces")
    for tool in ("unshare", "mount", *tools):
        if shutil.which(tool) is None:
            raise UsageError(f"the program {tool} is missing; emulated hosts require it")
    tried = subprocess.run([*_ENTER, "true"], capture_output=True, text=True)
    if tried.returncode:
        why = tried.stderr.strip().removeprefix("unshare: ") or f"status {tried.returncode}"
        raise UsageError(f"cannot create network namespaces on this machine: {why}")


def isolated(module: str, *arguments: str) -> list[str]:
    """Return the command that runs a Python module as the init process of a new sandbox.

    Start it with a pipe as its standard input; the module must call `end_with_the_command`.
    """
    own = mark_of(os.getpid())
    assert own is not None
    return [*_ENTER, sys.executable, "-m", module, _OWNER, f"{own.pid}:{own.start}", *arguments]


def end_with_the_command() -> None:
    """Make the sandbox's init process exit as soon as its standard input is closed."""

    def wait() -> None:
        while os.read(0, 4096):
            pass
        os._exit(1)

    threading.Thread(target=wait, daemon=True).start()


def find_leftovers() -> list[ProcessMark]:
    """Return the init processes of swimnomad sandboxes whose parent command has exited."""
    found = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or (owner := _owner_of(entry)) is None:
            continue
        left = mark_of(int(entry.name))
        if left is not None and mark_of(owner.pid) != owner:
            found.append(left)
    return found


def _owner_of(entry: Path) -> ProcessMark | None:
    """Return the parent command of a sandbox's init process, or None for any other process."""
    try:
        words = (entry / "cmdline").read_bytes().decode(errors="replace").split("\0")
        namespaces = (entry / "status").read_text().partition("NSpid:")[2].partition("\n")[0]
    except OSError:  # the process has exited
        return None
    # Deeper nesting means that its parent is in a container, where PIDs differ.
    if "-m" not in words or _OWNER not in words or namespaces.split()[1:] != ["1"]:
        return None
    pid, _, start = words[words.index(_OWNER) + 1].partition(":")
    return ProcessMark(int(pid), start) if pid.isdecimal() else None


def remove_leftovers() -> list[int]:
    """Kill the sandboxes left by earlier commands and return their PIDs.

    Raises:
        UsageError: If one does not exit.
    """
    left = find_leftovers()
    for mark in left:
        os.kill(mark.pid, signal.SIGKILL)
    deadline = time.monotonic() + _END_TIME
    for mark in left:
        while mark_of(mark.pid) == mark:
            if time.monotonic() > deadline:
                raise UsageError(f"cannot kill process {mark.pid}, left by an earlier run")
            time.sleep(_POLL)
    return [mark.pid for mark in left]
