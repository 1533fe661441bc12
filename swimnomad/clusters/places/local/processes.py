"""A local cluster in which each node is an agent process."""

import signal
from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import cached_property

import msgspec
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.local.base import (
    REGISTRATION_TIME,
    STATUS_TIME,
    LocalPlace,
)
from swimnomad.clusters.places.local.readiness import (
    count_alive,
    wait_for_clients,
    wait_for_leader,
    wait_for_members,
)
from swimnomad.clusters.places.place import FaultLimits, LinkFaults, running
from swimnomad.clusters.program_node import NoAnswer
from swimnomad.clusters.starting import POLL
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS
from swimnomad.live.cluster.state import AgentRecord, Condition, Role
from swimnomad.live.cluster.stored import STOP_TIME, last_log_line
from swimnomad.live.runtime.processes import OwnProcess
from swimnomad.live.runtime.whole_file import write_whole

START_TIME, START_TIME_EACH = 30.0, 1.0
"""Seconds to wait for an agent to respond: a base value, plus an amount per node."""
JOIN_TARGETS_MAX = 3


class ProcessPlace(LocalPlace):
    """Agent processes, which inject their own link faults."""

    @cached_property
    def gossip_keys(self) -> dict[str, Mapping[str, object]]:
        """Further keys of the `gossip` block for the next start of each node, by its name."""
        return {}

    def _conditions(self) -> dict[str, Condition]:
        return {name: self.stored.condition(name) for name in self.stored.nodes}

    def pid(self, node: AttachedNode) -> int:
        return self.stored.processes[node.agent_name].mark.pid

    def describe_process(self, node: AttachedNode) -> str:
        return f"process {self.pid(node)}"

    async def alive_counts(self) -> dict[str, int]:
        counts = {}
        for node in running(self.roster.members):
            with suppress(NoAnswer), trio.move_on_after(STATUS_TIME):
                counts[node.name] = await count_alive(node)
        return counts

    # --- starting ---------------------------------------------------------------------------------

    async def _start_all(self) -> None:
        servers = self.roster.members
        for node in servers.values():
            self._spawn(node.agent_name)
        labels = {name: self.stored.nodes[node.agent_name].label for name, node in servers.items()}
        await wait_for_members(self.roster, labels, self._check_running)
        if self.stored.spec.awaits_leader:
            await wait_for_leader(servers.values(), self._check_running)
        # Start clients last: one that finds no server waits 15 s before retrying.
        clients = [node for node in self.roster.nodes.values() if node.is_client]
        for node in clients:
            self._spawn(node.agent_name)
        await wait_for_clients(clients, self._check_running)

    async def start(
        self, node: AttachedNode, *, wipe: bool = False, label: str | None = None
    ) -> None:
        """Start a stopped node, without waiting for it.

        Args:
            node: The node. Unless it `joins`, a server gets no join address.
            wipe: Delete its data first, so that it returns as a new node with the same name.
            label: A new gossip label, which also determines the nodes it joins; None keeps it.

        Raises:
            UsageError: If it is running, or its address is in use.
        """
        self.stored.check_stopped(node.agent_name)
        self.check_startable([node.name])
        if wipe:
            self.stored.wipe(node.agent_name)
        self._spawn(node.agent_name, label, joins=node.joins)
        node.joins = True

    def _spawn(self, name: str, label: str | None = None, *, joins: bool = True) -> None:
        stored = self.stored
        with stored.locked():
            stored.check_stopped(name)  # Another command may have just started it.
            if label is not None:
                stored.nodes[name] = msgspec.structs.replace(stored.nodes[name], label=label)
            record = stored.nodes[name]
            stored.node_directory(name).mkdir(parents=True, exist_ok=True)
            command = [*record.command, *self._changing_flags(record, joins=joins)]
            stored.spawn(name, command, stored.log_path(name))

    def _changing_flags(self, record: AgentRecord, *, joins: bool) -> list[str]:
        """Return a node's label and join flags, which can change between restarts."""
        label = record.label
        servers = [one for one in self.stored.nodes.values() if one.role is Role.SERVER]
        if record.role is Role.CLIENT:
            return ["--servers", ",".join(str(server.place.rpc) for server in servers)]
        others = [one for one in servers if one.label == label and one.name != record.name]
        flags: list[str] = []
        if others and joins:
            others.sort(key=lambda other: self.stored.condition(other.name) != "running")
            for other in others[:JOIN_TARGETS_MAX]:
                flags += ["--retry-join", str(other.place.serf)]
            flags += ["--retry-interval", "1s"]
        name = next(one.name for one in self.roster.nodes.values() if one.agent_name == record.name)
        if gossip := {**self.gossip_keys.get(name, {}), **({"label": label} if label else {})}:
            config = self.stored.node_directory(record.name) / "label.json"
            write_whole(config, msgspec.json.encode({"gossip": gossip}))
            flags += ["--config", str(config.absolute())]
        return flags

    async def wait_ready(self, node: AttachedNode) -> None:
        await self.wait_for_answer(node)
        if node.is_client:
            with suppress(OperationError):  # A client cannot register while there is no leader.
                await wait_for_clients([node], self._check_running, REGISTRATION_TIME)

    async def wait_for_answer(self, node: AttachedNode) -> None:
        """Wait until a started node responds, or raise `OperationError`."""
        start, timeout = trio.current_time(), START_TIME + START_TIME_EACH * len(self.roster.nodes)
        with trio.move_on_after(timeout):
            while True:
                with suppress(OperationError):
                    await node.call_api("GET", "/v1/agent/self")
                    return
                self._check_running(node)
                # Back off: many agents may be starting, and need the CPU.
                await trio.sleep(max(POLL, (trio.current_time() - start) / 20))
        text = f"node {node.name} did not respond within {timeout:g} s"
        raise OperationError(text, may_have_happened=True)

    def _check_running(self, node: AttachedNode) -> None:
        """Raise `OperationError` with the end of a node's log if its process has exited."""
        process = self.stored.processes[node.agent_name]
        if not process.is_running:
            how = "" if process.exit_status is None else f" with status {process.exit_status}"
            line = last_log_line(self.stored.log_path(node.agent_name))
            raise OperationError(f"node {node.name} stopped{how}: {line}", may_have_happened=True)

    # --- faults -----------------------------------------------------------------------------------

    async def kill(self, node: AttachedNode) -> None:
        await self._running_process(node).kill()
        self.stored.note_paused(node.agent_name, is_paused=False)

    async def pause(self, node: AttachedNode) -> None:
        self._running_process(node).signal(signal.SIGSTOP)
        self.stored.note_paused(node.agent_name, is_paused=True)

    async def resume(self, node: AttachedNode) -> None:
        self._running_process(node).signal(signal.SIGCONT)
        self.stored.note_paused(node.agent_name, is_paused=False)

    async def _has_stopped(self, node: AttachedNode) -> bool:
        return await self.stored.processes[node.agent_name].wait(STOP_TIME)

    def _running_process(self, node: AttachedNode) -> OwnProcess:
        if self.stored.condition(node.agent_name) == "stopped":
            raise UsageError(f"node {node.name} is not running")
        return self.stored.processes[node.agent_name]

    async def limits(self) -> FaultLimits:
        limits = FaultLimits(tcp_loss="the agents cannot drop TCP segments; use latency")
        if self._shares_address:
            limits.links = SHARED_ADDRESS
        for node in running(self.roster.nodes):
            if await node.shim_faults() is None:
                why = f"{node.name} was started without --allow-faults"
                if node.is_client:
                    limits.client_links = why
                else:
                    limits.links = why
        return limits

    def shim_part(self, fault: LinkFault) -> LinkFault | None:
        if fault.hosts and self._shares_address:
            raise UsageError(SHARED_ADDRESS)
        return fault

    async def set_firewalls(
        self, nodes: Collection[AttachedNode], faults: LinkFaults, *, is_forced: bool
    ) -> None:
        """Do nothing: the shim injects every fault."""

    @property
    def _shares_address(self) -> bool:
        members = self.roster.members.values()
        return len({node.host for node in members}) < len(members)
