"""A local cluster as its state file describes it: the nodes, and the processes that run them.

Several commands may share a cluster, so each change locks the file and reads it again. `down` never
leaves a process behind, whatever happened before.
"""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path

import trio
from msgspec.structs import replace

from swimnomad.errors import ClusterRefusal, OperationError, UsageError, error_text
from swimnomad.live.cluster.agent_addresses import check_free
from swimnomad.live.cluster.control import node_log_path
from swimnomad.live.cluster.spec import ClusterSpec, plan_nodes, read_spec, write_spec
from swimnomad.live.cluster.state import (
    SIMULATED_VERSION,
    STATE_VERSION,
    AgentRecord,
    ClusterState,
    Condition,
    forget_state,
    read_state,
    state_lock,
    write_state,
)
from swimnomad.live.logs.log_tail import last_lines
from swimnomad.live.runtime.processes import OwnProcess, mark_of

STOP_TIME = 5.0
"""Seconds that an agent may take to stop before it is killed."""
SIMULATOR_STOP_TIME = 30.0
"""The same for a simulator, whose nodes leave first."""
_WATCH_INTERVAL = 0.5
_TAIL_LINES = 20
"""Number of trailing log lines searched for the last non-empty one."""
_FREE_BYTES_MIN = 1 << 20


class StoredCluster:
    """The nodes and processes of a local cluster. Use `create` or `load` to get one.

    Attributes:
        directory: Holds the state file and each node's log and data.
        nodes: Agent records by name. Change them only in `editing` or `locked`.
        processes: The latest process of each node. A simulator is that of the first node.
        owner: The process that started the cluster, which tells it from earlier ones.
        is_simulated: Whether one process simulates all nodes.
    """

    def __init__(self, directory: Path, state: ClusterState) -> None:
        self.directory, self.owner = directory, state.owner
        self.is_simulated = state.version == SIMULATED_VERSION
        self.processes: dict[str, OwnProcess] = {}
        self._take(state)

    @classmethod
    def create(cls, spec: ClusterSpec, directory: Path) -> StoredCluster:
        """Store a new cluster, without starting its nodes.

        Raises:
            UsageError: If the specification is invalid, an address is in use or a cluster is
                already running in the directory.
            OperationError: If the directory cannot be written.
        """
        if (earlier := cls.load(directory)) and (running := earlier.running()):
            raise UsageError(
                f"a cluster is already up, with {', '.join(running)} running: "
                "stop it with `swimnomad cluster down`"
            )
        state = initial_state(spec, directory)
        for record in state.nodes:
            check_free(record.place, record.name)
        _make_empty_directory(directory / "nodes")
        write_spec(directory, spec)
        write_state(directory, state)
        return cls(directory, state)

    @classmethod
    def load(cls, directory: Path) -> StoredCluster | None:
        """Return the cluster in a directory, if any. Raise `UsageError` if its file is invalid."""
        state = read_state(directory)
        return cls(directory, state) if state and state.nodes else None

    @cached_property
    def spec(self) -> ClusterSpec:
        """How it was started. Raises `UsageError` if that is not stored."""
        return read_spec(self.directory)

    # --- nodes ------------------------------------------------------------------------------------

    def record(self, name: str) -> AgentRecord:
        """Return the record of a node, or raise `UsageError`."""
        try:
            return self.nodes[name]
        except KeyError:
            known = ", ".join(self.nodes)
            raise UsageError(f"unknown node {name!r}: expected one of {known}") from None

    def node_directory(self, name: str) -> Path:
        """Return the directory with the log and the data of a real agent."""
        return self.directory / "nodes" / name

    def log_path(self, name: str) -> Path:
        """Return the path of a node's log file."""
        if self.is_simulated:
            return node_log_path(self.directory, name)
        return self.node_directory(name) / "log"

    def wipe(self, name: str) -> None:
        """Delete the data of a node."""
        shutil.rmtree(self.node_directory(name) / "data", ignore_errors=True)

    # --- processes --------------------------------------------------------------------------------

    def condition(self, name: str) -> Condition:
        """Return the state of a node's own process, or raise `UsageError` for an unknown node."""
        record, process = self.record(name), self.processes.get(name)
        if process is None or not process.is_running:
            return "stopped"
        return "paused" if record.paused else "running"

    def check_stopped(self, name: str) -> None:
        """Raise `UsageError` if a node has a process of its own."""
        if (condition := self.condition(name)) != "stopped":
            raise UsageError(f"node {name} is {condition}: it must be stopped first")

    def running(self) -> list[str]:
        """Return the nodes whose addresses a process holds. A simulator holds those of all."""
        names = [name for name, process in self.processes.items() if process.is_running]
        return list(self.nodes) if names and self.is_simulated else names

    def is_up(self) -> bool:
        """Return whether any agent, or the command that started them, is still running."""
        owner = self.owner
        return bool(self.running()) or (owner is not None and mark_of(owner.pid) == owner)

    @trio.lowlevel.enable_ki_protection  # Ctrl-C must not leave a started process unrecorded.
    def spawn(self, name: str, command: list[str], output: Path) -> OwnProcess:
        """Start a process, and store it in the record of a node. Call this in `locked`."""

        def store(process: OwnProcess) -> None:
            self.processes[name] = process
            self.nodes[name] = replace(self.nodes[name], process=process.mark, paused=False)
            self._save()

        return OwnProcess.spawn(command, output, store)

    def note_paused(self, name: str, *, is_paused: bool) -> None:
        """Store whether a node's process is paused."""
        with self.editing():
            self.nodes[name] = replace(self.nodes[name], paused=is_paused)

    async def down(self) -> None:
        """Stop all processes and delete the state file, in bounded time even if cancelled.

        Raises:
            OperationError: If a process could not be stopped; the state file is kept.
        """
        await self._end_processes()
        while self.is_remembered():
            with state_lock(self.directory):
                self.refresh()
                if not any(process.is_running for process in self.processes.values()):
                    forget_state(self.directory)
                    return
            await self._end_processes()  # Another command has started one in the meantime.

    async def _end_processes(self) -> None:
        with suppress(UsageError):  # still stop the processes that we already know about
            self.refresh()
        stop_time = SIMULATOR_STOP_TIME if self.is_simulated else STOP_TIME
        with trio.CancelScope(shield=True):
            async with trio.open_nursery() as nursery:
                for process in self.processes.values():
                    nursery.start_soon(process.end, stop_time)
        left = [name for name, process in self.processes.items() if process.is_running]
        if left:
            raise OperationError(f"could not stop {', '.join(left)}", may_have_happened=True)

    def detach(self) -> None:
        """Leave the agents that this process has started running without it."""
        for process in self.processes.values():
            process.detach()

    # --- the state file ---------------------------------------------------------------------------

    def is_remembered(self) -> bool:
        """Return whether the state file still describes this cluster."""
        state = read_state(self.directory)
        return state is not None and state.owner == self.owner

    async def wait_until_forgotten(self) -> None:
        """Wait until another command has stopped this cluster."""
        while self.is_remembered():  # noqa: ASYNC110 - other processes have no events
            await trio.sleep(_WATCH_INTERVAL)

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Call `reload`, and keep other commands from changing the state during the block."""
        with state_lock(self.directory):
            self.reload()
            yield

    @contextmanager
    def editing(self) -> Iterator[None]:
        """Like `locked`, and store the block's changes unless it raises."""
        with self.locked():
            yield
            self._save()

    def reload(self) -> None:
        """Like `refresh`, but raise `ClusterRefusal` if another command has stopped the cluster."""
        if not self.is_remembered():
            raise ClusterRefusal("the cluster was stopped by another command")
        self.refresh()

    def refresh(self) -> None:
        """Reload the state file to pick up the changes of other commands."""
        state = read_state(self.directory)
        if state is not None and state.owner == self.owner:
            self._take(state)

    def _take(self, state: ClusterState) -> None:
        for record in state.nodes:
            mark, process = record.process, self.processes.get(record.name)
            if mark is not None and (process is None or process.mark != mark):
                self.processes[record.name] = OwnProcess(mark)
        self._state = state
        self.nodes = {record.name: record for record in state.nodes}

    def _save(self) -> None:
        write_state(self.directory, replace(self._state, nodes=tuple(self.nodes.values())))


def initial_state(spec: ClusterSpec, directory: Path) -> ClusterState:
    """Return the state of a cluster that this process is about to start, or raise `UsageError`."""
    version = STATE_VERSION if spec.speed is None else SIMULATED_VERSION
    nodes = tuple(plan_nodes(spec, directory / "nodes").values())
    return ClusterState(version, spec.profile, nodes, mark_of(os.getpid()))


def last_log_line(path: Path) -> str:
    """Return the last non-empty line of a log, for an error message."""
    try:
        lines = last_lines(path, _TAIL_LINES)
    except OSError:
        return "no log file found"
    said = [line.strip() for line in lines if line.strip()]
    if not said and shutil.disk_usage(path).free < _FREE_BYTES_MIN:
        return f"{path} is empty, and its disk is nearly full"
    return said[-1] if said else "the log is empty"


def _make_empty_directory(directory: Path) -> None:
    """Create an empty directory for a cluster's nodes.

    Raises:
        OperationError: If it cannot be created, for example in a read-only home directory.
    """
    shutil.rmtree(directory, ignore_errors=True)
    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        text = f"cannot create {directory} for the cluster's logs and data: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
