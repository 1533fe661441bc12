"""What a node keeps of its pool for the next start: living members and Lamport times.

With the members it finds its pool again without configuration. With the times it does not take old
events and queries for new ones. The text has the format of Serf's snapshot file, one record a line,
so agents of both kinds can go on with each other's files.

Source: serf v0.9.5, serf/snapshot.go.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from typing import Final

from swimnomad.base.names import PORT_MAX, Address, address_at
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.inputs import Rejoin
from swimnomad.protocol.serf.lamport import LTIME_MAX, Ltimes
from swimnomad.protocol.swim.inputs import JoinTarget

LEAVE: Final = "leave\n"
"""The line of a node that leaves."""
_CLOCKS: Final = {"clock": "member", "event-clock": "event", "query-clock": "query"}
_IGNORED: Final = ("coordinate:", "#")
_PRESENT: Final = (Status.ALIVE, Status.LEAVING)


class PoolSnapshot:
    """The content of the file.

    Attributes:
        nodes: Addresses of members that were alive when last seen, by name.
        ltimes: The newest Lamport times.
    """

    def __init__(self) -> None:
        self.nodes: dict[str, Address] = {}
        self.ltimes = Ltimes()

    def read(self, text: str, *, rejoins_after_leave: bool) -> list[str]:
        """Apply the lines of a file. A last line without an end was cut off and does not count.

        Args:
            text: The file's text.
            rejoins_after_leave: Whether lines before a `leave` still count.

        Returns:
            Lines that cannot be read, each with its number; they are skipped.
        """
        nonsense = []
        for number, line in enumerate(text.split("\n")[:-1], 1):
            if f"{line}\n" == LEAVE:
                if not rejoins_after_leave:
                    self.forget()
            elif not self._apply(line) and not line.startswith(_IGNORED):
                nonsense.append(f"line {number}: {line!r}")
        return nonsense

    def _apply(self, line: str) -> bool:
        kind, _, value = line.partition(": ")
        if kind == "alive":
            name, _, where = value.rpartition(" ")
            address = _read_address(where)
            if address is None:
                return False
            self.nodes[name] = address
        elif kind == "not-alive":
            self.nodes.pop(value, None)
        elif kind in _CLOCKS and value.isdecimal() and int(value) <= LTIME_MAX:
            self.ltimes = self.ltimes._replace(**{_CLOCKS[kind]: int(value)})
        else:
            return False
        return True

    def forget(self) -> None:
        """Begin with nothing, as after a final leave."""
        self.nodes.clear()
        self.ltimes = Ltimes()

    def update(self, members: Iterable[Member], ltimes: Ltimes) -> str:
        """Take over changes of the pool.

        Nodes that are not among the members stay: a node that has just started knows no members.

        Returns:
            The lines to add to the file.
        """
        lines = []
        for member in members:
            if member.status in _PRESENT:
                address = address_at(member.ip, member.port)
                if self.nodes.get(member.name) != address and "\n" not in member.name:
                    self.nodes[member.name] = address
                    lines.append(_alive(member.name, address))
            elif self.nodes.pop(member.name, None):
                lines.append(f"not-alive: {member.name}\n")
        lines += [
            _clock(kind, new)
            for kind, old, new in zip(_CLOCKS, self.ltimes, ltimes, strict=True)
            if new > old
        ]
        self.ltimes = Ltimes(*map(max, self.ltimes, ltimes))
        return "".join(lines)

    def text(self) -> str:
        """The text of a new file with the same content."""
        lines = [_alive(name, address) for name, address in self.nodes.items()]
        lines += [_clock(kind, ltime) for kind, ltime in zip(_CLOCKS, self.ltimes, strict=True)]
        return "".join(lines)

    def rejoin(self) -> Rejoin:
        """The input for a restarted node, right after its `Start`."""
        targets = tuple(JoinTarget(address, name) for name, address in self.nodes.items())
        return Rejoin(targets, *self.ltimes)


def _alive(name: str, address: Address) -> str:
    return f"alive: {name} {address}\n"


def _clock(kind: str, ltime: int) -> str:
    return f"{kind}: {ltime}\n"


def _read_address(text: str) -> Address | None:
    """An `IP:PORT`, IPv6 in brackets; None if it is none."""
    host, _, port = text.rpartition(":")
    try:
        ip = ipaddress.ip_address(host.removeprefix("[").removesuffix("]"))
    except ValueError:
        return None
    if not (port.isascii() and port.isdecimal() and 0 < int(port) <= PORT_MAX):
        return None
    return address_at(ip.packed, int(port))
