"""The Serf member table: one record per name, plus lists of the failed and left members.

    unknown ──joined──> ALIVE ──leave intent──> LEAVING ──gone──> LEFT
                        │  ^ ^                     │               │
                     gone  │ └─────join intent─────┘               │
                        v  └──────────────joined────────┬──────────┘
                      FAILED ───────────────────────────┘
                        └──leave intent──> LEFT

"joined" and "gone" come from the gossip layer, intents from members. A departure counts as a leave
if the leave intent arrived before the loss, else as a failure.

Source: serf v0.9.5, serf/serf.go, Member, memberState.
"""

from collections.abc import Callable, Mapping, MutableMapping
from types import MappingProxyType
from typing import Final

import msgspec

from swimnomad.base.overlay import Overlay, flattened
from swimnomad.protocol.serf.events import Member, Status

replace = msgspec.structs.replace
_ALIVE: Final = Status.ALIVE


class SerfMemberTable:
    """All members in order of discovery, as immutable records that events can reference.

    `version` increases with every change that is visible in a push/pull, and keys the cache of the
    encoded state.
    """

    __slots__ = (
        "_failed",
        "_left",
        "_members",
        "_view",
        "get",
        "on_leaving",
        "stale_joins",
        "version",
    )

    def __init__(self) -> None:
        self._members: MutableMapping[str, Member] = {}
        self._view = MappingProxyType(self._members)
        self.get: Callable[[str], Member | None] = self._members.get
        """Return the member with the given name, or None."""
        # Dicts serve as ordered sets. A real set would make iteration depend on the hash seed.
        self._failed: dict[str, None] = {}
        self._left: dict[str, None] = {}
        self.version = 0
        self.on_leaving: Callable[[str, bool], None] | None = None
        """Called when a member starts or stops being LEAVING, for which Serf has no event."""
        self.stale_joins: set[bytes] = set()
        """Encoded join intents that cannot change the table, unless a member is erased first."""

    def __len__(self) -> int:
        """Return the number of members in any status."""
        return len(self._members)

    @property
    def members(self) -> Mapping[str, Member]:
        """Read-only view of all members by name, in order of appearance."""
        return self._view

    @property
    def failed(self) -> tuple[str, ...]:
        """Names of the failed members, earliest failure first."""
        return tuple(self._failed)

    @property
    def left(self) -> tuple[str, ...]:
        """Names of the members that left, earliest departure first."""
        return tuple(self._left)

    @property
    def failed_count(self) -> int:
        """Number of failed members."""
        return len(self._failed)

    @property
    def left_count(self) -> int:
        """Number of members that left."""
        return len(self._left)

    @property
    def present_count(self) -> int:
        """Number of members that are alive or leaving."""
        return len(self._members) - len(self._failed) - len(self._left)

    @property
    def alive_count(self) -> int:
        """Number of alive members. With a roster, only its changes need to be read."""
        records = filter(None, map(self.get, self.changed_names()))
        return len(self._members) - sum(member.status is not _ALIVE for member in records)

    def changed_names(self) -> list[str]:
        """Return the names of records that differ from the roster. Without a roster, return all."""
        members = self._members
        return members.changed_keys() if isinstance(members, Overlay) else list(members)

    def status_ltimes(self) -> dict[str, int]:
        """Return the Lamport time of each member's last status change."""
        return {name: member.status_ltime for name, member in self._members.items()}

    def not_covered(self, ltimes: Mapping[str, int]) -> list[str]:
        """Return the names of unknown, outdated or leaving members, which a join may affect."""
        members, leaving = flattened(self._members), Status.LEAVING
        return [
            name
            for name, ltime in ltimes.items()
            if (known := members.get(name)) is None
            or ltime > known.status_ltime
            or known.status is leaving
        ]

    def has_alive_besides(self, name: str) -> bool:
        """Return whether any member other than `name` is alive."""
        return any(
            member.status is Status.ALIVE and member.name != name
            for member in self._members.values()
        )

    def store(self, member: Member) -> Member:
        """Add or replace a record and update the lists of failed and left members."""
        known = self._members.get(member.name)
        self._members[member.name] = member
        if member.status is not (_ALIVE if known is None else known.status):
            self._file(member)
            self._note_leaving(known, is_leaving=False)
            self._note_leaving(member, is_leaving=True)
        self.version += 1
        return member

    def fill(self, members: Mapping[str, Member]) -> None:
        """Replace the contents with these alive members, which other tables may share."""
        self._members = overlay = Overlay(members)
        self._view = MappingProxyType(self._members)
        self.get = overlay.find
        self.version += 1

    def refresh(self, member: Member) -> Member:
        """Replace a record whose status and Lamport time are unchanged."""
        self._members[member.name] = member
        return member

    def erase(self, name: str) -> Member | None:
        """Remove a member and return its last record, or None if it was unknown."""
        self._failed.pop(name, None)
        self._left.pop(name, None)
        self.stale_joins.clear()
        self.version += 1
        self._note_leaving(self.get(name), is_leaving=False)
        return self._members.pop(name, None)

    def oldest_gone(self) -> str | None:
        """Return the name to evict from a full table: the earliest to leave, or else to fail."""
        for side_list in (self._left, self._failed):
            for name in side_list:
                return name
        return None

    def _note_leaving(self, member: Member | None, *, is_leaving: bool) -> None:
        if member is not None and member.status is Status.LEAVING and self.on_leaving is not None:
            self.on_leaving(member.name, is_leaving)

    def _file(self, member: Member) -> None:
        self._failed.pop(member.name, None)
        self._left.pop(member.name, None)
        if member.status is Status.FAILED:
            self._failed[member.name] = None
        elif member.status is Status.LEFT:
            self._left[member.name] = None
