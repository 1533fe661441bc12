"""Simulated Raft servers that emit their state to the run."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from swimnomad.base.names import Address
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.products.agent_settings import AUTOPILOT_SETTINGS, heartbeat_settings
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.events import BecameLeader, LostLeadership
from swimnomad.scenario.facts.leadership import LeadershipClaimed
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.cluster import CoreFactory, SimCluster
from swimnomad.sim.host import Host
from swimnomad.sim.servers.server import SimServer
from swimnomad.sim.servers.settings import RaftSettings
from swimnomad.sim.world import World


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
    )


class ServerCluster(SimCluster):
    """Reports leader changes and unexpected server exits, such as after a disk failure."""

    def __init__(
        self, world: World, make_core: CoreFactory, raft: RaftSettings, stream: EventStream
    ) -> None:
        super().__init__(world, make_core, raft)
        self._stream, self._facts = stream, stream.facts
        assert self.servers is not None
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
        if self.servers is None or (server := self.server(host.name)) is None:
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
        if news := self._facts.raft.news(self.world.now, server.name, view):
            self._stream.emit(news)

    def _name_of(self, address: Address) -> str:
        host = self._nodes.get(address.host)
        return host.name if host and host.address.host == address.host else str(address)
