"""Rules for whether a server handles a request itself or forwards it to another agent.

Most requests go to the leader of their region, unless they allow stale results. If there is no
leader, they are held briefly (see `region_leader`). Other requests target a specific agent.

After startup, a server only handles stale reads once it has caught up (see `catch_up`), or if there
is no leader and it has at least some state.

Source: nomad v1.0.4, nomad/rpc.go, forward; nomad/client_agent_endpoint.go.
"""

import random
from collections.abc import Awaitable, Callable
from typing import Any

import msgspec

from swimnomad.nomad.api.operations import Read, Targeted, Write
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import (
    RequestFailed,
    cannot_forward,
    no_leader,
    no_path_to_region,
    node_failure,
)
from swimnomad.nomad.interfaces.remote import Remote
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.access import Access
from swimnomad.nomad.routing.catch_up import CatchUp


class Forwarding:
    """A server's request forwarder."""

    def __init__(
        self, core: NomadCore, services: Services, access: Access, catch_up: CatchUp
    ) -> None:
        self._core = core
        self._services = services
        self._access = access
        self._catch_up = catch_up
        self._leader = catch_up.leader

    @property
    def _region(self) -> str:
        return self._core.region

    @property
    def _own_name(self) -> str:
        return self._core.serf.local_member.name

    async def to_leader[Reply](self, request: Read[Reply], answer: Callable[[], Reply]) -> Reply:
        """Handle a request on its region's leader, or on any server if it allows stale results.

        The server that handles the request checks the caller's permissions.

        Args:
            request: A request that does not read the replicated state.
            answer: Produces the reply locally.

        Raises:
            OperationError: The region is missing, is unreachable or has no leader, or the remote
                server returned an error.
        """
        server = self.other_region(request)
        if server is None and not request.stale:
            server = await self._leader.find()
        if server is not None:
            return await self.pass_on(server, request)
        await self._access.check(request)
        return answer()

    async def at_leader[Reply](
        self, request: Read[Reply] | Write[Reply], answer: Callable[[], Awaitable[Reply]]
    ) -> Reply:
        """Like `to_leader`, but for reads and writes of the replicated state.

        Raises:
            OperationError: Forwarding failed, or `answer` raised it.
        """
        server = self.other_region(request)
        if server is None:
            if isinstance(request, Read) and request.stale:
                server = await self._catch_up.who_may_be_stale()
            else:
                server = await self._leader.find()
        if server is not None:
            return await self.pass_on(server, request)
        await self._access.check(request)
        return await answer()

    async def in_region[Reply](
        self, request: Read[Reply], answer: Callable[[], Awaitable[Reply]]
    ) -> Reply:
        """Handle a request on any server in its region.

        Raises:
            OperationError: Forwarding failed, or `answer` raised it.
        """
        server = self.other_region(request)
        if server is not None:
            return await self.pass_on(server, request)
        await self._access.check(request)
        return await answer()

    def other_region(self, request: Read[Any] | Write[Any]) -> Server | None:
        """Return a server in the request's region, or None if that is the local region."""
        if not request.region:
            raise RequestFailed("missing region for target RPC")
        return None if request.region == self._region else self._some_server(request.region)

    def to_target[Reply](self, request: Targeted[Reply]) -> Server | None:
        """Return the server to forward a targeted request to, or None to handle it locally.

        Raises:
            RequestFailed: The target agent is unknown or unreachable.
        """
        if not request.region:
            raise RequestFailed("missing target RPC")
        if request.region != self._region:
            return self._some_server(request.region)
        if request.node_id:
            raise node_failure(request.node_id)
        return self.named_server(request.server_id, self._region) if request.server_id else None

    def named_server(self, server_id: str, region: str) -> Server | None:
        """Look up a server by name or ID; return None if it is this server.

        Args:
            server_id: A member name, a server ID, or `leader`. `leader` always means the leader of
                the local region.
            region: The region to search.

        Raises:
            RequestFailed: The server or region is unknown, or there is no leader.
        """
        if server_id == "leader":
            if self._leader.is_here:
                return None
            found = self._leader.elsewhere()
            if found is None:
                raise no_leader()
        else:
            found = self._look_up(server_id, region)
        return None if found.name == self._own_name else found

    async def pass_on[Reply](self, server: Server, request: Read[Reply] | Write[Reply]) -> Reply:
        """Forward a request to another server.

        Raises:
            OperationError: The server returned an error or is unreachable.
        """
        forwarded = msgspec.structs.replace(request, forwarded=True)
        return await self.remote.ask(server.address, server.region, forwarded)

    @property
    def remote(self) -> Remote:
        """The RPC client for other servers.

        Raises:
            RequestFailed: This agent runs without RPC.
        """
        if self._services.remote is None:
            raise cannot_forward()
        return self._services.remote

    def _some_server(self, region: str) -> Server:
        # The table only contains live servers.
        servers = self._core.servers.peers.get(region)
        if not servers:
            raise no_path_to_region()
        return self._rng.choice(list(servers.values()))

    @property
    def _rng(self) -> random.Random:
        return self._services.rng

    def _look_up(self, server_id: str, region: str) -> Server:
        servers = self._core.servers.peers.get(region)
        if not servers:
            raise no_path_to_region()
        for server in servers.values():
            if server_id in (server.name, server.id):
                return server
        raise RequestFailed(f"unknown Nomad server {server_id}")
