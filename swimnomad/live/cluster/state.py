"""The state file that tracks a local cluster between commands."""

import enum
import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Literal

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.runtime.processes import ProcessMark
from swimnomad.live.runtime.whole_file import write_whole

STATE_VERSION = 1
SIMULATED_VERSION = 2
"""The same fields, for a simulated cluster. Older programs must not take it for real agents."""
_FILE = "cluster.json"
_LOCK = "lock"
Condition = Literal["running", "paused", "stopped"]
"""The state of a node's process."""


class Role(enum.Enum):
    """The role of an agent in a local cluster."""

    SERVER = "server"
    CLIENT = "client"


class AgentRecord(Value, frozen=True):
    """One agent of a local cluster; `process` is None until it is first started.

    `paused` is true between our SIGSTOP and SIGCONT. `label` is the memberlist label for its
    current or next run.
    """

    name: str
    place: AgentAddresses
    command: tuple[str, ...]
    process: ProcessMark | None = None
    paused: bool = False
    label: str = ""
    role: Role = Role.SERVER


class ClusterState(Value, frozen=True):
    """The contents of a local cluster's state file.

    `owner` is the process that started the cluster; older files have none. The cluster counts as up
    while its owner runs, even without agents. The owner also distinguishes it from a later cluster
    in the same directory.
    """

    version: int
    profile: str
    nodes: tuple[AgentRecord, ...]
    owner: ProcessMark | None = None


def state_home() -> Path:
    """Return the state directory: $XDG_STATE_HOME/swimnomad or ~/.local/state/swimnomad."""
    base = os.environ.get("XDG_STATE_HOME") or str(Path.home() / ".local" / "state")
    return Path(base) / "swimnomad"


def read_state(directory: Path) -> ClusterState | None:
    """Read the cluster state in a directory, or return None if there is none.

    Raises:
        UsageError: If the file is unreadable or invalid.
    """
    path = directory / _FILE
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ClusterState)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise UsageError(f"cannot read the cluster's state in {path}: {error}") from None
    if state.version not in (STATE_VERSION, SIMULATED_VERSION):
        raise UsageError(
            f"{path} has version {state.version}, expected {STATE_VERSION} or {SIMULATED_VERSION}: "
            "use the program that wrote it, or remove the file"
        )
    return state


def read_json[T](path: Path, kind: type[T]) -> T | None:
    """Read another file of a cluster, or raise `UsageError`. Return None if it does not exist."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise UsageError(f"cannot read {path}: {error}") from None


def write_state(directory: Path, state: ClusterState) -> None:
    """Atomically replace the cluster's state file.

    Raises:
        OperationError: If it cannot be written.
    """
    path = directory / _FILE
    try:
        directory.mkdir(parents=True, exist_ok=True)
        write_whole(path, msgspec.json.format(msgspec.json.encode(state), indent=2), 0o644)
    except OSError as error:
        raise OperationError(
            f"cannot write the cluster's state to {path}: {error_text(error)}",
            may_have_happened=False,
        ) from None


def forget_state(directory: Path) -> None:
    """Delete the state file if it exists."""
    (directory / _FILE).unlink(missing_ok=True)


@contextmanager
def state_lock(directory: Path) -> Iterator[None]:
    """Lock a state directory against changes by other commands.

    Hold the lock only briefly: other commands block on it without handling signals.

    Raises:
        OperationError: If the directory is not writable.
    """
    try:
        directory.mkdir(parents=True, exist_ok=True)
        file = (directory / _LOCK).open("w")
    except OSError as error:
        text = f"cannot write to the cluster state directory {directory}: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
    with file:  # closing it releases the lock
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
