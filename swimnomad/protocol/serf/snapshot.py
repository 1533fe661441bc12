"""The snapshot that a node keeps across restarts: its live peers and its Lamport times.

The peers let it rejoin without configuration, and the times keep it from redelivering old events
and queries. The format is Serf's, one record per line, so the two can read each other's files.

Source: serf v0.9.5, serf/snapshot.go.
"""

import ipaddress
from collections.abc import Iterable
from typing import Final

from swimnomad.base.names import PORT_MAX, Address, address_at
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.inputs import Rejoin
from swimnomad.protocol.serf.lamport import LTIME_MAX, Ltimes
from swimnomad.protocol.swim.inputs import JoinTarget

LEAVE: Final = "leave\n"
"""The record written when the node leaves the pool."""
_CLOCKS: Final = {"clock": "member", "event-clock": "event", "query-clock": "query"}
_IGNORED: Final = ("coordinate:", "#")
_PRESENT: Final = (Status.ALIVE, Status.LEAVING)


class PoolSnapshot:
    """The contents of a Serf snapshot file.

    Attributes:
        nodes: Addresses of members that were alive when last seen, by name.
        ltimes: The newest Lamport times.
    """

    def __init__(self) -> None:
        self.nodes: dict[str, Address] = {}
        self.ltimes = Ltimes()
        self._unwritten: list[str] = []
        """The member records that the next update returns."""

    def read(self, text: str, *, rejoins_after_leave: bool) -> list[str]:
        """Load the records of a snapshot file, ignoring a truncated last line.

        Args:
            text: The file's text.
            rejoins_after_leave: Whether to keep the records that precede a `leave`.

        Returns:
            The malformed lines that were skipped, each with its line number.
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
        """Clear all members and Lamport times, as after a final leave."""
        self.nodes.clear()
        self.ltimes = Ltimes()

    def remove(self, name: str) -> None:
        """Remove a member that failed or left. The next update returns the line for it.

        An update alone would miss a member that has been reaped in the meantime.
        """
        if self.nodes.pop(name, None):
            self._unwritten.append(f"not-alive: {name}\n")

    def update(self, members: Iterable[Member], ltimes: Ltimes) -> str:
        """Update the snapshot from the current members and Lamport times.

        Nodes missing from `members` are kept, because a node that has just started knows none.

        Returns:
            The lines to add to the file.
        """
        for member in members:
            if member.status in _PRESENT:
                address = address_at(member.ip, member.port)
                if self.nodes.get(member.name) != address and "\n" not in member.name:
                    self.nodes[member.name] = address
                    self._unwritten.append(_alive(member.name, address))
            else:
                self.remove(member.name)
        lines, self._unwritten = self._unwritten, []
        lines += [
            _clock(kind, new)
            for kind, old, new in zip(_CLOCKS, self.ltimes, ltimes, strict=True)
            if new > old
        ]
        self.ltimes = Ltimes(*map(max, self.ltimes, ltimes, strict=True))
        return "".join(lines)

    def text(self) -> str:
        """Return the contents as a compacted snapshot file."""
        lines = [_alive(name, address) for name, address in self.nodes.items()]
        lines += [_clock(kind, ltime) for kind, ltime in zip(_CLOCKS, self.ltimes, strict=True)]
        return "".join(lines)

    def rejoin(self) -> Rejoin:
        """Return the `Rejoin` input to send to a restarted node right after `Start`."""
        targets = tuple(JoinTarget(address, name) for name, address in self.nodes.items())
        return Rejoin(targets, *self.ltimes)


def address_history(text: str) -> list[tuple[str, Address]]:
    """Return each member's addresses since a snapshot file was last compacted, oldest first."""
    history: list[tuple[str, Address]] = []
    for line in text.split("\n")[:-1]:
        record = PoolSnapshot()
        record.read(f"{line}\n", rejoins_after_leave=True)
        history += record.nodes.items()
    return history


def _alive(name: str, address: Address) -> str:
    return f"alive: {name} {address}\n"


def _clock(kind: str, ltime: int) -> str:
    return f"{kind}: {ltime}\n"


def _read_address(text: str) -> Address | None:
    """Parse `IP:PORT`, with IPv6 in brackets. Return None if the text is invalid."""
    host, _, port = text.rpartition(":")
    try:
        ip = ipaddress.ip_address(host.removeprefix("[").removesuffix("]"))
    except ValueError:
        return None
    if not (port.isascii() and port.isdecimal() and 0 < int(port) <= PORT_MAX):
        return None
    return address_at(ip.packed, int(port))
