"""Which nodes can reach each other through their member lists, and how soon.

A node has a *link* to another if it lists that node at its current address, and both have the same
label. A member that has left does not count, since Serf does not reconnect to it.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from swimnomad.base.names import Address, host_of_ip
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.joins import reconnect_rate
from swimnomad.protocol.serf.node import SerfNode


class RunningNode(NamedTuple):
    """A node's core, with its current address and gossip label."""

    serf: SerfNode
    address: Address
    label: str


class Reachability:
    """The links between running nodes at one moment."""

    def __init__(self, nodes: Mapping[str, RunningNode]) -> None:
        self._nodes = nodes
        self._by_address = {node.address: name for name, node in nodes.items()}

    def groups(self) -> Iterator[list[str]]:
        """Yield the groups of nodes that a chain of links connects, in the order of the nodes."""
        return self._components(ignored=(Status.LEFT,))

    def mean_reconnect_time(self) -> float:
        """Return the mean seconds until Serf reconnects the most isolated part of a split group.

        A part is a set of nodes that are connected without links to failed members. The result is
        0 if no group has several parts.
        """
        failed_links = [
            (name, other)
            for name, (serf, _, _) in self._nodes.items()
            if serf.config.reconnect_interval
            for other in self._linked(name, (serf.members[one] for one in serf.table.failed))
        ]
        if not failed_links:
            return 0.0
        parts = self._components(ignored=(Status.LEFT, Status.FAILED))
        part_of = {name: number for number, part in enumerate(parts) for name in part}
        rates: defaultdict[int, float] = defaultdict(float)
        for name, other in failed_links:
            if part_of[name] != part_of[other]:
                serf = self._nodes[name].serf
                interval, table = serf.config.reconnect_interval, serf.table
                rate = reconnect_rate(interval, table.failed_count, table.present_count)
                rates[part_of[name]] += rate
                rates[part_of[other]] += rate
        return 1 / min(rates.values()) if rates else 0.0

    def _linked(self, name: str, members: Iterable[Member]) -> Iterator[str]:
        """Yield the nodes to which these entries of a node's member list are links."""
        for member in members:
            other = self._by_address.get(Address(host_of_ip(member.ip), member.port))
            if other is not None and self._nodes[other].label == self._nodes[name].label:
                yield other

    def _components(self, ignored: tuple[Status, ...]) -> Iterator[list[str]]:
        """Yield the connected groups of nodes, without the links whose status is `ignored`."""
        links: dict[str, set[str]] = {name: set() for name in self._nodes}
        for name, node in self._nodes.items():
            members = (one for one in node.serf.members.values() if one.status not in ignored)
            for other in self._linked(name, members):
                links[name].add(other)
                links[other].add(name)
        seen: set[str] = set()
        for name in self._nodes:
            if name in seen:
                continue
            group, todo = {name}, [name]
            while todo:
                found = links[todo.pop()] - group
                group |= found
                todo += found
            seen |= group
            yield [one for one in self._nodes if one in group]
