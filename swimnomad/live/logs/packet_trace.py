"""Writes an agent's gossip messages to its log, while the log has a reader at the level `trace`."""

from collections.abc import Iterable

from swimnomad.base.fault_table import FaultTable
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.tap import Tap, TappedPacket
from swimnomad.protocol.swim.trace_lines import TraceLine

MODULE = "packets"


class PacketTrace:
    """Traces the messages that one agent sends and receives.

    Args:
        swim: The agent's gossip layer.
        log: The agent's log.
        faults: The link faults that the agent applies to its own traffic, if it can have any.
    """

    def __init__(self, swim: SwimNode, log: AgentLog, faults: FaultTable | None) -> None:
        self._swim, self._log, self._faults = swim, log, faults
        self._tap: Tap | None = None

    def step(self, now: float, incoming: object, effects: Iterable[object]) -> None:
        """Trace one input of the core, and its effects."""
        if not self._log.has_trace_reader:
            self._tap = None  # It would miss the ends of the connections that it follows.
            return
        tap = self._tap = self._tap or Tap(self._swim)
        for packet in filter(None, map(tap.packet_in, (incoming, *effects))):
            ends = self._swim.config.name, self._name_of_peer(packet)
            sender, receiver = ends if packet.is_sent else reversed(ends)
            problem = "lost: the link is blocked" if self._is_blocked(packet) else ""
            for message in tap.messages_in(packet):
                line = TraceLine(now, 0, sender, receiver, packet.transport, message, None, problem)
                self._log.write(Level.TRACE, MODULE, line.text())

    def _name_of_peer(self, packet: TappedPacket) -> str:
        """Return the name of the only member at a packet's address, or else the address."""
        peer, swim = packet.peer, self._swim
        # An inbound connection comes from any port.
        has_port = packet.stream is None or not packet.stream.inbound
        names = [
            member.name
            for member in swim.table
            if (member.address == peer if has_port else member.address.host == peer.host)
        ]
        return names[0] if len(names) == 1 and names[0] != swim.config.name else str(peer)

    def _is_blocked(self, packet: TappedPacket) -> bool:
        if self._faults is None or not packet.is_sent:
            return False
        return self._faults.blocks(packet.transport, False, packet.peer.host)
