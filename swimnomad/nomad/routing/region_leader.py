"""Leader lookup, including waiting for an election to finish.

Requests are held for about as long as an election takes.

Source: nomad v1.0.4, nomad/rpc.go, forward, getLeader.
"""

from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import RequestFailed, no_leader
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.timings import HOLD_TIME, PAUSE_MAX


class RegionLeader:
    """One server's view of its region's leader."""

    def __init__(self, core: NomadCore, services: Services, raft: ConsensusView) -> None:
        self._core = core
        self._services = services
        self._raft = raft

    @property
    def is_here(self) -> bool:
        """Whether this server is the leader."""
        return self._raft.leads

    def elsewhere(self) -> Server | None:
        """Return the leader if it is a known server other than this one."""
        leader = self._raft.leader
        found = None if leader is None else self._core.servers.local_peers.get(leader)
        # Raft may still name this server just after it lost leadership. Forwarding would loop.
        own_name = self._core.serf.local_member.name
        return None if found is None or found.name == own_name else found

    async def find(self) -> Server | None:
        """Wait for a leader and return it, or None if this server is the leader.

        Raises:
            RequestFailed: No leader was ready within `HOLD_TIME`.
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
