"""Dispatch of HTTP and RPC requests to a server's handlers.

Source: nomad v1.0.4, nomad/server.go, setupRpcServer.
"""

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from typing import Any, cast

import msgspec

from swimnomad.errors import OperationError
from swimnomad.nomad.api.agents import (
    AgentHost,
    AgentMonitor,
    AgentProfile,
    ClientStats,
    ClientStatsStats,
    HostFound,
    Profile,
)
from swimnomad.nomad.api.events import EventStream
from swimnomad.nomad.api.operations import Request, Targeted
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import (
    PERMISSION_DENIED,
    TOKEN_EXPIRED,
    RequestFailed,
    uncoded,
)
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.interfaces.host import describe_host
from swimnomad.nomad.interfaces.identifiers import uuid_problem
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.nomad.jobs.reads import JobReads
from swimnomad.nomad.jobs.writes import JobWrites
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.requests.acl import ACLRequests
from swimnomad.nomad.requests.catalog import CatalogRequests
from swimnomad.nomad.requests.event_stream import state_events
from swimnomad.nomad.requests.monitor import OpenMonitors, known_level, own_log
from swimnomad.nomad.requests.node_pools import NodePoolRequests
from swimnomad.nomad.requests.nodes import NodeRequests
from swimnomad.nomad.requests.operator import OperatorRequests, SnapshotRequests
from swimnomad.nomad.requests.profiles import take_profile
from swimnomad.nomad.requests.status import StatusRequests
from swimnomad.nomad.routing.access import Access
from swimnomad.nomad.routing.catch_up import CatchUp
from swimnomad.nomad.routing.forwarding import Forwarding
from swimnomad.nomad.routing.node_reach import NodeReach
from swimnomad.nomad.routing.replicated import Replicated


class ServerRequests:
    """A server's request dispatcher. The server that handles a request checks its ACL token."""

    def __init__(
        self,
        config: AgentConfig,
        core: NomadCore,
        services: Services,
        access: Access,
        catch_up: CatchUp,
        monitors: OpenMonitors,
        replicated: Replicated,
    ) -> None:
        self._config = config
        self._name = config.member_name
        self._services = services
        self._access = access
        self._catch_up = catch_up
        self._monitors = monitors
        self._replicated = replicated
        self._links = replicated.links
        self._state = replicated.state
        self._forwarding = forwarding = Forwarding(core, services, access, catch_up)
        self._reach = NodeReach(core, forwarding, replicated)
        status = StatusRequests(config, core, forwarding, access, replicated)
        jobs = JobWrites(services, forwarding, replicated, fakes_jobs=config.server.fake_jobs)
        work = JobReads(services, forwarding, replicated, access)
        catalog = CatalogRequests(services, forwarding, replicated, access)
        nodes = NodeRequests(core, services, forwarding, replicated, jobs)
        acl = ACLRequests(services, forwarding, replicated, access, config)
        pools = NodePoolRequests(services, forwarding, replicated, access, nodes, work)
        operators = OperatorRequests(core, services, forwarding, replicated)
        snapshots = SnapshotRequests(services, forwarding, replicated)
        self._handlers: Handlers = {
            AgentHost: self.host,
            ClientStatsStats: self.client_stats,
            AgentProfile: self.profile,
            **status.handlers(),
            **nodes.handlers(),
            **acl.handlers(),
            **operators.handlers(),
            **snapshots.handlers(),
            **jobs.handlers(),
            **work.handlers(),
            **catalog.handlers(),
            **pools.handlers(),
        }
        self._link_handlers = nodes.link_handlers()

    def forget_link(self, link: NodeLink) -> None:
        """Unregister a client connection that has closed."""
        self._links.forget(link)

    async def answer[Reply](self, request: Request[Reply], link: NodeLink | None = None) -> Reply:
        """Dispatch a request to its handler, which may forward it to another agent.

        Args:
            request: The request.
            link: The connection it arrived on, if that connection is bidirectional.

        Raises:
            OperationError: The request was rejected or could not be forwarded.
        """
        kind = type(request)
        if link_handler := self._link_handlers.get(kind):
            return cast(Reply, await link_handler(request, link))
        if handler := self._handlers.get(kind):
            return cast(Reply, await handler(request))
        raise RequestFailed(f"servers do not handle {kind.__name__} requests")

    async def host(self, request: AgentHost) -> HostFound:
        """Return host information for the target agent."""
        await self._access.check(request)
        self._access.check_debug()  # Like Nomad, check both here and on the target.
        if self._is_for_node(request):
            return await self._ask_node(request)
        target = self._forwarding.to_target(request)
        if target is not None:
            return await self._forwarding.pass_on(target, request)
        return HostFound(self._name, describe_host(await self._services.host_facts()))

    async def client_stats(self, request: ClientStatsStats) -> ClientStats:
        """Return the resource usage of a client node's host."""

        async def ask() -> ClientStats:
            if not request.node_id:
                raise RequestFailed("missing NodeID")
            try:
                return await self._ask_node(request)
            except RequestFailed as error:
                raise uncoded(error) from None

        # Any server in the region can find the node, so there is no need to go to the leader.
        return await self._forwarding.in_region(request, ask)

    async def profile(self, request: AgentProfile) -> Profile:
        """Take a profile of the target agent."""
        await self._access.check(request)
        if self._is_for_node(request):
            return await self._ask_node(request)
        target = self._forwarding.to_target(request)
        if target is not None:
            return await self._forwarding.pass_on(target, request)
        self._access.check_debug()
        return await take_profile(request, self._name, self._services)

    @asynccontextmanager
    async def monitor(self, request: AgentMonitor) -> AsyncIterator[Pieces]:
        """Stream the log of the target agent, which defaults to this server.

        Raises:
            RemoteStreamFailed: The stream could not be opened, or failed while being read.
        """
        await self._check_reader(request)
        if known_level(request.level) is None:
            raise RemoteStreamFailed("Unknown log level", code=400)
        with self._monitors.one_more():
            async with await self._log_of_target(request) as pieces:
                yield pieces

    @asynccontextmanager
    async def events(self, request: EventStream) -> AsyncIterator[Pieces]:
        """Stream state changes from this or another region. Raises the same errors as `monitor`."""
        source: AbstractAsyncContextManager[Pieces]
        try:
            if (server := self._forwarding.other_region(request)) is not None:
                source = self._forwarding.remote.stream(server.address, server.region, request)
            else:
                source = aclosing(
                    state_events(request, self._replicated, self._access, self._services)
                )
        except RequestFailed as error:
            raise RemoteStreamFailed(str(error), code=500) from None
        with self._monitors.one_more():
            async with source as pieces:
                yield pieces

    async def _log_of_target(self, request: AgentMonitor) -> AbstractAsyncContextManager[Pieces]:
        """Return a context manager that streams the target agent's log.

        Raises:
            RemoteStreamFailed: The target is unknown or unreachable.
        """
        if request.node_id:
            # The region is ignored here, and errors keep their embedded status code.
            try:
                server = await self._who_knows_node(request.node_id)
            except RequestFailed as error:
                raise RemoteStreamFailed(str(error), code=500) from None
            if server is None:
                return self._reach.monitor(request)
            passed_on = msgspec.structs.replace(request, forwarded=True)
            return self._forwarding.remote.stream(server.address, server.region, passed_on)
        try:
            if not request.region:
                raise RequestFailed("missing target RPC")
            target = None
            if request.server_id:
                target = self._forwarding.named_server(request.server_id, request.region)
        except RequestFailed as error:
            raise RemoteStreamFailed(str(error), code=400) from None
        if target is None:
            return own_log(self._services, request)
        passed_on = msgspec.structs.replace(request, server_id="", forwarded=True)
        try:
            remote = self._forwarding.remote
        except RequestFailed as error:
            raise RemoteStreamFailed(str(error), code=500) from None
        return remote.stream(target.address, target.region, passed_on)

    async def _check_reader(self, request: AgentMonitor) -> None:
        """Check permission to read logs. An unknown token is rejected without a status code."""
        try:
            await self._access.check(request)
        except OperationError as error:
            code = 403 if str(error) in (PERMISSION_DENIED, TOKEN_EXPIRED) else None
            raise RemoteStreamFailed(str(error), code=code) from None

    async def _ask_node[Reply](self, request: Targeted[Reply]) -> Reply:
        """Send a request to the client node that it targets."""
        server = await self._who_knows_node(request.node_id)
        if server is not None:
            return await self._forwarding.pass_on(server, request)
        return await self._reach.ask(request)

    async def _who_knows_node(self, node_id: str) -> Server | None:
        """Return the server to ask about a node, or None if the local state is sufficient."""
        if uuid_problem(node_id) or self._state.node(node_id) is not None:
            return None
        return await self._catch_up.who_knows()

    def _is_for_node(self, request: Targeted[Any]) -> bool:
        """Return whether a request targets a client node in this region."""
        return bool(request.node_id) and request.region == self._config.region
