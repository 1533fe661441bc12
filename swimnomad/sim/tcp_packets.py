"""Probes and gossip over TCP, with a new connection for each packet, as dskit sends them.

Packet loss mostly becomes delay. A lost SYN costs a second and a lost data segment 200 ms, and the
packet is dropped only if the connection is not established within the dial timeout. The handshake
needs both directions, so a one-way block stops packets both ways.

A node has only a few writers, and each is busy until its dial succeeds or times out. Most packets
carry the heartbeats of the hash ring, so under loss or in a partition these occupy the writers,
and pings and acks for healthy members are dropped. The gossip loop waits for a writer for each
packet in turn, and skips its ticks meanwhile.

Source: grafana/dskit, kv/memberlist/tcp_transport.go, WriteTo and writeTo.
"""

import heapq
import math
from collections import deque
from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.fault_table import RETRANSMISSION_TIMEOUT
from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.sim.network import Endpoint, Network
from swimnomad.sim.streams import DIAL_ATTEMPTS_MAX, SYN_TIMEOUT

RETRANSMISSIONS_MAX = 8
"""How often Linux retransmits the data of a closed socket (`tcp_orphan_retries`)."""
KERNEL_DIAL_TIMEOUT = SYN_TIMEOUT * (2.0**DIAL_ATTEMPTS_MAX - 1)
"""Seconds after which Linux gives up a dial."""
FRAME_BYTES = 32
"""The transport's bytes around a packet: its type, the sender's address and an MD5 digest."""


class TcpSettings(Value, frozen=True, kw_only=True):
    """The settings of the transport, with dskit's names and defaults."""

    packet_dial_timeout: float = 2.0
    """Seconds after which a packet is dropped for lack of a connection. 0 means no limit."""
    packet_write_timeout: float = 5.0
    """Never reached by a membership packet, which fits in the socket's send buffer."""
    max_concurrent_writes: int = 3
    """Number of writers of a node. 0 means 1."""
    acquire_writer_timeout: float = 0.25
    """Seconds after which a packet is dropped for lack of an idle writer."""

    @property
    def dial_timeout(self) -> float:
        """The effective dial timeout, in seconds."""
        return min(self.packet_dial_timeout or math.inf, KERNEL_DIAL_TIMEOUT)

    def is_reliable(self, delay: float) -> bool:
        """Return whether probes find a writer and connect if no segment takes longer than this."""
        # A ping may have to wait behind a heartbeat that is itself waiting for a writer.
        return 2 * delay < self.dial_timeout and 6 * delay < self.acquire_writer_timeout


TCP_TYPES: Mapping[str, Any] = {
    field.name: field.type for field in msgspec.structs.fields(TcpSettings)
}
"""The type of each setting that users can change, by name."""


def tcp_settings(settings: Mapping[str, object]) -> TcpSettings:
    """Return the transport's part of a node's settings."""
    return msgspec.convert(settings, TcpSettings)


class GossipLoop:
    """The gossip ticks of a process whose transport can make them wait."""

    def __init__(self) -> None:
        self.is_in_tick = False
        self.blocked_until = 0.0
        """When the packet that the loop has passed to the transport last ends its wait."""
        self.unsent: deque[tuple[Address, bytes]] = deque()
        """The packets of the last tick that follow that one."""


class _Process:
    """The writers of one process."""

    def __init__(self, settings: TcpSettings) -> None:
        self.settings, self.dial_timeout = settings, settings.dial_timeout
        self._writers = max(settings.max_concurrent_writes, 1)
        self.gossip_loop = GossipLoop()
        self._busy_until: list[float] = []
        """A heap with the time at which each busy writer becomes idle."""

    def acquire(self, time: float, duration: float) -> float | None:
        """Reserve a writer for `duration`; return the start time, or None if the wait times out."""
        busy = self._busy_until
        while busy and busy[0] <= time:
            heapq.heappop(busy)
        if len(busy) >= self._writers:
            if busy[0] > time + self.settings.acquire_writer_timeout:
                return None
            time = heapq.heappop(busy)
        heapq.heappush(busy, time + duration)
        return time


class _Packet(Value, frozen=True, gc=False):
    sender: Endpoint
    to: Address
    data: bytes
    number: int
    """The packet's number in the packet log."""


class TcpPackets:
    """Sends the packets of a `Network` over its TCP links."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self._schedule = network.schedule
        self._processes: dict[str, _Process] = {}

    def start(self, name: str, settings: TcpSettings) -> GossipLoop:
        """Give a booting node its writers, and return its gossip loop."""
        process = self._processes[name] = _Process(settings)
        return process.gossip_loop

    def is_reliable(self, delay: float) -> bool:
        """Return whether `TcpSettings.is_reliable` is true for every node."""
        return all(one.settings.is_reliable(delay) for one in self._processes.values())

    def send(self, sender: Endpoint, to: Address, data: bytes) -> None:
        """Send a packet; the sender is not notified if it is lost."""
        # A sender outside the cluster, as in a flood, always has an idle writer.
        process = self._processes.get(sender.name) or _Process(TcpSettings())
        loop = process.gossip_loop
        if not loop.is_in_tick:
            self._send(process, sender, to, data)
        elif loop.unsent or loop.blocked_until > self._schedule.now:
            if not loop.unsent:
                self._schedule.at(loop.blocked_until, self._continue_tick, process, sender)
            loop.unsent.append((to, data))
        else:
            loop.blocked_until = self._send(process, sender, to, data)

    def _continue_tick(self, process: _Process, sender: Endpoint) -> None:
        """Send the next packet of a gossip tick, now that the previous one has a writer."""
        loop, is_same = process.gossip_loop, self._processes[sender.name] is process
        if is_same and self._network.endpoint_at(sender.address) is sender:
            loop.blocked_until = self._send(process, sender, *loop.unsent.popleft())
            if loop.unsent:
                self._schedule.at(loop.blocked_until, self._continue_tick, process, sender)

    def _send(self, process: _Process, sender: Endpoint, to: Address, data: bytes) -> float:
        """Pass a packet to a writer, and return when the wait for that writer ends."""
        now, log = self._schedule.now, self._network.log
        number = 0 if log is None else log.note(now, sender.address, to, data, None, "datagram")
        timeout, handshake = process.dial_timeout, self._handshake(sender, to)
        start = process.acquire(now, min(handshake, timeout))
        if start is None:
            self._network.lose(sender.name, "writer", to, data)
            return now + process.settings.acquire_writer_timeout
        self._dial(_Packet(sender, to, data, number), start, handshake, start + timeout)
        return start

    def _handshake(self, sender: Endpoint, to: Address) -> float:
        """Return the seconds until a dial is accepted or refused; infinity on a blocked link."""
        network, target = self._network, self._network.endpoint_at(to)
        replier, own = target or sender, sender.address
        if (sender.faults.has_effect or replier.faults.has_effect) and (
            network.blocks_stream(sender, target, to)
            or (target and network.blocks_stream(target, sender, own))
        ):
            return math.inf
        syn = network.stream_delay(sender, target, to, b"", SYN_TIMEOUT)
        return syn + network.stream_delay(replier, sender, own, b"", SYN_TIMEOUT)

    def _dial(
        self, packet: _Packet, time: float, handshake: float, deadline: float, attempt: int = 0
    ) -> None:
        """Schedule what follows the SYN that is sent at `time`."""
        is_blocked = handshake == math.inf
        time += SYN_TIMEOUT * 2**attempt if is_blocked else handshake
        # The margin keeps rounding errors from admitting a SYN at the deadline.
        if time >= deadline - 1e-9:
            self._network.lose(packet.sender.name, "dial", packet.to, packet.data)
        elif is_blocked:
            self._schedule.at(time, self._dial_again, packet, deadline, attempt + 1)
        else:
            self._schedule.at(time, self._write, packet, 0)

    def _dial_again(self, packet: _Packet, deadline: float, attempt: int) -> None:
        sender = packet.sender
        if self._network.endpoint_at(sender.address) is sender:
            handshake = self._handshake(sender, packet.to)
            self._dial(packet, self._schedule.now, handshake, deadline, attempt)
        else:
            self._network.lose(sender.name, "dial", packet.to, packet.data)

    def _write(self, packet: _Packet, attempt: int) -> None:
        network, now = self._network, self._schedule.now
        target = network.endpoint_at(packet.to)
        if target is None:
            network.lose(packet.sender.name, "dial", packet.to, packet.data)
        elif not network.blocks_stream(packet.sender, target, packet.to):
            delay = network.stream_delay(packet.sender, target, packet.to, packet.data)
            self._schedule.at(now + delay, self._arrive, packet)
        elif attempt < RETRANSMISSIONS_MAX:
            wait = RETRANSMISSION_TIMEOUT * 2**attempt
            network.note_delay(wait)
            self._schedule.at(now + wait, self._write, packet, attempt + 1)
        else:
            network.lose(packet.sender.name, "link", packet.to, packet.data)

    def _arrive(self, packet: _Packet) -> None:
        network = self._network
        target = network.endpoint_at(packet.to)
        if target is None:
            network.lose(packet.sender.name, "link", packet.to, packet.data)
            return
        if network.log is not None:
            network.log.correct(packet.number, self._schedule.now)
        target.receive_datagram(packet.data, packet.sender.address)
