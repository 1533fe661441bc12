"""A sandbox of PID, network and mount namespaces that disappears with its parent command.

The command starts the init process of a new PID namespace and holds its standard input open. When
the command exits for any reason, init sees EOF and exits, and the kernel removes all other
processes, network devices and mounts in the sandbox. Something is left behind only if init was
stopped by a signal; `find_leftovers` detects that case.

An ordinary user also gets a user namespace, in which they are root. That gives them control of the
sandbox's network, and no additional permissions outside it.
"""

import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from swimnomad.base.children import module_command
from swimnomad.errors import UsageError
from swimnomad.live.runtime.processes import ProcessMark, mark_of

_NAMESPACES = ("--pid", "--fork", "--kill-child", "--mount-proc", "--net", "--mount")
_CAP_NET_ADMIN, _CAP_SYS_ADMIN = 12, 21
_ADMIN_DIRECTORIES = ("/usr/local/sbin", "/usr/sbin", "/sbin")
_PACKAGES = {"unshare": "util-linux", "ip": "iproute2", "nft": "nftables"}
_SYSCTL = Path("/proc/sys")
_RESTRICTIONS = (
    ("user.max_user_namespaces", "0", "10000"),
    ("user.max_net_namespaces", "0", "10000"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
)
"""Kernel settings that forbid namespaces: name, forbidding value, allowing value."""
_KERNEL_FEATURES = {
    "ip": (
        "mount -t tmpfs tmpfs /run; ip netns add host; "
        "ip link add wire type veth peer name eth0 netns host; ip -netns host link set eth0 up",
        "cannot connect network namespaces",
        "run `sudo modprobe veth`; in a container, start it with --privileged",
    ),
    "nft": ("nft add table ip test", "cannot use nftables", "run `sudo modprobe nf_tables`"),
}
"""For each tool: a script that tries its kernel feature, the problem if it fails, the remedy."""
_OWNER = "--isolated-for"
"""Flag on every sandbox's init process; its value identifies the parent command."""
_END_TIME = 10.0
_POLL = 0.02


def check_possible(tools: Sequence[str] = ()) -> None:
    """Check that this user can create sandboxes on this machine.

    Args:
        tools: Programs that are needed inside the sandbox. The kernel features behind `ip` and
            `nft` are checked too.

    Raises:
        UsageError: If a requirement is not met, with the remedy.
    """
    if sys.platform != "linux":
        raise UsageError("emulated hosts require Linux network namespaces")
    for tool in ("unshare", "mount", *tools):
        if shutil.which(tool, path=search_path()) is None:
            remedy = f": install the package {_PACKAGES[tool]}" if tool in _PACKAGES else ""
            raise UsageError(f"the program {tool} is missing; emulated hosts require it{remedy}")
    if why := _failure_of("true"):
        raise UsageError(f"cannot create namespaces for the hosts ({why}): {_namespace_remedy()}")
    for tool, (script, problem, remedy) in _KERNEL_FEATURES.items():
        if tool in tools and (why := _failure_of(script)):
            raise UsageError(f"{problem} ({why}): {remedy}")


def search_path() -> str:
    """Return the sandbox's PATH: the user's, then the directories that often only root has."""
    directories = os.get_exec_path()
    return os.pathsep.join(dict.fromkeys((*directories, *_ADMIN_DIRECTORIES)))


def sandboxed(*command: str) -> list[str]:
    """Return a command line that runs a command as the init process of a new sandbox."""
    user = () if _is_privileged() else ("--user", "--map-root-user")
    return ["/usr/bin/env", f"PATH={search_path()}", "unshare", *user, *_NAMESPACES, *command]


def _is_privileged() -> bool:
    """Return whether this process can set up hosts without a user namespace.

    The user ID does not decide this: root in a container usually lacks the capabilities.
    """
    status = Path("/proc/self/status").read_text(errors="replace")
    effective = int(status.partition("CapEff:")[2].split()[0], 16)
    return all(effective >> capability & 1 for capability in (_CAP_NET_ADMIN, _CAP_SYS_ADMIN))


def _failure_of(script: str) -> str:
    """Run a shell script in a sandbox, and return its first error; empty if it succeeds."""
    done = subprocess.run(
        sandboxed("sh", "-ec", script), stdin=subprocess.DEVNULL, capture_output=True
    )
    if not done.returncode:
        return ""
    lines = done.stderr.decode(errors="replace").strip().splitlines()
    return lines[0].removeprefix("unshare: ") if lines else f"exit status {done.returncode}"


def _namespace_remedy() -> str:
    """Return the likely reason why the system forbids namespaces, and what to do about it."""
    for name, forbidding, allowing in _RESTRICTIONS:
        with suppress(OSError):
            if (_SYSCTL / name.replace(".", "/")).read_text().strip() == forbidding:
                return f"{name} is {forbidding}; run `sudo sysctl {name}={allowing}`"
    return "in a container, start it with --privileged; elsewhere, run as root"


def isolated(module: str, *arguments: str) -> list[str]:
    """Return the command that runs a Python module as the init process of a new sandbox.

    Start it with a pipe as its standard input; the module must call `end_with_the_command`.
    """
    own = mark_of(os.getpid())
    assert own is not None
    return sandboxed(*module_command(module), _OWNER, f"{own.pid}:{own.start}", *arguments)


def end_with_the_command() -> None:
    """Make the sandbox's init process exit as soon as its standard input is closed."""

    def wait() -> None:
        while os.read(0, 4096):
            pass
        os._exit(1)

    threading.Thread(target=wait, daemon=True).start()


def find_leftovers() -> list[ProcessMark]:
    """Return the init processes of this user's sandboxes whose parent command has exited."""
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
        if entry.stat().st_uid != os.geteuid():
            return None
        words = (entry / "cmdline").read_bytes().decode(errors="replace").split("\0")
        namespaces = (entry / "status").read_text(errors="replace").partition("NSpid:")[2]
    except OSError:  # the process has exited
        return None
    pids = namespaces.partition("\n")[0].split()
    # Deeper nesting means that its parent is in a container, where PIDs differ.
    if "-m" not in words or _OWNER not in words or pids[1:] != ["1"]:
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
        with suppress(ProcessLookupError):  # It was already exiting.
            os.kill(mark.pid, signal.SIGKILL)
    deadline = time.monotonic() + _END_TIME
    for mark in left:
        while mark_of(mark.pid) == mark:
            if time.monotonic() > deadline:
                raise UsageError(f"cannot kill process {mark.pid}, left by an earlier run")
            time.sleep(_POLL)
    return [mark.pid for mark in left]
