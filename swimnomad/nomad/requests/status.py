"""Handlers for the status endpoints of a server and its region.

Source: Nomad v1.0.4, nomad/status_endpoint.go, nomad/regions_endpoint.go.
"""

from typing import Any

import msgspec

from swimnomad.nomad.api import status as api
from swimnomad.nomad.api.operations import Done, Read
from swimnomad.nomad.config.tags import NOMAD_VERSION, parse_server
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.interfaces.raft_api import addresses_of, raft_stats_of
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.cluster_id import cluster_id_of
lazy from swimnomad.nomad.config.agent import AgentConfig
lazy from swimnomad.nomad.gossip.core import NomadCore
lazy from swimnomad.nomad.routing.access import Access
lazy from swimnomad.nomad.routing.forwarding import Forwarding
lazy from swimnomad.nomad.routing.replicated import Replicated

VERSION = api.Version(NOMAD_VERSION, {"protocol": 1, "api.major": 1, "api.minor": 1})


class StatusRequests:
    """A server's handlers for the status endpoints."""

    def __init__(
        self,
        config: AgentConfig,
        core: NomadCore,
        forwarding: Forwarding,
        access: Access,
        replicated: Replicated,
    ) -> None:
        self._config = config
        self._core = core
        self._forwarding = forwarding
        self._access = access
        self._replicated = replicated
        self._raft = replicated.consensus
        self._instance = ""

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.StatusPing: self.ping,
            api.StatusVersion: self.version,
            api.StatusLeader: self.leader,
            api.StatusPeers: self.peers,
            api.StatusMembers: self.members,
            api.StatusRaftStats: self.raft_stats,
            api.RegionList: self.regions,
            api.SwimnomadIdentity: self.identity,
            api.StatusHasNodeConn: self.node_connection,
        }

    async def ping(self, request: api.StatusPing) -> Done:
        """Respond to a ping."""
        return Done()

    async def version(self, request: api.StatusVersion) -> api.Version:
        """Return the Nomad and protocol versions."""
        return await self._forwarding.to_leader(request, lambda: VERSION)

    async def leader(self, request: api.StatusLeader) -> str:
        """Return the leader's Raft address, or an empty string if there is no leader."""
        return await self._forwarding.to_leader(
            self._with_region(request), lambda: str(self._raft.leader or "")
        )

    async def peers(self, request: api.StatusPeers) -> tuple[str, ...]:
        """Return the addresses in the Raft configuration, including those of non-voters."""
        return await self._forwarding.to_leader(
            self._with_region(request), lambda: addresses_of(self._raft.configuration)
        )

    def _with_region[Asked: Read[Any]](self, request: Asked) -> Asked:
        """Default the request's region to the local one."""
        if request.region:
            return request
        return msgspec.structs.replace(request, region=self._config.region)

    async def members(self, request: api.StatusMembers) -> api.Members:
        """Return all known members, in any status or region."""
        await self._access.check(request)
        return members_of(self._config, self._core)

    async def raft_stats(self, request: api.StatusRaftStats) -> api.RaftStats:
        """Return this server's last log index and term, and its last contact with the leader."""
        return raft_stats_of(self._raft.status)

    async def regions(self, request: api.RegionList) -> tuple[str, ...]:
        """Return the sorted names of the regions that have at least one live server."""
        return tuple(self._core.servers.regions)

    async def identity(self, request: api.SwimnomadIdentity) -> api.ServerIdentity:
        """Return this server's identity, for another server's admission check."""
        replicated = self._replicated
        self._instance = self._instance or replicated.new_id()
        cluster_id = cluster_id_of(replicated.state) or replicated.kept_cluster_id
        process = self._instance, replicated.started
        return identity_of(self._core, self._raft, cluster_id, process)

    async def node_connection(self, request: api.StatusHasNodeConn) -> api.NodeConnection:
        """Return whether a client node is connected to this server."""
        if not request.node_id:
            raise RequestFailed("Must provide the NodeID")
        link = self._replicated.links.newest(request.node_id)
        if link is None:
            return api.NodeConnection(False)
        return api.NodeConnection(True, link.established)


def members_of(config: AgentConfig, core: NomadCore) -> api.Members:
    """Return a server's member list."""
    known = tuple(map(api.MemberRecord.of, core.serf.members.values()))
    return api.Members(config.node_name, config.region, config.datacenter, known)


def identity_of(
    core: NomadCore, consensus: ConsensusView, cluster_id: str, process: tuple[str, int]
) -> api.ServerIdentity:
    """Build the identity that a swimnomad server reports.

    Args:
        core: The server's gossip stack.
        consensus: The server's Raft instance.
        cluster_id: The cluster ID, or an empty string if unknown.
        process: A unique ID for the server's process, and its start time.
    """
    own = core.serf.local_member
    server, voters = parse_server(own), [one for one in consensus.configuration if one.is_voter]
    is_voter = server is not None and any(one.address == server.address for one in voters)
    instance, started = process
    return api.ServerIdentity(
        program=api.PROGRAM,
        raft_format=api.RAFT_FORMAT,
        name=own.name,
        region=core.region,
        node_id=own.tags.get("id", "") if consensus.status.owns_id else "",
        cluster_id=cluster_id,
        instance=instance,
        voters=len(voters) if is_voter else 0,
        started=started,
        log_id=consensus.status.log_id,
    )
