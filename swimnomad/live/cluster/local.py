"""A cluster of agent processes on this machine, with start, stop and fault operations.

`down` never leaves a process behind, whatever happened before. The cluster's state is stored in a
file, so that later commands can find it or clean up after an earlier run.
"""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property, partial
from pathlib import Path
from typing import Literal

import msgspec
import trio

from swimnomad.base.names import Value
from swimnomad.errors import ClusterRefusal, OperationError, UsageError, error_text
from swimnomad.live.cluster.agent_addresses import AgentAddresses, check_free, further_places
from swimnomad.live.cluster.http_probe import (
    NoAnswer,
    alive_members,
    ask,
    introduce,
    node_statuses,
    registration,
)
from swimnomad.live.cluster.spec import (
    ClusterSpec,
    check_size,
    moved,
    plan_nodes,
    read_spec,
    with_command,
    write_spec,
)
from swimnomad.live.cluster.starting import (
    wait_for_answer,
    wait_for_leader,
    wait_until_complete,
    wait_until_ready,
)
from swimnomad.live.cluster.state import (
    STATE_VERSION,
    AgentRecord,
    ClusterState,
    Role,
    forget_state,
    read_state,
    state_lock,
    write_state,
)
from swimnomad.live.logs.log_tail import last_lines
from swimnomad.live.runtime.processes import OwnProcess, ProcessMark, mark_of
from swimnomad.live.runtime.whole_file import write_whole

JOIN_TARGETS_MAX = 3
STOP_TIME = 5.0
"""Seconds that an agent may take to stop before it is killed."""
_ANSWER_TIME = 2.0
_WATCH_INTERVAL = 0.5
_TAIL_LINES = 20
"""Number of trailing log lines searched for the last non-empty one."""
_FREE_BYTES_MIN = 1 << 20

Condition = Literal["running", "paused", "stopped"]


class NodeStatus(Value, frozen=True):
    """The current status of one node.

    `alive_seen` is None for clients and unresponsive servers. `registered` is a client's status
    according to the servers (ready, initializing or down); None for servers and unknown clients.
    """

    name: str
    place: AgentAddresses
    condition: Condition
    pid: int | None
    alive_seen: int | None
    role: Role = Role.SERVER
    registered: str | None = None


class LocalCluster:
    """A cluster of agent processes.

    Attributes:
        directory: Holds the state file and each node's log and data.
        nodes: Agent records by name; treat as read-only.
        owner: The process that started the cluster, which tells it from earlier ones.
        version: The version of its state file.
        stop_time: Seconds that a process may take to stop in `down`.
    """

    version = STATE_VERSION
    stop_time = STOP_TIME

    def __init__(
        self,
        directory: Path,
        profile: str,
        nodes: Mapping[str, AgentRecord],
        owner: ProcessMark | None = None,
    ) -> None:
        """Create the object only; use `up` or `find` to get a cluster."""
        self.directory = directory
        self.profile = profile
        self.nodes = dict(nodes)
        self.owner = owner
        self._processes: dict[str, OwnProcess] = {
            name: OwnProcess(record.process)
            for name, record in self.nodes.items()
            if record.process is not None
        }

    @cached_property
    def spec(self) -> ClusterSpec:
        """How it was started. Raises `UsageError` if that is not stored."""
        return read_spec(self.directory)

    # Creating and finding clusters.

    @classmethod
    async def up(cls, spec: ClusterSpec, directory: Path, *, timeout: float = 60.0) -> LocalCluster:
        """Start a cluster and wait until it is ready.

        It is ready when every server responds and sees all servers with its label, and every client
        is registered.

        Args:
            spec: The cluster to start.
            directory: The directory for its state.
            timeout: Seconds to wait for each of the servers, the leader and the clients.

        Raises:
            UsageError: If the specification is invalid, an address is in use or a cluster is
                already running. Nothing was started.
            OperationError: If an agent exited or did not become ready. All agents were stopped.
        """
        cls._check_nothing_left(directory)
        cluster = cls._plan(spec, directory)
        cluster.check_free()
        _make_empty_directory(directory / "nodes")
        write_spec(directory, spec)
        cluster._save()
        try:
            await cluster._start_nodes(spec, timeout)
        except BaseException:
            with trio.CancelScope(shield=True):
                await cluster.down()
            raise
        return cluster

    async def _start_nodes(self, spec: ClusterSpec, timeout: float) -> None:
        for name in self._named(Role.SERVER):
            self._spawn(name)
        await self.wait_ready(timeout)
        if spec.awaits_leader:
            servers = self._named(Role.SERVER)
            addresses = {name: self.nodes[name].place.http for name in servers}
            await wait_for_leader(addresses, timeout)
        # Start clients last: one that finds no server waits 15 s before retrying.
        for name in self._named(Role.CLIENT):
            self._spawn(name)
        await self.wait_registered(timeout)

    @classmethod
    def find(cls, directory: Path) -> LocalCluster:
        """Load the cluster whose state is stored in a directory.

        Raises:
            UsageError: If there is none.
        """
        cluster = cls.load(directory)
        if cluster is None:
            raise UsageError("no cluster is up: start one with `swimnomad cluster up`")
        return cluster

    @classmethod
    def load(cls, directory: Path) -> LocalCluster | None:
        """Load the cluster stored in a directory, or return None if there is none of this class.

        Raises:
            UsageError: If the state file is invalid.
        """
        state = read_state(directory)
        if state is None or not state.nodes or state.version != cls.version:
            return None
        nodes = {record.name: record for record in state.nodes}
        return cls(directory, state.profile, nodes, state.owner)

    @classmethod
    def _check_nothing_left(cls, directory: Path) -> None:
        left = cls.load(directory)
        if left is not None and (running := left.running()):
            raise UsageError(
                f"a cluster is already up, with {', '.join(running)} running: "
                "stop it with `swimnomad cluster down`"
            )

    @classmethod
    def _plan(cls, spec: ClusterSpec, directory: Path) -> LocalCluster:
        """Build a cluster from its specification without starting or saving it."""
        nodes = plan_nodes(spec, directory / "nodes")
        return cls(directory, spec.profile, nodes, mark_of(os.getpid()))

    # Operations on the whole cluster.

    async def wait_ready(self, timeout: float) -> None:
        """Wait until each running server sees all running servers with its label as alive.

        Raises:
            OperationError: If a server exits or the timeout expires.
        """
        names = [name for name in self._named(Role.SERVER) if self.condition(name) == "running"]
        labels = {name: self.nodes[name].label for name in names}
        await wait_until_complete(labels, self._count_alive, self._introduce, timeout)

    async def _count_alive(self, name: str) -> int:
        await self._check_running(name)
        return await alive_members(self.nodes[name].place.http)

    async def _introduce(self, name: str, to: str) -> None:
        await introduce(self.nodes[name].place.http, self.nodes[to].place.serf)

    async def wait_registered(self, timeout: float, names: Collection[str] | None = None) -> None:
        """Wait until the servers report the named clients, or all clients, as ready.

        Raises:
            OperationError: If a client exits or the timeout expires.
        """
        missing = dict.fromkeys(self._named(Role.CLIENT) if names is None else names, "no answer")

        async def look() -> dict[str, str]:
            for name in list(missing):
                await self._check_running(name)
                with suppress(NoAnswer):
                    missing[name] = await registration(self.nodes[name].place.http, name)
                if missing[name] == "ready":
                    del missing[name]
            return missing

        await wait_until_ready(look, "client nodes were not ready", timeout)

    async def client_statuses(self) -> dict[str, str]:
        """Return client statuses by name, from the leader or else any responding server."""
        running = [name for name in self._named(Role.SERVER) if self.condition(name) == "running"]
        # Without a leader, only stale reads succeed.
        tries = [*((name, False) for name in running[:1]), *((name, True) for name in running)]
        for name, stale in tries:
            with suppress(NoAnswer), trio.move_on_after(_ANSWER_TIME):
                return await node_statuses(self.nodes[name].place.http, stale=stale)
        return {}

    async def down(self) -> None:
        """Stop all processes and delete the state file, in bounded time even if cancelled.

        Raises:
            OperationError: If a process could not be stopped; the state file is kept.
        """
        await self._end_processes()
        while self.is_remembered():
            with state_lock(self.directory):
                self.refresh()
                if not any(process.is_running for process in self._processes.values()):
                    forget_state(self.directory)
                    return
            await self._end_processes()  # Another command has started one in the meantime.

    async def _end_processes(self) -> None:
        with suppress(UsageError):  # still stop the processes that we already know about
            self.refresh()
        with trio.CancelScope(shield=True):
            async with trio.open_nursery() as nursery:
                for process in self._processes.values():
                    nursery.start_soon(process.end, self.stop_time)
        left = [name for name, process in self._processes.items() if process.is_running]
        if left:
            raise OperationError(f"could not stop {', '.join(left)}", may_have_happened=True)

    def detach(self) -> None:
        """Leave the agents that this process has started running without it."""
        for process in self._processes.values():
            process.detach()

    def is_remembered(self) -> bool:
        """Return whether the state file still describes this cluster."""
        state = read_state(self.directory)
        return state is not None and state.owner == self.owner

    async def wait_until_forgotten(self) -> None:
        """Wait until another command has stopped this cluster."""
        while self.is_remembered():  # noqa: ASYNC110 - other processes have no events
            await trio.sleep(_WATCH_INTERVAL)

    def running(self) -> list[str]:
        """Return the names of all running or paused nodes."""
        return [name for name in self.nodes if self.condition(name) != "stopped"]

    def is_up(self) -> bool:
        """Return whether any agent, or the command that started them, is still running."""
        owner = self.owner
        return bool(self.running()) or (owner is not None and mark_of(owner.pid) == owner)

    async def status(self) -> list[NodeStatus]:
        """Return the current status of every node."""
        registered = await self.client_statuses() if self._named(Role.CLIENT) else {}
        return [await self._status(name, registered.get(name)) for name in self.nodes]

    async def _status(self, name: str, registered: str | None) -> NodeStatus:
        record, condition = self.nodes[name], self.condition(name)
        seen: int | None = None
        if condition == "running" and record.role is Role.SERVER:
            with suppress(NoAnswer), trio.move_on_after(_ANSWER_TIME):
                seen = await alive_members(record.place.http)
        pid = None if condition == "stopped" else self.pid(name)
        if record.role is Role.SERVER:
            registered = None
        return NodeStatus(name, record.place, condition, pid, seen, record.role, registered)

    # Changing the set of nodes. These methods raise `UsageError` if they cannot.

    def add(self, names: Sequence[str], role: Role, reserved: Container[str] = ()) -> None:
        """Add stopped nodes at further addresses, with the label of the first server."""
        with self._editing():
            counts = {one: len(self._named(one)) + len(names) * (one is role) for one in Role}
            check_size(self.spec, counts[Role.SERVER], counts[Role.CLIENT])
            label = next(iter(self.nodes.values())).label if role is Role.SERVER else ""
            added = {}
            for name, place in zip(names, self.further_places(reserved), strict=False):
                if name in self.nodes:
                    raise UsageError(f"node {name} already exists")
                check_free(place, name)
                record = AgentRecord(name, place, (), label=label, role=role)
                added[name] = with_command(record, self.spec, self.directory / "nodes")
            self.nodes |= added

    def further_places(self, reserved: Container[str]) -> Iterator[AgentAddresses]:
        """Yield the places after those of the nodes."""
        return further_places([record.place for record in self.nodes.values()], reserved)

    def move(self, name: str, place: AgentAddresses) -> None:
        """Give a stopped node another place."""
        with self._editing():
            self.nodes[name] = moved(self.nodes[name], place, self.spec, self.directory / "nodes")

    def remove(self, name: str) -> None:
        """Forget a stopped node, and delete its data. Its log remains."""
        self._check_stopped(name)
        self._wipe(name)
        with self._editing():
            del self.nodes[name]
            self._processes.pop(name, None)

    # Operations on one node.

    def condition(self, name: str) -> Condition:
        """Return whether a node is running, paused or stopped.

        Raises:
            UsageError: If there is no such node.
        """
        record = self._record(name)
        process = self._processes.get(name)
        if process is None or not process.is_running:
            return "stopped"
        return "paused" if record.paused else "running"

    async def start(
        self, name: str, *, timeout: float = 30.0, wipe: bool = False, label: str | None = None
    ) -> None:
        """Start a stopped node and wait until it responds.

        Args:
            name: Node name.
            timeout: Seconds to wait for a response.
            wipe: Delete its data first, so that it returns as a new node with the same name.
            label: A new gossip label, which also determines the nodes it joins; None keeps it.

        Raises:
            UsageError: If there is no such node, it is running, or its address is in use.
            OperationError: If it does not become ready.
        """
        self.launch(name, wipe=wipe, label=label)
        await self.wait_for_answer(name, timeout)

    def launch(
        self, name: str, *, wipe: bool = False, label: str | None = None, joins: bool = True
    ) -> None:
        """Like `start`, without waiting. Unless it `joins`, a server gets no join address."""
        self._check_stopped(name)
        self.check_free([name])
        if wipe:
            self._wipe(name)
        self._spawn(name, label, joins=joins)

    async def wait_for_answer(self, name: str, timeout: float) -> None:
        """Wait until a launched node responds, or raise `OperationError`."""
        await wait_for_answer(name, self.nodes[name].place.http, self._check_running, timeout)

    async def restart(self, name: str, *, timeout: float = 30.0, wipe: bool = False) -> None:
        """Kill a node if it is running, then start it; see `start`."""
        if self.condition(name) != "stopped":
            await self.kill(name)
        await self.start(name, timeout=timeout, wipe=wipe)

    async def kill(self, name: str) -> None:
        """Kill a node with SIGKILL, leaving its peers to detect the failure."""
        await self._running_process(name).kill()
        self._remember(name, paused=False)

    async def stop(self, name: str) -> None:
        """Stop a node with SIGTERM; it leaves gracefully only with `leave_on_terminate`."""
        await self._running_process(name).end(STOP_TIME)
        self._remember(name, paused=False)

    async def leave(self, name: str, timeout: float = 20.0) -> None:
        """Make a node leave the pool and stop.

        Raises:
            UsageError: If there is no such node or it is not running.
            OperationError: If it did not leave in time.
        """
        self._check_not_stopped(name)
        try:
            with trio.fail_after(timeout):
                await ask(self.nodes[name].place.http, "/v1/swimnomad/leave", "PUT")
        except (NoAnswer, trio.TooSlowError) as error:
            raise OperationError(
                f"node {name} did not confirm that it left: {error}", may_have_happened=True
            ) from None
        if not await self._has_stopped(name):
            raise OperationError(f"node {name} left but did not stop", may_have_happened=True)

    async def _has_stopped(self, name: str) -> bool:
        return await self._processes[name].wait(STOP_TIME)

    def pause(self, name: str) -> None:
        """Pause a node with SIGSTOP; its sockets stay open but it does not respond."""
        self._running_process(name).signal(signal.SIGSTOP)
        self._remember(name, paused=True)

    def resume(self, name: str) -> None:
        """Resume a paused node."""
        self._running_process(name).signal(signal.SIGCONT)
        self._remember(name, paused=False)

    def pid(self, name: str) -> int:
        """Return the current or last PID of a node that has been started."""
        return self._processes[name].mark.pid

    def log_path(self, name: str) -> Path:
        """Return the path of a node's log file."""
        self._record(name)
        return self._node_directory(name) / "log"

    # Internals.

    def _record(self, name: str) -> AgentRecord:
        try:
            return self.nodes[name]
        except KeyError:
            known = ", ".join(self.nodes)
            raise UsageError(f"unknown node {name!r}: expected one of {known}") from None

    def _named(self, role: Role) -> list[str]:
        return [name for name, record in self.nodes.items() if record.role is role]

    def _check_stopped(self, name: str) -> None:
        if self.condition(name) != "stopped":
            raise UsageError(f"node {name} is {self.condition(name)}: it must be stopped first")

    def check_free(self, names: Collection[str] | None = None) -> None:
        """Check that the addresses of the named nodes, or of all nodes, are free.

        Raises:
            UsageError: If an address cannot be bound.
        """
        for name in self.nodes if names is None else names:
            check_free(self.nodes[name].place, name)

    def _check_not_stopped(self, name: str) -> None:
        if self.condition(name) == "stopped":
            raise UsageError(f"node {name} is not running")

    def _running_process(self, name: str) -> OwnProcess:
        self._check_not_stopped(name)
        return self._processes[name]

    def _node_directory(self, name: str) -> Path:
        return self.directory / "nodes" / name

    def _wipe(self, name: str) -> None:
        shutil.rmtree(self._node_directory(name) / "data", ignore_errors=True)

    @contextmanager
    def _editing(self) -> Iterator[None]:
        """Reload the nodes, and store the block's changes unless it raises."""
        with state_lock(self.directory):
            self.reload()
            yield
            self._save()

    @trio.lowlevel.enable_ki_protection  # Ctrl-C must not leave a started process unrecorded
    def _spawn(self, name: str, label: str | None = None, *, joins: bool = True) -> None:
        with state_lock(self.directory):
            self.reload()
            self._check_stopped(name)  # another command may have just started it
            record = self.nodes[name]
            if label is not None:
                record = self.nodes[name] = msgspec.structs.replace(record, label=label)
            self._node_directory(name).mkdir(parents=True, exist_ok=True)
            command = [*record.command, *self._flags_of_others(record, joins=joins)]
            OwnProcess.spawn(command, self.log_path(name), partial(self._record_process, name))

    def _record_process(self, name: str, process: OwnProcess) -> None:
        self._processes[name], record = process, self.nodes[name]
        self.nodes[name] = msgspec.structs.replace(record, process=process.mark, paused=False)
        self._save()

    def _flags_of_others(self, record: AgentRecord, *, joins: bool) -> list[str]:
        """Return a node's label and join flags, which can change between restarts."""
        label = record.label
        servers = [self.nodes[name] for name in self._named(Role.SERVER)]
        if record.role is Role.CLIENT:
            return ["--servers", ",".join(str(server.place.rpc) for server in servers)]
        others = [one for one in servers if one.label == label and one.name != record.name]
        flags: list[str] = []
        if others and joins:
            others.sort(key=lambda other: self.condition(other.name) != "running")
            for other in others[:JOIN_TARGETS_MAX]:
                flags += ["--retry-join", str(other.place.serf)]
            flags += ["--retry-interval", "1s"]
        if label:
            config = self._node_directory(record.name) / "label.json"
            write_whole(config, msgspec.json.encode({"gossip": {"label": label}}))
            flags += ["--config", str(config.absolute())]
        return flags

    def _remember(self, name: str, *, paused: bool) -> None:
        with self._editing():
            self.nodes[name] = msgspec.structs.replace(self.nodes[name], paused=paused)

    def reload(self) -> None:
        """Like `refresh`, but raise `ClusterRefusal` if another command has stopped the cluster."""
        if not self.is_remembered():
            raise ClusterRefusal("the cluster was stopped by another command")
        self.refresh()

    def refresh(self) -> None:
        """Reload the state file to pick up the changes of other commands."""
        state = read_state(self.directory)
        if state is None or state.owner != self.owner:
            return
        for record in state.nodes:
            mark, process = record.process, self._processes.get(record.name)
            if mark is not None and (process is None or process.mark != mark):
                self._processes[record.name] = OwnProcess(mark)
        self.nodes = {record.name: record for record in state.nodes}

    def _save(self) -> None:
        """Write the cluster's state file."""
        nodes = tuple(self.nodes.values())
        write_state(self.directory, ClusterState(self.version, self.profile, nodes, self.owner))

    async def _check_running(self, name: str) -> None:
        process = self._processes[name]
        if process.is_running:
            return
        status = process.exit_status
        how = "" if status is None else f" with status {status}"
        raise OperationError(
            f"node {name} stopped{how}: {last_log_line(self.log_path(name))}",
            may_have_happened=True,
        )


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
