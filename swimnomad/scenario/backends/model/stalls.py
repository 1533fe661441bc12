"""Network stalls on the model, using the same random sequence as `scenario/running/stalls.py`."""

from __future__ import annotations

import random

from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.network import ModelPlaces
from swimnomad.scenario.facts.faults import NETWORK_STALL
from swimnomad.scenario.spec.cluster import NetworkSpec, Stalled
from swimnomad.sim.model.arrays import Mask, where
from swimnomad.sim.model.network import ModelFault


def stall_fault(targets: Mask, peers: Mask, packets: Stalled, until: float) -> ModelFault:
    """Return a fault that drops or delays all packets between `targets` and `peers`."""
    is_lost = packets == "lost"
    return ModelFault(targets, peers, until=until, is_blocked=is_lost, is_held=not is_lost)


class ModelStalls:
    """The entry of `stalls` at index `number`."""

    def __init__(
        self, network: NetworkSpec, number: int, places: ModelPlaces, facts: ModelFacts, seed: int
    ) -> None:
        self._spec = spec = network.stalls[number]
        self._facts, self._places = facts, places
        self._rng = random.Random(f"{seed}/stalls/{number + 1}")
        self._turn = 0
        self.next_time = self._rng.expovariate(1 / spec.every)

    def begin(self) -> None:
        """Start the stall that is due, and schedule the next one."""
        spec, cluster, nodes = self._spec, self._facts.cluster, self._facts.nodes
        ends = [self._places.members_in(end) | nodes.selected((end,)) for end in spec.between]
        targets, peers = ends or (nodes.all_nodes, nodes.all_nodes)
        self.next_time += self._rng.expovariate(1 / spec.every)
        until = cluster.now + spec.lasting.sample(self._rng, self._turn)
        self._turn += 1
        if spec.of == "one":
            targets = nodes.none()
            if len(running := where(nodes.running)):
                targets[running[self._rng.randrange(len(running))]] = True
        self._facts.log_fault(NETWORK_STALL, targets, end=until)
        cluster.network.add(stall_fault(targets, peers, spec.packets, until))
