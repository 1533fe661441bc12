"""Probes and gossip over TCP, with a new connection for each packet, as dskit sends them.

Packet loss mostly becomes delay. A lost SYN costs a second and a lost data segment 200 ms, and the
packet is dropped only if the connection is not established within the dial timeout. The handshake
needs both directions, so a one-way block stops packets both ways.

A node has only a few writers, and each is busy until its dial succeeds or times out. Most packets
carry the heartbeats of the hash ring, so under loss or in a partition these occupy the writers,
and pings and acks for healthy members are dropped.

Source: grafana/dskit, kv/memberlist/tcp_transport.go, WriteTo and writeTo.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.faults import RETRANSMISSION_TIMEOUT
from swimnomad.base.names import Address, Value
from swimnomad.protocol.swim.broadcasts import retransmit_limit
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.selection import select_random
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.sim.network import Endpoint, Network
from swimnomad.sim.streams import DIAL_ATTEMPTS_MAX, SYN_TIMEOUT

RETRANSMISSIONS_MAX = 8
"""How often Linux retransmits the data of a closed socket (`tcp_orphan_retries`)."""
KERNEL_DIAL_TIMEOUT = SYN_TIMEOUT * (2.0**DIAL_ATTEMPTS_MAX - 1)
"""Seconds after which Linux gives up a dial."""
SLOW_DIAL = 0.1
"""Fraction of the acquire timeout from which dials can make a packet wait noticeably."""
SLOW_DIAL_MEMORY = 30.0
"""Seconds after any node's last slow dial for which heartbeats are simulated."""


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
    heartbeat_period: float = 5.0
    """Seconds between the ring heartbeats of each member."""

    @property
    def dial_timeout(self) -> float:
        """The effective dial timeout, in seconds."""
        return min(self.packet_dial_timeout or math.inf, KERNEL_DIAL_TIMEOUT)

    def is_reliable(self, delay: float) -> bool:
        """Return whether probes find a writer and connect if no segment takes longer than this."""
        # A ping may have to wait behind a heartbeat that is itself waiting for a writer.
        return 2 * delay < self.dial_timeout and 6 * delay < self.acquire_writer_timeout


TCP_TYPES: Mapping[str, Any] = {
    field.name: field.type
    for field in msgspec.structs.fields(TcpSettings)
    if field.name != "heartbeat_period"
}
"""The type of each setting that users can change, by name."""


def tcp_settings(settings: Mapping[str, object]) -> TcpSettings:
    """Return the transport's part of a node's settings."""
    return msgspec.convert(settings, TcpSettings)


class _Process:
    """The writers of one process, and the state of its ring gossip."""

    def __init__(self, settings: TcpSettings, swim: SwimNode | None, now: float) -> None:
        self.settings = settings
        self.swim = swim
        self._busy_until: list[float] = []
        """A heap with the time at which each busy writer becomes idle."""
        self.tick = self.gossip_time = now
        """When the last gossip tick started, and when the gossip loop next acts."""
        self.targets: list[NodeEntry] = []
        """The members to which the current tick has yet to send."""
        self.transmits_left = 0

    def acquire(self, time: float, duration: float) -> float | None:
        """Reserve a writer for `duration`; return the start time, or None if the wait times out."""
        busy = self._busy_until
        while busy and busy[0] <= time:
            heapq.heappop(busy)
        if len(busy) >= max(self.settings.max_concurrent_writes, 1):
            if busy[0] > time + self.settings.acquire_writer_timeout:
                return None
            time = heapq.heappop(busy)
        heapq.heappush(busy, time + duration)
        return time


class _Packet(Value, frozen=True):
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
        self._last_slow_dial = -math.inf

    def start(self, name: str, settings: TcpSettings, swim: SwimNode | None = None) -> None:
        """Give a booting node its writers. Ring heartbeats go to the members of `swim`."""
        self._processes[name] = _Process(settings, swim, self._schedule.now)

    def is_reliable(self, delay: float) -> bool:
        """Return whether `TcpSettings.is_reliable` is true for every node."""
        return all(one.settings.is_reliable(delay) for one in self._processes.values())

    def send(self, sender: Endpoint, to: Address, data: bytes) -> None:
        """Send a packet; the sender is not notified if it is lost."""
        now, log = self._schedule.now, self._network.log
        number = 0 if log is None else log.note(now, sender.address, to, data, None, "datagram")
        # A sender outside the cluster, as in a flood, always has an idle writer.
        process = self._processes.get(sender.name) or _Process(TcpSettings(), None, now)
        timeout, handshake = process.settings.dial_timeout, self._handshake(sender, to)
        if handshake > SLOW_DIAL * process.settings.acquire_writer_timeout:
            self._last_slow_dial = now
        is_slow = now < self._last_slow_dial + SLOW_DIAL_MEMORY
        if is_slow and process.swim is not None and process.swim.config.gossip_interval:
            self._send_heartbeats(sender, process, process.swim)
            process.transmits_left = max(process.transmits_left - 1, 0)  # They also piggyback.
        start = process.acquire(now, min(handshake, timeout))
        if start is None:
            self._network.lose(sender.name, "writer", to, data)
        else:
            self._dial(_Packet(sender, to, data, number), start, handshake, start + timeout)

    def _send_heartbeats(self, sender: Endpoint, process: _Process, swim: SwimNode) -> None:
        """Occupy the writers as the ring's gossip would have since the node's last packet.

        Heartbeats are not delivered, and are computed only when a packet needs a writer, so that
        they add no events to the schedule.
        """
        config, settings, rng = swim.config, process.settings, self._network.rng
        now, timeout, period = self._schedule.now, settings.dial_timeout, settings.heartbeat_period
        horizon = now - 2 * (timeout + settings.acquire_writer_timeout)
        if process.gossip_time < horizon:  # Earlier packets no longer affect the writers.
            process.tick = process.gossip_time = horizon + rng.random() * config.gossip_interval

        def gets_gossip(member: NodeEntry) -> bool:
            is_recent = now - member.state_change <= config.gossip_to_the_dead_time
            is_kept = member.state is NodeState.DEAD and is_recent
            return member is not swim.own and (member.is_live or is_kept)

        while (time := process.gossip_time) <= now:
            if process.targets:
                handshake = self._handshake(sender, process.targets.pop().address)
                start = process.acquire(time, min(handshake, timeout))
                # The gossip loop blocks while it waits for a writer.
                waited = time + settings.acquire_writer_timeout
                process.gossip_time = waited if start is None else start
                continue
            previous = process.tick
            process.tick = process.gossip_time = max(previous + config.gossip_interval, time)
            # A node forwards every member's heartbeat, and one packet carries all that it has.
            if self._hears_heartbeat(sender, swim, (process.tick - previous) / period):
                process.transmits_left = retransmit_limit(config.retransmit_mult, swim.live_count)
            if count := min(config.gossip_nodes, process.transmits_left):
                process.targets = select_random(swim.table, count, gets_gossip, rng)
                process.transmits_left -= len(process.targets)

    def _hears_heartbeat(self, node: Endpoint, swim: SwimNode, rounds: float) -> bool:
        """Return whether a heartbeat arrives in this fraction of the heartbeat period."""
        network, expected = self._network, len(swim.table) * rounds
        while (expected := expected - network.rng.expovariate(1)) > 0:
            address = swim.table[int(network.rng.random() * len(swim.table))].address
            origin = network.endpoint_at(address)
            if origin is not None and not network.blocks_stream(origin, node, node.address):
                return True
        return False

    def _handshake(self, sender: Endpoint, to: Address) -> float:
        """Return the seconds until a dial is accepted or refused; infinity on a blocked link."""
        network, target = self._network, self._network.endpoint_at(to)
        there, back = (sender, target, to), (target or sender, sender, sender.address)
        if network.blocks_stream(*there) or (target and network.blocks_stream(*back)):
            return math.inf
        syn = network.stream_delay(*there, timeout=SYN_TIMEOUT)
        return syn + network.stream_delay(*back, timeout=SYN_TIMEOUT)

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
