"""The Nomad clients of a simulated scenario."""

import random
from collections import ChainMap
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import cached_property, partial

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import OPERATION_TIMEOUT, Address
from swimnomad.features.clients.facts import ClientsListed, NomadClients
from swimnomad.features.clients.sim_client import ClientsPart, SimClient
from swimnomad.features.servers.on_sim import ServerBackend
from swimnomad.features.servers.sim.cluster import RaftCluster
from swimnomad.features.servers.sim.process_loop import time_to_renewal
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.transport import RPC_PORT
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.client.node import BEAT_INTERVAL_MIN
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import ProposalDone
from swimnomad.scenario.backends.sim.operations import run_until
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.sim.host import Host
from swimnomad.sim.world import GOSSIP_PORT
lazy from swimnomad.features.servers.sim.idle import IdleServers

BATCH = 1000
"""Clients that register at once, well below the writes that a leader lets wait."""


class ClientNodes:
    """Starts clients, and reports every change of their status that a leader commits.

    It adds the host of each client to `hosts`.
    """

    def __init__(self, cluster: RaftCluster, stream: EventStream, hosts: dict[str, Host]) -> None:
        self._cluster = cluster
        self._stream, self._clients = stream, stream.facts.of(NomadClients)
        self._index = 0
        self._hosts = hosts
        self.registered_at: dict[str, float] = {}
        """The Unix time of each client's first registration."""
        cluster.servers.observers.append(self._on_raft)

    async def start_all(
        self, run_until: Callable[[float, Callable[[], bool]], Awaitable[None]], is_converged: bool
    ) -> None:
        """Start the clients and, as on real agents, wait until they are ready.

        With `is_converged`, their heartbeats have random phases, as if they had long been running.

        In a served cluster, they register in batches and as ready, which takes half the writes.
        Elsewhere, that would change the runs of existing seeds.
        """
        world, names = self._cluster.world, list(self._clients.lives)
        await run_until(world.now + OPERATION_TIMEOUT, lambda: self._leader() is None)
        size = BATCH if world.is_served else len(names)
        for first in range(0, len(names), size):
            batch = names[first : first + size]
            for name in batch:
                client = self.start(name, as_ready=world.is_served)
                if is_converged:
                    client.first_ttl = self._random_first_ttl
            is_waiting = partial(self._has_fewer_ready, first + len(batch))
            await run_until(world.now + OPERATION_TIMEOUT, is_waiting)

    def _has_fewer_ready(self, count: int) -> bool:
        return len(self._clients.ready) < count

    def _leader(self) -> SimServer | None:
        """Return a leader that is ready to register clients, if there is one."""
        servers = map(self._cluster.server, self._cluster.specs)
        return next((server for server in servers if server and server.is_ready), None)

    def _random_first_ttl(self, node_id: str, ttl: float) -> float:
        """Shorten a client's first TTL, as if a random part of it had already passed."""
        if leader := self._leader():
            shortest = leader.settings.heartbeats.shortest_ttl(len(self._clients.lives))
            rng = random.Random(f"{self._cluster.world.seed}/{node_id}/phase")
            ttl = max(time_to_renewal(shortest, rng), BEAT_INTERVAL_MIN)
            leader.heartbeats.expect(node_id, leader.loop.now + ttl)
        return ttl

    def start(self, name: str, *, as_ready: bool = False) -> SimClient:
        """Boot a client, which is configured with the current addresses of all servers."""
        cluster, world = self._cluster, self._cluster.world
        if name not in self._hosts:
            region = next(iter(cluster.specs.values())).region if world.is_served else "global"
            self._hosts[name] = world.make_host(name, region, is_observed=False)
        self._hosts[name].faults.clear_faults()
        servers = [Address(cluster.host(one).address.host, RPC_PORT) for one in cluster.specs]
        return SimClient(world, self._hosts[name], servers, as_ready=as_ready)

    def is_simulated(self, node: Node) -> bool:
        """Return whether a stored record is that of one of these clients."""
        return node.name in self._hosts and node.http_addr.endswith(f":{GOSSIP_PORT}")

    def _on_raft(self, now: float, node: str, event: Event) -> None:
        server = self._cluster.server(node)
        if not isinstance(event, ProposalDone) or server is None:
            return
        if (index := server.state.index_of(Table.NODES)) > self._index:
            # Real clients can register with a served cluster, too.
            changed = [
                one for one in _changed_nodes(server.state, self._index) if self.is_simulated(one)
            ]
            self._index = index
            for record in changed:
                self.registered_at.setdefault(record.name, self._cluster.world.epoch + now)
            self._stream.emit(ClientsListed(now, {node.name: node.status for node in changed}))


def _changed_nodes(state: StateStore, index: int) -> list[Node]:
    """Return the nodes that were written after a log index, or all if that is no longer known."""
    if state.changes.dropped_until > index:
        return list(state.nodes())
    records = (record for change in state.changes.after(index) for record in change.records)
    return [record for record in records if isinstance(record, Node)]


class ClientBackend(ServerBackend):
    """Also runs Nomad's clients, whose hosts are not among those of the members."""

    @cached_property
    def client_hosts(self) -> dict[str, Host]:
        """The host of each client that has started."""
        return {}

    @cached_property
    def client_nodes(self) -> ClientNodes:
        """Nomad's clients."""
        return ClientNodes(self.cluster, self.stream, self.client_hosts)

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        await super().open(cluster, network)
        if cluster.clients:  # A served cluster may get its first one later.
            await self.client_nodes.start_all(run_until, cluster.start != "empty")

    def _add_parts(self, cluster: ScenarioCluster) -> None:
        super()._add_parts(cluster)
        self._clients_part = ClientsPart(self.world, self._raft_part, self.client_hosts)
        self.parts.append(self._clients_part)

    def _late_sleepers(self) -> IdleServers:
        parts = [self._raft_part, self._clients_part]
        return IdleServers(self.world, self.cluster.servers, self.client_hosts, parts)

    def has_simulated(self, node: Node) -> bool:
        """Return whether a stored record is that of one of the simulated clients."""
        return bool(self.client_hosts) and self.client_nodes.is_simulated(node)

    def host(self, name: str) -> Host:
        return self.client_hosts.get(name) or super().host(name)

    @property
    def hosts(self) -> Mapping[str, Host]:
        return ChainMap(self.client_hosts, self.world.hosts)

    def api_name_of(self, name: str) -> str:
        return name if name in self.client_hosts else super().api_name_of(name)

    def _wake_client(self, name: str) -> Host | None:
        """Return a client's host in order to change it, or None for any other node."""
        if name in self.client_hosts:
            self.world.wake()
        return self.client_hosts.get(name)

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        if self._wake_client(name):
            self.client_nodes.start(name, as_ready=self.world.is_served)
        else:
            await super().restart(
                name, settings, same_data=same_data, new_address=new_address, join=join
            )

    async def kill(self, name: str) -> None:
        if client := self._wake_client(name):
            client.kill()
        else:
            await super().kill(name)

    async def pause(self, name: str) -> None:
        if client := self._wake_client(name):
            client.pause()
        else:
            await super().pause(name)

    async def resume(self, name: str) -> None:
        if client := self._wake_client(name):
            client.resume()
        else:
            await super().resume(name)

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        if client := self._wake_client(name):
            client.faults.set_fault(fault_name, fault)
        else:
            await super().set_fault(name, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        if client := self._wake_client(name):
            client.faults.clear_faults(fault_name)
        else:
            await super().clear_fault(name, fault_name)
