"""Digests of member lists, which are equal if the names and statuses are."""

import hashlib
from collections.abc import Iterable

from swimnomad.protocol.serf.events import Member


def membership_checksum(members: Iterable[Member]) -> str:
    """Return a digest of member names and statuses, for comparing agents' member lists."""
    return checksum_of((member.name, member.status.text) for member in members)


def checksum_of(statuses: Iterable[tuple[str, str]]) -> str:
    """Return the membership checksum of these (name, status) pairs.

    It is the hex SHA-256 of the sorted `<name> <status>` lines, one per member.
    """
    lines = sorted(f"{name} {status}\n" for name, status in statuses)
    text = "".join(lines).encode("utf-8", "surrogateescape")
    return hashlib.sha256(text).hexdigest()
