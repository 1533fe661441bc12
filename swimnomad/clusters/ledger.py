"""Remembers the faults on an attached cluster, so that another command can list and undo them.

A fault is written down before it is injected, and crossed out after it is undone. So the ledger of
a killed command may list too much, but never too little.

The ledger has one owner at a time. The lab only watches a cluster; for an action it takes the lock
of a run, and only if the ledger has no faults. With an owner for each entry, the checks of one run
would judge the faults of another.
"""

import fcntl
import logging
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.base.values import Value
from swimnomad.clusters.history import ActiveFault, PastFault, update_history
from swimnomad.errors import ClusterRefusal, OperationError, UsageError, error_text
from swimnomad.live.cluster.state import Condition, state_lock
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.protocol.cluster_events import StepDone

logger = logging.getLogger(__name__)


class KilledNode(Value, frozen=True):
    """What a stopped container no longer shows: its addresses by network, and its command line."""

    addresses: dict[str, str] = msgspec.field(default_factory=dict)
    command: str = ""
    sidecars: tuple[str, ...] = ()
    """The running containers that shared its network."""


class ContainerState(Value, frozen=True):
    """The properties of a container that a run must leave as they were."""

    condition: Condition
    addresses: dict[str, str]
    is_restarting: bool = False
    has_lost_network: bool = False


class Baseline(Value, frozen=True):
    """A cluster before the first fault of a run."""

    members: list[str]
    voters: dict[str, list[str]]
    """The voters of each datacenter or region that had a leader."""
    containers: dict[str, ContainerState]


class InjectedFaults(msgspec.Struct):
    """The contents of a ledger."""

    processes: list[str] = []
    """Marks of the nodes' processes. If none of them is left, the cluster is a new one."""
    killed: dict[str, KilledNode] = {}
    paused: set[str] = set()
    added: list[str] = []
    """The nodes that a run has created."""
    moved: dict[str, str] = {}
    """The first IP address of each other node that a run has moved."""
    links: dict[str, dict[str, LinkFault]] = {}
    """The link faults of each node, by name."""
    steps: dict[str, StepDone] = {}
    """The steps behind the link faults and starvation, by ID."""
    isolated: list[str] = []
    """The nodes that cannot reach most of the others."""
    written: set[str] = set()
    """The prefixes of the keys or tokens that `write` steps may have stored."""
    baseline: Baseline | None = None
    """The state before the latest run, until the cluster has been compared with it."""
    history: list[PastFault] = []
    """The active and the undone faults, oldest first. `Ledger.edit` maintains it."""

    def active(self) -> list[ActiveFault]:
        """Return the faults of processes and links that have not been undone."""
        return [
            *(("kill", (name,)) for name in self.killed),
            *(("pause", (name,)) for name in sorted(self.paused)),
            *((step.word, tuple(step.nodes)) for step in self.steps.values()),
        ]


class Ledger:
    """The faults of one cluster.

    Args:
        directory: Where they are stored, or None to keep them only in memory.
        processes: Marks of the cluster's current processes; see `InjectedFaults.processes`.
    """

    def __init__(self, directory: Path | None, processes: list[str]) -> None:
        self.processes = processes
        self._directory = directory
        self._faults = None if directory else InjectedFaults()
        """The contents while they are in memory: always, or during an edit."""

    def read(self) -> InjectedFaults:
        """Return the current contents, or raise `UsageError`."""
        if self._faults is not None:
            return self._faults
        assert self._directory is not None
        path = self._directory / "faults.json"
        try:
            faults = msgspec.json.decode(path.read_bytes(), type=InjectedFaults)
        except FileNotFoundError:
            return InjectedFaults()
        except (OSError, msgspec.DecodeError) as error:
            raise UsageError(f"cannot read the list of faults in {path}: {error}") from None
        return InjectedFaults() if set(faults.processes).isdisjoint(self.processes) else faults

    @contextmanager
    def edit(self) -> Iterator[InjectedFaults]:
        """Yield the contents, and store them after the outermost edit or raise `OperationError`."""
        if self._faults is not None:
            yield self._faults
            return
        assert self._directory is not None
        with state_lock(self._directory):
            self._faults = faults = self.read()
            try:
                yield faults
            finally:
                self._faults = None
            faults.processes = self.processes
            update_history(faults.history, faults.active(), time.time())
            try:
                write_whole(self._directory / "faults.json", msgspec.json.encode(faults))
            except OSError as error:
                text = f"cannot write the list of faults in {self._directory}: {error_text(error)}"
                raise OperationError(text, may_have_happened=False) from None

    @contextmanager
    def locked(self, title: str, *, is_exclusive: bool, waits: bool = True) -> Iterator[None]:
        """Wait for the commands that are changing the cluster, and keep others from changing it.

        They wait for the block, unless it `is_exclusive`: during a run, they are refused.

        Raises:
            ClusterInUse: If a run is active.
            ClusterRefusal: If a command is changing the cluster, and `waits` is false.
        """
        assert self._directory is not None
        with ExitStack() as files:
            with state_lock(self._directory):
                change = files.enter_context((self._directory / "change.lock").open("w"))
                run = files.enter_context((self._directory / "run.lock").open("w"))
            if not _try_lock(change, fcntl.LOCK_EX):
                if not waits:
                    raise ClusterRefusal(f"another command is changing {title}; try again later")
                logger.warning("note: another command is changing %s; waiting for it", title)
                fcntl.flock(change, fcntl.LOCK_EX)
            if not _try_lock(run, fcntl.LOCK_EX if is_exclusive else fcntl.LOCK_SH):
                raise ClusterInUse(title)
            if is_exclusive:
                change.close()
            yield


def _try_lock(file: IO[str], mode: int) -> bool:
    try:
        fcntl.flock(file, mode | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


class ClusterInUse(ClusterRefusal):
    """The error for a cluster into which a run is injecting faults. Its argument is the title."""

    def __str__(self) -> str:
        return (
            f"another run is active on {self.args[0]}; wait for it, or stop it "
            "(a lab counts as a run while it has faults of its own)"
        )
