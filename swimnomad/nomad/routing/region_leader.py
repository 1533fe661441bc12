"""Who leads the region of one server, and how others wait for that.

An election takes about as long as a request is held for it.

Source: nomad v1.0.4, nomad/rpc.go, forward, getLeader.
"""

from __future__ import annotations

from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import RequestFailed, no_leader
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.server_core.view import ConsensusView

HOLD_TIME = 5.0
"""Seconds that a request waits for a leader (Nomad's RPCHoldTimeout)."""
PAUSE_MAX = HOLD_TIME / 16
"""Longest pause between two looks for a leader; random, or all that wait would look at once."""


class RegionLeader:
    """The leader as one server of the region finds it."""

    def __init__(self, core: NomadCore, services: Services, raft: ConsensusView) -> None:
        self._core = core
        self._services = services
        self._raft = raft

    @property
    def is_here(self) -> bool:
        """Whether this server leads."""
        return self._raft.leads

    def elsewhere(self) -> Server | None:
        """The other server that leads, if one is known to."""
        leader = self._raft.leader
        found = None if leader is None else self._core.servers.local_peers.get(leader)
        # Who is said to lead, and does not itself, has just lost the lead; asking it goes round.
        own_name = self._core.serf.local_member.name
        return None if found is None or found.name == own_name else found

    async def find(self) -> Server | None:
        """The server that leads; None if that is this one. Waits for one to be elected.

        Raises:
            RequestFailed: There is none after `HOLD_TIME`.
        """
        deadline = self._services.now() + HOLD_TIME
        while True:
            leads = self._raft.leads
            if leads and self._raft.is_ready:
                return None
            if not leads and (leader := self.elsewhere()) is not None:
                return leader
            if self._services.now() >= deadline:
                break
            await self._services.sleep(self._services.rng.uniform(0.0, PAUSE_MAX))
        if leads:
            raise RequestFailed("Not ready to serve consistent reads")
        raise no_leader()
