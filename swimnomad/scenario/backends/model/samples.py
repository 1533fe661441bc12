"""Samples a modelled pool at regular times, for the charts of its report."""

from __future__ import annotations

import numpy as np

from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.lists import STATUS_NAMES
from swimnomad.scenario.facts.events import PoolSampled
from swimnomad.scenario.facts.queues import QUEUE_NAMES


class PoolSampler:
    """The samples of one run, whose product may have only the queue of broadcasts."""

    def __init__(self, facts: ModelFacts, *, has_serf: bool) -> None:
        self._facts = facts
        self._queues = QUEUE_NAMES if has_serf else QUEUE_NAMES[:1]
        self._previous = 0.0, 0, 0.0
        """The time of the previous sample, and the packets and bytes until then."""

    def sample(self) -> PoolSampled:
        """Return the state of the pool now, and its traffic since the previous sample."""
        cluster, watch = self._facts.cluster, self._facts.converged
        running, state = self._facts.nodes.running, cluster.state
        nodes = max(int(np.count_nonzero(running)), 1)
        listed = cluster.members["statuses"][running].sum(0) / nodes
        since, packets, size = self._previous
        self._previous = cluster.now, state.datagrams + state.streams, state.bytes
        node_seconds = nodes * (cluster.now - since) or 1.0
        return PoolSampled(
            cluster.now,
            statuses=dict(zip(STATUS_NAMES[1:], listed[1:].round(1).tolist(), strict=True)),
            stale=watch.wrong / (watch.wanted.pairs or 1),
            depths={
                name: int(cluster.depths(queue).max()) if state.queues[queue].busy else 0
                for queue, name in enumerate(self._queues)
            },
            messages=round((self._previous[1] - packets) / node_seconds, 2),
            bytes=round((self._previous[2] - size) / node_seconds),
        )
