"""Random network stalls, which stop the traffic of all nodes or of one node.

Stalls are a property of the network. No step ends them, and a node that is marked failed because of
one counts as a false positive.
"""

import random
from functools import partial

from msgspec.structs import replace

from swimnomad.base.prose import some_names
from swimnomad.scenario.facts.events import NetworkStalled
from swimnomad.scenario.facts.faults import NETWORK_STALL, FaultInjected
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.wiring import nodes_at, places_of
from swimnomad.scenario.steps.base.active_faults import LastingFaults
from swimnomad.scenario.steps.base.links import LinkRule, stall_rule, stall_text

EPSILON = 1e-6
"""Tolerance for times, in seconds, since the clock is a float."""


class StallSource:
    """Generates the stalls of one entry in `stalls`, as a Poisson process.

    Args:
        network: The `network` section.
        number: The index of the entry.
        lasting: The active faults of the run.
        seed: The run's seed, from which this source derives its own generator.
    """

    def __init__(
        self, network: NetworkSpec, number: int, lasting: LastingFaults, seed: int
    ) -> None:
        self._network = network
        self._spec = network.stalls[number]
        self._lasting = lasting
        self._name = f"stall-{number + 1}"
        self._rng = random.Random(f"{seed}/stalls/{number + 1}")
        self._turn = 0
        self._ends: dict[str, float] = {}
        """The end time of each active stall. An overlapping stall extends it."""

    def plan(self) -> None:
        """Schedule the next stall."""
        backend = self._lasting.backend
        begin = backend.now + self._rng.expovariate(1 / self._spec.every)
        backend.do_at(begin, self._begin)

    async def _begin(self) -> None:
        self.plan()
        length = self._spec.lasting.sample(self._rng, self._turn)
        self._turn += 1
        backend, emit = self._lasting.backend, self._lasting.stream.emit
        rule, text = self._draw()
        if rule.targets and rule.peers and length:
            end = backend.now + length
            nodes = None if rule.faulty is None else frozenset(rule.faulty)
            emit(FaultInjected(backend.now, NETWORK_STALL, nodes, end=end))
            emit(NetworkStalled(backend.now, f"{self._name}.{self._turn}", text, rule.targets, end))
            name = self._name if self._spec.of == "all" else f"{self._name}.{rule.targets[0]}"
            self._ends[name] = max(end, self._ends.get(name, 0.0))
            backend.do_at(end, partial(self._end, name))
            await self._lasting.set_standing(name, replace(rule, until=self._ends[name]))

    def _draw(self) -> tuple[LinkRule, str]:
        """Pick the nodes of the next stall; return its rule and its description."""
        packets, facts = self._spec.packets, self._lasting.facts
        if ends := self._spec.between:
            places = places_of(self._network, facts.nodes.places)
            first, second = (nodes_at((end,), places) for end in ends)
            return stall_rule(first, packets, peers=second), stall_text(packets, *ends)
        running = facts.nodes.running
        if self._spec.of == "all":
            return stall_rule(running, packets, for_all=True), stall_text(packets, "all nodes")
        names = [self._rng.choice(running)] if running else []
        return stall_rule(names, packets), stall_text(packets, some_names(names))

    async def _end(self, name: str) -> None:
        if name in self._ends and self._ends[name] <= self._lasting.backend.now + EPSILON:
            del self._ends[name]
            await self._lasting.set_standing(name, None)
