"""Turns a link step into faults on individual nodes, in the same way for every backend.

A step affects the links between its targets and their peers. The fault is installed on the targets,
for both incoming and outgoing traffic. A link between two targets must not be affected twice, so
outgoing traffic is left alone if the receiver is a target too.
"""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Literal

from msgspec.structs import replace

from swimnomad.base.faults import Direction, LinkFault, carriers_part, partition_faults
from swimnomad.base.prose import some_names
from swimnomad.base.values import Value
from swimnomad.scenario.spec.network import LinkFields, NetworkSpec, Stalled
from swimnomad.scenario.spec.targets import Names, Places
from swimnomad.scenario.spec.units import write_share
from swimnomad.scenario.spec.wiring import (
    TRANSPORTS,
    Way,
    ends_of,
    given_of,
    link_fields,
    make_link,
    nodes_at,
    places_of,
)

LINK = "link."
"""The start of the name of a standing rule that imitates a link's own latency, loss or MTU."""


class LinkRule(Value, frozen=True):
    """A fault on the links between some targets and their peers."""

    fault: LinkFault
    """The fault to apply to packets."""
    targets: tuple[str, ...]
    peers: tuple[str, ...]
    """The other side of a partition, or the nodes at the other end of the links. Never empty."""
    direction: Direction = "both"
    """The direction of the affected traffic, from the point of view of the targets."""
    is_partition: bool = False
    """Whether the rule partitions the targets from the peers."""
    for_all: bool = False
    """Whether all nodes are targets, including those started later."""
    with_all: bool = False
    """Whether all nodes are peers."""
    is_stall: bool = False
    """Whether the rule is a stall. A failure event during a stall is a false
    positive."""
    tcp_fault: LinkFault | None = None
    """An additional TCP fault, if `fault` applies only to UDP."""
    target_roles: tuple[str, ...] = ()
    """The globs, zones and regions by which a node that starts later becomes a target."""
    peer_roles: tuple[str, ...] = ()
    until: float = math.inf
    """The time at which it is planned to end."""

    @property
    def blocks(self) -> bool:
        """Whether the rule blocks some traffic, other than as a stall."""
        return self.fault.blocked and not self.is_stall

    @property
    def is_cut(self) -> bool:
        """Whether the rule is a partition, or blocks all traffic in both directions."""
        is_total = self.fault.blocked and self.fault.transport == self.direction == "both"
        return self.is_partition or (is_total and not self.is_stall)

    @property
    def faulty(self) -> tuple[str, ...] | None:
        """The nodes that the rule targets; None if it affects the whole network."""
        if self.is_cut or not self.for_all:
            return self.targets
        return None if self.with_all else self.peers

    def admitting(self, name: str, replaces: str, places: Places) -> LinkRule:
        """Return the rule for a cluster with a new node, which may replace another."""
        if replaces:
            is_target, is_peer = replaces in self.targets, replaces in self.peers
        else:
            is_target = name in Names(self.target_roles, places)
            is_peer = name in Names(self.peer_roles, places)
        return replace(
            self,
            targets=(*self.targets, name) if is_target else self.targets,
            peers=(*self.peers, name)
            if is_peer and not (is_target and self.is_partition)
            else self.peers,
        )

    def affects(self, sender: str, receiver: str) -> bool:
        """Return whether the rule applies to what one node sends to another."""

        def connects(target: str, peer: str) -> bool:
            return (self.for_all or target in self.targets) and (
                self.with_all or peer in self.peers
            )

        is_outgoing = self.direction != "in" and connects(sender, receiver)
        is_incoming = self.direction != "out" and connects(receiver, sender)
        return sender != receiver and not self.fault.api and (is_outgoing or is_incoming)

    def blocks_tcp(self, one: str, other: str) -> bool:
        """Return whether the rule stops TCP between two nodes, in either direction."""
        if not (self.fault.blocked or self.fault.held) or self.fault.transport == "udp":
            return False
        return self.affects(one, other) or self.affects(other, one)

    def faults(
        self, host_of: Callable[[str], str], all_nodes: Sequence[str]
    ) -> dict[tuple[str, str], LinkFault]:
        """Return the faults to install, by node and name suffix, for the current addresses."""
        if self.is_partition:
            found = partition_faults(
                {name: host_of(name) for name in self.targets},
                {name: host_of(name) for name in self.peers},
                one_way=self.direction == "out",
            )
            return {(name, "cut"): fault for name, fault in found.items()}
        targets = all_nodes if self.for_all else self.targets
        if self.fault.api:
            return {(name, "api"): self.fault for name in targets}
        if self.is_stall and self.with_all:
            # It is enough for one end of a link to block it.
            return {(name, "stall"): self.fault for name in targets}
        # An empty host list means all hosts, which avoids a million entries for a thousand nodes.
        peers = None if self.with_all else self.peers
        within, among_peers = dict.fromkeys(targets), set(peers or ())
        outside = [name for name in (all_nodes if peers is None else peers) if name not in within]
        faults: dict[tuple[str, str], LinkFault] = {}
        # The targets share these tuples, or else memory would grow quadratically.
        peer_hosts, outside_hosts = (tuple(map(host_of, names or ())) for names in (peers, outside))

        def add(name: str, direction: Direction) -> None:
            is_peer = peers is None or name in among_peers
            if direction == "out" and self.direction == "both" and is_peer:
                # The other targets apply the fault to its packets when they receive them.
                hosts, is_everyone = outside_hosts, False
            elif peers is not None and is_peer:
                hosts, is_everyone = tuple(host_of(peer) for peer in peers if peer != name), False
            else:
                hosts, is_everyone = peer_hosts, peers is None
            if hosts or is_everyone:  # An empty list means all hosts.
                faults[name, direction] = replace(self.fault, hosts=hosts, direction=direction)
                if self.tcp_fault is not None:
                    tcp_fault = replace(self.tcp_fault, hosts=hosts, direction=direction)
                    faults[name, f"{direction}-tcp"] = tcp_fault

        for name in targets:
            if self.direction != "out":
                add(name, "in")
            if self.direction != "in":
                add(name, "out")
        return faults


def lossy_links(
    network: NetworkSpec, names: Mapping[str, str]
) -> Iterator[tuple[str, Sequence[str]]]:
    """Yield a description of each loss setting in a `network` section, with the affected nodes.

    `names` maps each node to its zone or region.
    """
    if network.loss:
        yield f"{write_share(network.loss)} packet loss", tuple(names)
    places = places_of(network, names)
    for link in network.links:
        if not link.loss:
            continue
        ends: list[Sequence[str]]
        if link.between:
            ends, where = [(end,) for end in link.between], f"between {some_names(link.between)}"
        else:
            ends = [link.source or ("*",), link.target or ("*",)]
            where = f"from {some_names(ends[0])} to {some_names(ends[1])}"
        # A link between one node and all others is a fault of that node.
        sides = [side for end in ends if len(side := nodes_at(end, places)) < len(names)]
        nodes = tuple(dict.fromkeys(name for side in sides or [tuple(names)] for name in side))
        yield f"{write_share(link.loss)} packet loss {where}", nodes


def stall_rule(
    targets: Sequence[str],
    packets: Stalled,
    *,
    peers: Sequence[str] | None = None,
    for_all: bool = False,
) -> LinkRule:
    """Return a rule that stops all traffic between targets and their peers (default: all)."""
    fault = LinkFault(blocked=True) if packets == "lost" else LinkFault(held=True)
    return LinkRule(
        fault,
        tuple(targets),
        tuple(targets if peers is None else peers),
        for_all=for_all,
        with_all=peers is None,
        is_stall=True,
    )


def stall_text(packets: Stalled, who: str, others: str = "") -> str:
    """Describe a stall: `drop all packets to and from node-1`."""
    whose = f"between {who} and {others}" if others else f"to and from {who}"
    return f"{'drop' if packets == 'lost' else 'hold'} all packets {whose}"


def standing_rules(
    network: NetworkSpec, names: Mapping[str, str], *, has_links: bool
) -> dict[str, LinkRule]:
    """Return the rules of the `network` section, which apply for the whole run.

    Args:
        network: The section.
        names: The zone or region of each node.
        has_links: Whether the backend simulates links itself, so that only the rest needs rules.
    """
    all_nodes = tuple(names)
    rules: dict[str, LinkRule] = {}
    if not has_links:
        rules = {f"{LINK}{number}": rule for number, rule in enumerate(link_rules(network, names))}
    names = places_of(network, names)
    for fault in _faults(network):
        rule = LinkRule(fault, all_nodes, all_nodes, "in", for_all=True, with_all=True)
        rules[f"network.{len(rules)}"] = rule
    for spec in network.links:
        for sources, targets in ends_of(spec):
            first, second = nodes_at(sources, names), nodes_at(targets, names)
            for fault in _faults(spec):
                rules[f"network.{len(rules)}"] = LinkRule(fault, second, first, "in")
    return rules


def needs_carrier(network: NetworkSpec, names: Mapping[str, str]) -> bool:
    """Return whether a `network` section needs more than a firewall on a real network."""
    rules = standing_rules(network, names, has_links=False)
    has_late_packets = any(stall.packets == "late" for stall in network.stalls)
    return has_late_packets or any(carriers_part(rule.fault) for rule in rules.values())


def link_rules(network: NetworkSpec, names: Mapping[str, str]) -> Iterator[LinkRule]:
    """Yield the link properties as faults on the receivers, for agents on a real network.

    See `standing_rules` for the arguments. Unspecified properties are left to the real network.
    """
    all_nodes = tuple(names)
    usual = _link_faults(given_of(network), given_of(network))
    if not network.links:
        for fault in usual:
            yield LinkRule(fault, all_nodes, all_nodes, "in", for_all=True, with_all=True)
        return
    places, ways = places_of(network, names), dict(link_fields(network, names))
    known: dict[tuple[Way | None, ...], tuple[LinkFault, ...]] = {}
    groups: dict[tuple[LinkFault, tuple[str, ...]], list[str]] = {}
    for target in names:
        senders: dict[LinkFault, list[str]] = {}
        for source in names:
            nearest = tuple(_nearest(ways, places, source, target, one) for one in TRANSPORTS)
            if nearest not in known:
                udp, tcp = (ways[way] if way else given_of(network) for way in nearest)
                known[nearest] = _link_faults(udp, tcp)
            for fault in known[nearest]:
                senders.setdefault(fault, []).append(source)
        for fault, sources in senders.items():
            groups.setdefault((fault, tuple(sources)), []).append(target)
    for (fault, peers), targets in groups.items():
        yield LinkRule(fault, tuple(targets), peers, "in")


def tcp_link(network: NetworkSpec, names: Mapping[str, str], source: str, target: str) -> LinkFault:
    """Return the latency and loss of TCP from one node or place to another, as a fault."""
    places = {source: source, target: target, **places_of(network, names)}
    ways = dict(link_fields(network, names))
    way = _nearest(ways, places, source, target, "tcp")
    return replace(_link_fault(ways[way] if way else given_of(network)), transport="tcp")


def _nearest(
    ways: Mapping[Way, object],
    places: Mapping[str, str],
    source: str,
    target: str,
    transport: Literal["udp", "tcp"],
) -> Way | None:
    """Return the narrowest rule for a link, in the simulated network's lookup order."""
    for one in (source, places[source]):
        for other in (target, places[target]):
            if (way := Way(one, other, transport)) in ways:
                return way
    return None


def _link_faults(udp: Mapping[str, object], tcp: Mapping[str, object]) -> tuple[LinkFault, ...]:
    """Return the faults that imitate links with these UDP and TCP properties."""
    first, second = _link_fault(udp), _link_fault(tcp)
    faults = [replace(first, transport="udp"), replace(second, transport="tcp")]
    if first == second:
        faults = [first]
    if mtu := make_link(udp).mtu:
        faults.append(LinkFault(transport="udp", mtu=mtu))
    return tuple(
        fault for fault in faults if fault.loss or fault.burst or fault.latency or fault.mtu
    )


def _link_fault(fields: Mapping[str, object]) -> LinkFault:
    link = make_link(fields)
    latency = link.latency if "latency" in fields else None
    # As on a simulated link, a burst hits every sender.
    return LinkFault(loss=link.loss, burst=link.burst, latency=latency, shared=True)


def _faults(fields: LinkFields) -> Iterator[LinkFault]:
    """Yield the duplication, reordering and corruption faults, to be applied by the receiver."""
    if fields.duplicate:
        yield LinkFault(transport="udp", duplicate=fields.duplicate)
    if fields.reorder:
        yield LinkFault(transport="udp", reorder=fields.reorder, reorder_delay=fields.reorder_delay)
    if fields.corrupt:
        yield LinkFault(transport="udp", corrupt=fields.corrupt)
