"""Tracks whether a newly started server has caught up with the replicated state.

Log entries are only applied once a leader confirms that they are committed. Until then a restarted
server only has its last snapshot and a new server has nothing, so a record that is missing locally
may still exist. Such requests are forwarded to the leader, or wait for one.

A server has caught up once it has applied the last index that a leader reported at any time since
startup, because a leader's log contains every committed entry.
"""

import msgspec

from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Read
from swimnomad.nomad.api.status import StatusRaftStats
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.region_leader import RegionLeader
from swimnomad.nomad.server_core.view import ConsensusView


class CatchUp:
    """One server's progress in applying the entries committed before it started.

    Attributes:
        leader: Finds the region's leader.
    """

    def __init__(self, leader: RegionLeader, services: Services, consensus: ConsensusView) -> None:
        self.leader = leader
        self._services = services
        self._consensus = consensus
        self._is_complete = False
        self._end: int | None = None
        """The leader's last log index, once known."""

    async def is_complete(self) -> bool:
        """Return whether this server has caught up. Once true, this stays true."""
        if not self._is_complete:
            self._is_complete = await self._has_reached_end()
        return self._is_complete

    async def _has_reached_end(self) -> bool:
        consensus = self._consensus
        if consensus.leads:
            return consensus.is_ready
        status = consensus.status
        if 0 < status.settled_index <= status.applied_index:
            return True  # Raft already knows, even if the leader has since died.
        if self._end is None:
            self._end = await self._leaders_end()
        return self._end is not None and consensus.status.applied_index >= self._end

    async def _leaders_end(self) -> int | None:
        leader = self.leader.elsewhere()
        if leader is None or self._services.remote is None:
            return None
        try:
            stats = await self._services.remote.ask(
                leader.address, leader.region, StatusRaftStats()
            )
        except OperationError:
            return None
        # Only a leader reports a last contact of 0. A deposed leader may be missing entries.
        return stats.last_index if stats.last_contact == "0" else None

    async def who_knows(self) -> Server | None:
        """Return None if this server has caught up, or else the leader to ask.

        Raises:
            RequestFailed: This server has not caught up and the region has no leader.
        """
        return None if await self.is_complete() else await self.leader.find()

    async def who_may_be_stale(self) -> Server | None:
        """Like `who_knows`, but fall back to stale local state if there is no leader.

        Raises:
            RequestFailed: The region has no leader and this server has no state at all.
        """
        try:
            return await self.who_knows()
        except RequestFailed:
            if not self._consensus.status.applied_index:
                raise
            return None

    async def ask[Reply](self, server: Server, request: Read[Reply]) -> Reply:
        """Forward a read to the server returned by `who_knows`.

        Raises:
            OperationError: The server returned an error or is unreachable.
        """
        assert self._services.remote is not None  # Every agent with Raft has RPC.
        forwarded = msgspec.structs.replace(request, forwarded=True)
        return await self._services.remote.ask(server.address, server.region, forwarded)
