"""Emits the changes in the member lists of an application's own protocol."""

from collections.abc import Iterable, Mapping

from swimnomad.errors import UsageError
from swimnomad.features.apps.sim.member_list import ListedStatus
from swimnomad.protocol.cluster_events import ViewChanged
from swimnomad.protocol.cluster_views import MemberEntry
from swimnomad.scenario.facts.stream import EventStream

_KEPT: Mapping[str, ListedStatus] = {"alive": "alive", "failed": "failed", "left": "left"}
"""The statuses with which a program's member is still in its list."""


class AppViews:
    """The latest list of each running node.

    Attributes:
        nodes: The node with each name and IP address, including earlier addresses.
    """

    def __init__(self, stream: EventStream) -> None:
        self.nodes: dict[str, str] = {}
        self.lists: dict[str, dict[str, ListedStatus]] = {}
        self._stream = stream

    def statuses_in(self, entries: Iterable[MemberEntry]) -> dict[str, ListedStatus]:
        """Return the status of each node in a program's list, which may also name strangers."""
        statuses: dict[str, ListedStatus] = {}
        for entry in entries:
            names = entry.name, entry.name.partition(":")[0], entry.address.partition(":")[0]
            node = next((self.nodes[name] for name in names if name in self.nodes), None)
            if node and entry.status in _KEPT and statuses.get(node) != "alive":
                statuses[node] = _KEPT[entry.status]
        return statuses

    def update(self, now: float, observer: str, listed: Mapping[str, ListedStatus]) -> None:
        """Record a node's new list. A member that it no longer contains has failed or left.

        Raises:
            UsageError: If an entry is not a node.
        """
        facts, before = self._stream.facts, self.lists.get(observer, {})
        after: dict[str, ListedStatus] = {}
        for host, status in sorted(listed.items()):
            if host not in self.nodes:
                raise UsageError(f"members: expected a node's name or address, got {host!r:.80}")
            if after.get(self.nodes[host]) != "alive":
                after[self.nodes[host]] = status
        for node, status in before.items():
            if status in ("failed", "left"):
                after.setdefault(node, status)
            else:
                after.setdefault(node, "left" if facts.nodes.lives[node] == "left" else "failed")
        # Some protocols list a configured peer as failed until it first replies.
        self.lists[observer] = after = {
            node: status
            for node, status in after.items()
            if node != observer and (node in before or status != "failed")
        }
        for node, status in after.items():
            if status != before.get(node):
                self._stream.emit(ViewChanged(now, observer, node, status))
