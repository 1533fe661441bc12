"""The Serf member table: one record a name, and lists of the failed and left ones.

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

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, MutableMapping
from types import MappingProxyType
from typing import Final

import msgspec

from swimnomad.base.overlay import Overlay, flattened
from swimnomad.protocol.serf.events import Member, Status

replace = msgspec.structs.replace
_ALIVE: Final = Status.ALIVE


class SerfMemberTable:
    """Every member in order of appearance, as immutable records that events can contain.

    `version` grows with every change that a push/pull would show. The encoded state is cached by
    it.
    """

    __slots__ = ("_failed", "_left", "_members", "_view", "get", "version")

    def __init__(self) -> None:
        self._members: MutableMapping[str, Member] = {}
        self._view = MappingProxyType(self._members)
        self.get: Callable[[str], Member | None] = self._members.get
        """The member of that name, if known."""
        # Dicts for their order: sets would make iteration depend on the hash seed.
        self._failed: dict[str, None] = {}
        self._left: dict[str, None] = {}
        self.version = 0

    def __len__(self) -> int:
        """Number of members in any status."""
        return len(self._members)

    @property
    def members(self) -> Mapping[str, Member]:
        """Read-only view of all members by name, in order of appearance."""
        return self._view

    @property
    def failed(self) -> tuple[str, ...]:
        """Names of the failed members, the longest failed first."""
        return tuple(self._failed)

    @property
    def left(self) -> tuple[str, ...]:
        """Names of the members that left, the longest gone first."""
        return tuple(self._left)

    @property
    def failed_count(self) -> int:
        """Number of failed members."""
        return len(self._failed)

    @property
    def left_count(self) -> int:
        """Number of members that left."""
        return len(self._left)

    def status_ltimes(self) -> dict[str, int]:
        """Lamport time of the last status change of every member."""
        return {name: member.status_ltime for name, member in self._members.items()}

    def not_covered(self, ltimes: Mapping[str, int]) -> list[str]:
        """The names whose join at the given time may have an effect: unknown, newer, or leaving."""
        members, leaving = flattened(self._members), Status.LEAVING
        return [
            name
            for name, ltime in ltimes.items()
            if (known := members.get(name)) is None
            or ltime > known.status_ltime
            or known.status is leaving
        ]

    def status_key(self) -> Hashable | None:
        """Equal for tables that were filled together and still agree on every status.

        None for a table that was not filled.
        """
        members = self._members
        if not isinstance(members, Overlay):
            return None
        found = ((name, members.get(name)) for name in members.changed_keys())
        return id(members.base), frozenset((name, one and one.status) for name, one in found)

    def has_alive_besides(self, name: str) -> bool:
        """Whether any other member than `name` is alive."""
        return any(
            member.status is Status.ALIVE and member.name != name
            for member in self._members.values()
        )

    def store(self, member: Member) -> Member:
        """Add or replace a record and move its name to the side list of its status."""
        known = self._members.get(member.name)
        self._members[member.name] = member
        if member.status is not (_ALIVE if known is None else known.status):
            self._file(member)
        self.version += 1
        return member

    def fill(self, members: Mapping[str, Member]) -> None:
        """Replace all members by these, all of them present; other tables may share them."""
        self._members = Overlay(members)
        self._view = MappingProxyType(self._members)
        self.get = self._members.get
        self.version += 1

    def refresh(self, member: Member) -> Member:
        """Replace a record in which neither status nor Lamport time differ."""
        self._members[member.name] = member
        return member

    def erase(self, name: str) -> Member | None:
        """Forget a member; return its last record, None if it was unknown."""
        self._failed.pop(name, None)
        self._left.pop(name, None)
        self.version += 1
        return self._members.pop(name, None)

    def oldest_gone(self) -> str | None:
        """The member to give up first when the table is full: longest left, then longest failed."""
        for side_list in (self._left, self._failed):
            for name in side_list:
                return name
        return None

    def _file(self, member: Member) -> None:
        self._failed.pop(member.name, None)
        self._left.pop(member.name, None)
        if member.status is Status.FAILED:
            self._failed[member.name] = None
        elif member.status is Status.LEFT:
            self._left[member.name] = None
