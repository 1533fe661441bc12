"""Network stalls on the model, using the same random sequence as `scenario/running/stalls.py`."""

from __future__ import annotations

import random
from collections.abc import Mapping

import numpy as np

from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.facts.faults import NETWORK_STALL
from swimnomad.scenario.spec.cluster import NetworkSpec, Stalled
from swimnomad.scenario.spec.wiring import places_of
from swimnomad.sim.model.arrays import Mask, where
from swimnomad.sim.model.network import ModelFault


def stall_fault(targets: Mask, peers: Mask, packets: Stalled, until: float) -> ModelFault:
    """Return a fault that drops or delays all packets between `targets` and `peers`."""
    is_lost = packets == "lost"
    return ModelFault(targets, peers, until=until, is_blocked=is_lost, is_held=not is_lost)


class ModelStalls:
    """The entry of `stalls` at index `number`. `regions` maps each node to its region."""

    def __init__(
        self,
        network: NetworkSpec,
        number: int,
        regions: Mapping[str, str],
        facts: ModelFacts,
        seed: int,
    ) -> None:
        self._spec = spec = network.stalls[number]
        self._facts = facts
        self._cluster = facts.cluster
        self._rng = random.Random(f"{seed}/stalls/{number + 1}")
        self._turn = 0
        self._ends = [facts.nodes.all_nodes] * 2
        if spec.between:
            places = np.array(list(places_of(network, regions).values()))
            self._ends = [(places == end) | facts.nodes.selected((end,)) for end in spec.between]
        self.next_time = self._rng.expovariate(1 / spec.every)

    def begin(self) -> None:
        """Start the stall that is due, and schedule the next one."""
        spec, cluster, (targets, peers) = self._spec, self._cluster, self._ends
        self.next_time += self._rng.expovariate(1 / spec.every)
        until = cluster.now + spec.lasting.sample(self._rng, self._turn)
        self._turn += 1
        if spec.of == "one":
            targets = np.zeros_like(peers)
            if len(running := where(cluster.members.is_running)):
                targets[running[self._rng.randrange(len(running))]] = True
        self._facts.log_fault(NETWORK_STALL, targets, end=until)
        cluster.network.faults.append(stall_fault(targets, peers, spec.packets, until))
