"""What a node says about its cluster."""

from __future__ import annotations

from typing import Literal, NamedTuple

from swimnomad.base.names import Value

Seen = Literal["alive", "failed", "left", "none"]
"""A member's status in an observer's list; `none` if it is not listed."""
Listed = Seen | Literal["gone"]
"""A status as a program reports it. `gone` means either failed or left."""


class MemberEntry(NamedTuple):
    """An entry of a member list. `name` may itself be an address, with or without a port."""

    name: str
    status: Listed
    address: str = ""
    datacenter: str = ""


class RaftInfo(Value, frozen=True):
    """One server's view of Raft in its region.

    `leader` and `peers` are node names, or addresses if no node currently has that address.
    """

    leader: str | None
    term: int
    peers: tuple[str, ...]
    non_voters: tuple[str, ...] = ()

    @property
    def voters(self) -> list[str]:
        """The peers that count towards a quorum."""
        return [name for name in self.peers if name not in self.non_voters]
