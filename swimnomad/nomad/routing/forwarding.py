"""Whether a server answers a request itself or forwards it to another agent.

Two sets of rules. Most requests belong to a region and, unless they may be stale, to its leader; if
nobody leads just now, they are held for a while (`region_leader`). Requests to one particular agent
name it instead.

After a start, what may be stale is answered here only once the state is complete (`catch_up`), or
if nobody leads: an old state will do then, but not that of a server which has none yet.

Source: nomad v1.0.4, nomad/rpc.go, forward; nomad/client_agent_endpoint.go.
"""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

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

Reply = TypeVar("Reply")


class Forwarding:
    """The rules as one server applies them."""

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

    async def to_leader(self, request: Read[Reply], answer: Callable[[], Reply]) -> Reply:
        """Have a request answered by the leader of its region, or by any server if it is stale.

        The server that answers checks the caller's rights.

        Args:
            request: What is asked; not about the replicated state.
            answer: Answers it here.

        Raises:
            OperationError: No region, no way there, no leader; or what the other server said.
        """
        server = self.other_region(request)
        if server is None and not request.stale:
            server = await self._leader.find()
        if server is not None:
            return await self.pass_on(server, request)
        await self._access.check(request)
        return answer()

    async def at_leader(
        self, request: Read[Reply] | Write[Reply], answer: Callable[[], Awaitable[Reply]]
    ) -> Reply:
        """As `to_leader`, for the replicated state, writes to it included.

        Raises:
            OperationError: As `to_leader`, or from `answer`.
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

    async def in_region(
        self, request: Read[Reply], answer: Callable[[], Awaitable[Reply]]
    ) -> Reply:
        """Have a request answered by any server of its region.

        Raises:
            OperationError: As `at_leader`.
        """
        server = self.other_region(request)
        if server is not None:
            return await self.pass_on(server, request)
        await self._access.check(request)
        return await answer()

    def other_region(self, request: Read[Any] | Write[Any]) -> Server | None:
        """A server of the region that a request is for; None if that is our own."""
        if not request.region:
            raise RequestFailed("missing region for target RPC")
        return None if request.region == self._region else self._some_server(request.region)

    def to_target(self, request: Targeted[Reply]) -> Server | None:
        """The other server that must answer a request to one particular agent; None for us.

        Raises:
            RequestFailed: No such agent, or no way there.
        """
        if not request.region:
            raise RequestFailed("missing target RPC")
        if request.region != self._region:
            return self._some_server(request.region)
        if request.node_id:
            raise node_failure(request.node_id)
        return self.named_server(request.server_id, self._region) if request.server_id else None

    def named_server(self, server_id: str, region: str) -> Server | None:
        """The server that an id means; None if that is this one.

        Args:
            server_id: A member name, a server's identifier, or `leader`: that of our own region,
                whatever `region` says.
            region: Where to look for it.

        Raises:
            RequestFailed: There is no such server, no such region or no leader.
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

    async def pass_on(self, server: Server, request: Read[Reply] | Write[Reply]) -> Reply:
        """Ask another server in the caller's name.

        Raises:
            OperationError: What it said, or why it could not be asked.
        """
        forwarded = msgspec.structs.replace(request, forwarded=True)
        return await self.remote.ask(server.address, server.region, forwarded)

    @property
    def remote(self) -> Remote:
        """The way to other servers.

        Raises:
            RequestFailed: This agent was started without one.
        """
        if self._services.remote is None:
            raise cannot_forward()
        return self._services.remote

    def _some_server(self, region: str) -> Server:
        # Members that failed or left are in no table.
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
