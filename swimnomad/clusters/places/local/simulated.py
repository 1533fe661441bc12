"""A local cluster whose nodes are all simulated by one process."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import msgspec
import trio

from swimnomad.base.children import module_command
from swimnomad.base.faults import LinkFault
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.local.base import REGISTRATION_TIME, LocalPlace
from swimnomad.clusters.places.place import FaultLimits, LinkFaults
from swimnomad.clusters.starting import wait_until_ready
from swimnomad.errors import ClusterRefusal, OperationError
from swimnomad.live.cluster import control, registry
from swimnomad.live.cluster.state import Condition
from swimnomad.live.cluster.stored import StoredCluster, last_log_line
from swimnomad.live.runtime.processes import OwnProcess
from swimnomad.products.catalog import product_named
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.protocol.gossip_keys import decode_key
from swimnomad.protocol.wire.keyring import Keyring

SIGNAL_TIME = control.REPLY_TIME / 6
"""Seconds that the simulator may spend on the signals of one request."""
START_TIME = 600.0
"""Seconds to wait for the simulator, enough for the largest cluster on a slow machine."""
REGISTRATION_POLL = 0.1
CLIENTS_PER_SECOND = 200
"""The rate at which simulated clients register on a slow machine."""
RECOVERY_TIME = 10.0
"""Seconds to wait for a simulator to reach real time again, as after a burst of requests."""


class SimulatedPlace(LocalPlace):
    """The nodes of `cluster up --on sim`. One request to the simulator replaces one to each."""

    knows_members = True

    def __init__(self, stored: StoredCluster) -> None:
        super().__init__(stored)
        self.title = f"the simulated cluster at {registry.base_of(stored)}"
        self._batch: list[control.SignalNode] | None = None
        """The signals that are waiting for the end of `simultaneously`."""
        self._statuses: dict[str, str] = {}
        """The status of each client, as last read."""
        self._reading = trio.Lock()
        self.roster.has_strangers = True
        if (spec := stored.spec).product:
            title = product_named(spec.product).title
            self.notes.append(
                f"The nodes gossip as {title} does, but have swimnomad's API and logs."
            )

    def _node_for(self, name: str, agent_name: str) -> AttachedNode:
        node, spec = super()._node_for(name, agent_name), self.stored.spec
        if not node.is_client:
            keys = [decode_key(spec.key)] if spec.key else []
            node.is_server, node.label = spec.awaits_leader, self.stored.nodes[name].label
            node.keyring = Keyring(keys, next(iter(keys), None))
            node.member = name if spec.product else node.member
        return node

    # --- the simulator ----------------------------------------------------------------------------

    @property
    def _process(self) -> OwnProcess | None:
        return next(iter(self.stored.processes.values()), None)

    @property
    def _output(self) -> Path:
        return self.stored.directory / "nodes" / "simulator.out"

    async def _start_all(self) -> None:
        stored = self.stored
        command = [*module_command("swimnomad.tools.served"), str(stored.directory.absolute())]
        with stored.locked():
            process = stored.spawn(next(iter(stored.nodes)), command, self._output)

        async def poll() -> dict[str, str]:
            if not process.is_running:
                raise OperationError(last_log_line(self._output), may_have_happened=False)
            port = control.read_control_port(stored.directory)
            return {} if port else {"simulator": "starting"}

        await wait_until_ready(poll, "the cluster was not ready", START_TIME)

    def _send(self, command: control.Command) -> bytes:
        if self._process is not None and not self._process.is_running:
            raise ClusterRefusal(
                f"the simulator has exited ({last_log_line(self._output)}), and its nodes cannot "
                "be restarted; run `swimnomad cluster down`"
            )
        if (port := control.read_control_port(self.stored.directory)) is None:
            raise ClusterRefusal("the simulated cluster is still starting")
        return port.send(command)

    def read_status(self, *, counts_members: bool = False) -> control.SimulatorStatus:
        """Return the state of the nodes and the clock, or raise `SwimnomadError`."""
        reply = self._send(control.ReadStatus(counts_members))
        return msgspec.json.decode(reply, type=control.SimulatorStatus)

    def _conditions(self) -> Mapping[str, Condition]:
        return self.read_status().conditions

    async def alive_counts(self) -> dict[str, int]:
        return self.read_status(counts_members=True).alive_seen

    def pid(self, node: AttachedNode) -> int:
        assert self._process is not None
        return self._process.mark.pid

    def describe_process(self, node: AttachedNode) -> str:
        return "simulated"

    def outside(self) -> OutsideReport | None:
        return self.read_status().outside

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        self.read_status()  # This writes the buffered lines.
        await super().save_logs(directory, is_whole=is_whole)

    async def check_real_time(self) -> None:
        clock = self.read_status().time
        with trio.move_on_after(RECOVERY_TIME):
            while clock.speed == 1 and clock.is_behind:
                await trio.sleep(0.5)
                clock = self.read_status().time
        if clock.speed != 1 or clock.is_behind:
            raise ClusterRefusal(
                f"a run measures real time, but {self.title} has the speed "
                f"{clock.actual_speed:.2g}; start one that keeps --speed 1, or run without --attach"
            )

    # --- nodes ------------------------------------------------------------------------------------

    async def start(self, node: AttachedNode) -> None:
        self._statuses.pop(node.name, None)
        self._signal(control.SignalNode("start", node.name, node.host, node.is_client, node.joins))
        node.joins = True

    async def wait_ready(self, node: AttachedNode) -> None:
        """Wait for a client to register. All waiting clients share the requests."""
        if not node.is_client:
            return
        # It cannot register while there is no leader.
        with trio.move_on_after(REGISTRATION_TIME + len(self.roster.nodes) / CLIENTS_PER_SECOND):
            async with self._reading:
                while self._statuses.get(node.name) != "ready":
                    await trio.sleep(REGISTRATION_POLL)
                    self._statuses = await self.client_statuses()

    async def kill(self, node: AttachedNode) -> None:
        self._signal(control.SignalNode("kill", node.name))

    async def pause(self, node: AttachedNode) -> None:
        self._signal(control.SignalNode("pause", node.name))

    async def resume(self, node: AttachedNode) -> None:
        self._signal(control.SignalNode("resume", node.name))

    def remove(self, node: AttachedNode) -> None:
        self._signal(control.SignalNode("remove", node.name))
        super().remove(node)

    async def _has_stopped(self, node: AttachedNode) -> bool:
        return self._conditions()[node.name] == "stopped"

    @contextmanager
    def simultaneously(self) -> Iterator[None]:
        """Send the block's signals together at its end, unless it raises."""
        batch: list[control.SignalNode] = []
        self._batch = batch
        try:
            with self.ledger.edit():
                yield
        finally:
            self._batch = None
        self._signal(*batch)

    def _signal(self, *signals: control.SignalNode) -> None:
        if self._batch is not None:
            self._batch += signals
            return
        unsent = len(signals)
        while unsent:
            reply = self._send(control.SignalNodes(list(signals[-unsent:]), SIGNAL_TIME))
            unsent = msgspec.json.decode(reply)

    # --- links ------------------------------------------------------------------------------------

    async def limits(self) -> FaultLimits:
        why = "" if self.stored.spec.allow_faults else "it was started with --no-allow-faults"
        return FaultLimits(links=why)

    def shim_part(self, fault: LinkFault) -> None:
        """Return None: the simulated network injects every fault."""

    async def shim_faults(self, names: Collection[str]) -> LinkFaults:
        reply = self._send(control.ReadFaults())
        faults = msgspec.json.decode(reply, type=dict[str, dict[str, LinkFault]])
        return {name: faults.get(name, {}) for name in names}

    async def set_firewalls(
        self, nodes: Collection[AttachedNode], faults: LinkFaults, *, is_forced: bool
    ) -> None:
        """Replace the link faults of all nodes, except those set through their own API."""
        nodes_by_rule = defaultdict(list)
        for node, by_name in faults.items():
            for name, fault in by_name.items():
                nodes_by_rule[name, fault].append(node)
        rules = [control.LinkRule(*rule, names) for rule, names in nodes_by_rule.items()]
        self._send(control.SetLinks(rules))
