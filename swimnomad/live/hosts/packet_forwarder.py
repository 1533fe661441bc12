"""Carries packets whose links have faults that the kernel's filter cannot make.

Delays, bursts, duplicates, damage: not every kernel has netem, and its distributions are not those
of `swimnomad.base.faults`. So the kernel sends the packets concerned, and no others, to a TUN device;
this process gives each the verdict of the fault table, and writes it back when its time has come.
UDP packets may overtake each other, TCP ones between two hosts keep their order.

Run as `python -m swimnomad.live.hosts.packet_forwarder DEVICE`; it says `ready`, then takes
changes, one JSON object a line, on its standard input, and ends with that.
"""

from __future__ import annotations

import fcntl
import heapq
import os
import random
import select
import struct
import sys
import time
from contextlib import suppress

import msgspec

from swimnomad.base.faults import FaultTable, LinkFault, Transport
from swimnomad.base.names import Value
from swimnomad.live.hosts.packets import IpPacket, parse_packet

UNDER_WAY_MAX = 100_000
"""Packets held back at one time; more are lost."""
_READ_AT_ONCE = 64
_PACKET_BYTES_MAX = 65_536
_TUNSETIFF = 0x400454CA
_IFF_TUN, _IFF_NO_PI = 0x0001, 0x1000


class Change(Value, frozen=True):
    """A fault of a host to be set, or removed if `fault` is None."""

    host: str
    name: str
    fault: LinkFault | None


class PacketForwarder:
    """The faults of all hosts, and the packets under way."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._tables: dict[tuple[str, Transport], FaultTable] = {}
        self._under_way: list[tuple[float, int, bytes]] = []
        self._held: dict[str, list[bytes]] = {}
        """Host to the packets that wait until its faults let them pass."""
        self._taken = 0
        self._streams: dict[tuple[str, str], float] = {}
        """When the last TCP packet from one host to another is due."""

    def change(self, change: Change) -> None:
        """Set or remove a fault.

        A segment of TCP is a packet like any other here, so that it can be lost as well: the table
        is asked about datagrams only.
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
        """The faults of a host have changed: what they held goes on, if they let it."""
        for data in self._held.pop(host, ()):
            self.take(data, now)

    def take(self, data: bytes, now: float) -> None:
        """Decide what becomes of a packet, and hold it back for as long as it takes."""
        packet = parse_packet(data)
        if packet is None:
            self._hold(now, data)
            return
        if (holder := self._holder(packet)) is not None:
            held = self._held.setdefault(holder, [])
            if len(held) < UNDER_WAY_MAX:
                held.append(data)
            return
        for delay, payload in self._verdict(packet, now):
            due = now + delay
            if packet.transport == "tcp":
                way = packet.source, packet.target
                due = self._streams[way] = max(due, self._streams.get(way, 0.0))
            self._hold(due, packet.with_payload(payload))

    def _holder(self, packet: IpPacket) -> str | None:
        """The host whose faults let the packet wait until they are gone; None if it may pass."""
        ends = ((packet.source, packet.target, False), (packet.target, packet.source, True))
        for host, remote, is_inbound in ends:
            table = self._tables.get((host, packet.transport))
            if table is not None and table.holds(is_inbound, remote):
                return host
        return None

    def take_due(self, now: float) -> list[bytes]:
        """The packets whose time has come."""
        due = []
        while self._under_way and self._under_way[0][0] <= now:
            due.append(heapq.heappop(self._under_way)[2])
        return due

    @property
    def next_due(self) -> float | None:
        """When the next packet is to be delivered."""
        return self._under_way[0][0] if self._under_way else None

    def _verdict(self, packet: IpPacket, now: float) -> list[tuple[float, bytes]]:
        """Delay and payload of each delivery: what the sender's links do, then the receiver's."""
        found = [(0.0, packet.payload)]
        ends = ((packet.source, packet.target, False), (packet.target, packet.source, True))
        for host, remote, is_inbound in ends:
            if (table := self._tables.get((host, packet.transport))) is not None:
                found = [
                    (delay + delivery.delay, delivery.data)
                    for delay, payload in found
                    for delivery in table.verdict(
                        "udp", is_inbound, remote, payload, self._rng, now + delay
                    )
                ]
        return found

    def _hold(self, due: float, data: bytes) -> None:
        if len(self._under_way) < UNDER_WAY_MAX:
            self._taken += 1
            heapq.heappush(self._under_way, (due, self._taken, data))


def open_device(name: str) -> int:
    """Make a TUN device; what the system sends there is read from the descriptor.

    Raises:
        OSError: If the kernel has none, or we may not.
    """
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TUN | _IFF_NO_PI))
    return device


def carry(forwarder: PacketForwarder, device: int, changes: int) -> None:
    """Carry packets until the descriptor `changes` ends."""
    decoder = msgspec.json.Decoder(Change)
    rest = b""
    while True:
        due = forwarder.next_due
        patience = None if due is None else max(0.0, due - time.monotonic())
        # Not epoll: that one wakes at whole milliseconds only.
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
    now = time.monotonic()
    for _ in range(_READ_AT_ONCE):
        try:
            forwarder.take(os.read(device, _PACKET_BYTES_MAX), now)
        except BlockingIOError:
            return


def main() -> None:
    """Make the device, say so, and carry."""
    # A network does not compete for processors with those who talk over it. With a fair share only,
    # it lost half of all packets on a busy machine; the agents then suspected each other, which
    # kept the machine busy for good. A nice value would count within our session only.
    with suppress(PermissionError):  # in some containers root may not
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    device = open_device(sys.argv[1])
    print("ready", flush=True)
    carry(PacketForwarder(random.Random()), device, sys.stdin.fileno())


if __name__ == "__main__":
    main()
