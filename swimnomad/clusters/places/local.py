"""The clusters of `cluster up`: agent processes, or one process that simulates them."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import trio

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.ledger import Ledger
from swimnomad.clusters.places.place import (
    AttachOptions,
    ControlledPlace,
    FaultLimits,
    LinkFaults,
    Use,
    running,
)
from swimnomad.errors import ClusterRefusal, OperationError, UsageError
from swimnomad.live.cluster import registry
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS
from swimnomad.live.cluster.control import read_spec
from swimnomad.live.cluster.local import LocalCluster
from swimnomad.live.cluster.simulated import SimulatedCluster
from swimnomad.live.cluster.state import Role
from swimnomad.nomad.config.blocks import Ports
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.command_line import read_settings
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.protocol.gossip_keys import decode_key
from swimnomad.protocol.wire.keyring import Keyring

REGISTRATION_TIME = 5.0
"""Seconds to wait for the servers to mark a restarted client as ready."""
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
    for node in place.roster.members.values():
        line = " ".join(cluster.nodes[node.agent_name].command)
        node.documents = await read_settings(line, OWN_AGENT, _read_file, {}, place.notes)
    return place


async def _read_file(path: str) -> Mapping[str, str]:
    return {path: await trio.Path(path).read_text()}


class LocalPlace(ControlledPlace):
    """The agents of a `LocalCluster`, which inject their own link faults.

    Args:
        cluster: The cluster.
        names: Other names for its agents. No other command then shares it, or reads its ledger.
    """

    def __init__(self, cluster: LocalCluster, names: Sequence[str] = ()) -> None:
        agents = zip(names or cluster.nodes, cluster.nodes, strict=True)
        nodes = [_node_for(cluster, name, agent_name) for name, agent_name in agents]
        base = registry.base_of(cluster)
        super().__init__(f"the local cluster at {base}", f"local:{base}", nodes)
        self.cluster = cluster
        self.ledger = Ledger(None if names else cluster.directory, [str(cluster.owner)])
        logs = {node.name: cluster.log_path(node.agent_name) for node in nodes}
        self._log_starts = {name: log.stat().st_size for name, log in logs.items() if log.exists()}

    async def refresh(self) -> None:
        self.cluster.refresh()
        for node in self.roster.nodes.values():
            node.condition = self.cluster.condition(node.agent_name)

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        for name, start in self._log_starts.items():
            source = self.cluster.log_path(self.roster.nodes[name].agent_name)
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
        await self.cluster.start(node.agent_name)

    async def wait_ready(self, node: AttachedNode) -> None:
        """Wait for a client to register. `start` has already waited for a response."""
        if node.is_client:
            with suppress(OperationError):  # A client cannot register while there is no leader.
                await self.cluster.wait_registered(REGISTRATION_TIME, [node.agent_name])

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
        self._spec = spec = read_spec(cluster.directory)
        keys = [decode_key(spec.key)] if spec.key else []
        for node in self.roster.members.values():
            node.is_server, node.label = spec.awaits_leader, cluster.nodes[node.name].label
            node.keyring = Keyring(keys, next(iter(keys), None))
            if spec.product:
                node.member = node.name
        self.roster.has_strangers = True
        self.roster.index_addresses()
        if spec.product:
            title = product_named(spec.product).title
            self.notes.append(
                f"The nodes gossip as {title} does, but have swimnomad's API and logs."
            )

    @contextmanager
    def simultaneously(self) -> Iterator[None]:
        with self.cluster.batched(), self.ledger.edit():
            yield

    def outside(self) -> OutsideReport | None:
        return self.cluster.update().outside

    async def refresh(self) -> None:
        for name, condition in self.cluster.update().conditions.items():
            if node := self.roster.nodes.get(name):
                node.condition = condition

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        self.cluster.update()  # This writes the buffered lines.
        await super().save_logs(directory, is_whole=is_whole)

    async def limits(self) -> FaultLimits:
        why = "" if self._spec.allow_faults else "it was started with --no-allow-faults"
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


def _node_for(cluster: LocalCluster, name: str, agent_name: str) -> AttachedNode:
    record = cluster.nodes[agent_name]
    node = AttachedNode(name, record.place.host, OWN_AGENT)
    defaults, ports = Ports(), record.place.ports
    node.ports = {defaults.http: ports.http, defaults.rpc: ports.rpc, defaults.serf: ports.serf}
    node.agent_name, node.member = agent_name, f"{agent_name}.global"
    node.is_client, node.is_server = record.role is Role.CLIENT, record.role is Role.SERVER
    node.condition = cluster.condition(agent_name)
    node.public_url = node.http_url
    return node
