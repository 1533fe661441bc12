"""The stalls of a network: at random times nobody's packets get through, or those of one node.

They are part of what the network is like. So no step ends them, and who is reported failed because
of one counts as a false positive.
"""

from __future__ import annotations

import random
from functools import partial

from swimnomad.errors import OperationError
from swimnomad.scenario.runtime.active_faults import LastingFaults
from swimnomad.scenario.runtime.fault_log import NETWORK_STALL, Fault
from swimnomad.scenario.runtime.links import LinkRule, stall_rule, stall_text
from swimnomad.scenario.runtime.observer import ErrorOccurred, NetworkStalled
from swimnomad.scenario.spec.cluster import NetworkSpec
from swimnomad.scenario.spec.targets import some_names
from swimnomad.scenario.spec.wiring import nodes_at, places_of

EPSILON = 1e-6
"""Seconds by which a time may be missed: the clock is a float."""


class StallSource:
    """One line of a network's `stalls`, for one run: when they come is a Poisson process.

    Args:
        network: What the file says.
        number: Of the line, from 0.
        lasting: The faults of the run.
        seed: That of the run; nothing else draws from this generator.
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
        """Fault to when it ends: a stall that begins during another one prolongs it."""

    def plan(self) -> None:
        """Let the next one come in its time."""
        backend = self._lasting.backend
        begin = backend.now + self._rng.expovariate(1 / self._spec.every)
        backend.do_at(begin, self._begin)

    async def _begin(self) -> None:
        self.plan()
        length = self._spec.lasting.sample(self._rng, self._turn)
        self._turn += 1
        backend, observer = self._lasting.backend, self._lasting.facts.observer
        rule, text = self._draw()
        if rule.targets and rule.peers and length:
            end = backend.now + length
            nodes = None if rule.faulty is None else frozenset(rule.faulty)
            self._lasting.facts.faults.add(Fault(NETWORK_STALL, backend.now, nodes, end=end))
            observer(
                NetworkStalled(backend.now, f"{self._name}.{self._turn}", text, rule.targets, end)
            )
            name = self._name if self._spec.of == "all" else f"{self._name}.{rule.targets[0]}"
            self._ends[name] = max(end, self._ends.get(name, 0.0))
            backend.do_at(end, partial(self._end, name))
            await self._set(name, rule)

    def _draw(self) -> tuple[LinkRule, str]:
        """The nodes that the next one hits, and the same for people."""
        packets, facts = self._spec.packets, self._lasting.facts
        if ends := self._spec.between:
            places = places_of(self._network, facts.places)
            first, second = (nodes_at((end,), places) for end in ends)
            return stall_rule(first, packets, peers=second), stall_text(packets, *ends)
        running = facts.running
        if self._spec.of == "all":
            return stall_rule(running, packets, for_all=True), stall_text(packets, "all nodes")
        names = [self._rng.choice(running)] if running else []
        return stall_rule(names, packets), stall_text(packets, some_names(names))

    async def _end(self, name: str) -> None:
        if name in self._ends and self._ends[name] <= self._lasting.backend.now + EPSILON:
            del self._ends[name]
            await self._set(name, None)

    async def _set(self, name: str, rule: LinkRule | None) -> None:
        """Put one in force, or end it; a node that dies at this moment is no matter."""
        try:
            await self._lasting.set_standing(name, rule)
        except OperationError as error:
            self._lasting.facts.observer(ErrorOccurred(self._lasting.backend.now, None, str(error)))
