"""A simulated cluster whose nodes also run Raft, unless they are clients."""

from collections.abc import Callable, Sequence
from functools import partial
from itertools import takewhile

from msgspec.structs import replace

from swimnomad.features.servers.sim.disk import Disk
from swimnomad.features.servers.sim.leaving import leave_raft_and_gossip
from swimnomad.features.servers.sim.region import Servers
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.protocol.serf.inputs import ForceLeave
from swimnomad.protocol.swim.effects import Event
from swimnomad.sim.cluster import CoreFactory, NodeSpec, SimCluster, nomad_core
from swimnomad.sim.host import Host
from swimnomad.sim.world import World


class RaftCluster(SimCluster):
    """A `SimCluster` with servers.

    Attributes:
        servers: The Raft servers.
        settings_of: Returns the settings with which a server starts; by default, `raft`.
    """

    def __init__(
        self, world: World, raft: RaftSettings, make_core: CoreFactory = nomad_core
    ) -> None:
        self.servers = Servers(world, raft, self._force_leave, self.stop)
        self.settings_of: Callable[[str], RaftSettings] = lambda name: raft
        super().__init__(world, make_core)

    def converge(self, hosts: Sequence[Host]) -> None:
        super().converge(hosts)
        for host in hosts:
            if server := self.server(host.name):
                server.randomize_phases()

    def _expected(self, size: int) -> int:
        return size

    def copy_disk(self, original: str, name: str) -> None:
        """Give a node that is about to start a copy of a server's disk, with its node ID."""
        self.servers.copy_disk(self.servers.disk(original), name)
        self._node_ids[name] = self._node_ids[original]

    def leave(self, name: str, done: Callable[[], None]) -> None:
        """Make a node leave both Raft and the gossip pool."""
        if server := self.server(name):
            self.world.wake()
            leave_raft_and_gossip(server, partial(self.command, name), done)
        else:
            super().leave(name, done)

    def restart(
        self, name: str, *, same_data: bool, new_address: bool, join: Sequence[str]
    ) -> None:
        if not same_data:
            self.disk(name).wipe()
        super().restart(name, same_data=same_data, new_address=new_address, join=join)

    def _start_process(self, host: Host, spec: NodeSpec) -> None:
        if spec.is_client:
            super()._start_process(host, spec)
            return
        name, servers = host.name, self.servers
        node_id, raft = self._node_ids.get(name, ""), self.settings_of(name)
        if raft.migrates_ids and raft.protocol == 3:
            node_id = servers.migrate(name, spec.region, node_id)
        stored = servers.disk(name).load()
        spec = replace(
            spec, address=host.address.host, node_id=node_id, raft_protocol=raft.protocol
        )
        super()._start_process(host, spec)
        self._node_ids[name] = self._cores[name].serf.local_member.tags.get("id", "")
        servers.boot(host, spec.region, spec.expect, stored, raft)

    def _before_exit(self, name: str, *, in_good_order: bool) -> None:
        super()._before_exit(name, in_good_order=in_good_order)
        self.servers.end(name, in_good_order=in_good_order)

    def _on_event(self, now: float, node: str, event: Event) -> None:
        self.servers.on_gossip(node, event)
        super()._on_event(now, node, event)

    def is_copy(self, name: str) -> bool:
        """Return whether a server has the node ID of one that was started before it."""
        earlier = takewhile(lambda other: other != name, self.specs)
        return self._node_ids[name] in map(self._node_ids.get, earlier)

    def server(self, name: str) -> SimServer | None:
        """Return a node's Raft server, or None if it is down or a client."""
        return self.servers.get(name)

    def disk(self, name: str) -> Disk:
        """Return the disk that holds a node's Raft log, for fault injection.

        Raises:
            UsageError: If the node is unknown.
        """
        self.host(name)
        return self.servers.disk(name)

    def _force_leave(self, by: str, member: str) -> None:
        self.command(by, lambda operation: ForceLeave(operation, member, False), lambda _: None)


def server_on(cluster: SimCluster, name: str) -> SimServer | None:
    """Return the running Raft server of a node, in a cluster that may have no Raft."""
    return cluster.server(name) if isinstance(cluster, RaftCluster) else None
