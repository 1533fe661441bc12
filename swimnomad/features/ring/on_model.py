"""Makes modelled nodes gossip dskit's hash ring, and samples their copies of it."""

import math
from collections import defaultdict

import numpy as np

from swimnomad.features.ring.facts import SAMPLE_INTERVAL, RingSampled, RingView
from swimnomad.features.ring.keys import RingKeys, has_ring, is_selected
from swimnomad.features.ring.rest import RingPart
from swimnomad.features.ring.settings import entry_bytes, ring_settings
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.sim.model.arrays import Ints, where


class ModelRing(FeaturePart[ModelBackend]):
    """The ring of a pool in which all or none of the initial nodes are running."""

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return has_ring(cluster)

    def __init__(self, backend: ModelBackend) -> None:
        super().__init__(backend)
        self._cluster, self._spec, self._nodes = backend.cluster, backend.spec, backend.nodes
        self._application, self._emit = backend.application, backend.stream.emit
        self._ring = ring_settings(backend.spec.agent_values)
        backend.parts.append(RingPart(backend.stream, backend.spec))
        backend.stream.listen(NodeAdded, lambda added: self._add_member(added.node))

    async def open(self) -> None:
        ring, names = self._ring, self._nodes.names
        length = self._spec.name_length or len(names[len(names) // 2])
        sizes = entry_bytes(length, ring.num_tokens), ring.tombstone_bytes(length)
        self._application.set_heartbeats(ring.heartbeat_period, *sizes)
        for name in names:
            self._add_member(name)
        if self._cluster.state.count:
            self._application.converge_ring(self._backend.phases)
        self.sample_ring()  # At once, because a step at 0 s can already break the quorum.

    def _add_member(self, name: str) -> None:
        member = self._nodes.number_of(name)
        spec, nodes = self._spec, self._backend.stream.facts.nodes
        is_in_ring = is_selected(spec, spec.of(RingKeys).ring, nodes, name)
        self._application.set_in_ring(member, is_in_ring=is_in_ring)

    async def _sample_again(self) -> None:
        self.sample_ring()

    def sample_ring(self) -> None:
        now, ring, application = self._cluster.now, self._ring, self._application
        self._cluster.flush()
        observers = where(self._nodes.running & self._cluster.is_running)
        members, held = application.ring_entries(observers)
        is_listed = (held > 0) & (held & 1 == 0)
        # Timestamps are rounded down to whole seconds. An action can run just before it is due.
        due = now + EPSILON
        healthy_from = application.first_value_from(math.floor(due - ring.heartbeat_timeout) + 1)
        is_unhealthy = is_listed & (held < healthy_from)
        healthy = held[is_listed & ~is_unhealthy]
        oldest = math.floor(application.time_of(int(healthy.min()))) if len(healthy) else now
        copies: dict[bytes, list[int]] = defaultdict(list)
        for row, packed in enumerate(np.packbits(np.hstack((is_listed, is_unhealthy)), axis=1)):
            copies[packed.tobytes()].append(row)
        views = [
            RingView(
                self._bits(observers[rows]),
                self._bits(members[is_listed[rows[0]]]),
                self._bits(members[is_unhealthy[rows[0]]]),
            )
            for rows in copies.values()
        ]
        self._emit(RingSampled(now, ring, views, now - oldest))
        self._backend.do_at(math.floor(due) + SAMPLE_INTERVAL, self._sample_again)

    def _bits(self, members: Ints) -> int:
        mask = self._nodes.none()
        mask[members] = True
        return self._nodes.set_of(mask).bits
