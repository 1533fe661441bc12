"""The simulated network: links with latency and loss between regions, and the host at each address.

A datagram passes three places, as in the world: the sender's fault table, the link, the receiver's
fault table on arrival. TCP connections are in `streams.py`; both ask this module how long a way
takes.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Protocol

from swimnomad.base.faults import (
    Bandwidth,
    Burst,
    FaultTable,
    Latency,
    Line,
    Transport,
    check_mtu,
    exceeds_mtu,
)
from swimnomad.base.names import Address, Value
from swimnomad.errors import UsageError
from swimnomad.journal.writer import Journal
from swimnomad.sim.packet_log import PacketLog
from swimnomad.sim.schedule import Schedule

HELD_MAX = 65_536
"""Datagrams that the faults of one node hold back; more are lost."""


class Link(Value, frozen=True):
    """What a way between two nodes is like without faults; the way back is another link.

    The default is a quiet local network. Losses cost a TCP segment time, not the segment. The
    line, with its bursts, its queue and its place in a trace of delays, is shared by everybody
    whose traffic takes the link: all of two regions, or just two nodes.
    """

    latency: Latency = Latency("uniform", 0.0002, 0.0008)
    loss: float = 0.0
    """Share of lost packets, each on its own."""
    burst: Burst | None = None
    bandwidth: Bandwidth | None = None
    mtu: int = 0
    """Bytes of an IP packet; datagrams that need a longer one are lost. 0: any length passes."""

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: Naming the field, what was found and what is allowed.
        """
        if not 0.0 <= self.loss <= 1.0:
            raise UsageError(f"loss must be 0 to 1, not {self.loss:g}")
        check_mtu(self.mtu)
        for part in (self.latency, self.burst, self.bandwidth):
            if part is not None:
                part.validate()


class _Way:
    """A link in one direction, and the line that remembers."""

    __slots__ = ("is_plain", "is_usual", "line", "link", "spread", "start")

    def __init__(self, link: Link) -> None:
        self.link = link
        self.line = Line()
        self.is_plain = link.burst is None and link.bandwidth is None and not link.mtu
        """Whether latency and independent losses are all there is."""
        latency = link.latency
        self.is_usual = self.is_plain and not link.loss and latency.kind == "uniform"
        """Whether each datagram arrives, `start` and up to `spread` seconds later."""
        self.start = latency.a
        self.spread = latency.b - latency.a


class Endpoint(Protocol):
    """What the network sees of a host."""

    name: str
    region: str
    address: Address
    faults: FaultTable

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Take a datagram that has arrived."""
        ...


class Network:
    """Carries datagrams between endpoints; every draw comes from its own generator."""

    __slots__ = (
        "_default",
        "_endpoints",
        "_held",
        "_journal",
        "_ways",
        "datagrams_lost",
        "log",
        "places",
        "rng",
        "schedule",
    )

    def __init__(self, schedule: Schedule, rng: random.Random, journal: Journal | None) -> None:
        self.schedule = schedule
        self.rng = rng
        self._default = _Way(Link())
        self.datagrams_lost = 0
        """Datagrams dropped by a link or a fault, or sent to nobody."""
        self.log: PacketLog | None = None
        """Takes every packet of the gossip layer; None if they are not recorded."""
        self._journal = journal
        self._endpoints: dict[Address, Endpoint] = {}
        self._ways: dict[tuple[str, str, Transport], _Way] = {}
        self.places: dict[str, str] = {}
        """Node to the place that stands for its region in `set_link`, if it has one."""
        self._held: dict[str, list[tuple[Callable[..., None], tuple[object, ...]]]] = {}
        """Node to the datagrams that its faults hold, as what is to be done with them."""

    def attach(self, endpoint: Endpoint) -> None:
        """Let the endpoint receive at its address."""
        holder = self._endpoints.setdefault(endpoint.address, endpoint)
        assert holder is endpoint, f"{endpoint.address} is taken by {holder.name}"

    def detach(self, endpoint: Endpoint) -> None:
        """From now on nobody is at the endpoint's address."""
        self._endpoints.pop(endpoint.address, None)

    def endpoint_at(self, address: Address) -> Endpoint | None:
        """Who receives at an address."""
        return self._endpoints.get(address)

    @property
    def default_link(self) -> Link:
        """What ways are like that were not set; setting it is not for the middle of a run."""
        return self._default.link

    @default_link.setter
    def default_link(self, link: Link) -> None:
        link.validate()
        self._default = _Way(link)

    def set_link(
        self, source: str, target: str, link: Link, transport: Transport | None = None
    ) -> None:
        """Set what the way from one region or node to another is like; the way back is set apart.

        The nearest counts: of two nodes, else of node and region, region and node, two regions.

        Args:
            source: Name of a region or a node.
            target: Name of a region or a node.
            link: What it is like.
            transport: `udp` or `tcp` for one of them alone; None for both, on one line.

        Raises:
            UsageError: If a field of the link is out of range.
        """
        link.validate()
        way = _Way(link)
        for one in ("udp", "tcp") if transport is None else (transport,):
            self._ways[source, target, one] = way

    def link(self, source: str, target: str, transport: Transport = "udp") -> Link:
        """The way from one region to another."""
        return self._ways.get((source, target, transport), self._default).link

    def _way(self, sender: Endpoint, target: Endpoint | None, transport: Transport) -> _Way:
        ways = self._ways
        if not ways:
            return self._default
        to = sender if target is None else target
        places = self.places
        for source in (sender.name, places.get(sender.name, sender.region)):
            for destination in (to.name, places.get(to.name, to.region)):
                if way := ways.get((source, destination, transport)):
                    return way
        return self._default

    def send_datagram(self, sender: Endpoint, to: Address, data: bytes) -> None:
        """Send a datagram; whatever happens to it, the sender does not hear of it."""
        if sender.faults.has_effect and sender.faults.applies("udp", False):
            self._send_through_faults(sender, to, data)
            return
        way = self._way(sender, self._endpoints.get(to), "udp") if self._ways else self._default
        if not way.is_usual:
            self._transmit(sender, way, to, data, 0.0)
            return
        # Nearly always: what `_transmit` does, in less time.
        schedule = self.schedule
        arrival = schedule.now + (way.start + way.spread * self.rng.random())
        source, number = sender.address, 0
        if self.log is not None:
            number = self.log.note(schedule.now, source, to, data, arrival, "datagram")
        schedule.at(arrival, self._arrive, to, data, source, number)

    def _send_through_faults(self, sender: Endpoint, to: Address, data: bytes) -> None:
        if sender.faults.holds(False, to.host):
            self._hold(sender, self.send_datagram, sender, to, data)
            return
        now = self.schedule.now
        deliveries = sender.faults.verdict("udp", False, to.host, data, self.rng, now)
        if not deliveries:
            self._lose_on_the_way(sender, to, data, "out")
        way = self._way(sender, self._endpoints.get(to), "udp")
        for one in deliveries:
            self._transmit(sender, way, to, one.data, one.delay)

    def _transmit(
        self, sender: Endpoint, way: _Way, to: Address, data: bytes, delay: float
    ) -> None:
        schedule, link = self.schedule, way.link
        if link.loss and self.rng.random() < link.loss:
            self._lose_on_the_way(sender, to, data, "link")
            return
        if not way.is_plain:
            wait = self._pass(way, data, to)
            if wait is None:
                self._lose_on_the_way(sender, to, data, "link")
                return
            delay += wait
        arrival = schedule.now + delay + way.line.delay(link.latency, self.rng)
        source, number = sender.address, 0
        if self.log is not None:
            number = self.log.note(schedule.now, source, to, data, arrival, "datagram")
        schedule.at(arrival, self._arrive, to, data, source, number)

    def _pass(self, way: _Way, data: bytes, to: Address) -> float | None:
        """Seconds that a datagram waits for its turn on a link, or None if the link loses it."""
        link = way.link
        if exceeds_mtu(link.mtu, len(data), to.host):
            return None
        if link.burst is not None and way.line.loses(link.burst, self.rng):
            return None
        if link.bandwidth is None:
            return 0.0
        return way.line.wait(link.bandwidth, len(data), self.schedule.now, lossless=False)

    def _arrive(self, to: Address, data: bytes, source: Address, number: int) -> None:
        """A datagram is at its address; `number` is the one that the log gave it."""
        # Looked up now and not at sending: a process that has started in the meantime gets it.
        target = self._endpoints.get(to)
        if target is None:
            self.datagrams_lost += 1
            if self.log is not None:
                self.log.correct(number, None)
            return
        if not (target.faults.has_effect and target.faults.applies("udp", True)):
            target.receive_datagram(data, source)
            return
        if target.faults.holds(True, source.host):
            self._hold(target, self._arrive, to, data, source, number)
            return
        now = self.schedule.now
        deliveries = target.faults.verdict("udp", True, source.host, data, self.rng, now)
        if not deliveries:
            self._lose(target.name, "in", source)
        if self.log is not None:
            self.log.correct(number, now + deliveries[0].delay if deliveries else None)
        for one in deliveries:
            if one.delay:
                self.schedule.at(now + one.delay, self._hand_over, to, one.data, source)
            else:
                target.receive_datagram(one.data, source)

    def _hold(self, holder: Endpoint, action: Callable[..., None], *arguments: object) -> None:
        """Keep a datagram until the faults of a node have changed, or lose it if there are many."""
        held = self._held.setdefault(holder.name, [])
        if len(held) < HELD_MAX:
            held.append((action, arguments))
        else:
            self._lose(holder.name, "held", holder.address)

    def release(self, name: str) -> None:
        """The faults of a node have changed: what they held goes on, if they let it."""
        for action, arguments in self._held.pop(name, ()):
            self.schedule.at(self.schedule.now, action, *arguments)

    def _hand_over(self, to: Address, data: bytes, source: Address) -> None:
        """A datagram that the receiver's fault table held back."""
        target = self._endpoints.get(to)
        if target is not None:
            target.receive_datagram(data, source)

    def stream_delay(
        self, sender: Endpoint, receiver: Endpoint | None, to: Address, data: bytes = b""
    ) -> float:
        """Seconds that one TCP segment takes, retransmissions after losses included."""
        way = self._way(sender, receiver, "tcp")
        delay = way.line.delay(way.link.latency, self.rng)
        if way.link.loss or not way.is_plain:
            delay = self._add_trouble(delay, way, data)
        if sender.faults.has_effect:
            delay += self._fault_delay(sender, False, to.host, data)
        if receiver is not None and receiver.faults.has_effect:
            delay += self._fault_delay(receiver, True, sender.address.host, data)
        return delay

    def _add_trouble(self, delay: float, way: _Way, data: bytes) -> float:
        """What a segment's delay becomes by losses and a full line."""
        link = way.link
        for timeout in way.line.retransmissions(link.loss, link.burst, self.rng):
            delay += timeout
        if link.bandwidth is not None:
            now = self.schedule.now
            delay += way.line.wait(link.bandwidth, len(data), now, lossless=True) or 0.0
        return delay

    def _fault_delay(self, endpoint: Endpoint, inbound: bool, remote: str, data: bytes) -> float:
        """Seconds by which the faults of one end delay a segment."""
        faults = endpoint.faults
        if not faults.applies("tcp", inbound):
            return 0.0
        verdict = faults.verdict("tcp", inbound, remote, data, self.rng, self.schedule.now)
        return sum(one.delay for one in verdict)

    def blocks_stream(self, sender: Endpoint, receiver: Endpoint | None, to: Address) -> bool:
        """Whether segments from `sender` to `receiver` are silently dropped at this moment."""
        return sender.faults.blocks("tcp", False, to.host) or (
            receiver is not None and receiver.faults.blocks("tcp", True, sender.address.host)
        )

    def _lose_on_the_way(self, sender: Endpoint, to: Address, data: bytes, where: str) -> None:
        if self.log is not None:
            self.log.note(self.schedule.now, sender.address, to, data, None, "datagram")
        self._lose(sender.name, where, to)

    def _lose(self, node: str, where: str, remote: Address) -> None:
        self.datagrams_lost += 1
        if self._journal is not None:
            self._journal.fault(
                self.schedule.now, node, "datagram-lost", where=where, remote=remote
            )
