"""Digests of member lists, which are equal if the names and statuses are."""

from __future__ import annotations

import hashlib
from collections.abc import Hashable, Iterable

from swimnomad.protocol.serf.events import Member
from swimnomad.protocol.serf.members import SerfMemberTable


def membership_checksum(members: Iterable[Member]) -> str:
    """Return a digest of member names and statuses, for comparing agents' member lists."""
    return checksum_of((member.name, member.status.text) for member in members)


class Checksums:
    """A cache of membership checksums, shared by the nodes of one simulation."""

    KEPT_MAX = 64

    def __init__(self) -> None:
        self._known: dict[Hashable, str] = {}

    def of(self, table: SerfMemberTable) -> str:
        """Return the `membership_checksum` of a table."""
        key = table.status_key()
        if key is None or key not in self._known:
            if len(self._known) >= self.KEPT_MAX:
                self._known.clear()
            self._known[key] = membership_checksum(table.members.values())
        return self._known[key]


def checksum_of(statuses: Iterable[tuple[str, str]]) -> str:
    """Return the membership checksum of these (name, status) pairs.

    It is the hex SHA-256 of the sorted `<name> <status>` lines, one per member.
    """
    lines = sorted(f"{name} {status}\n" for name, status in statuses)
    text = "".join(lines).encode("utf-8", "surrogateescape")
    return hashlib.sha256(text).hexdigest()
