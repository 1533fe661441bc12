"""The simulated network: links with latency and loss, and the host at each address.

A datagram passes through the sender's fault table, the link and, on arrival, the receiver's fault
table. TCP connections are in `streams.py`, which gets its segment delays from this module.
"""

import random
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol
from zlib import crc32

from swimnomad.base.fault_table import RETRANSMISSION_TIMEOUT, FaultTable, Line
from swimnomad.base.faults import (
    HEADER_BYTES_V4,
    HEADER_BYTES_V6,
    Bandwidth,
    Burst,
    Transport,
    check_mtu,
)
from swimnomad.base.latency import Latency
from swimnomad.base.names import OUTSIDE_HOST, Address
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.sim.schedule import Schedule
from swimnomad.sim.traffic import MtuCounts

if TYPE_CHECKING:
    from swimnomad.journal.writer import Journal
    from swimnomad.sim.packet_log import PacketLog

HELD_MAX = 65_536
"""Maximum number of datagrams that a node's faults can hold; the excess is dropped."""


class Link(Value, frozen=True):
    """The properties of a one-way network path in the absence of faults.

    The default is an idle local network. Loss delays a TCP segment instead of dropping it. The
    link's state (loss bursts, queue and position in a delay trace) is shared by all traffic on it,
    whether it connects two regions or two nodes.
    """

    latency: Latency = Latency("uniform", 0.0002, 0.0008)
    loss: float = 0.0
    """Fraction of packets lost, each independently."""
    burst: Burst | None = None
    bandwidth: Bandwidth | None = None
    mtu: int = 0
    """Maximum IP packet size in bytes; larger datagrams are dropped. 0 means no limit."""

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: If a field is out of range.
        """
        if not 0.0 <= self.loss <= 1.0:
            raise UsageError(f"loss must be 0 to 1, got {self.loss:g}")
        check_mtu(self.mtu)
        for part in (self.latency, self.burst, self.bandwidth):
            if part is not None:
                part.validate()


class _Way:
    """A one-way link together with its mutable state."""

    __slots__ = ("is_plain", "is_usual", "line", "link", "spread", "start")

    def __init__(self, link: Link) -> None:
        self.link = link
        self.line = Line()
        self.is_plain = link.burst is None and link.bandwidth is None and not link.mtu
        """Whether the link has only latency and independent loss."""
        latency = link.latency
        self.is_usual = self.is_plain and not link.loss and latency.kind == "uniform"
        """Whether the link is lossless, with a uniform delay of `start` to `start + spread`."""
        self.start = latency.a
        self.spread = latency.b - latency.a


class Endpoint(Protocol):
    """The interface that a host presents to the network."""

    name: str
    region: str
    address: Address
    faults: FaultTable

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Handle an incoming datagram."""
        ...


class Gateway(Protocol):
    """The way to peers that are not simulated."""

    def is_outside(self, address: Address) -> bool:
        """Return whether an address is not the gossip port of a node, running or stopped."""
        ...

    def udp_peer(self, address: Address) -> Endpoint | None:
        """Return the endpoint for a datagram to an outside address; None if there is no route."""
        ...

    def tcp_peer(self, address: Address) -> Endpoint | None:
        """Like `udp_peer`, but return the `StreamHost` for one connection."""
        ...


class Network:
    """Delivers datagrams between endpoints, using its own random generator."""

    __slots__ = (
        "_default",
        "_endpoints",
        "_held",
        "_journal",
        "_ways",
        "datagrams_lost",
        "delayed_until",
        "gateway",
        "has_zones",
        "log",
        "mtu_counts",
        "places",
        "rng",
        "schedule",
        "send_over_tcp",
    )

    def __init__(self, schedule: Schedule, rng: random.Random, journal: Journal | None) -> None:
        self.schedule = schedule
        self.rng = rng
        self._default = _Way(Link())
        self.datagrams_lost = 0
        """Datagrams dropped by a link or a fault, or sent to an unused address."""
        self.delayed_until = 0.0
        """The time until which a fault has delayed a packet that is on its way."""
        self.mtu_counts: dict[int, MtuCounts] = {}
        """The datagrams on links with an MTU, by MTU."""
        self.log: PacketLog | None = None
        """Log of the packets of gossip and of applications, or None if they are not recorded."""
        self.send_over_tcp: Callable[[Endpoint, Address, bytes], None] | None = None
        """Replaces UDP for all packets; see `tcp_packets.py`."""
        self.gateway: Gateway | None = None
        self._journal = journal
        self._endpoints: dict[Address, Endpoint] = {}
        self._ways: dict[tuple[str, str, Transport], _Way] = {}
        self.places: dict[str, str] = {}
        """Per-node location names, which replace the node's region when looking up links."""
        self.has_zones = False
        """Whether hosts count what they send to other places or regions."""
        self._held: dict[str, list[tuple[Callable[..., None], tuple[object, ...]]]] = {}
        """Deferred deliveries of the datagrams held by each node's faults."""

    def attach(self, endpoint: Endpoint) -> None:
        """Register an endpoint to receive at its address."""
        holder = self._endpoints.setdefault(endpoint.address, endpoint)
        assert holder is endpoint, f"{endpoint.address} is taken by {holder.name}"

    def detach(self, endpoint: Endpoint) -> None:
        """Unregister an endpoint, leaving its address unused."""
        self._endpoints.pop(endpoint.address, None)

    def endpoint_at(self, address: Address) -> Endpoint | None:
        """Return the endpoint at an address, if any."""
        return self._endpoints.get(address)

    def zone_of(self, endpoint: Endpoint) -> str:
        """Return the place of an endpoint, or else its region."""
        return self.places.get(endpoint.name, endpoint.region)

    def crosses_zones(self, sender: Endpoint, to: Address) -> bool:
        """Return whether an address is that of a running node in another place."""
        target = self._endpoints.get(to)
        return target is not None and self.zone_of(target) != self.zone_of(sender)

    @property
    def default_link(self) -> Link:
        """The default link between any two nodes. Do not change it during a run."""
        return self._default.link

    @default_link.setter
    def default_link(self, link: Link) -> None:
        link.validate()
        self._default = _Way(link)

    def set_link(
        self, source: str, target: str, link: Link, transport: Transport | None = None
    ) -> None:
        """Set the link from one region or node to another, in that direction only.

        The most specific link wins: node to node, node to region, region to node, region to region.

        Args:
            source: Name of a region or a node.
            target: Name of a region or a node.
            link: The link's properties.
            transport: `udp` or `tcp`, or None for one link shared by both.

        Raises:
            UsageError: If a field of the link is out of range.
        """
        link.validate()
        way = _Way(link)
        for one in ("udp", "tcp") if transport is None else (transport,):
            self._ways[source, target, one] = way

    def bursty_lines(self) -> list[tuple[Line, Burst]]:
        """Return the state and the burst model of each link that has one."""
        ways = dict.fromkeys((self._default, *self._ways.values()))
        return [(way.line, way.link.burst) for way in ways if way.link.burst is not None]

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

    @property
    def packet_transport(self) -> Transport:
        """The transport that `send_datagram` uses."""
        return "udp" if self.send_over_tcp is None else "tcp"

    def send_datagram(self, sender: Endpoint, to: Address, data: bytes) -> None:
        """Send a datagram; the sender is not notified if it is lost."""
        if self.send_over_tcp is not None:
            self.send_over_tcp(sender, to, data)
            return
        if sender.faults.has_effect and sender.faults.applies("udp", False):
            self._send_through_faults(sender, to, data)
            return
        way = self._way(sender, self._endpoints.get(to), "udp") if self._ways else self._default
        if not way.is_usual:
            self._transmit(sender, way, to, data, 0.0)
            return
        # Fast path for the common case, equivalent to `_transmit`.
        schedule = self.schedule
        arrival = schedule.now + (way.start + way.spread * self.rng.random())
        source, number = sender.address, 0
        if self.log is not None:
            number = self.log.note(schedule.now, source, to, data, arrival, "datagram")
        schedule.at(arrival, self._arrive, to, data, source, number)

    def _send_through_faults(self, sender: Endpoint, to: Address, data: bytes) -> None:
        remote = self._host_in_faults(to)
        if sender.faults.holds(False, remote):
            self._hold(sender, self.send_datagram, sender, to, data)
            return
        now = self.schedule.now
        deliveries = sender.faults.deliveries("udp", False, remote, data, self.rng, now)
        if not deliveries:
            self._lose_on_the_way(sender, to, data, "out")
        way = self._way(sender, self._endpoints.get(to), "udp")
        for one in deliveries:
            self.note_delay(one.delay)
            self._transmit(sender, way, to, one.data, one.delay)

    def note_delay(self, seconds: float) -> None:
        """Note that a fault is delaying a packet, which may therefore arrive after the fault."""
        if seconds:
            self.delayed_until = max(self.delayed_until, self.schedule.now + seconds)

    def _host_in_faults(self, address: Address) -> str:
        is_outside = self.gateway is not None and self.gateway.is_outside(address)
        return OUTSIDE_HOST if is_outside else address.host

    def _outside_peer(self, address: Address) -> Endpoint | None:
        return None if self.gateway is None else self.gateway.udp_peer(address)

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
        """Return a datagram's queueing delay on a link in seconds, or None if it is dropped."""
        link = way.link
        if link.mtu and not self._fits(link.mtu, data, to):
            return None
        if link.burst is not None and way.line.loses(link.burst, self.rng):
            return None
        if link.bandwidth is None:
            return 0.0
        return way.line.wait(link.bandwidth, len(data), self.schedule.now, lossless=False)

    def _fits(self, mtu: int, data: bytes, to: Address) -> bool:
        """Count a datagram on a link with an MTU, and return whether it is small enough."""
        size = len(data) + (HEADER_BYTES_V6 if ":" in to.host else HEADER_BYTES_V4)
        counts = self.mtu_counts.get(mtu) or self.mtu_counts.setdefault(mtu, MtuCounts())
        counts.packets += 1
        counts.largest = max(counts.largest, size)
        counts.dropped += size > mtu
        return size <= mtu

    def _arrive(self, to: Address, data: bytes, source: Address, number: int) -> None:
        """Deliver a datagram at its destination; `number` identifies it in the packet log."""
        # Look up the target on arrival, so that a process started in the meantime receives it.
        target = self._endpoints.get(to) or self._outside_peer(to)
        if target is None:
            self.datagrams_lost += 1
            if self.log is not None:
                self.log.correct(number, None)
            return
        if not (target.faults.has_effect and target.faults.applies("udp", True)):
            target.receive_datagram(data, source)
            return
        remote = self._host_in_faults(source)
        if target.faults.holds(True, remote):
            if self.log is not None:
                self.log.correct(number, None)
            self._hold(target, self._arrive_late, to, data, source, number)
            return
        now = self.schedule.now
        deliveries = target.faults.deliveries("udp", True, remote, data, self.rng, now)
        if not deliveries:
            self.lose(target.name, "in", source, data)
        if self.log is not None:
            self.log.correct(number, now + deliveries[0].delay if deliveries else None)
        for one in deliveries:
            if one.delay:
                self.note_delay(one.delay)
                self.schedule.at(now + one.delay, self._hand_over, to, one.data, source)
            else:
                target.receive_datagram(one.data, source)

    def _arrive_late(self, to: Address, data: bytes, source: Address, number: int) -> None:
        """Deliver a datagram that the receiver's faults have held."""
        if self.log is not None:
            self.log.correct(number, self.schedule.now)
        self._arrive(to, data, source, number)

    def _hold(self, holder: Endpoint, action: Callable[..., None], *arguments: object) -> None:
        """Hold a datagram until the node's faults change, or drop it if too many are held."""
        held = self._held.setdefault(holder.name, [])
        if len(held) < HELD_MAX:
            held.append((action, arguments))
        else:
            self.lose(holder.name, "held", holder.address, b"")

    def release(self, name: str) -> None:
        """Retry the datagrams held by a node, after its faults have changed."""
        for action, arguments in self._held.pop(name, ()):
            self.schedule.at(self.schedule.now, action, *arguments)

    def _hand_over(self, to: Address, data: bytes, source: Address) -> None:
        """Deliver a datagram that the receiver's fault table delayed."""
        target = self._endpoints.get(to) or self._outside_peer(to)
        if target is not None:
            target.receive_datagram(data, source)

    def stream_delay(
        self,
        sender: Endpoint,
        receiver: Endpoint | None,
        to: Address,
        data: bytes = b"",
        timeout: float = RETRANSMISSION_TIMEOUT,
    ) -> float:
        """Return the delay of one TCP segment in seconds, with retransmissions after `timeout`."""
        way = self._way(sender, receiver, "tcp") if self._ways else self._default
        if way.is_usual:
            delay = way.start + way.spread * self.rng.random()
        else:
            delay = way.line.delay(way.link.latency, self.rng)
            if way.link.loss or not way.is_plain:
                delay = self._add_congestion(delay, way, data, timeout)
        if sender.faults.has_effect:
            delay += self._fault_delay(sender, False, to.host, data, timeout)
        if receiver is not None and receiver.faults.has_effect:
            delay += self._fault_delay(receiver, True, sender.address.host, data, timeout)
        return delay

    def is_stream_faster_than(self, sender: Endpoint, receiver: Endpoint, seconds: float) -> bool:
        """Return whether the link is certain to deliver each TCP segment in less than `seconds`."""
        way = self._way(sender, receiver, "tcp")
        latency = way.link.latency
        is_bounded = way.is_plain and not way.link.loss and latency.kind in ("constant", "uniform")
        return is_bounded and max(latency.a, latency.b) < seconds

    def _add_congestion(self, delay: float, way: _Way, data: bytes, timeout: float) -> float:
        """Add retransmission and queueing time to a segment's delay."""
        link = way.link
        for wait in way.line.retransmissions(link.loss, link.burst, self.rng, timeout):
            delay += wait
        if link.bandwidth is not None:
            now = self.schedule.now
            delay += way.line.wait(link.bandwidth, len(data), now, lossless=True) or 0.0
        return delay

    def _fault_delay(
        self, endpoint: Endpoint, inbound: bool, remote: str, data: bytes, timeout: float
    ) -> float:
        """Return the delay in seconds that an endpoint's faults add to a segment."""
        faults = endpoint.faults
        if not faults.applies("tcp", inbound):
            return 0.0
        now = self.schedule.now
        deliveries = faults.deliveries("tcp", inbound, remote, data, self.rng, now, timeout)
        delay = sum(one.delay for one in deliveries)
        self.note_delay(delay)
        return delay

    def blocks_stream(self, sender: Endpoint, receiver: Endpoint | None, to: Address) -> bool:
        """Return whether segments from `sender` to `receiver` are currently dropped."""
        if sender.faults.has_effect and sender.faults.blocks("tcp", False, to.host):
            return True
        if receiver is None or not receiver.faults.has_effect:
            return False
        return receiver.faults.blocks("tcp", True, sender.address.host)

    def _lose_on_the_way(self, sender: Endpoint, to: Address, data: bytes, where: str) -> None:
        if self.log is not None:
            self.log.note(self.schedule.now, sender.address, to, data, None, "datagram")
        self.lose(sender.name, where, to, data)

    def lose(self, node: str, where: str, remote: Address, data: bytes) -> None:
        """Count a lost packet, and record in the journal which one it was and where it was lost."""
        self.datagrams_lost += 1
        if self._journal is not None:
            details = {"where": where, "remote": remote, "crc": crc32(data)}
            self._journal.fault(self.schedule.now, node, "datagram-lost", **details)
