"""Handlers for the requests that a client node serves itself, locally or for a server.

Source: nomad v1.0.4, client/agent_endpoint.go.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

from swimnomad.errors import OperationError
from swimnomad.nomad.api.agents import (
    AgentHost,
    AgentMonitor,
    AgentProfile,
    ClientStats,
    ClientStatsStats,
    HostFound,
)
from swimnomad.nomad.api.events import EventStream, Streamed
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.host import describe_host
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.nomad.process.host_stats import HostMeter
from swimnomad.nomad.requests.monitor import OpenMonitors, own_log
from swimnomad.nomad.requests.profiles import take_profile
lazy from swimnomad.nomad.config.agent import AgentConfig
lazy from swimnomad.nomad.interfaces.node_links import NodeLink
lazy from swimnomad.nomad.process.services import Services
lazy from swimnomad.nomad.routing.access import Access


class ClientRequests:
    """A client node's request handlers. Replies identify the agent by its node ID."""

    def __init__(
        self,
        config: AgentConfig,
        node_id: str,
        services: Services,
        access: Access,
        monitors: OpenMonitors,
    ) -> None:
        self._access = access
        self._node_id = node_id
        self._services = services
        self._monitors = monitors
        self._meter = HostMeter(services, config.data_dir or "/")

    async def ask[Reply](self, request: Request[Reply], link: NodeLink | None = None) -> Reply:
        """Handle a request. `link` is ignored.

        Raises:
            RequestFailed: The request was rejected.
        """
        reply: object
        match request:
            case AgentHost():
                await self._access.check(request)
                self._access.check_debug()
                reply = HostFound(self._node_id, describe_host(await self._services.host_facts()))
            case ClientStatsStats():
                await self._access.check(request)
                reply = ClientStats(await self._meter.measure())
            case AgentProfile():
                await self._access.check(request)
                self._access.check_debug()
                reply = await take_profile(request, self._node_id, self._services)
            case _:
                raise RequestFailed(f"clients do not handle {type(request).__name__} requests")
        return cast(Reply, reply)

    @asynccontextmanager
    async def monitor(self, request: Streamed) -> AsyncIterator[Pieces]:
        """Stream this agent's log.

        Raises:
            RemoteStreamFailed: Permission is denied, the log level is unknown, or too many monitors
                are open.
        """
        if isinstance(request, EventStream):
            raise RemoteStreamFailed("only servers have an event stream", code=500)
        try:
            await self._access.check(request)
        except OperationError as error:
            raise RemoteStreamFailed(str(error), code=403) from None
        with self._monitors.one_more():
            async with own_log(self._services, request) as pieces:
                yield pieces


class OwnLink:
    """An in-process `NodeLink` from a server to the client node in the same agent."""

    is_open = True
    is_callable = True

    def __init__(self, client: ClientRequests, established: float) -> None:
        self.established = established
        self._client = client

    async def ask[Reply](self, request: Request[Reply]) -> Reply:
        """Send a request to the local client node."""
        return await self._client.ask(request)

    @asynccontextmanager
    async def stream(self, request: AgentMonitor) -> AsyncIterator[Pieces]:
        """Stream the local agent's log."""
        async with self._client.monitor(request) as pieces:
            yield pieces
