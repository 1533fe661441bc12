"""A user-space packet forwarder for the faults that nftables cannot implement.

These are delays, loss bursts, duplication and corruption. Not every kernel has netem, and its
distributions differ from those in `swimnomad.base.latency`. The kernel routes only the affected
packets to a TUN device; this process applies the fault table and writes each back when it is due.
UDP packets may be reordered; TCP packets between two hosts keep their order.

Run as `python -m swimnomad.live.hosts.packet_forwarder DEVICE`. It prints `ready`, then reads fault
changes as JSON lines from standard input until EOF.
"""

import errno
import fcntl
import heapq
import os
import random
import select
import socket
import struct
import sys
import time
from contextlib import suppress
from typing import Literal

import msgspec

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import LinkFault, Transport
from swimnomad.base.values import Value
from swimnomad.errors import error_text

UNDER_WAY_MAX = 100_000
"""Maximum number of packets delayed at once; any more are dropped."""
TUN = "/dev/net/tun"
_READ_AT_ONCE = 64
_PACKET_BYTES_MAX = 65_536
_TUNSETIFF = 0x400454CA
_IFF_TUN, _IFF_NO_PI = 0x0001, 0x1000

_TCP, _UDP = 6, 17
_UDP_HEADER_BYTES = 8
_FRAGMENT = 0x3FFF
"""Mask for the More Fragments flag and the fragment offset."""


class IpPacket(Value, frozen=True):
    """An IPv4 packet. `payload` follows the UDP header for datagrams, else the IP header."""

    source: str
    target: str
    transport: Literal["udp", "tcp"]
    head: bytes
    payload: bytes
    is_datagram: bool
    """Whether this is a complete UDP datagram rather than a TCP segment or a fragment."""

    def with_payload(self, payload: bytes) -> bytes:
        """Return the packet's bytes with a possibly corrupted payload of the same length."""
        if payload == self.payload or not self.is_datagram:
            # The receiving kernel drops a corrupt segment and TCP retransmits it, as in reality.
            return self.head + payload
        # Clear the UDP checksum, or the kernel would drop the packet before the agent sees it.
        return self.head[:-2] + bytes(2) + payload


def parse_packet(data: bytes) -> IpPacket | None:
    """Parse an IPv4 TCP or UDP packet; return None for anything else."""
    if len(data) < 20 or data[0] >> 4 != 4 or data[9] not in (_TCP, _UDP):
        return None
    length = 4 * (data[0] & 0x0F)
    is_datagram = data[9] == _UDP and not int.from_bytes(data[6:8], "big") & _FRAGMENT
    if is_datagram:
        length += _UDP_HEADER_BYTES
    return IpPacket(
        source=socket.inet_ntoa(data[12:16]),
        target=socket.inet_ntoa(data[16:20]),
        transport="udp" if data[9] == _UDP else "tcp",
        head=data[:length],
        payload=data[length:],
        is_datagram=is_datagram,
    )


class Change(Value, frozen=True):
    """A request to set a host's fault, or to remove it if `fault` is None."""

    host: str
    name: str
    fault: LinkFault | None


class PacketForwarder:
    """The fault tables of all hosts and the packets in flight."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._tables: dict[tuple[str, Transport], FaultTable] = {}
        self._under_way: list[tuple[float, int, bytes]] = []
        self._held: dict[str, list[bytes]] = {}
        """Packets held until a fault is removed, by host."""
        self._taken = 0
        self._streams: dict[tuple[str, str], float] = {}
        """Due time of the latest TCP packet for each source and destination host."""

    def change(self, change: Change) -> None:
        """Set or remove a fault.

        TCP segments are treated as plain packets here, so that they can be lost too. All faults
        are therefore stored and looked up as UDP faults.
        """
        transports: tuple[Transport, ...] = ("udp", "tcp")
        for transport in transports:
            table = self._tables.setdefault((change.host, transport), FaultTable())
            fault = change.fault
            if fault is None or fault.transport not in (transport, "both"):
                table.clear_faults(change.name)
            else:
                table.set_fault(change.name, msgspec.structs.replace(fault, transport="udp"))

    def release(self, host: str, now: float) -> None:
        """Retry the packets held by a host, after its faults have changed."""
        for data in self._held.pop(host, ()):
            self.take(data, now)

    def take(self, data: bytes, now: float) -> None:
        """Apply the faults to a packet and schedule its delivery."""
        packet = parse_packet(data)
        if packet is None:
            self._hold(now, data)
            return
        if (holder := self._holder(packet)) is not None:
            held = self._held.setdefault(holder, [])
            if len(held) < UNDER_WAY_MAX:
                held.append(data)
            return
        for delay, payload in self._deliveries(packet, now):
            due = now + delay
            if packet.transport == "tcp":
                way = packet.source, packet.target
                due = self._streams[way] = max(due, self._streams.get(way, 0.0))
            self._hold(due, packet.with_payload(payload))

    def _holder(self, packet: IpPacket) -> str | None:
        """Return the host whose faults hold this packet, or None if it may pass."""
        ends = ((packet.source, packet.target, False), (packet.target, packet.source, True))
        for host, remote, is_inbound in ends:
            table = self._tables.get((host, packet.transport))
            if table is not None and table.holds(is_inbound, remote):
                return host
        return None

    def take_due(self, now: float) -> list[bytes]:
        """Remove and return the packets that are due."""
        due = []
        while self._under_way and self._under_way[0][0] <= now:
            due.append(heapq.heappop(self._under_way)[2])
        return due

    @property
    def next_due(self) -> float | None:
        """The time at which the next packet is due."""
        return self._under_way[0][0] if self._under_way else None

    def _deliveries(self, packet: IpPacket, now: float) -> list[tuple[float, bytes]]:
        """Apply the sender's and receiver's faults; return each delivery's delay and payload."""
        found = [(0.0, packet.payload)]
        ends = ((packet.source, packet.target, False), (packet.target, packet.source, True))
        for host, remote, is_inbound in ends:
            if (table := self._tables.get((host, packet.transport))) is not None:
                found = [
                    (delay + delivery.delay, delivery.data)
                    for delay, payload in found
                    for delivery in table.deliveries(
                        "udp", is_inbound, remote, payload, self._rng, now + delay
                    )
                ]
        return found

    def _hold(self, due: float, data: bytes) -> None:
        if len(self._under_way) < UNDER_WAY_MAX:
            self._taken += 1
            heapq.heappush(self._under_way, (due, self._taken, data))


def why_no_device() -> str:
    """Return why this user cannot create a TUN device, with the remedy; empty if they can."""
    try:
        os.close(os.open(TUN, os.O_RDWR))
    except OSError as error:
        remedy = "run `sudo modprobe tun`, or start the container with --device /dev/net/tun"
        if error.errno == errno.EACCES:
            remedy = f"run `sudo chmod 666 {TUN}`, which is the default on most distributions"
        return f"cannot open {TUN} ({error_text(error)}): {remedy}"
    return ""


def open_device(name: str) -> int:
    """Create a TUN device and return its file descriptor.

    Raises:
        OSError: If TUN is unavailable or permission is denied.
    """
    device = os.open(TUN, os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TUN | _IFF_NO_PI))
    return device


def carry(forwarder: PacketForwarder, device: int, changes: int) -> None:
    """Forward packets until the descriptor `changes` reaches EOF."""
    decoder = msgspec.json.Decoder(Change)
    rest = b""
    while True:
        due = forwarder.next_due
        patience = None if due is None else max(0.0, due - time.monotonic())
        # Use select, because epoll timeouts have only millisecond resolution.
        ready, _, _ = select.select((changes, device), (), (), patience)
        if changes in ready:
            if not (data := os.read(changes, _PACKET_BYTES_MAX)):
                return
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                forwarder.change(change := decoder.decode(line))
                forwarder.release(change.host, time.monotonic())
        if device in ready:
            _read_waiting(forwarder, device)
        for packet in forwarder.take_due(time.monotonic()):
            os.write(device, packet)


def _read_waiting(forwarder: PacketForwarder, device: int) -> None:
    for _ in range(_READ_AT_ONCE):
        try:
            data = os.read(device, _PACKET_BYTES_MAX)
        except BlockingIOError:
            return
        # Read the clock after each packet: one that arrives during the batch would leave early.
        forwarder.take(data, time.monotonic())


def main() -> None:
    """Create the TUN device, print `ready` and forward packets."""
    # Use real-time priority: a real network does not compete with its hosts for CPU. At normal
    # priority, half of all packets were lost on a busy machine, and the resulting suspicions kept
    # the machine busy indefinitely. A nice value would only count within our own session.
    with suppress(PermissionError):  # denied to ordinary users, and in some containers
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    device = open_device(sys.argv[1])
    print("ready", flush=True)
    carry(PacketForwarder(random.Random()), device, sys.stdin.fileno())


if __name__ == "__main__":
    main()
