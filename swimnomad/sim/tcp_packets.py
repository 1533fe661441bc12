"""Probes and gossip over TCP, with a new connection for each packet, as dskit sends them.

Packet loss mostly becomes delay. A lost SYN costs a second and a lost data segment 200 ms, and the
packet is dropped only if the connection is not established within the dial timeout. The handshake
needs both directions, so a one-way block stops packets both ways.

Source: grafana/dskit, kv/memberlist/tcp_transport.go, writeTo.
"""

from __future__ import annotations

from swimnomad.base.faults import RETRANSMISSION_TIMEOUT
from swimnomad.base.names import Address, Value
from swimnomad.sim.network import Endpoint, Network
from swimnomad.sim.streams import SYN_TIMEOUT

PACKET_DIAL_TIMEOUT = 2.0
"""Seconds after which a packet is dropped for lack of a connection."""
RETRANSMISSIONS_MAX = 8
"""How often Linux retransmits the data of a closed socket (`tcp_orphan_retries`)."""


class _Packet(Value, frozen=True):
    sender: Endpoint
    to: Address
    data: bytes
    sent: float
    number: int
    """The packet's number in the packet log."""


class TcpPackets:
    """Sends the packets of a `Network` over its TCP links."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self._schedule = network.schedule

    def send(self, sender: Endpoint, to: Address, data: bytes) -> None:
        """Send a packet; the sender is not notified if it is lost."""
        now, log = self._schedule.now, self._network.log
        number = 0 if log is None else log.note(now, sender.address, to, data, None, "datagram")
        self._dial(_Packet(sender, to, data, now, number))

    def _dial(self, packet: _Packet) -> None:
        network, sender, now = self._network, packet.sender, self._schedule.now
        target = network.endpoint_at(packet.to)
        if target is None or network.endpoint_at(sender.address) is not sender:
            network.lose(sender.name, "dial", packet.to)
            return
        there, back = (sender, target, packet.to), (target, sender, sender.address)
        is_blocked = network.blocks_stream(*there) or network.blocks_stream(*back)
        if is_blocked:
            wait = SYN_TIMEOUT
        else:
            wait = sum(network.stream_delay(*way, timeout=SYN_TIMEOUT) for way in (there, back))
        # The margin keeps rounding errors from admitting a third SYN.
        if now + wait >= packet.sent + PACKET_DIAL_TIMEOUT - 1e-9:
            network.lose(sender.name, "dial", packet.to)
        elif is_blocked:
            self._schedule.at(now + wait, self._dial, packet)
        else:
            self._schedule.at(now + wait, self._write, packet, target, 0)

    def _write(self, packet: _Packet, target: Endpoint, attempt: int) -> None:
        network, now = self._network, self._schedule.now
        if not network.blocks_stream(packet.sender, target, packet.to):
            delay = network.stream_delay(packet.sender, target, packet.to, packet.data)
            self._schedule.at(now + delay, self._arrive, packet)
        elif attempt < RETRANSMISSIONS_MAX:
            wait = RETRANSMISSION_TIMEOUT * 2**attempt
            self._schedule.at(now + wait, self._write, packet, target, attempt + 1)
        else:
            network.lose(packet.sender.name, "link", packet.to)

    def _arrive(self, packet: _Packet) -> None:
        network = self._network
        target = network.endpoint_at(packet.to)
        if target is None:
            network.lose(packet.sender.name, "link", packet.to)
            return
        if network.log is not None:
            network.log.correct(packet.number, self._schedule.now)
        target.receive_datagram(packet.data, packet.sender.address)
