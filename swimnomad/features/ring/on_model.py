"""Makes modelled nodes gossip dskit's hash ring, and samples their copies of it."""

import math
from collections import defaultdict
from collections.abc import Sequence

import numpy as np

from swimnomad.features.ring.facts import SAMPLE_INTERVAL, RingSampled, RingView
from swimnomad.features.ring.keys import RingKeys, has_ring, is_selected
from swimnomad.features.ring.model_entries import STATES, ModelEntries
from swimnomad.features.ring.rest import RingPart
from swimnomad.features.ring.settings import entry_bytes, ring_settings
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.backend import ability
from swimnomad.sim.model.arrays import Ints, where
from swimnomad.sim.model.loops import layout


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
        self.entries = ModelEntries(backend)
        self.ingesters: set[str] = set()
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
            for name in self.ingesters:
                self.entries.note_registered(name)
        self.sample_ring()  # At once, because a step at 0 s can already break the quorum.

    def _add_member(self, name: str) -> None:
        member = self._nodes.number_of(name)
        spec, nodes = self._spec, self._backend.stream.facts.nodes
        is_in_ring = is_selected(spec, spec.of(RingKeys).ring, nodes, name)
        self._application.set_in_ring(member, is_in_ring=is_in_ring)
        if is_in_ring:
            self.ingesters.add(name)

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
        oldest = math.floor(application.update_of(int(healthy.min())).time) if len(healthy) else now
        # Looking up the states of all entries would take longer than the rest of a sample.
        changed = np.isin(members, list(self.entries.changed))
        states = application.states_of(held[:, changed]) * is_listed[:, changed]
        in_states = (states == STATES.index(state) for state in ("JOINING", "LEAVING"))
        masks = is_listed, is_unhealthy, *in_states
        columns = members, members, members[changed], members[changed]
        copies: dict[bytes, list[int]] = defaultdict(list)
        for row, packed in enumerate(np.packbits(np.hstack(masks), axis=1)):
            copies[packed.tobytes()].append(row)
        views = []
        for rows in copies.values():
            entries = (its[mask[rows[0]]] for its, mask in zip(columns, masks, strict=True))
            views.append(RingView(*map(self._bits, (observers[rows], *entries))))
        self._emit(RingSampled(now, ring, views, now - oldest))
        self._backend.do_at(math.floor(due) + SAMPLE_INTERVAL, self._sample_again)

    def _bits(self, members: Ints) -> int:
        mask = self._nodes.none()
        mask[members] = True
        return self._nodes.set_of(mask).bits


class RingBackend(ModelBackend):
    """Lets the ring take part in the start and the leave of a node."""

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return has_ring(cluster)

    def _boot(self, name: str, join: Sequence[str], snapshot: int = layout.NO_SNAPSHOT) -> None:
        super()._boot(name, join, snapshot)
        ring = ability(self, ModelRing)
        if snapshot == layout.NO_SNAPSHOT:
            ring.entries.empty_disk(name)
        if name in ring.ingesters:
            ring.entries.start_up(name)

    async def _leave(self, names: Sequence[str], deadline: float) -> None:
        ring = ability(self, ModelRing)
        ingesters = [name for name in names if name in ring.ingesters]
        if wait := ring.entries.start_leaving(ingesters):
            self.observer.update()
            await self.wait_until(min(self.now + wait, deadline))
        ring.entries.end_leaving(ingesters)
        if self.now < deadline:
            await super()._leave(names, deadline)
