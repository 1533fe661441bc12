"""The modelled cluster of a scenario and its clock."""

from __future__ import annotations

import numpy as np

from swimnomad.nomad.config.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.network import paths_of
from swimnomad.scenario.backends.model.nodes import NodeNumbers
from swimnomad.scenario.backends.model.sizes import message_sizes
from swimnomad.scenario.backends.model.stalls import ModelStalls
from swimnomad.scenario.runtime.backend import Usage
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.tcp_packets import tcp_settings


class ModelBackend:
    """The cluster-wide subset of `Backend`. Steps and checks reach the nodes through `facts`."""

    name = "model"

    def __init__(self, scenario: Scenario, facts: Facts, seed: int, excuse_grace: float) -> None:
        spec, network = scenario.cluster, scenario.network
        places = spec.node_places
        swim = gossip_settings(spec.profile, spec.scale, spec.settings)
        serf = serf_settings(spec.settings, SerfConfig(swim=swim))
        self.cluster = ModelCluster(
            len(places),
            swim,
            seed,
            paths=paths_of(network, places),
            sizes=message_sizes(len(places), is_compressed=swim.compression, compat=spec.compat),
            reconnect_interval=serf.reconnect_interval,
            tcp=tcp_settings(spec.settings) if spec.definition.packets == "tcp" else None,
        )
        self.facts = ModelFacts(self.cluster, NodeNumbers(places, facts.hits), facts, excuse_grace)
        self._stalls = [
            ModelStalls(network, number, places, self.facts, seed)
            for number in range(len(network.stalls))
        ]
        self.node_seconds = 0.0
        """Total running time of all nodes, in seconds."""

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return self.cluster.now

    async def wait_until(self, time: float) -> None:
        """Advance the model to `time`, starting any network stalls that fall due."""
        running = int(np.count_nonzero(self.cluster.members.is_running))
        self.node_seconds += (time - self.now) * running
        while due := [one for one in self._stalls if one.next_time <= time]:
            stalls = min(due, key=lambda one: one.next_time)
            self.cluster.run_until(stalls.next_time)
            stalls.begin()
        self.cluster.run_until(time)

    async def total_usage(self) -> Usage:
        """Return the total traffic sent by all nodes."""
        members = self.cluster.members
        return Usage(members.datagrams + members.streams, round(members.bytes))

    async def collect_warnings(self) -> None:
        """Do nothing: warnings are not modelled."""

    def journal_sha256(self) -> None:
        """Return None: the model keeps no journal."""

    def busy_seconds(self) -> None:
        """Return None: CPU load does not affect virtual time."""

    async def close(self) -> None:
        """Remove all listeners from the cluster."""
        self.cluster.claims.listeners.clear()
