"""Linux cgroups that limit processes to a fraction of one CPU.

The kernel runs a group's processes for a fraction of each period, then throttles them until the
next one. Cgroups v1 and v2 expose the same settings in different files.

In a container, the root of the version 2 mount is an ordinary group with processes of its own.
Enabling the CPU controller there makes it the root of a threaded subtree, whose groups are unusable
until they are marked as threaded (Linux, Documentation/admin-guide/cgroup-v2.rst, "Threads").
"""

import errno
import os
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path, PurePosixPath

from swimnomad.base.cpu_quotas import PERIOD, quota_of
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.live.runtime.lifeline import cleaned_up_if_killed

_OWN_GROUPS = Path("/proc/self/cgroup")
_REMOVAL_TIME = 30.0
_POLL = 0.05
_REMEDIES = {
    errno.EROFS: "in a container, use --privileged to mount the cgroups writable",
    errno.EACCES: "run as root, or with cgroup v2 prefix the command with "
    "`systemd-run --user --scope -p Delegate=cpu`",
    errno.EBUSY: "move the processes of the container's root cgroup into a child cgroup",
}


class CpuGroup:
    """The control group of one host.

    Args:
        folder: The cgroup's directory, created if necessary.

    Raises:
        OperationError: If the cgroup cannot be created.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        with _explained("make"):
            _make_group(folder)

    def add(self, pid: int) -> None:
        """Move a process into the cgroup, with all its threads and future children."""
        with _explained("fill"):
            (self._folder / "cgroup.procs").write_text(str(pid))

    def limit(self, share: float | None) -> None:
        """Limit the cgroup to a fraction of one CPU, or remove the limit if it is None."""
        quota, period = (None, PERIOD) if share is None else quota_of(share)
        with _explained("limit"):
            if (both := self._folder / "cpu.max").exists():
                both.write_text(f"{'max' if quota is None else quota} {period}")
                return
            # Clear the quota first: the old one could be out of range for the new period.
            (self._folder / "cpu.cfs_quota_us").write_text("-1")
            (self._folder / "cpu.cfs_period_us").write_text(str(period))
            if quota is not None:
                (self._folder / "cpu.cfs_quota_us").write_text(str(quota))


@contextmanager
def group_folder(mounts: Path = Path("/proc/self/mountinfo")) -> Iterator[Path]:
    """Provide a directory for `CpuGroup`s that is removed even if this process is killed.

    Raises:
        UsageError: If CPU cgroups cannot be created on this machine.
    """
    folder = _parent(mounts) / f"swimnomad-{os.getpid()}-{secrets.token_hex(4)}"
    try:
        _make(folder)
    except (OSError, OperationError) as error:
        remove_folder(folder, 0.0)
        why = error.strerror if isinstance(error, OSError) else error
        if isinstance(error, OSError) and error.errno in _REMEDIES:
            why = f"{why}; {_REMEDIES[error.errno]}"
        raise UsageError(f"cannot create CPU cgroups in {folder.parent}: {why}") from None
    with cleaned_up_if_killed(partial(remove_folder, folder)):  # A cgroup outlives its processes.
        try:
            yield folder
        finally:
            with interrupts_deferred():
                remove_folder(folder)


def remove_folder(folder: Path, patience: float = _REMOVAL_TIME) -> None:
    """Remove a cgroup directory once its processes have exited, giving up after a timeout."""
    deadline = time.monotonic() + patience
    while folder.exists():
        with suppress(OSError):
            for group in [one for one in folder.iterdir() if one.is_dir()]:
                group.rmdir()
            folder.rmdir()
        if not folder.exists() or time.monotonic() >= deadline:
            break
        time.sleep(_POLL)
    with suppress(OSError):
        _end_thread_mode(folder.parent)


def _end_thread_mode(parent: Path) -> None:
    """Restore a container's root group, so that other programs can create ordinary groups in it."""
    is_unused = not any(one.is_dir() for one in parent.iterdir())
    if is_unused and _type_of(parent) == "domain threaded":
        (parent / "cgroup.subtree_control").write_text("-cpu")


def _make_group(folder: Path) -> None:
    """Create a group that can hold processes, unless it exists."""
    folder.mkdir(exist_ok=True)
    if _type_of(folder) == "domain invalid":
        (folder / "cgroup.type").write_text("threaded")


def _type_of(folder: Path) -> str:
    """Return a group's type; empty in version 1 and for the real root of version 2."""
    path = folder / "cgroup.type"
    return path.read_text().strip() if path.exists() else ""


def _make(folder: Path) -> None:
    """Create the directory, and check that CPU limits can be set on its cgroups."""
    # Version 2 needs the controller enabled in every ancestor. It stays enabled in the machine's
    # root group, because another program may rely on it by the time this one ends.
    is_version_2 = (folder.parent / "cgroup.subtree_control").exists()
    if is_version_2:
        (folder.parent / "cgroup.subtree_control").write_text("+cpu")
    _make_group(folder)
    if is_version_2:
        (folder / "cgroup.subtree_control").write_text("+cpu")
    CpuGroup(folder / "test").limit(0.5)
    (folder / "test").rmdir()


def _parent(mounts: Path) -> Path:
    """Return the directory in which CPU cgroups can be created.

    Raises:
        UsageError: If there is none.
    """
    places = []
    for line in mounts.read_text().splitlines():
        fields, _, rest = line.partition(" - ")
        kind, (root, mount_point) = rest.split(" ")[0], fields.split(" ")[3:5]
        place = Path(mount_point)
        if kind == "cgroup" and "cpu" in rest.split(" ")[-1].split(","):
            # Nest under our own cgroup, so that a limit on this command also covers its hosts.
            own = place / _own_group(root, "cpu")
            return own if own.exists() else place
        if kind == "cgroup2" and "cpu" in (place / "cgroup.controllers").read_text().split():
            places.append(_delegated(place, PurePosixPath(_own_group(root, ""))))
    if not places:
        raise UsageError("this machine has no CPU cgroup controller: see cgroups(7)")
    return places[0]


def _delegated(mount: Path, own: PurePosixPath) -> Path:
    """Return the outermost version 2 group around this process that the user may manage.

    That is the mounted group for root. systemd delegates a subtree to each user, and a process can
    only be moved within it (cgroup-v2.rst, "Delegation Containment").
    """
    for group in (mount / part for part in (*reversed(own.parents), own)):
        is_writable = os.access(group / "cgroup.procs", os.W_OK)
        if is_writable and "cpu" in (group / "cgroup.controllers").read_text().split():
            return group
    return mount


def _own_group(root: str, controller: str) -> str:
    """Return this process's group, relative to the mounted group `root`.

    `controller` selects a version 1 hierarchy; an empty string selects version 2.
    A container without a cgroup namespace mounts only its own subtree, but sees full paths.
    """
    for line in _OWN_GROUPS.read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if controller in controllers.split(",") and PurePosixPath(path).is_relative_to(root):
            return str(PurePosixPath(path).relative_to(root))
    return ""


@contextmanager
def _explained(action: str) -> Iterator[None]:
    """Convert an `OSError` into an `OperationError` that names the action."""
    try:
        yield
    except OSError as error:
        text = f"cannot {action} a control group: {error.strerror}"
        raise OperationError(text, may_have_happened=False) from None
