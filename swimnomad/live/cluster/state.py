"""The file that remembers a local cluster between two commands."""

from __future__ import annotations

import enum
import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.runtime.processes import ProcessMark
from swimnomad.live.runtime.whole_file import write_whole

STATE_VERSION = 1
_FILE = "cluster.json"
_LOCK = "lock"


class Role(enum.Enum):
    """What an agent of a local cluster does."""

    SERVER = "server"
    CLIENT = "client"


class AgentRecord(Value, frozen=True):
    """One agent of a local cluster. `process` is None before its first start.

    `paused` tells that we stopped it by a signal and have not resumed it. `label` is the memberlist
    label that it has, or will have when it is started again. `enter` stands before the command if
    the node is on another host.
    """

    name: str
    place: AgentAddresses
    command: tuple[str, ...]
    process: ProcessMark | None = None
    paused: bool = False
    label: str = ""
    enter: tuple[str, ...] = ()
    role: Role = Role.SERVER


class ClusterState(Value, frozen=True):
    """A local cluster as its file remembers it.

    `owner` is the process that started it. While it runs the cluster is up, even if no agent is. It
    also tells a cluster from a later one in the same directory. Files of older versions have none.
    """

    version: int
    profile: str
    nodes: tuple[AgentRecord, ...]
    owner: ProcessMark | None = None


def state_home() -> Path:
    """Where clusters are remembered: $XDG_STATE_HOME/swimnomad or ~/.local/state/swimnomad."""
    base = os.environ.get("XDG_STATE_HOME") or str(Path.home() / ".local" / "state")
    return Path(base) / "swimnomad"


def read_state(directory: Path) -> ClusterState | None:
    """The cluster remembered in a directory; None if there is none.

    Raises:
        UsageError: If the file cannot be read or is none of ours.
    """
    path = directory / _FILE
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ClusterState)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise UsageError(f"cannot read the cluster's state in {path}: {error}") from None
    if state.version != STATE_VERSION:
        raise UsageError(
            f"{path} has version {state.version}, this program knows {STATE_VERSION}: "
            "use the program that wrote it, or remove the file"
        )
    return state


def write_state(directory: Path, state: ClusterState) -> None:
    """Remember a cluster; the file is replaced whole.

    Raises:
        OperationError: If it cannot be written.
    """
    path = directory / _FILE
    try:
        directory.mkdir(parents=True, exist_ok=True)
        write_whole(path, msgspec.json.format(msgspec.json.encode(state), indent=2), 0o644)
    except OSError as error:
        raise OperationError(
            f"cannot write the cluster's state to {path}: {error}", may_have_happened=False
        ) from None


def forget_state(directory: Path) -> None:
    """Remove the file, if there is one."""
    (directory / _FILE).unlink(missing_ok=True)


@contextmanager
def state_lock(directory: Path) -> Iterator[None]:
    """Keep other commands from changing what a directory remembers.

    To be held for moments only: others wait for it without listening to signals.

    Raises:
        OperationError: The directory cannot be written.
    """
    try:
        directory.mkdir(parents=True, exist_ok=True)
        file = (directory / _LOCK).open("w")
    except OSError as error:
        text = f"cannot write to {directory}, where clusters are kept: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
    with file:  # closing it releases the lock
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
