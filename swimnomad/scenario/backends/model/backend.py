"""The modelled cluster of a scenario and its clock."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import lru_cache
from typing import Literal

import numpy as np

from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Ack, Alive, IndirectPing, Ping, Suspect
from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.network import paths_of
from swimnomad.scenario.backends.model.nodes import NodeNumbers
from swimnomad.scenario.backends.model.stalls import ModelStalls
from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm, VirtualTasks
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster
from swimnomad.scenario.steps.base.backend import Usage, Work, run_to_end
from swimnomad.scenario.steps.base.kinds import Scenario
from swimnomad.sim.cores import gossip_node
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.members import MessageSizes
from swimnomad.sim.tcp_packets import tcp_settings

SAMPLE_MAX = 200
"""Maximum sample size. The LZW dictionary is full at this size, so compression levels off."""


class ModelBackend:
    """The cluster-wide subset of `Backend`. Steps and checks reach the nodes through `facts`."""

    name = "model"

    def __init__(self, scenario: Scenario, stream: EventStream, seed: int) -> None:
        spec, network = scenario.cluster, scenario.network
        places = spec.node_places
        swim = gossip_settings(spec.profile, spec.scale, spec.settings)
        serf = serf_settings(spec.settings, SerfConfig(swim=swim))
        self.cluster = ModelCluster(
            len(places),
            swim,
            seed,
            paths=paths_of(network, places),
            sizes=message_sizes(
                len(places),
                is_compressed=swim.compression,
                compat=spec.compat,
                product=spec.product,
                ack_payload=spec.added_probe_bytes,
            ),
            reconnect_interval=serf.reconnect_interval,
            tcp=tcp_settings(spec.settings) if spec.definition.packets == "tcp" else None,
        )
        self.facts = ModelFacts(self.cluster, NodeNumbers(places, stream.facts.nodes.hits), stream)
        self._stalls = [
            ModelStalls(network, number, places, self.facts, seed)
            for number in range(len(network.stalls))
        ]
        self.node_seconds = 0.0
        """Total running time of all nodes, in seconds."""
        self.tasks = VirtualTasks(self)
        self.before_advance: Callable[[float], None] = lambda _: None
        self.next_step_time: Callable[[], float] = lambda: math.inf

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return self.cluster.now

    def new_alarm(self) -> VirtualAlarm:
        """Return an alarm on the model's clock."""
        return VirtualAlarm()

    async def start_task(self, work: Work) -> None:
        """Start a task in virtual time."""
        self.tasks.start(work())

    def inspect_nodes(self) -> None:
        """Do nothing: the model runs no programs."""

    def run(self, time: float, must_stop: object, /) -> bool:
        """Advance the model to the end of the tick that contains `time`.

        Only a step or a network stall ends a tick early, so a check never changes the run.
        """
        self.before_advance(time)
        cluster, start = self.cluster, self.now
        running = int(np.count_nonzero(cluster.members.is_running))
        while cluster.now < time:
            next_stall = min((one.next_time for one in self._stalls), default=math.inf)
            cluster.run_until(time, min(next_stall, max(time, self.next_step_time())))
            for stalls in self._stalls:
                while stalls.next_time <= cluster.now:
                    stalls.begin()
        self.node_seconds += (self.now - start) * running
        self.facts.report()
        return True

    async def total_usage(self) -> Usage:
        """Return the total traffic sent by all nodes."""
        members = self.cluster.members
        return Usage(members.datagrams + members.streams, round(members.bytes))

    async def take_samples(self) -> None:
        """Do nothing: the model samples nothing."""

    async def collect_warnings(self) -> None:
        """Do nothing: warnings are not modelled."""

    def report_counters(self) -> None:
        """Do nothing: packets are not modelled one by one."""

    def journal_sha256(self) -> None:
        """Return None: the model keeps no journal."""

    def busy_seconds(self) -> None:
        """Return None: CPU load does not affect virtual time."""

    async def close(self) -> None:
        """End all tasks, and remove all listeners from the cluster."""
        self.tasks.close()
        self.cluster.claims.listeners.clear()


@lru_cache(maxsize=32)
def message_sizes(
    nodes: int,
    *,
    is_compressed: bool,
    compat: Literal["safe", "upstream"] = "safe",
    product: str = "",
    ack_payload: int = 0,
) -> MessageSizes:
    """Return message sizes for a cluster of `nodes` members. Only push/pull is compressed."""
    count = min(nodes, SAMPLE_MAX)
    settings: dict[str, object] = {"compression": is_compressed, "probe_interval": 0.0}
    sample = ScenarioCluster(
        nodes=count, product=product, overrides=settings, start="converged", compat=compat
    )
    backend = SimBackend(EventStream(), 0, has_journal=False)
    run_to_end(backend.open(sample, NetworkSpec()))
    hosts = list(backend.world.hosts.values())
    while not (state := max(host.traffic.stream_bytes_sent for host in hosts)):
        backend.world.schedule.step()
    own = gossip_node(hosts[-1].core).own
    name = own.name.replace(str(count), str(nodes // 2))
    run_to_end(backend.close())
    return MessageSizes(
        ping=len(encode(Ping(1, name, own.ip, own.port, name))),
        ack=len(encode(Ack(1))),
        indirect_ping=len(
            encode(IndirectPing(1, name, own.ip, own.port, True, own.ip, own.port, name))
        ),
        alive=len(encode(Alive(name, 1, own.ip, own.port, own.meta, own.versions))),
        accusation=len(encode(Suspect(name, 1, name))),
        record=state / count,
        ack_payload=ack_payload,
    )
