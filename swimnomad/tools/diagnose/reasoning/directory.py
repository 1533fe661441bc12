"""Maps the addresses in log lines to member names, which may change over time."""

import enum
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from ipaddress import ip_address, ip_network

from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.model import WITH_ADDRESS, LogEvent, NodeLog

_NAMING = frozenset({*WITH_ADDRESS, MessageKind.SERVER_ADDED})
SHARED_HOST_NAMES = 3
"""With this many names, an IP address runs several agents, and only the port identifies one."""


class AddressKind(enum.StrEnum):
    """Whether other hosts can reach an IP address, or else why not."""

    ROUTED = "routed"
    UNSPECIFIED = "unspecified"
    LOOPBACK = "loopback"
    LINK_LOCAL = "link-local"
    CONTAINER_BRIDGE = "container bridge"
    VIRTUALBOX_NAT = "VirtualBox NAT"


_UNROUTED = {
    AddressKind.UNSPECIFIED: ("0.0.0.0/32", "::/128"),
    AddressKind.LOOPBACK: ("127.0.0.0/8", "::1/128"),
    AddressKind.LINK_LOCAL: ("169.254.0.0/16", "fe80::/10"),
    AddressKind.CONTAINER_BRIDGE: ("172.17.0.0/16", "10.88.0.0/16"),
    AddressKind.VIRTUALBOX_NAT: ("10.0.2.15/32",),
}
_NETWORKS = [(ip_network(text), kind) for kind, texts in _UNROUTED.items() for text in texts]


def address_kind(host: str) -> AddressKind | None:
    """Return the kind of an IP address, or None if `host` is not one."""
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return next((kind for network, kind in _NETWORKS if address in network), AddressKind.ROUTED)


def network_of(host: str) -> tuple[str, ...]:
    """Return the first two groups of an address: its /16 in IPv4."""
    return tuple(host.replace(":", ".").split(".")[:2])


class AddressDirectory:
    """The names that the logs give to each address."""

    def __init__(self, events: Sequence[LogEvent], logs: Sequence[NodeLog]) -> None:
        self._owners: dict[str, list[tuple[float, str]]] = defaultdict(list)
        for log in logs:
            if log.address and not log.mixed:
                self._owners[log.address].append((log.first, log.name))
        for event in events:
            if event.kind in _NAMING and event.subject and event.address:
                for key in dict.fromkeys((event.address, host_of(event.address))):
                    self._owners[key].append((event.time, event.subject))
        for host, log in _by_elimination(events, logs).items():
            self._owners.setdefault(host, [(log.first, log.name)])
        self._located = {name for owners in self._owners.values() for _, name in owners}
        for owners in self._owners.values():
            owners.sort()
        self._shared = {
            key
            for key, owners in self._owners.items()
            if key == host_of(key) and len({name for _, name in owners}) >= SHARED_HOST_NAMES
        }

    def has_address(self, node: str) -> bool:
        """Return whether any address is known to belong to a node."""
        return node in self._located

    def name_at(self, address: str, time: float) -> str:
        """Return the member last seen at an address, or else the address itself."""
        host = host_of(address)
        key = address if host in self._shared else host
        owners = self._owners.get(key)
        if not owners or key in self._shared:
            return key
        index = bisect_right(owners, time, key=lambda owner: owner[0])
        return owners[max(index - 1, 0)][1]


def _by_elimination(events: Sequence[LogEvent], logs: Sequence[NodeLog]) -> dict[str, NodeLog]:
    """Map hosts to logs by elimination: a log that names all hosts but one was written on that one.

    This is needed for dskit, which logs names for failed probes and addresses for failed packets,
    but rarely both in one line.
    """
    named: dict[int, set[str]] = defaultdict(set)
    for event in events:
        if event.kind in (MessageKind.SEND_FAILED, MessageKind.JOINING):
            addresses = event.address or event.detail.replace(",", " ")
            named[event.log].update(map(host_of, addresses.split()))
    hosts = set().union(*named.values())
    if len(hosts) != len(logs) or any(log.mixed for log in logs):
        return {}
    absent = [(hosts - mentioned, logs[index]) for index, mentioned in named.items()]
    claims = [(missing.pop(), log) for missing, log in absent if len(missing) == 1]
    writers = dict(claims)
    return writers if len(writers) == len(claims) else {}  # Two logs may claim one host.
