"""Emits the faults that other runs and commands inject into a cluster that the lab watches."""

import time  # noqa: TID251 - real agents run in real time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.ledger import InjectedFaults
from swimnomad.clusters.places.place import ControlledPlace
from swimnomad.clusters.program_node import NoAnswer
from swimnomad.clusters.survey import Survey
from swimnomad.errors import OperationError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.protocol.cluster_events import FaultEnded, IsolationChanged, Life, StepDone
from swimnomad.scenario.backends.agents.watch import ANSWER_TIME, AgentsWatch
from swimnomad.scenario.facts.faults import (
    FaultInjected,
    FaultKind,
    FaultRemoved,
    Links,
    RestartFinished,
)
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.links import BlockStep, PartitionStep
from swimnomad.scenario.steps.machines import StarveStep

PREFIX = "other-"
"""The start of the IDs of these steps, which keeps them apart from the lab's own."""


class OtherRuns:
    """Follows a cluster's ledger and processes, and changes neither.

    Attributes:
        cut_links: The senders and the receivers of the links on which all packets are dropped.
    """

    def __init__(
        self, place: ControlledPlace, stream: EventStream, watch: AgentsWatch, nursery: trio.Nursery
    ) -> None:
        self._place, self._watch, self._nursery = place, watch, nursery
        self._stream, self._facts = stream, stream.facts
        self._steps: dict[str, tuple[StepDone, int]] = {}
        """The ledger's steps by ID, each with its index in the run's `FaultLog`."""
        self._isolated: list[str] = []
        self.cut_links: list[Links] = []

    def note_stopped(self) -> None:
        """Emit the state of the nodes that do not run, before the watch starts its clock."""
        for name in self._facts.nodes.processes:
            if self._place.roster.nodes[name].condition == "paused":
                self._change(0.0, name, "paused", "pause")
            elif self._place.roster.nodes[name].condition == "stopped":
                self._change(0.0, name, "killed", "kill")

    async def update(self) -> None:
        """Emit what has changed since the last call, or raise `SwimnomadError`."""
        await self._place.refresh()
        faults = self._place.ledger.read()
        self._update_steps(faults)
        # Starvation consists of many short pauses, which are not shown.
        self._watch.slowed = {
            name
            for step in faults.steps.values()
            if step.word == word_of(StarveStep)
            for name in step.nodes
        }
        nodes = [self._place.roster.nodes[name] for name in self._facts.nodes.processes]
        await run_for_each(self._update_process, nodes)

    # --- processes --------------------------------------------------------------------------------

    async def _update_process(self, node: AttachedNode) -> None:
        name, watch = node.name, self._watch
        life = self._facts.nodes.processes[name]
        if life in ("killed", "left"):
            # A container may be reported as running for a moment after its process has exited.
            if node.condition == "stopped" or not await self._responds(node):
                return
            if not node.is_client:
                watch.add(name)  # It may have a new address.
                self._place.follow_log(node, time.time())
            self._change(watch.now, name, "running", "restart")
            self._stream.emit(RestartFinished(watch.now, name, is_reachable=False))
        elif node.condition == "stopped" or (life == "running" and name in watch.disconnected):
            # After a quick restart, only the end of the event stream shows that the process exited.
            if not node.is_client and "left" in self._facts.lists.tables.peers_by_status(name):
                self._change(watch.now, name, "left", "leave")
            else:
                self._change(watch.now, name, "killed", "kill")
            watch.stopped(name)
        elif life == "paused" and node.condition == "running":
            self._change(watch.now, name, "running", "resume")
        elif life == "running" and node.condition == "paused" and name not in watch.slowed:
            self._change(watch.now, name, "paused", "pause")
            watch.stopped(name, is_paused=True)
        if self._facts.nodes.lives.get(name) == "running":
            await self._nursery.start(self._follow, name)

    async def _responds(self, node: AttachedNode) -> bool:
        """Return whether a node's new process can be observed. A Nomad client is not asked."""
        if node.is_client or self._place.knows_members:
            return True
        with trio.move_on_after(ANSWER_TIME), suppress(NoAnswer, OperationError):
            await Survey(self._place).identify(node)  # Its member name may be new.
            return True
        return False

    async def _follow(self, name: str, task_status: trio.TaskStatus[None]) -> None:
        """Follow a node's process in a task of its own, since the other run may pause it again."""
        task_status.started()
        if name not in self._watch.followed:
            with suppress(OperationError):  # The next update tries again.
                await self._watch.follow(name)

    def _change(self, now: float, name: str, life: Life, word: str) -> None:
        self._stream.set_life(now, name, life)
        self._report(now, StepDone(now, f"{word}-{name}", word, f"{word} {name}", [name], None))

    def _report(self, now: float, step: StepDone) -> None:
        nodes = [name for name in step.nodes if name in self._facts.nodes.lives]
        text = f"{step.text} (external)"
        self._stream.emit(StepDone(now, PREFIX + step.step, step.word, text, nodes, None))

    # --- links and starvation ---------------------------------------------------------------------

    def _update_steps(self, faults: InjectedFaults) -> None:
        now, emit = self._watch.now, self._stream.emit
        active = {name: step for name, step in faults.steps.items() if step.until != step.time}
        for name, (step, number) in list(self._steps.items()):
            if step != active.get(name):
                del self._steps[name]
                emit(FaultRemoved(now, number))
                emit(FaultEnded(now, PREFIX + name))
        self.cut_links = []
        for name, step in active.items():
            links = list(self._cut_by(step, faults))
            self.cut_links += links
            if name not in self._steps:
                self._steps[name] = step, len(self._facts.faults.all)
                emit(self._injection(now, step, links))
                self._report(now, step)
        isolated = [name for name in faults.isolated if name in self._facts.nodes.lives]
        if isolated != self._isolated:
            self._isolated = isolated
            emit(IsolationChanged(now, isolated))

    def _injection(self, now: float, step: StepDone, links: list[Links]) -> FaultInjected:
        """Return the event from which the summary knows what a step can have caused."""
        kind, nodes = FaultKind(step.word), frozenset(step.nodes)
        if not links:
            return FaultInjected(now, kind, None if nodes >= {*self._facts.nodes.lives} else nodes)
        others = frozenset(name for ends in links for end in ends for name in end) - nodes
        if step.word == word_of(PartitionStep):
            return FaultInjected(now, kind, nodes, others)
        return FaultInjected(now, kind, nodes, blocked=(nodes, others or nodes))

    def _cut_by(self, step: StepDone, faults: InjectedFaults) -> Iterator[Links]:
        """Yield the senders and the receivers of the links that a step has cut."""
        if step.word not in (word_of(PartitionStep), word_of(BlockStep)):
            return
        holders: defaultdict[LinkFault, list[str]] = defaultdict(list)
        for node, by_name in faults.links.items():
            for name, fault in by_name.items():
                # The name of a link fault is its step's ID, with an optional `~ROUND` and `.PART`.
                is_of_step = step.step in (name, name.rpartition(".")[0].partition("~")[0])
                if is_of_step and fault.blocked and fault.transport == "both":
                    holders[fault].append(node)
        nodes = self._place.roster.nodes
        for fault, names in holders.items():
            hosts = set(fault.hosts)
            peers = [name for name in nodes if not hosts or hosts.intersection(nodes[name].hosts)]
            if fault.direction != "in":
                yield names, peers
            if fault.direction != "out":
                yield peers, names
