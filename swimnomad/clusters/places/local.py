"""The clusters of `cluster up`: agent processes, or one process that simulates them."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import trio

from swimnomad.base.faults import LinkFault
from swimnomad.base.node_names import numbered_names, unused_names
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.ledger import Ledger
from swimnomad.clusters.places.place import (
    AttachOptions,
    FaultLimits,
    GrowingPlace,
    LinkFaults,
    Use,
    running,
)
from swimnomad.errors import ClusterRefusal, OperationError, UsageError
from swimnomad.live.cluster import registry
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS, AgentAddresses
from swimnomad.live.cluster.local import LocalCluster
from swimnomad.live.cluster.simulated import SimulatedCluster
from swimnomad.live.cluster.spec import check_size
from swimnomad.live.cluster.state import Role
from swimnomad.nomad.config.blocks import Ports
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.command_line import read_settings
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.protocol.gossip_keys import decode_key
from swimnomad.protocol.wire.keyring import Keyring

START_TIME, START_TIME_EACH = 30.0, 1.0
"""Seconds to wait for an agent to respond: a base value, plus an amount per node."""
REGISTRATION_TIME = 5.0
"""Seconds to wait for the servers to mark a restarted client as ready."""
REGISTRATION_POLL = 0.1
CLIENTS_PER_SECOND = 200
"""The rate at which simulated clients register on a slow machine."""
RECOVERY_TIME = 10.0
"""Seconds to wait for a simulator to reach real time again, as after a burst of requests."""


async def open_local(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> LocalPlace:
    """Find the cluster for the target `local` or `local:BASE`; see `OpenPlace`."""
    if options.program not in ("", OWN_AGENT.product):
        raise UsageError("--program cannot be used with a local cluster, which runs swimnomad")
    base = options.target.partition(":")[2]
    cluster = registry.find(base or None)
    place = (
        SimulatedPlace(cluster) if isinstance(cluster, SimulatedCluster) else LocalPlace(cluster)
    )
    await place.read_settings()
    return place


async def _read_file(path: str) -> Mapping[str, str]:
    return {path: await trio.Path(path).read_text()}


class LocalPlace(GrowingPlace):
    """The agents of a `LocalCluster`, which inject their own link faults.

    Args:
        cluster: The cluster.
        names: Other names for its agents. No other command then shares it, or reads its ledger.
    """

    def __init__(self, cluster: LocalCluster, names: Sequence[str] = ()) -> None:
        self.cluster, self._has_other_names = cluster, bool(names)
        self._logs: dict[str, tuple[Path, int]] = {}
        """Each node's log, with its size when the node was found."""
        nodes = list(map(self._node_for, names or cluster.nodes, cluster.nodes))
        base = registry.base_of(cluster)
        super().__init__(f"the local cluster at {base}", f"local:{base}", nodes)
        self.ledger = Ledger(None if names else cluster.directory, [str(cluster.owner)])

    def _node_for(self, name: str, agent_name: str) -> AttachedNode:
        record, log = self.cluster.nodes[agent_name], self.cluster.log_path(agent_name)
        self._logs[name] = log, log.stat().st_size if log.exists() else 0
        node = AttachedNode(name, record.place.host, OWN_AGENT)
        usual, ports = Ports(), record.place.ports
        node.ports = {usual.http: ports.http, usual.rpc: ports.rpc, usual.serf: ports.serf}
        node.agent_name = agent_name
        node.member = f"{agent_name}.{self.cluster.spec.region_of(agent_name)}"
        node.is_client, node.is_server = record.role is Role.CLIENT, record.role is Role.SERVER
        node.condition = self.cluster.condition(agent_name)
        node.public_url = node.http_url
        return node

    async def read_settings(self) -> None:
        """Read the configuration of the members that have none yet."""
        for node in self.roster.members.values():
            if not node.documents:
                line = " ".join(self.cluster.nodes[node.agent_name].command)
                node.documents = await read_settings(line, OWN_AGENT, _read_file, {}, self.notes)

    async def reload(self) -> None:
        self.cluster.reload()
        hosts = {name: node.host for name, node in self.roster.nodes.items()}
        for name, record in self.cluster.nodes.items():
            if hosts.get(name) != record.place.host:  # It was added or moved.
                self.roster.add(self._node_for(name, name))
        self.roster.keep(self.cluster.nodes)
        await self.read_settings()
        await self.refresh()

    def add(self, names: Sequence[str], *, are_clients: bool = False) -> None:
        agent_names = names
        if self._has_other_names:
            agent_names = unused_names("s", self.cluster.nodes, len(names))
        role = Role.CLIENT if are_clients else Role.SERVER
        self.cluster.add(agent_names, role, registry.hosts_in_use())
        self.roster.extend(map(self._node_for, names, agent_names))

    async def add_numbered(self, servers: int, clients: int) -> tuple[str, ...]:
        """Add stopped servers and clients with the next names, and return those."""
        nodes, members = self.roster.nodes, len(self.roster.members)
        check_size(self.cluster.spec, members + servers, len(nodes) - members + clients)
        # A new `s1` would take over the alias of a file's first node.
        server, client = ("node-", "client-") if self.cluster.spec.names else ("s", "c")
        taken = {*nodes, *numbered_names(self.roster.members, nodes.keys() - self.roster.members)}
        self.add(server_names := unused_names(server, taken, servers))
        self.add(client_names := unused_names(client, taken, clients), are_clients=True)
        return (*server_names, *client_names)

    def move(self, node: AttachedNode, host: str = "") -> None:
        host = host or next(self.cluster.further_places(registry.hosts_in_use())).host
        if host == node.host:
            raise UsageError(f"{node.name} cannot get a new address; add loopback aliases")
        self.cluster.move(node.agent_name, AgentAddresses(host, node.addresses.ports))
        self._set_host(node, host)

    def _set_host(self, node: AttachedNode, host: str) -> None:
        node.host = host
        node.public_url = node.http_url
        self.roster.index_addresses()

    def remove(self, node: AttachedNode) -> None:
        self.cluster.remove(node.agent_name)
        self.roster.keep(self.roster.nodes.keys() - {node.name})

    async def refresh(self) -> None:
        self.cluster.refresh()
        self._update_hosts()
        for node in self.roster.nodes.values():
            is_removed = node.agent_name not in self.cluster.nodes
            node.condition = "stopped" if is_removed else self.cluster.condition(node.agent_name)

    def _update_hosts(self) -> None:
        """Take the addresses of the nodes that another run has moved."""
        for node in self.roster.nodes.values():
            record = self.cluster.nodes.get(node.agent_name)
            if record and record.place.host != node.host:
                self._set_host(node, record.place.host)

    async def find_added(self) -> list[AttachedNode]:
        self.cluster.refresh()
        known = {node.agent_name for node in self.roster.nodes.values()}
        added = [self._node_for(name, name) for name in self.cluster.nodes if name not in known]
        if added:
            self.roster.extend(added)
        return added

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        for name, (source, start) in self._logs.items():
            if not source.exists():
                continue
            with source.open("rb") as log, (directory / f"{name}.log").open("wb") as copy:
                log.seek(0 if is_whole else start)
                shutil.copyfileobj(log, copy)

    def close(self) -> None:
        self.cluster.detach()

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

    async def check_unused(self) -> None:
        """Do nothing: only the cluster's owner can find it."""

    def describe_process(self, node: AttachedNode) -> str:
        return f"process {self.cluster.pid(node.agent_name)}"

    async def kill(self, node: AttachedNode) -> None:
        await self.cluster.kill(node.agent_name)

    async def leave(self, node: AttachedNode) -> None:
        await self.cluster.leave(node.agent_name)

    async def pause(self, node: AttachedNode) -> None:
        self.cluster.pause(node.agent_name)

    async def resume(self, node: AttachedNode) -> None:
        self.cluster.resume(node.agent_name)

    def check_startable(self, names: Collection[str]) -> None:
        self.cluster.check_free([self.roster.nodes[name].agent_name for name in names])

    async def start(self, node: AttachedNode) -> None:
        self.cluster.launch(node.agent_name, joins=node.joins)
        node.joins = True

    async def wait_ready(self, node: AttachedNode) -> None:
        await self.wait_for_answer(node)
        if node.is_client:
            with suppress(OperationError):  # A client cannot register while there is no leader.
                await self.cluster.wait_registered(REGISTRATION_TIME, [node.agent_name])

    async def wait_for_answer(self, node: AttachedNode) -> None:
        """Wait until a started node responds. All others may be starting too."""
        timeout = START_TIME + START_TIME_EACH * len(self.roster.nodes)
        await self.cluster.wait_for_answer(node.agent_name, timeout)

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


class SimulatedPlace(LocalPlace):
    """The nodes of a `SimulatedCluster`. One request to its process replaces one to each node."""

    knows_members = True
    cluster: SimulatedCluster

    def __init__(self, cluster: SimulatedCluster) -> None:
        super().__init__(cluster)
        self.title = f"the simulated cluster at {registry.base_of(cluster)}"
        self._statuses: dict[str, str] = {}
        """The status of each client, as last read."""
        self._reading = trio.Lock()
        self.roster.has_strangers = True
        if (spec := cluster.spec).product:
            title = product_named(spec.product).title
            self.notes.append(
                f"The nodes gossip as {title} does, but have swimnomad's API and logs."
            )

    def _node_for(self, name: str, agent_name: str) -> AttachedNode:
        node, spec = super()._node_for(name, agent_name), self.cluster.spec
        if not node.is_client:
            keys = [decode_key(spec.key)] if spec.key else []
            node.is_server, node.label = spec.awaits_leader, self.cluster.nodes[name].label
            node.keyring = Keyring(keys, next(iter(keys), None))
            node.member = name if spec.product else node.member
        return node

    async def start(self, node: AttachedNode) -> None:
        self._statuses.pop(node.name, None)
        await super().start(node)

    async def wait_ready(self, node: AttachedNode) -> None:
        """Wait for a client to register. All waiting clients share the requests."""
        if not node.is_client:
            return
        # It cannot register while there is no leader.
        with trio.move_on_after(REGISTRATION_TIME + len(self.roster.nodes) / CLIENTS_PER_SECOND):
            async with self._reading:
                while self._statuses.get(node.name) != "ready":
                    await trio.sleep(REGISTRATION_POLL)
                    self._statuses = await self.cluster.client_statuses()

    @contextmanager
    def simultaneously(self) -> Iterator[None]:
        with self.cluster.batched(), self.ledger.edit():
            yield

    def outside(self) -> OutsideReport | None:
        return self.cluster.update().outside

    async def refresh(self) -> None:
        self.cluster.refresh()
        self._update_hosts()
        conditions = self.cluster.update().conditions
        for name, node in self.roster.nodes.items():
            node.condition = conditions.get(name, "stopped")  # A new node may not have started.

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        self.cluster.update()  # This writes the buffered lines.
        await super().save_logs(directory, is_whole=is_whole)

    async def limits(self) -> FaultLimits:
        why = "" if self.cluster.spec.allow_faults else "it was started with --no-allow-faults"
        return FaultLimits(links=why)

    async def check_real_time(self) -> None:
        clock = self.cluster.update().time
        with trio.move_on_after(RECOVERY_TIME):
            while clock.speed == 1 and clock.is_behind:
                await trio.sleep(0.5)
                clock = self.cluster.update().time
        if clock.speed != 1 or clock.is_behind:
            raise ClusterRefusal(
                f"a run measures real time, but {self.title} has the speed "
                f"{clock.actual_speed:.2g}; start one that keeps --speed 1, or run without --attach"
            )

    def describe_process(self, node: AttachedNode) -> str:
        return "simulated"

    def shim_part(self, fault: LinkFault) -> None:
        """Return None: the simulated network injects every fault."""

    async def shim_faults(self, names: Collection[str]) -> LinkFaults:
        faults = self.cluster.api_faults()
        return {name: faults.get(name, {}) for name in names}

    async def set_firewalls(
        self, nodes: Collection[AttachedNode], faults: LinkFaults, *, is_forced: bool
    ) -> None:
        self.cluster.set_links(faults)
