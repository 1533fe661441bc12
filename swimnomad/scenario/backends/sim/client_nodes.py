"""The Nomad clients of a simulated scenario."""

from __future__ import annotations

from swimnomad.base.names import Address
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import ProposalDone
from swimnomad.scenario.runtime.nomad_clients import NomadClients
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.host import Host
from swimnomad.sim.nomad_clients import start_client
from swimnomad.sim.servers.transport import RPC_PORT


class ClientNodes:
    """Starts clients, and reports every change of their status that a leader commits.

    It adds the host of each client to `hosts`.
    """

    def __init__(self, cluster: SimCluster, clients: NomadClients, hosts: dict[str, Host]) -> None:
        self._cluster = cluster
        self._clients = clients
        self._index = 0
        self._hosts = hosts
        if cluster.servers is not None:
            cluster.servers.observers.append(self._on_raft)

    def has_leader(self) -> bool:
        """Return whether a leader is ready to register clients."""
        servers = map(self._cluster.server, self._cluster.specs)
        return any(server and server.is_ready for server in servers)

    def start(self, name: str) -> None:
        """Boot a client, which is configured with the current addresses of all servers."""
        cluster, world = self._cluster, self._cluster.world
        if name not in self._hosts:
            self._hosts[name] = world.make_host(name, is_observed=False)
        self._hosts[name].faults.clear_faults()
        servers = [Address(cluster.host(one).address.host, RPC_PORT) for one in cluster.specs]
        start_client(world, self._hosts[name], servers)

    def _on_raft(self, now: float, node: str, event: Event) -> None:
        server = self._cluster.server(node)
        if not isinstance(event, ProposalDone) or server is None:
            return
        if (index := server.state.index_of(Table.NODES)) > self._index:
            changed = _changed_nodes(server.state, self._index)
            self._index = index
            self._clients.saw(now, {node.name: node.status for node in changed})


def _changed_nodes(state: StateStore, index: int) -> list[Node]:
    """Return the nodes that were written after a log index, or all if that is no longer known."""
    if state.changes.dropped_until > index:
        return list(state.nodes())
    records = (record for change in state.changes.after(index) for record in change.records)
    return [record for record in records if isinstance(record, Node)]
