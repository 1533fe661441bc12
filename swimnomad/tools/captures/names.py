"""Learns from the messages in a capture which member has which address."""

from collections import deque

from swimnomad.base.names import Address, address_at, is_loopback
from swimnomad.protocol.wire.messages import (
    Alive,
    IndirectPing,
    NodeState,
    PacketMessage,
    Ping,
    PushPull,
    StreamMessage,
)
from swimnomad.tools.captures.files import NodeName


class MemberNames:
    """The names of addresses over time. Time is the number of a packet.

    A member's own word replaces the name of its address. What others say can be stale, so it only
    names an address that has no name yet. The first name also applies to all earlier packets.

    Attributes:
        known: All names that have been learned.
    """

    def __init__(self) -> None:
        self.known: set[str] = set()
        self._histories: dict[Address | str, deque[tuple[int, str]]] = {}
        """For each address, and for each host of a simulation, its names with their first time."""
        self._addresses: dict[str, list[Address]] = {}
        """The named addresses on each host."""
        self._nodes: dict[str, str] = {}

    def shorten(self, member: str) -> str:
        """Return the name of a member's node in a simulation, or else the member's own name."""
        return self._nodes.get(member, member)

    def add_node(self, time: int, name: NodeName) -> None:
        """Note a name that the file of a simulated run gives."""
        self._nodes[name.member] = name.node
        self._name(time, name.host, name.node, is_own_word=True)

    def learn(
        self, time: int, message: PacketMessage | StreamMessage, sender: Address | None, to: Address
    ) -> None:
        """Note the names in a message. `sender` is None if it has used a temporary port."""
        if isinstance(message, Ping | IndirectPing) and sender is not None:
            self._name(time, sender, message.source_node, is_own_word=True)
        match message:
            case Ping():
                self._name(time, to, message.node)
            case IndirectPing():
                self._name_ip(time, message.target_ip, message.target_port, message.node)
            case Alive():
                self._name_ip(time, message.ip, message.port, message.node)
            case PushPull():
                for record in message.nodes:
                    if record.state == NodeState.ALIVE:
                        self._name_ip(time, record.ip, record.port, record.name)
            case _:
                pass

    def has(self, address: Address) -> bool:
        """Return whether a member is known to have an address."""
        return address in self._histories or address.host in self._histories

    def name_at(self, time: int, address: Address) -> str:
        """Return the name of an address, or else the address. `time` must never decrease."""
        history = self._histories.get(address.host) or self._histories.get(address)
        if history is None:
            return str(address)
        while len(history) > 1 and history[1][0] <= time:
            history.popleft()
        return history[0][1]

    def dialer_at(self, time: int, address: Address, listener: Address) -> str:
        """Return the name of the member that has connected from a temporary port, if it is clear.

        Agents on loopback all connect from 127.0.0.1. Elsewhere, a host may have one agent with
        a member in several pools, such as `web` and `web.dc1`.
        """
        if address.host not in self._histories and not is_loopback(address.host):
            names = {one: self.name_at(time, one) for one in self._addresses.get(address.host, ())}
            in_pool = Address(address.host, listener.port)
            agents = {name.partition(".")[0] for name in names.values()}
            if len(agents) == 1 and in_pool != listener and in_pool in names:
                return names[in_pool]
            if len(names) == 1 and listener not in names:
                return names.popitem()[1]
        return self.name_at(time, address)

    def _name_ip(self, time: int, ip: bytes | None, port: int, member: str) -> None:
        if ip is not None and len(ip) in (4, 16):
            self._name(time, address_at(ip, port), member)

    def _name(
        self, time: int, place: Address | str, member: str, *, is_own_word: bool = False
    ) -> None:
        history = self._histories.get(place)
        if not member or (history is not None and not is_own_word):
            return
        name = self.shorten(member)
        if history is None:
            history = self._histories[place] = deque()
            if isinstance(place, Address):
                self._addresses.setdefault(place.host, []).append(place)
        if not history or history[-1][1] != name:
            history.append((time, name))
            self.known.add(name)
