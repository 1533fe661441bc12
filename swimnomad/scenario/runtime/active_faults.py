"""Faults that last: until a `heal`, or for a time.

Faults of links add up: each step has its own, which a `heal` with its id takes away. They belong to
the links and not to a process, so a node that starts again finds them there. A starved process, a
wrong clock and a bad disk are one of a kind for a node: the last step about it counts, and what an
earlier one had planned for it no longer matters.

A step in a `repeat` is done several times. Without a length its fault of links replaces that of the
round before; with one, each round's ends by itself.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Literal

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import Value
from swimnomad.errors import OperationError
from swimnomad.scenario.runtime.agenda import Agenda
from swimnomad.scenario.runtime.backend import Backend
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.links import LinkRule, lossy_links, standing_rules
from swimnomad.scenario.runtime.observer import NetworkLossSet
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster

NodeFault = Literal["starve", "disk", "skew"]
NODE_FAULTS: tuple[NodeFault, ...] = ("starve", "disk", "skew")
"""What can be wrong with a node, in the order in which a heal ends it."""


TURN = 0.01
"""Seconds between two looks whether the nodes can be told of something."""


class Cause(Value, frozen=True):
    """The step that made a fault: its id, or a name made of its place, and which time it was."""

    rule: str
    turn: int


@dataclass(eq=False, repr=False)
class LastingFaults:
    """The faults of one run that are in force."""

    cluster: ScenarioCluster
    backend: Backend
    facts: Facts
    agenda: Agenda

    def __post_init__(self) -> None:
        """No fault is in force yet."""
        self.step = ""
        """The step in hand: its id, or a name made of its place."""
        self.title = ""
        """The same for people, in errors."""
        self.word = ""
        """Its word in scenario files."""
        self._turns = 0
        self._logged: dict[Cause, Fault] = {}
        """The entry of each active fault in the fault log."""
        self._rules: dict[str, LinkRule] = {}
        """Name of the fault to what it does."""
        self._causes: dict[str, Cause] = {}
        """Name of the fault to its step; the same names as `_rules`."""
        self._standing: dict[str, LinkRule] = {}
        """Those of the network, which no step heals."""
        self._node_faults: dict[tuple[NodeFault, str], Cause] = {}
        """What is wrong with nodes, and the step that did it."""
        self._installed: dict[tuple[str, str], LinkFault] = {}
        self._is_installing = False

    async def install_network(self, network: NetworkSpec) -> None:
        """Put what the network does to packets at the nodes, once they run."""
        names = self.cluster.node_places
        has_links = capabilities(self.backend.name).simulates_links
        self._standing = standing_rules(network, names, has_links=has_links)
        for number, (text, nodes) in enumerate(lossy_links(network, names), 1):
            self.facts.observer(NetworkLossSet(self.backend.now, f"network-{number}", text, nodes))
        await self.install()

    async def set_standing(self, name: str, rule: LinkRule | None) -> None:
        """Let the network do something more until further notice; with None, no longer."""
        if rule is not None:
            self._standing[name] = rule
        else:
            self._standing.pop(name, None)
        await self.install()

    async def add(self, rule: LinkRule, lasting: float | None) -> None:
        """Make links worse."""
        if rule.fault.blocked and not rule.is_stall:
            self.facts.excuse(rule.targets + rule.peers)
        cause = self._next_cause()
        name = cause.rule
        if lasting is not None and name in self._rules:
            name = f"{name}~{cause.turn}"  # that of an earlier round ends in its own time
        self._rules[name] = rule
        self._causes[name] = cause
        self._log(cause, rule.faulty, frozenset(rule.peers) if rule.is_cut else None)
        await self.install()
        self._end_later(lasting, cause)

    def add_node_fault(
        self, fault: NodeFault, names: Sequence[str], lasting: float | None = None
    ) -> None:
        """Note what the step in hand has done to nodes, to be mended."""
        cause = self._next_cause()
        for name in names:
            self._node_faults.pop((fault, name), None)
            self._node_faults[fault, name] = cause
        self._log(cause, names)
        self._end_later(lasting, cause)

    async def heal(self, steps: Sequence[str]) -> tuple[str, ...]:
        """End the faults of some steps, or all; returns the nodes whose links are better."""
        rules = [
            name
            for step in steps or tuple(dict.fromkeys(cause.rule for cause in self._causes.values()))
            for name, cause in self._causes.items()
            if cause.rule == step
        ]
        healed = await self._clear_link_faults(rules)
        keys = [key for key, cause in self._node_faults.items() if not steps or cause.rule in steps]
        await self._clear_node_faults(keys)
        self._log_ends()
        return healed

    async def install(self) -> None:
        """Bring the faults at all running nodes in line with the rules in force.

        A paused node cannot take commands; `resume` comes here again.

        Raises:
            OperationError: If a node could not be told; the others were.
        """
        while self._is_installing:  # on real agents, where it takes time and a stall may begin
            await self.backend.wait_until(self.backend.now + TURN)
        self._is_installing = True
        try:
            await self._install()
        finally:
            self._is_installing = False

    async def _install(self) -> None:
        lives, installed = self.facts.lives, self._installed
        everybody, host_of = tuple(lives), self.backend.host_of
        wanted = {
            (node, f"{rule_name}.{suffix}"): fault
            for rule_name, rule in (*self._standing.items(), *self._rules.items())
            for (node, suffix), fault in rule.faults(host_of, everybody).items()
            if lives[node] == "running"
        }
        failures: list[OperationError] = []
        for node, name in list(installed):
            if (node, name) not in wanted and lives[node] == "running":
                try:
                    await self.backend.clear_fault(node, name)
                    installed.pop((node, name), None)
                except OperationError as error:
                    failures.append(error)
        for key, fault in wanted.items():
            if installed.get(key) != fault:
                try:
                    await self.backend.set_fault(*key, fault)
                    installed[key] = fault
                except OperationError as error:
                    failures.append(error)
        if failures:
            raise failures[0]

    async def node_runs(self, node: str) -> None:
        """A node runs, again or for the first time: its links are as bad as the rules say."""
        if node in self.cut_off():
            self.facts.excuse((node,))
        await self.install()

    def forget(self, node: str) -> None:
        """The node's process is dead, and its faults with it."""
        self._installed = {key: fault for key, fault in self._installed.items() if key[0] != node}

    def _log(
        self, cause: Cause, nodes: Sequence[str] | None, other_side: Collection[str] | None = None
    ) -> None:
        self._log_ends()  # The new fault may have replaced an earlier one.
        faulty = None if nodes is None else frozenset(nodes)
        fault = Fault(self.word, self.backend.now, faulty, other_side)
        self._logged[cause] = self.facts.faults.add(fault)

    def _log_ends(self) -> None:
        active = {*self._causes.values(), *self._node_faults.values()}
        for cause in [one for one in self._logged if one not in active]:
            self._logged.pop(cause).end = self.backend.now

    def _next_cause(self) -> Cause:
        self._turns += 1
        return Cause(self.step, self._turns)

    def _end_later(self, lasting: float | None, cause: Cause) -> None:
        if lasting is not None:
            end = self.backend.now + lasting
            self.agenda.add(end, self.title, partial(self._end, cause))

    async def _end(self, cause: Cause) -> None:
        """End what one step did at one time, if it is still there."""
        if rules := [name for name, one in self._causes.items() if one == cause]:
            await self._clear_link_faults(rules)
        keys = [key for key, one in self._node_faults.items() if one == cause]
        await self._clear_node_faults(keys)
        self._log_ends()

    async def _clear_link_faults(self, rules: Sequence[str]) -> tuple[str, ...]:
        """Take rules away; returns the nodes that they were about."""
        healed = [self._rules.pop(rule) for rule in rules]
        for rule in rules:
            del self._causes[rule]
        still_cut = self.cut_off()
        await self.install()
        names = {name: None for rule in healed for name in rule.targets + rule.peers}
        lives = self.facts.lives
        free = [name for name in names if name not in still_cut]
        for name in free:
            self.facts.outages.end(name, "partition")
        running = [name for name in free if lives[name] != "paused"]
        self.facts.end_excuse(self.backend.now, running)
        return tuple(names)

    async def _clear_node_faults(self, keys: Sequence[tuple[NodeFault, str]]) -> None:
        """Feed the starved, mend the disks and set the clocks right."""
        for fault, name in sorted(keys, key=lambda key: NODE_FAULTS.index(key[0])):
            del self._node_faults[fault, name]
            match fault:
                case "starve":
                    if self.facts.lives[name] in ("running", "paused"):
                        await self.backend.feed(name)
                case "disk":
                    await self.backend.set_disk(name, crash="keep", full=False, slow=0.0)
                case "skew":
                    await self.backend.skew(name, rate=1.0, jump=0.0, drift=0.0, every=0.0)

    def steps_in_force(self) -> dict[str, None]:
        """The steps whose faults have not ended, by id, or by a name made of their place."""
        causes = (*self._causes.values(), *self._node_faults.values())
        return {cause.rule: None for cause in causes}

    def isolated(self) -> dict[str, None]:
        """The nodes that cannot reach most of the others, as long as rules are in force.

        Of a partition that is the smaller side. Who still has UDP or TCP is not isolated.
        """
        most = (len(self.facts.lives) - 1) / 2
        found: dict[str, None] = {}
        for rule in self._rules.values():
            if not rule.fault.blocked or rule.fault.transport != "both" or rule.is_stall:
                continue
            for names, others in ((rule.targets, rule.peers), (rule.peers, rule.targets)):
                apart = set(others)
                found |= {name: None for name in names if len(apart) - (name in apart) > most}
        return found

    def partitions(self) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
        """Return the two sides of each active partition."""
        return [(rule.targets, rule.peers) for rule in self._rules.values() if rule.is_partition]

    def cut_off(self) -> dict[str, None]:
        """The nodes that cannot reach others, or be reached, as long as rules are in force."""
        return {
            name: None
            for rule in self._rules.values()
            if rule.fault.blocked and not rule.is_stall
            for name in rule.targets + rule.peers
        }
