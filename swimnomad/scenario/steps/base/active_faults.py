"""The active faults of a run, which last until a `heal` or for a set time.

Link faults add up: each step has its own, which a `heal` with its ID removes. They belong to the
links rather than to a process. So they survive a restart, and apply to a node that starts later if
their targets select it. A node has at most one fault of each other kind: a later step replaces the
earlier one, along with its scheduled end.

In a `repeat`, a link fault without `for` replaces that of the previous round. With `for`, each
round's fault ends on its own schedule.
"""

import math
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import OUTSIDE, OUTSIDE_HOST
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.protocol.cluster_events import ErrorOccurred
from swimnomad.scenario.facts.events import NetworkLossSet
from swimnomad.scenario.facts.faults import (
    FaultInjected,
    FaultKind,
    FaultRemoved,
    FaultWidened,
    Links,
)
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.steps.base.agenda import Agenda
from swimnomad.scenario.steps.base.backend import Backend, LinkRules
from swimnomad.scenario.steps.base.links import LINK, LinkRule, lossy_links, standing_rules

Undo = Callable[[str], Awaitable[None]]
TURN = 0.01
"""Polling interval in seconds while waiting for a concurrent fault update."""


class StepIdentity(Value, frozen=True):
    """The step that injects a fault."""

    name: str = ""
    """Its ID, or a name derived from its position."""
    title: str = ""
    """Its name in error messages."""
    kind: FaultKind = FaultKind("")


class Cause(Value, frozen=True):
    """One execution of a step: the step, and a sequence number."""

    step: StepIdentity
    turn: int


class _NodeFault(Value, frozen=True):
    cause: Cause
    order: int
    undo: Undo


@dataclass(eq=False, repr=False)
class LastingFaults:
    """The active faults of one run."""

    cluster: ScenarioCluster
    backend: Backend
    stream: EventStream
    agenda: Agenda

    def __post_init__(self) -> None:
        self.facts = self.stream.facts
        self.stream.listen(NodeAdded, self._admit)
        self._takes_rules = self.backend if isinstance(self.backend, LinkRules) else None
        self.recurs_until: dict[str, float] = {}
        """The time of the last round of each recurring fault that `heal` can still end."""
        self._turns = 0
        self._logged: dict[Cause, int] = {}
        """The index of each active fault in the run's `FaultLog`."""
        self._rules: dict[str, LinkRule] = {}
        """The rule of each link fault, by name."""
        self._causes: dict[str, Cause] = {}
        """The step that injected each link fault, by the same names as `_rules`."""
        self._standing: dict[str, LinkRule] = {}
        """The rules from the `network` section, which no step heals."""
        self._node_faults: dict[tuple[str, str], _NodeFault] = {}
        """The other faults, by their name and their node."""
        self._installed: dict[tuple[str, str], LinkFault] = {}
        self._wanted: dict[tuple[str, str], LinkFault] = {}
        self._updating: set[str] = set()
        """The nodes on which a link fault is being changed."""

    async def install_network(self, network: NetworkSpec) -> None:
        """Install the rules of the `network` section on the running nodes."""
        names = self.cluster.all_places
        has_links = capabilities(self.backend.name).simulates_links
        self._standing = standing_rules(network, names, has_links=has_links)
        for number, (text, nodes) in enumerate(lossy_links(network, names), 1):
            self.stream.emit(NetworkLossSet(self.backend.now, f"network-{number}", text, nodes))
        await self.install()

    async def set_standing(self, name: str, rule: LinkRule | None) -> None:
        """Add a rule that belongs to the network rather than to a step; None removes it."""
        if rule is not None:
            self._standing[name] = rule
        else:
            self._standing.pop(name, None)
        await self._install_or_report()

    async def add(
        self, step: StepIdentity, rule: LinkRule, lasting: float | None, part: int = 0
    ) -> None:
        """Add a link fault, which ends after `lasting` seconds unless that is None.

        `part` numbers the rules of a step that has several.
        """
        cause = self._next_cause(step)
        name = f"{cause.step.name}~part{part}" if part else cause.step.name
        if lasting is not None and name in self._rules:
            name = f"{name}~{cause.turn}"  # The previous round's fault ends on its own schedule.
        self._rules[name] = replace(rule, until=self.backend.now + (lasting or math.inf))
        self._causes[name] = cause
        self._log(cause, *_scope_of(rule))
        try:
            await self.install()
        except UsageError:  # The backend refuses this fault, and would do so at every later step.
            await self._clear_link_faults([name])
            self._log_ends()
            raise
        self._end_later(lasting, cause)

    def add_node_fault(
        self,
        step: StepIdentity,
        names: Sequence[str],
        lasting: float | None,
        order: int,
        undo: Undo,
    ) -> None:
        """Record a fault of a step, which `undo` ends on one node."""
        cause, word = self._next_cause(step), step.kind.word
        for name in names:
            self._node_faults.pop((word, name), None)
            self._node_faults[word, name] = _NodeFault(cause, order, undo)
        self._log(cause, frozenset(names))
        self._end_later(lasting, cause)

    async def heal(self, steps: Sequence[str]) -> tuple[str, ...]:
        """End the faults of these steps, or of all steps; return the nodes whose links healed."""
        for step in steps or list(self.recurs_until):
            self.recurs_until.pop(step, None)
        rules = [
            name
            for step in dict.fromkeys(steps or (cause.step.name for cause in self._causes.values()))
            for name, cause in self._causes.items()
            if cause.step.name == step
        ]
        healed = await self._clear_link_faults(rules)
        await self._clear_node_faults(lambda cause: not steps or cause.step.name in steps)
        self._log_ends()
        return healed

    async def install(self, starting: str = "") -> None:
        """Update the link faults of all nodes to match the active rules.

        An agent that applies its own faults takes no commands while it is paused, so `resume` calls
        this again. The node that is `starting` is left out.

        Raises:
            OperationError: If a node could not be updated. The other nodes were.
        """
        if self._takes_rules is not None:
            self._takes_rules.set_rules(self._standing | self._rules)
            return
        if not (self._standing or self._rules or self._installed or self._wanted):
            return
        all_nodes, installed = tuple(self.facts.nodes.link_ends), self._installed
        self._wanted = wanted = {
            (node, f"{rule_name}.{suffix}"): fault
            for rule_name, rule in (*self._standing.items(), *self._rules.items())
            for (node, suffix), fault in rule.faults(self._host_of, all_nodes).items()
            if self._takes(node, fault) and node != starting
        }
        obsolete = [key for key in installed if key not in wanted]
        changed = [key for key, fault in wanted.items() if installed.get(key) != fault]
        await self.backend.for_each(self._update, obsolete + changed)

    async def _update(self, key: tuple[str, str]) -> None:
        """Set or clear one fault of a node. On real agents, the rules may change meanwhile."""
        node, name = key
        while node in self._updating:
            await self.backend.wait_until(self.backend.now + TURN)
        self._updating.add(node)
        try:
            while (fault := self._wanted.get(key)) != (current := self._installed.get(key)):
                if not self._takes(node, fault or current):
                    break
                if fault:
                    await self.backend.set_fault(node, name, fault)
                    self._installed[key] = fault
                else:
                    await self.backend.clear_fault(node, name)
                    self._installed.pop(key, None)
        except OperationError:
            if node not in self.facts.faults.of_process:  # Otherwise it may have just exited.
                raise
        finally:
            self._updating.remove(node)

    def _takes(self, node: str, fault: LinkFault | None) -> bool:
        """Return whether a fault of a node can be set or cleared now."""
        backend = capabilities(self.backend.name)
        is_in_process = fault is not None and bool(fault.api) and not backend.is_simulated
        if backend.has_faults_outside_nodes and not is_in_process:
            return True
        return node not in self.facts.faults.of_process or node in self.facts.nodes.leaving

    def _host_of(self, name: str) -> str:
        is_outside = name == OUTSIDE and self.facts.nodes.has_outside
        return OUTSIDE_HOST if is_outside else self.backend.host_of(name)

    def _admit(self, added: NodeAdded) -> None:
        """Extend the link faults to a new node."""
        for rules in (self._standing, self._rules):
            for name, rule in rules.items():
                rules[name] = rule.admitting(added.node, added.replaces, self.facts.nodes.places)
        for name, cause in self._causes.items():
            scope = _scope_of(self._rules[name])
            self.stream.emit(FaultWidened(added.time, self._logged[cause], *scope))
        if added.is_up and self._rules:
            self.backend.do_at(added.time, self._install_or_report)

    async def _install_or_report(self) -> None:
        """Like `install`, outside any step. A node that dies meanwhile does not fail the run."""
        try:
            await self.install()
        except OperationError as error:
            self.stream.emit(ErrorOccurred(self.backend.now, None, str(error)))

    def forget(self, node: str) -> None:
        """Forget the faults that were installed in a node's process, which has exited."""
        self._installed = {key: fault for key, fault in self._installed.items() if key[0] != node}

    def _log(
        self,
        cause: Cause,
        nodes: Collection[str] | None,
        other_side: Collection[str] | None = None,
        blocked: Links | None = None,
    ) -> None:
        self._log_ends()  # The new fault may have replaced an earlier one.
        self._logged[cause] = len(self.facts.faults.all)
        now, kind = self.backend.now, cause.step.kind
        self.stream.emit(FaultInjected(now, kind, nodes, other_side, blocked=blocked))

    def _log_ends(self) -> None:
        active = set(self._active_causes())
        for cause in [one for one in self._logged if one not in active]:
            self.stream.emit(FaultRemoved(self.backend.now, self._logged.pop(cause)))

    def _next_cause(self, step: StepIdentity) -> Cause:
        self._turns += 1
        return Cause(step, self._turns)

    def _end_later(self, lasting: float | None, cause: Cause) -> None:
        if lasting is not None:
            end = self.backend.now + lasting
            self.agenda.add(end, cause.step.title, partial(self._end, cause))

    async def _end(self, cause: Cause) -> None:
        """End the faults of one execution of a step, if they are still active."""
        if rules := [name for name, one in self._causes.items() if one == cause]:
            await self._clear_link_faults(rules)
        await self._clear_node_faults(lambda one: one == cause)
        self._log_ends()

    async def _clear_link_faults(self, rules: Sequence[str]) -> tuple[str, ...]:
        """Remove link rules, and return the nodes that they affected."""
        healed = [self._rules.pop(rule) for rule in rules]
        for rule in rules:
            del self._causes[rule]
        await self.install()
        return tuple({name: None for rule in healed for name in rule.targets + rule.peers})

    async def _clear_node_faults(self, has_ended: Callable[[Cause], bool]) -> None:
        faults = self._node_faults
        ended = [key for key, fault in faults.items() if has_ended(fault.cause)]
        ended.sort(key=lambda key: faults[key].order)
        undos = [partial(faults.pop((word, name)).undo, name) for word, name in ended]
        await self.backend.for_each(lambda undo: undo(), undos)

    def _active_causes(self) -> list[Cause]:
        return [*self._causes.values(), *(fault.cause for fault in self._node_faults.values())]

    def steps_in_force(self) -> dict[str, None]:
        """Return the IDs, or generated names, of the steps that have active faults."""
        return {cause.step.name: None for cause in self._active_causes()}

    def steps_to_heal(self) -> set[str]:
        """Return the steps whose faults are active, or will recur."""
        recurring = (step for step, last in self.recurs_until.items() if last > self.backend.now)
        return {*self.steps_in_force(), *recurring}

    def isolated(self) -> dict[str, None]:
        """Return the members that cannot reach most of the others.

        For a partition, that is the smaller side. A node that still has UDP or TCP is not isolated.
        """
        members = self.facts.nodes.lives
        most = (len(members) - 1) / 2
        found: dict[str, None] = {}
        for rule in self._rules.values():
            if not rule.blocks or rule.fault.transport != "both":
                continue
            for names, others in ((rule.targets, rule.peers), (rule.peers, rule.targets)):
                apart, near = members.keys() & others, filter(members.__contains__, names)
                found |= {name: None for name in near if len(apart) - (name in apart) > most}
        return found

    def blocks_tcp(self, one: str, other: str) -> bool:
        """Return whether an active fault stops TCP between two nodes."""
        rules = (*self._standing.values(), *self._rules.values())
        return any(rule.blocks_tcp(one, other) for rule in rules)

    def rules(self) -> list[LinkRule]:
        """Return the active link rules, without the properties of the network's own links."""
        standing = (rule for name, rule in self._standing.items() if not name.startswith(LINK))
        return [*standing, *self._rules.values()]

    def cut_links(self) -> list[Links]:
        """Return the senders and the receivers of the links on which a fault drops all packets."""
        links: list[Links] = []
        for rule in self._rules.values():
            if rule.blocks and rule.fault.transport == "both":
                if rule.direction != "in":
                    links.append((rule.targets, rule.peers))
                if rule.direction != "out":
                    links.append((rule.peers, rule.targets))
        return links

    def partitions(self) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
        """Return the two sides of each active partition."""
        return [(rule.targets, rule.peers) for rule in self._rules.values() if rule.is_partition]


def _scope_of(
    rule: LinkRule,
) -> tuple[Collection[str] | None, Collection[str] | None, Links | None]:
    """Return the `nodes`, `other_side` and `blocked` of the `Fault` for a rule."""
    nodes = None if rule.faulty is None else frozenset(rule.faulty)
    if rule.is_cut:
        return nodes, frozenset(rule.peers), None
    return nodes, None, (frozenset(rule.targets), frozenset(rule.peers)) if rule.blocks else None
