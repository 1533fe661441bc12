"""The rest of the ring, which both simulators report through its samples."""

import math
from collections.abc import Iterator

from swimnomad.features.ring.facts import RING, SAMPLE_INTERVAL, Ring, RingSampled
from swimnomad.features.ring.keys import RingKeys
from swimnomad.features.ring.settings import ring_settings
from swimnomad.protocol.swim.broadcasts import retransmit_limit
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.rest import Calm, Part, Unrest

MISSED_TRANSMISSIONS = 12
"""The transmissions of a ring entry that a peer does not miss in a row. Gossip misses a peer with a
probability of about e^-t if each node transmits t times."""


class RingPart(Part):
    """The copies of dskit's ring. Create it before the first sample."""

    def __init__(self, stream: EventStream, cluster: ScenarioCluster) -> None:
        self._facts, self._cluster = stream.facts, cluster
        self._settings = ring_settings(cluster.agent_values)
        self._sample: RingSampled | None = None
        stream.listen(RingSampled, self._on_sample)

    def _on_sample(self, sample: RingSampled) -> None:
        self._sample = sample

    @property
    def period(self) -> float:
        return self._settings.heartbeat_period

    @property
    def reaction_time(self) -> float:
        return self._settings.heartbeat_timeout + SAMPLE_INTERVAL

    def disturbance(self) -> str:
        swim, count = self._cluster.serf_config.swim, self._facts.nodes.count
        # A timestamp is rounded down to a whole second.
        margin = self._settings.heartbeat_timeout - 1 - self._cluster.bound(count).spread
        heartbeats = math.floor(margin / self.period) if swim.gossip_interval else 0
        transmissions = heartbeats * retransmit_limit(swim.retransmit_mult, count)
        is_reliable = swim.gossip_nodes and transmissions >= MISSED_TRANSMISSIONS
        return "" if is_reliable else "ring heartbeats that can miss their timeout"

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        bound, sample = self._cluster.bound(self._facts.nodes.count), self._sample
        patience = self.reaction_time + self.period + bound.total
        if sample is None or self._is_ageing(sample, calm.since):
            yield Unrest("the ring's heartbeats to arrive or time out", patience, aspect=RING)
        if self._is_changing():
            waits = self._settings.join_after + self._settings.observe_period
            patience += waits + self._cluster.of(RingKeys).replay_time
            yield Unrest("ingesters to become ACTIVE", patience, aspect=RING)
        if sample is not None and (count := self._count_wrong(sample)):
            text = "the copies of the ring to settle"
            yield Unrest(text, patience, count, can_recur=False, aspect=RING)
        yield Unrest("the ring's heartbeats, which never end", 0.0, aspect="queues")

    def _is_changing(self) -> bool:
        """Return whether a running ingester is starting, or some copy has yet to learn that."""
        running, views = (
            self._facts.nodes.with_life("running"),
            self._sample.views if self._sample else (),
        )
        if any(name in running for name in self._facts.of(Ring).serves):
            return True
        is_unlisted = any(
            view.observers & ~view.listed & self._facts.of(Ring).entries.bits for view in views
        )
        return is_unlisted or any((one.joining | one.leaving) & ~one.unhealthy for one in views)

    def _is_ageing(self, sample: RingSampled, since: float) -> bool:
        """Return whether a healthy entry is from before `since`, so that it may be the last one."""
        if not self._facts.of(Ring).has_ready_node and sample.time <= since + self.reaction_time:
            return True
        return sample.time <= since or sample.time - sample.oldest_age < since

    def _count_wrong(self, sample: RingSampled) -> int:
        """Return by how much the copies differ from having the entries of their pool as healthy."""
        numbering, tables, count = self._facts.nodes.numbering, self._facts.lists.tables, 0
        for view in sample.views:
            observers, listed, unhealthy = (NodeSet(numbering, bits) for bits in view[:3])
            healthy, unvisited = listed - unhealthy, observers
            while unvisited:
                peers = tables.peers_by_status(unvisited[0]).get("alive", ())
                pool = numbering.set_of(peers) | numbering.set_of((unvisited[0],))
                count += len(pool - observers) + len(healthy - pool) + len(unhealthy & pool)
                unvisited -= pool
        return count
