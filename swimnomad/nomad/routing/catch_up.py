"""Whether the replicated state of a server that has just started is complete.

What Raft's log holds is applied once a leader says that it is committed. Until then a restarted
server has the state of its last snapshot, and a new one has nothing: what is missing there may well
exist. Who asks is then sent to the leader, or waits for one.

The state is complete once it has reached the end that the leader's log had at any time since the
start: a leader has all that was committed before it was elected, and whatever was since.
"""

from __future__ import annotations

from typing import TypeVar

import msgspec

from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Read
from swimnomad.nomad.api.status import StatusRaftStats
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.region_leader import RegionLeader
from swimnomad.nomad.server_core.view import ConsensusView

Reply = TypeVar("Reply")


class CatchUp:
    """How far one server is with what was committed before it started.

    Attributes:
        leader: Of the region.
    """

    def __init__(self, leader: RegionLeader, services: Services, consensus: ConsensusView) -> None:
        """Begin at the start of the server."""
        self.leader = leader
        self._services = services
        self._consensus = consensus
        self._is_complete = False
        self._end: int | None = None
        """What the leader's log ended at, once it has said so."""

    async def is_complete(self) -> bool:
        """Whether what is missing in the state here does not exist; once so, it stays so."""
        if not self._is_complete:
            self._is_complete = await self._has_reached_end()
        return self._is_complete

    async def _has_reached_end(self) -> bool:
        consensus = self._consensus
        if consensus.leads:
            return consensus.is_ready
        status = consensus.status
        if 0 < status.settled_index <= status.applied_index:
            return True  # Raft knows by itself, also if the leader has died since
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
        # Only the leader heard itself just now; who lost the lead meanwhile may lack something.
        return stats.last_index if stats.last_contact == "0" else None

    async def who_knows(self) -> Server | None:
        """The server whose state is complete; None if that is this one.

        Raises:
            RequestFailed: Nobody leads the region, so that nobody can say.
        """
        return None if await self.is_complete() else await self.leader.find()

    async def who_may_be_stale(self) -> Server | None:
        """As `who_knows`, but an old state will do if nobody leads.

        Raises:
            RequestFailed: Nobody leads the region, and here is no state at all.
        """
        try:
            return await self.who_knows()
        except RequestFailed:
            if not self._consensus.status.applied_index:
                raise
            return None

    async def ask(self, server: Server, request: Read[Reply]) -> Reply:
        """Ask the server that `who_knows` named.

        Raises:
            OperationError: What it said, or why it could not be asked.
        """
        assert self._services.remote is not None  # who has Raft has RPC
        forwarded = msgspec.structs.replace(request, forwarded=True)
        return await self._services.remote.ask(server.address, server.region, forwarded)
