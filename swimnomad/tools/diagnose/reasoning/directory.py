"""Maps the addresses in log lines to member names, which may change over time."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable

from swimnomad.scenario.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.model import LogEvent, NodeLog

_NAMING = frozenset(
    {
        MessageKind.JOINED,
        MessageKind.FAILED,
        MessageKind.LEFT,
        MessageKind.GONE,
        MessageKind.RECONNECT,
        MessageKind.REJOIN,
        MessageKind.PUSH_PULL,
        MessageKind.PUSH_PULL_FAILED,
    }
)
"""The messages in which `address` belongs to `subject`."""
SHARED_HOST_NAMES = 3
"""With this many names, an IP address runs several agents, and only the port identifies one."""


class AddressDirectory:
    """The names that the logs give to each address."""

    def __init__(self, events: Iterable[LogEvent], logs: Iterable[NodeLog]) -> None:
        self._owners: dict[str, list[tuple[float, str]]] = defaultdict(list)
        for log in logs:
            if log.address and not log.mixed:
                self._owners[log.address].append((log.first, log.name))
        for event in events:
            if event.kind in _NAMING and event.subject and event.address:
                for key in dict.fromkeys((event.address, host_of(event.address))):
                    self._owners[key].append((event.time, event.subject))
        for owners in self._owners.values():
            owners.sort()
        self._shared = {
            key
            for key, owners in self._owners.items()
            if key == host_of(key) and len({name for _, name in owners}) >= SHARED_HOST_NAMES
        }

    def name_at(self, address: str, time: float) -> str:
        """Return the member last seen at an address, or else the address itself."""
        host = host_of(address)
        key = address if host in self._shared else host
        owners = self._owners.get(key)
        if not owners or key in self._shared:
            return key
        index = bisect_right(owners, time, key=lambda owner: owner[0])
        return owners[max(index - 1, 0)][1]
