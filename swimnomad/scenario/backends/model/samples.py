"""Samples a modelled pool at regular times, for the charts of its report."""

import numpy as np

from swimnomad.scenario.backends.model.nodes import (
    ANY_STATUS,
    LIVES,
    STATUS_NAMES,
    NodeArrays,
    status_bits,
)
from swimnomad.scenario.backends.model.queues import queue_names
from swimnomad.scenario.facts.events import PoolSampled
from swimnomad.scenario.facts.tables import CORRECT
from swimnomad.sim.model.arrays import Ints, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops.layout import LISTED_FAILED


class PoolSampler:
    """The samples of one run, whose product has the queues of Serf or that of its own updates."""

    def __init__(self, cluster: ModelCluster, nodes: NodeArrays, *, has_serf: bool) -> None:
        self._cluster, self._nodes = cluster, nodes
        self._queues = queue_names(has_serf=has_serf)
        self._previous = 0.0, 0, 0.0
        """The time of the previous sample, and the packets and bytes until then."""

    def sample(self) -> PoolSampled:
        """Return the state of the pool now, and its traffic since the previous sample."""
        cluster, running, state = self._cluster, self._nodes.running, self._cluster.state
        nodes = max(int(np.count_nonzero(running)), 1)
        listed = np.array([its[running].sum() for its in cluster.members["statuses"].T[1:]]) / nodes
        since, packets, size = self._previous
        self._previous = cluster.now, state.datagrams + state.streams, state.bytes
        node_seconds = nodes * (cluster.now - since) or 1.0
        peers = self._peers_of_failed_members()
        return PoolSampled(
            cluster.now,
            statuses=dict(zip(STATUS_NAMES[1:], listed.round(1).tolist(), strict=True)),
            stale=self._stale(),
            depths={
                name: int(cluster.depths(queue).max()) if state.queues[queue].busy else 0
                for queue, name in self._queues.items()
            },
            messages=round((self._previous[1] - packets) / node_seconds, 2),
            bytes=round((self._previous[2] - size) / node_seconds),
            running=int(np.count_nonzero(running)),
            failed_members=len(peers),
            fewest_peers=int(peers.min()) if len(peers) else 0,
            most_peers=int(peers.max(initial=0)),
        )

    def _peers_of_failed_members(self) -> Ints:
        """Return how many running nodes list a member as failed, for each member with any."""
        lists = self._cluster.lists
        subjects = lists.maybe_listed_as(LISTED_FAILED)
        others = np.full(len(subjects), ANY_STATUS & ~status_bits(["failed"]), np.uint8)
        counts = lists.count_other(where(self._nodes.running), subjects, others)
        peers: Ints = counts[counts > 0]
        return peers

    def _stale(self) -> float:
        """Return the fraction of wrong entries, in the lists that decide convergence."""
        observers, wrong, entries = where(self._nodes.running), 0, 0
        for life, allowed in CORRECT.allowed.items():
            subjects = where(self._nodes.lives == LIVES.index(life))
            bits = np.full(len(subjects), status_bits(allowed), np.uint8)
            wrong += int(self._cluster.lists.count_other(observers, subjects, bits).sum())
            entries += len(observers) * len(subjects)
        return wrong / (entries or 1)
