"""The `sim` backend of a cluster with servers, which emit their state to the run."""

from collections.abc import Mapping, Sequence
from functools import cached_property, partial
from typing import Any

import msgspec

from swimnomad.base.names import Address
from swimnomad.features.servers.facts import RaftStates
from swimnomad.features.servers.history import Then, TokenRequest
from swimnomad.features.servers.leadership import LeadershipClaimed
from swimnomad.features.servers.sim.cluster import RaftCluster
from swimnomad.features.servers.sim.rest import RaftPart
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.settings import RaftSettings
from swimnomad.features.servers.sim_control import SimServers
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.products.agent_settings import AUTOPILOT_SETTINGS, heartbeat_settings
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import BecameLeader, LostLeadership
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import DiskCrash, ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.sim.cluster import CoreFactory, SimCluster
from swimnomad.sim.host import Host
from swimnomad.sim.world import World
lazy from swimnomad.features.servers.sim.idle import IdleServers
lazy from swimnomad.features.servers.sim_requests import OutsideClients
lazy from swimnomad.scenario.backends.sim.watch import SimWatch
lazy from swimnomad.sim.excess import Excess


def raft_settings(cluster: ScenarioCluster, values: Mapping[str, Any]) -> RaftSettings:
    """Return the Raft settings of a server with these values of `AGENT_TYPES`."""
    limits = {
        "pre_vote": not values["raft_prevote_disabled"],
        "snapshot_interval": values["raft_snapshot_interval"],
        "snapshot_threshold": values["raft_snapshot_threshold"],
        "trailing_entries": values["raft_trailing_logs"],
    }
    is_upstream = cluster.definition.compat == "upstream"
    if is_upstream:
        limits["periodic_timer"] = True
    return RaftSettings(
        values["raft_multiplier"],
        AutopilotConfig(**{name: values[name] for name in AUTOPILOT_SETTINGS}),
        values["raft_protocol"],
        limits,
        cluster.definition.transfers(cluster.version),
        is_upstream,
        heartbeat_settings(values),
        cluster.definition.follows_addresses,
        values["graceful_timeout"],
        values["migrate_raft_ids"],
        values["remove_unknown_peers"],
        cluster.definition.keeps_stats(cluster.version),
        cluster.definition.removes_dead_singly(cluster.version),
        cluster.definition.shutdown,
    )


class ServerCluster(RaftCluster):
    """Reports leader changes and unexpected server exits, such as after a disk failure."""

    def __init__(
        self, world: World, make_core: CoreFactory, raft: RaftSettings, stream: EventStream
    ) -> None:
        super().__init__(world, raft, make_core)
        self._stream, self._facts = stream, stream.facts
        self.servers.observers.append(self._on_raft)
        self._nodes: dict[str, Host] = {}
        """The server that has last booted at each IP address."""
        world.boot_observers.append(self._on_boot)

    def stop(self, name: str) -> None:
        """Shut a node down. A node that stops without leaving counts as killed."""
        super().stop(name)
        self._stream.emit(LeadershipClaimed(self.world.now, name, is_leader=False))
        if self._facts.nodes.lives.get(name) == "running":
            self._stream.set_life(self.world.now, name, "killed")

    def _on_raft(self, now: float, node: str, event: Event) -> None:
        if isinstance(event, BecameLeader | LostLeadership):
            self._stream.emit(LeadershipClaimed(now, node, isinstance(event, BecameLeader)))

    def _on_boot(self, host: Host) -> None:
        if (server := self.server(host.name)) is None:
            return
        self._nodes[host.address.host] = host
        server.on_view = partial(self._record_view, server)
        for other in self.servers.running.values():  # An address may have changed its owner.
            self._record_view(other)

    def _record_view(self, server: SimServer) -> None:
        name_of, peers = self._name_of, server.configuration
        view = RaftInfo(
            leader=None if server.leader is None else name_of(server.leader),
            term=server.term,
            peers=tuple(name_of(peer.address) for peer in peers),
            non_voters=tuple(name_of(peer.address) for peer in peers if not peer.is_voter),
        )
        if news := self._facts.of(RaftStates).news(self.world.now, server.name, view):
            self._stream.emit(news)

    def _name_of(self, address: Address) -> str:
        host = self._nodes.get(address.host)
        return host.name if host and host.address.host == address.host else str(address)


class ServerBackend(SimBackend):
    """Runs Raft on the nodes that are servers."""

    cluster: ServerCluster

    def _make_cluster(self, cluster: ScenarioCluster) -> SimCluster:
        settings = raft_settings(cluster, cluster.agent_values)
        made = ServerCluster(self.world, self._core_factory, settings, self.stream)
        made.settings_of = lambda name: raft_settings(cluster, self.cores.settings_of(name).values)
        if self.invariants is not None:
            made.servers.report = self.invariants.report
        return made

    def _make_watch(self) -> SimWatch:
        watch = super()._make_watch()
        self.cluster.servers.observers.append(watch.on_raft)
        return watch

    def _add_parts(self, cluster: ScenarioCluster) -> None:
        super()._add_parts(cluster)
        self._raft_part = RaftPart(self.world, self.cluster.servers)
        self.parts.append(self._raft_part)

    def _late_sleepers(self) -> IdleServers:
        return IdleServers(self.world, self.cluster.servers, {}, [self._raft_part])

    def stop_recording(self) -> None:
        super().stop_recording()
        self.cluster.servers.observers.clear()

    async def start(
        self, name: str, settings: NodeSettings, region: str, join: Sequence[str], copy_of: str = ""
    ) -> None:
        if copy_of:
            self.cluster.copy_disk(copy_of, name)
        await super().start(name, settings, region, join)
        for replaced, successor in self.facts.nodes.successors.items():
            if successor == name:
                self.cluster.servers.retire(replaced)

    def _looks_ahead(self, name: str, *, same_data: bool) -> bool:
        has_raft_peers = same_data and self.cluster.server(name) is not None
        return not has_raft_peers and super()._looks_ahead(name, same_data=same_data)

    def excesses(self) -> Sequence[Excess]:
        return self.cluster.servers.excesses

    def servers(self) -> SimServers:
        """Return the Raft servers, for the steps that look inside them."""
        return SimServers(self.cluster, self.facts)

    async def raft_views(self, names: Sequence[str]) -> dict[str, RaftInfo]:
        """Return the Raft status of those nodes that are running servers."""
        return {
            name: msgspec.structs.replace(self.facts.of(RaftStates).views[name], term=server.term)
            for name in names
            if (server := self.cluster.server(name))
        }

    @cached_property
    def _clients(self) -> OutsideClients:
        hold_time = self.spec.definition.hold_time
        return OutsideClients(self.cluster, hold_time, are_local=bool(self.spec.product))

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a client request to a node, and pass the reply to `then`."""
        self._clients.ask(name, request, then, is_local=is_local)

    async def set_disk(self, name: str, *, crash: DiskCrash, full: bool, slow: float) -> None:
        """Replace the faults of a node's disk."""
        disk = self.cluster.disk(name)
        disk.lose_unsynced(crash == "lose")
        disk.tear(crash == "tear")
        disk.fill(full)
        disk.slow(slow)

    def prepare_log(self, name: str, data: str) -> None:
        disk = self.cluster.disk(name)
        if data == "older":
            disk.put_back(disk.at_start)
        elif data == "empty-log":
            disk.wipe()
        elif data == "same":
            disk.load()
