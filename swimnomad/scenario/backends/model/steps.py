"""The steps that the model supports, each applied to all its target nodes at once."""

from __future__ import annotations

import math
import random
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from swimnomad.errors import UsageError
from swimnomad.scenario.backends.model.facts import ModelFacts
from swimnomad.scenario.backends.model.network import delay_of
from swimnomad.scenario.backends.model.stalls import stall_fault
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.kinds import StepKind
from swimnomad.scenario.steps.links import HealStep, LinkStep, PartitionStep, StallStep
from swimnomad.scenario.steps.nodes import KillStep, PauseStep, ResumeStep
from swimnomad.sim.model.arrays import Mask, where
from swimnomad.sim.model.network import ModelFault


class _Cause(NamedTuple):
    step: str
    isolates: bool
    number: int
    """Its index in the run's `FaultLog`."""


class ModelSteps:
    """Executes steps on the model and tracks the faults that they inject."""

    def __init__(self, facts: ModelFacts, agenda: Agenda, rng: random.Random) -> None:
        self._facts = facts
        self._cluster = facts.cluster
        self._agenda = agenda
        self._all_nodes = facts.nodes.all_nodes
        self._draw = partial(facts.nodes.draw, rng=rng)
        self._faults: dict[ModelFault, _Cause] = {}
        self._pauses: dict[int, Mask] = {}
        """The nodes that are still paused, by the number of their fault."""

    def do(self, args: StepKind, step: str, place: str) -> Mask:
        """Execute a step and return the nodes that it acted on.

        Raises:
            UsageError: If a target node is in the wrong state for the step.
        """
        cluster, facts = self._cluster, self._facts
        running, paused = cluster.members.is_running, cluster.members.is_paused
        match args:
            case KillStep():
                hit = self._choose(args.target, running | paused, "running or paused")
                cluster.kill(where(hit))
                facts.begin_outage("kill", place, hit, ~hit)
                facts.log_fault(args.fault_kind, hit)
                facts.flaps.stopped(hit, is_killed=True)
                self._end_pauses(hit)
            case PauseStep():
                hit = self._choose(args.target, running, "running")
                cluster.pause(where(hit))
                facts.begin_outage("pause", place, hit, ~hit)
                is_brief = (args.lasting or math.inf) < cluster.members.config.probe_timeout
                facts.flaps.stopped(hit, is_killed=False, is_brief=is_brief)
                self._pause(facts.log_fault(args.fault_kind, hit), hit.copy(), args.lasting, step)
            case ResumeStep():
                hit = self._choose(args.target, paused, "paused")
                self._resume(hit)
            case HealStep(step=ids):
                causes = self._faults.items()
                hit = self._end([one for one, cause in causes if not ids or cause.step in ids])
            case _:
                hit, fault = self._fault_of(args, place)
                isolates = fault.is_blocked and not isinstance(args, StallStep)
                is_total = isolates and fault.is_mutual and fault.transport == "both"
                far = fault.receivers if is_total or isinstance(args, PartitionStep) else None
                blocked = (fault.senders, fault.receivers) if isolates else None
                number = facts.log_fault(args.fault_kind, hit, far, blocked)
                self._add(fault, _Cause(step, isolates, number))
        return hit

    def _pause(self, fault: int, nodes: Mask, lasting: float | None, step: str) -> None:
        async def end() -> None:
            if fault in self._pauses:
                self._resume(self._pauses[fault].copy())
                self._facts.recount()

        self._pauses[fault] = nodes
        if lasting is not None:
            self._agenda.add(self._cluster.now + lasting, step, end)

    def _resume(self, nodes: Mask) -> None:
        self._cluster.resume(where(nodes))
        self._facts.end_outages("pause", nodes)
        self._end_pauses(nodes)

    def _end_pauses(self, nodes: Mask) -> None:
        for fault, paused in list(self._pauses.items()):
            paused &= ~nodes
            if not paused.any():
                self._facts.end_fault(fault)
                del self._pauses[fault]

    def _choose(self, targets: Sequence[str], eligible: Mask, allowed: str) -> Mask:
        chosen, members = self._draw(targets, eligible), self._cluster.members
        for one in where(chosen & ~eligible):
            life = "paused" if members.is_paused[one] else "killed"
            life = "running" if members.is_running[one] else life
            raise UsageError(f"{self._facts.nodes.names[one]} is {life}; it must be {allowed}")
        return chosen

    def _fault_of(self, args: StepKind, place: str) -> tuple[Mask, ModelFault]:
        until = self._cluster.now + (args.length or math.inf)
        if isinstance(args, PartitionStep):
            side = self._draw(args.side, self._all_nodes)
            others = self._draw(args.against, ~side)
            running = self._cluster.members.is_running
            self._facts.begin_outage("partition", place, side & running, others)
            self._facts.begin_outage("partition", place, others & running, side)
            return side, ModelFault(side, others, not args.one_way, until, is_blocked=True)
        assert isinstance(args, LinkStep | StallStep)
        targets, peers = (self._draw(one, self._all_nodes) for one in (args.target, args.peers))
        if isinstance(args, StallStep):
            return targets, stall_fault(targets, peers, args.packets, until)
        senders, receivers = (peers, targets) if args.direction == "in" else (targets, peers)
        fault = args.fault()
        return targets, ModelFault(
            senders,
            receivers,
            is_mutual=args.direction == "both",
            until=until,
            transport="both" if args.tcp_fault() else fault.transport,
            loss=fault.loss,
            delay=None if fault.latency is None else delay_of(fault.latency),
            is_blocked=(args.tcp_fault() or fault).blocked,
        )

    def _add(self, fault: ModelFault, cause: _Cause) -> None:
        async def end() -> None:
            if fault in self._faults:
                self._end([fault])

        earlier = [one for one, its in self._faults.items() if its.step == cause.step]
        self._faults[fault] = cause
        self._cluster.network.faults.append(fault)
        if fault.until < math.inf:
            self._agenda.add(fault.until, cause.step, end)
        elif earlier:  # In a `repeat`, replace the fault from the previous iteration.
            self._end(earlier)

    def _end(self, faults: Sequence[ModelFault]) -> Mask:
        network, healed = self._cluster.network, self._nodes_of(faults)
        network.faults = [one for one in network.faults if one not in faults]
        for fault in faults:
            self._facts.end_fault(self._faults.pop(fault).number)
        self._facts.end_outages("partition", healed & ~self._isolated())
        return healed

    def _isolated(self) -> Mask:
        return self._nodes_of([fault for fault, cause in self._faults.items() if cause.isolates])

    def _nodes_of(self, faults: Sequence[ModelFault]) -> Mask:
        nodes = ~self._all_nodes
        for fault in faults:
            nodes |= fault.senders | fault.receivers
        return nodes
