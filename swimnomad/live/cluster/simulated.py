"""A local cluster whose nodes are all simulated by one process."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import msgspec
import trio

from swimnomad.base.children import module_command
from swimnomad.base.faults import LinkFault
from swimnomad.errors import ClusterRefusal, OperationError
from swimnomad.live.cluster import control
from swimnomad.live.cluster.local import (
    Condition,
    LocalCluster,
    NodeStatus,
    last_log_line,
)
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.live.cluster.starting import wait_until_ready
from swimnomad.live.cluster.state import SIMULATED_VERSION, Role, state_lock
from swimnomad.live.runtime.processes import OwnProcess

SIGNAL_TIME = control.REPLY_TIME / 6
"""Seconds that the simulator may spend on the signals of one request."""
START_TIME = 600.0
"""Seconds to wait for the simulator, enough for the largest cluster on a slow machine."""


class SimulatedCluster(LocalCluster):
    """The cluster of `cluster up --on sim`. The record of the first node has the process.

    Only that process knows the state of the nodes, which `update` reads.
    """

    version = SIMULATED_VERSION
    stop_time = 30.0  # The nodes leave first.
    _conditions: Mapping[str, Condition] = {}
    _batch: list[control.SignalNode] | None = None

    @property
    def _process(self) -> OwnProcess | None:
        return next(iter(self._processes.values()), None)

    @property
    def _output(self) -> Path:
        return self.directory / "nodes" / "simulator.out"

    async def _start_nodes(self, spec: ClusterSpec, timeout: float) -> None:
        process = self._spawn_simulator()

        async def poll() -> dict[str, str]:
            if not process.is_running:
                raise OperationError(last_log_line(self._output), may_have_happened=False)
            return {} if control.read_control_port(self.directory) else {"simulator": "starting"}

        await wait_until_ready(poll, "the cluster was not ready", START_TIME)

    @trio.lowlevel.enable_ki_protection  # Ctrl-C must not leave a started process unrecorded
    def _spawn_simulator(self) -> OwnProcess:
        command = [*module_command("swimnomad.tools.served"), str(self.directory.absolute())]
        record = partial(self._record_process, next(iter(self.nodes)))
        with state_lock(self.directory):
            return OwnProcess.spawn(command, self._output, record)

    def _send(self, command: control.Command) -> bytes:
        if self._process is not None and not self._process.is_running:
            raise ClusterRefusal(
                f"the simulator has exited ({last_log_line(self._output)}), and its nodes cannot "
                "be restarted; run `swimnomad cluster down`"
            )
        if (port := control.read_control_port(self.directory)) is None:
            raise ClusterRefusal("the simulated cluster is still starting")
        return port.send(command)

    def update(self, *, counts_members: bool = False) -> control.SimulatorStatus:
        """Read and return the state of the nodes and the clock, or raise `SwimnomadError`."""
        reply = self._send(control.ReadStatus(counts_members))
        status = msgspec.json.decode(reply, type=control.SimulatorStatus)
        self._conditions = status.conditions
        return status

    def set_links(self, faults: Mapping[str, Mapping[str, LinkFault]]) -> None:
        """Replace the link faults of all nodes, except those set through their own API."""
        nodes = defaultdict(list)
        for node, by_name in faults.items():
            for name, fault in by_name.items():
                nodes[name, fault].append(node)
        self._send(control.SetLinks([control.LinkRule(*key, nodes[key]) for key in nodes]))

    def api_faults(self) -> dict[str, dict[str, LinkFault]]:
        """Return the faults that were set through each node's own API."""
        reply = self._send(control.ReadFaults())
        return msgspec.json.decode(reply, type=dict[str, dict[str, LinkFault]])

    def running(self) -> list[str]:
        """Return all nodes while the simulator runs, since it holds their addresses."""
        return list(self.nodes) if self._process and self._process.is_running else []

    async def status(self) -> list[NodeStatus]:
        seen = self.update(counts_members=True).alive_seen
        registered = await self.client_statuses() if self._named(Role.CLIENT) else {}
        return [
            NodeStatus(
                name,
                record.place,
                self.condition(name),
                None if self.condition(name) == "stopped" else self.pid(name),
                seen.get(name),
                record.role,
                registered.get(name),
            )
            for name, record in self.nodes.items()
        ]

    def condition(self, name: str) -> Condition:
        self._record(name)
        return (self._conditions or self.update().conditions).get(name, "stopped")

    def launch(
        self, name: str, *, wipe: bool = False, label: str | None = None, joins: bool = True
    ) -> None:
        assert (wipe, label) == (False, None), "only a scenario's own agents take these"
        record = self._record(name)
        is_client = record.role is Role.CLIENT
        self._signal(control.SignalNode("start", name, record.place.host, is_client, joins))

    async def wait_for_answer(self, name: str, timeout: float) -> None:
        """Do nothing: its port is open once it has been launched."""

    def remove(self, name: str) -> None:
        self._signal(control.SignalNode("remove", name))
        super().remove(name)

    async def kill(self, name: str) -> None:
        self._signal(control.SignalNode("kill", name))

    def pause(self, name: str) -> None:
        self._signal(control.SignalNode("pause", name))

    def resume(self, name: str) -> None:
        self._signal(control.SignalNode("resume", name))

    @contextmanager
    def batched(self) -> Iterator[None]:
        """Send the block's signals together at its end, unless it raises."""
        batch: list[control.SignalNode] = []
        self._batch = batch
        try:
            yield
        finally:
            self._batch = None
        self._signal(*batch)

    def _signal(self, *signals: control.SignalNode) -> None:
        if self._batch is not None:
            self._batch += signals
            return
        self._conditions = {}
        unsent = len(signals)
        while unsent:
            reply = self._send(control.SignalNodes(list(signals[-unsent:]), SIGNAL_TIME))
            unsent = msgspec.json.decode(reply)

    async def _has_stopped(self, name: str) -> bool:
        return self.update().conditions[name] == "stopped"

    def pid(self, name: str) -> int:
        assert self._process is not None
        return self._process.mark.pid

    def log_path(self, name: str) -> Path:
        self._record(name)
        return control.node_log_path(self.directory, name)

    async def _check_running(self, name: str) -> None:
        """Do nothing: a simulated node does not fail to start."""
