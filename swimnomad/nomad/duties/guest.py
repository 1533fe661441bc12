"""Guest mode, for a swimnomad server that joins a region of real Nomad servers.

A guest cannot take part in their Raft cluster, because only Nomad can apply its log entries. But
their leader makes every server that gossips in its region a voter, and a voter that never votes can
cost the region its quorum. So a guest advertises a different region, ideally before it joins
(`RegionIsForeign`) and otherwise as soon as it detects the situation. It switches back when all
live servers in the region run swimnomad, or when the real servers have left.

The region belongs to the side that has Raft peers. A real server without peers that joins our
servers is itself the guest. If both sides have a leader, neither yields.
"""

from collections.abc import Callable, Collection
from typing import Final

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.messages import AskPeers, DutyEffect, GossipAs, Log, PeersReported
from swimnomad.nomad.duties.view import Moment
from swimnomad.protocol.serf.events import Status

_SUFFIX: Final = ".swimnomad"


def guest_region(region: str) -> str:
    """Return the region that a server advertises while it is a guest in `region`."""
    return region + _SUFFIX


class Guest:
    """Tracks whether this server is a guest in a region of real Nomad servers.

    Attributes:
        stands_aside: Whether this server is currently a guest.
    """

    _has_met = False
    """Whether a real Nomad server has been seen since startup."""

    def __init__(self, view: Moment, next_number: Callable[[], int]) -> None:
        self._view = view
        self._next_number = next_number
        self._asking: int | None = None
        self.stands_aside = False

    def on_nomad_server(self, server: Server) -> list[DutyEffect]:
        """Ask a newly discovered real Nomad server whether it has Raft peers."""
        self._has_met = True
        if self.stands_aside or self._asking is not None or self._has_other_peers():
            return []
        self._asking = self._next_number()
        return [AskPeers(self._asking, (server,))]

    def on_peers(self, report: PeersReported) -> list[DutyEffect]:
        """Become a guest if the real Nomad server reported Raft peers."""
        if report.number != self._asking:
            return []
        self._asking = None
        return self.stand_aside() if any(report.answers.values()) else []

    def stand_aside(self) -> list[DutyEffect]:
        """Become a guest, unless this server already has Raft peers of its own."""
        if self.stands_aside or self._has_other_peers():
            return []
        self.stands_aside = True
        region = self._view.region
        text = (
            f"region {region} is run by real Nomad servers, whose Raft log this server "
            f"cannot read: staying out of their Raft cluster and advertising region "
            f"{guest_region(region)}"
        )
        return [Log("error", text), GossipAs(guest_region(region))]

    def look_again(self, recognised: Collection[Address]) -> list[DutyEffect]:
        """Leave guest mode if the region no longer belongs to real Nomad servers.

        Args:
            recognised: Addresses of the verified swimnomad servers of this cluster.
        """
        if not self.stands_aside:
            return []
        others = [
            each
            for each in self._view.servers.values()
            if each.name != self._view.own_name and each.status is not Status.LEFT
        ]
        live = [each for each in others if each.status is Status.ALIVE]
        is_ours = bool(live) and all(each.address in recognised for each in live)
        if not is_ours and (others or not self._has_met):
            return []
        self.stands_aside = False
        region = self._view.region
        text = f"region {region} no longer has any real Nomad servers: rejoining the region"
        return [Log("info", text), GossipAs(region)]

    def _has_other_peers(self) -> bool:
        """Return whether this server has Raft peers other than itself."""
        peers, own = self._view.peers, self._view.servers.get(self._view.own_name)
        if own is None:  # It already advertises the guest region.
            return len(peers) > 1
        return any(peer.address != own.address for peer in peers)
