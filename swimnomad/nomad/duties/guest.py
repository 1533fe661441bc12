"""A server of this program in a region of real Nomad servers.

It cannot take part in their Raft: the log holds what only a Nomad server can apply. But their
leader gives a vote to every server that gossips as one of its region, and a vote that is never cast
can cost the region its majority. So a guest gossips as a server of another region, whose name says
why: best before it joins (`RegionIsForeign`), else as soon as it finds out. It goes back to its
region when all servers that are alive there are of this program, or when the real ones have left.

Whose region it is, is decided by who has Raft peers. A real server without any that joins servers
of ours is the guest, and of two regions of one name that both have a leader neither gives way.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.messages import AskPeers, DutyEffect, GossipAs, Log, PeersReported
from swimnomad.nomad.duties.view import Moment
from swimnomad.protocol.serf.events import Status

_SUFFIX: Final = ".swimnomad"


def guest_region(region: str) -> str:
    """The region that a server gossips as its own while it is a guest in this one."""
    return region + _SUFFIX


class Guest:
    """Finds out whether this server is one.

    Attributes:
        stands_aside: Whether it is.
    """

    _has_met = False
    """Whether a real server was seen in this run."""

    def __init__(self, view: Moment, next_number: Callable[[], int]) -> None:
        self._view = view
        self._next_number = next_number
        self._asking: int | None = None
        self.stands_aside = False

    def on_nomad_server(self, server: Server) -> list[DutyEffect]:
        """There is a real Nomad server in the region."""
        self._has_met = True
        if self.stands_aside or self._asking is not None or self._has_company():
            return []
        self._asking = self._next_number()
        return [AskPeers(self._asking, (server,))]

    def on_peers(self, report: PeersReported) -> list[DutyEffect]:
        """A server reported its peers."""
        if report.number != self._asking:
            return []
        self._asking = None
        return self.stand_aside() if any(report.answers.values()) else []

    def stand_aside(self) -> list[DutyEffect]:
        """The region has a Raft configuration, of real Nomad servers."""
        if self.stands_aside or self._has_company():
            return []
        self.stands_aside = True
        region = self._view.region
        text = (
            f"region {region} belongs to servers of HashiCorp's Nomad, whose Raft log this server "
            f"cannot read: it takes no part in their Raft, and gossips as a server of region "
            f"{guest_region(region)}"
        )
        return [Log("error", text), GossipAs(guest_region(region))]

    def look_again(self, recognised: Collection[Address]) -> list[DutyEffect]:
        """Go back to the region if it does not belong to real Nomad servers any more.

        Args:
            recognised: Where servers of this program and cluster are.
        """
        if not self.stands_aside:
            return []
        others = [
            each
            for each in self._view.servers.values()
            if each.name != self._view.own_name and each.status is not Status.LEFT
        ]
        living = [each for each in others if each.status is Status.ALIVE]
        is_ours = bool(living) and all(each.address in recognised for each in living)
        if not is_ours and (others or not self._has_met):
            return []
        self.stands_aside = False
        region = self._view.region
        text = (
            f"region {region} has no servers of HashiCorp's Nomad any more: "
            "this server takes part in it again"
        )
        return [Log("info", text), GossipAs(region)]

    def _has_company(self) -> bool:
        """Whether this server has peers besides itself: then the region is theirs."""
        peers, own = self._view.peers, self._view.servers.get(self._view.own_name)
        if own is None:  # it gossips as one of another region already
            return len(peers) > 1
        return any(peer.address != own.address for peer in peers)
