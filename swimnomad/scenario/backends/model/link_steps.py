"""The steps that act on links. The model applies each as one fault between two sets of members."""

from __future__ import annotations

import math
import random
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.stalls import stall_fault
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.targets import Names
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.links import (
    HealStep,
    LinkStep,
    NetworkFault,
    PartitionStep,
    StallStep,
)
from swimnomad.sim.model.arrays import Mask
from swimnomad.sim.model.network import ModelFault


class _Side(NamedTuple):
    """The nodes on one side of a fault, and the targets that select further ones."""

    nodes: Mask
    roles: Sequence[str]


class _Cause(NamedTuple):
    step: str
    isolates: bool
    number: int
    """Its index in the run's `FaultLog`."""
    sides: tuple[_Side, _Side]
    is_partition: bool


class ModelLinkSteps:
    """Executes link steps on the model, and tracks the faults that they inject."""

    def __init__(
        self, facts: ModelFacts, stream: EventStream, agenda: Agenda, rng: random.Random
    ) -> None:
        self._facts, self._cluster, self._nodes = facts, facts.cluster, facts.nodes
        self._table, self._agenda = stream.facts.nodes, agenda
        self._draw = partial(facts.nodes.draw, rng=rng)
        self._faults: dict[ModelFault, _Cause] = {}
        stream.listen(NodeAdded, self._admit)

    def do(self, args: NetworkFault | HealStep, step: str, place: str) -> Mask:
        """Execute a step and return the nodes that it acted on.

        Raises:
            UsageError: If a target matches no node.
        """
        if isinstance(args, HealStep):
            causes = self._faults.items()
            return self._end([one for one, its in causes if not args.step or its.step in args.step])
        sides, fault = self._fault_of(args, place)
        hit, is_partition = sides[0].nodes, isinstance(args, PartitionStep)
        isolates = fault.is_blocked and not isinstance(args, StallStep)
        is_total = isolates and fault.is_mutual and fault.transport == "both"
        far = fault.receivers if is_total or is_partition else None
        blocked = (fault.senders, fault.receivers) if isolates else None
        number = self._facts.log_fault(args.fault_kind, hit, far, blocked)
        self._add(fault, _Cause(step, isolates, number, sides, is_partition))
        return hit

    def _fault_of(self, args: NetworkFault, place: str) -> tuple[tuple[_Side, _Side], ModelFault]:
        until, all_nodes = self._cluster.now + (args.length or math.inf), self._nodes.all_nodes
        if isinstance(args, PartitionStep):
            side = self._draw(args.side, all_nodes)
            others = self._draw(args.against, all_nodes & ~side)
            for near, far in ((side, others), (others, side)):
                self._facts.outages.begin_partition(place, near & self._nodes.running, far)
            sides = _Side(side, args.side), _Side(others, args.against)
            return sides, ModelFault(side, others, not args.one_way, until, is_blocked=True)
        assert isinstance(args, LinkStep | StallStep)
        targets, peers = (self._draw(one, all_nodes) for one in (args.target, args.peers))
        sides = _Side(targets, args.target), _Side(peers, args.peers)
        if isinstance(args, StallStep):
            return sides, stall_fault(targets, peers, args.packets, until)
        senders, receivers = (peers, targets) if args.direction == "in" else (targets, peers)
        fault = args.fault()
        return sides, ModelFault(
            senders,
            receivers,
            is_mutual=args.direction == "both",
            until=until,
            transport="both" if args.tcp_fault() else fault.transport,
            loss=fault.loss,
            latency=fault.latency,
            is_blocked=(args.tcp_fault() or fault).blocked,
        )

    def _add(self, fault: ModelFault, cause: _Cause) -> None:
        async def end() -> None:
            if fault in self._faults:
                self._end([fault])

        earlier = [one for one, its in self._faults.items() if its.step == cause.step]
        self._faults[fault] = cause
        self._cluster.network.add(fault)
        if fault.until < math.inf:
            self._agenda.add(fault.until, cause.step, end)
        elif earlier:  # In a `repeat`, replace the fault from the previous iteration.
            self._end(earlier)

    def _admit(self, added: NodeAdded) -> None:
        """Put a new node on the sides that select it, as `LinkRule.admitting` does."""
        member = self._nodes.number_of(added.node)
        for cause in self._faults.values():
            for nodes, roles in cause.sides:
                if added.replaces:
                    nodes[member] = nodes[self._nodes.number_of(added.replaces)]
                else:
                    nodes[member] = added.node in Names(roles, self._table.places)
                if nodes[member] and cause.is_partition:
                    break
        if self._cluster.state.fault_count:
            self._cluster.network.update()

    def _end(self, faults: Sequence[ModelFault]) -> Mask:
        healed = self._nodes_of(faults)
        self._cluster.network.remove(faults)
        for fault in faults:
            self._facts.end_fault(self._faults.pop(fault).number)
        isolated = self._nodes_of([one for one, its in self._faults.items() if its.isolates])
        self._facts.outages.end_partitions(healed & ~isolated)
        return healed

    def _nodes_of(self, faults: Sequence[ModelFault]) -> Mask:
        nodes = self._nodes.none()
        for fault in faults:
            nodes |= fault.senders | fault.receivers
        return nodes
