"""Routing of requests to a client node, directly or through the server it is connected to.

Source: nomad v1.0.4, nomad/client_rpc.go, findNodeConnAndForward; nomad/util.go, getNodeForRpc.
"""

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import msgspec

from swimnomad.errors import OperationError
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import Targeted
from swimnomad.nomad.api.status import StatusHasNodeConn
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import coded, node_failure
from swimnomad.nomad.interfaces.identifiers import uuid_problem
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.nomad.routing.forwarding import Forwarding
from swimnomad.nomad.routing.replicated import Replicated

_VERSION = re.compile(r"v?([0-9]+)(?:\.([0-9]+))?")


class NodeReach:
    """One server's routes to the client nodes in its region."""

    def __init__(self, core: NomadCore, forwarding: Forwarding, replicated: Replicated) -> None:
        self._core = core
        self._forwarding = forwarding
        self._replicated = replicated

    async def ask[Reply](self, request: Targeted[Reply]) -> Reply:
        """Send a request to the node that it targets.

        Raises:
            OperationError: The node is unknown or unreachable, or it returned an error.
        """
        node = self._known(request.node_id)
        link = self.link_of(node)
        if link is not None:
            return await link.ask(request)
        return await self._forwarding.pass_on(await self._connected(node), request)

    @asynccontextmanager
    async def monitor(self, request: AgentMonitor) -> AsyncIterator[Pieces]:
        """Stream the log of the node that a request targets.

        Raises:
            RemoteStreamFailed: The node is unknown or unreachable, or the stream failed.
        """
        try:
            node = self._known(request.node_id)
            link = self.link_of(node)
            if link is not None:
                opening = link.stream(request)
            else:
                server = await self._connected(node)
                passed_on = msgspec.structs.replace(request, forwarded=True)
                remote = self._forwarding.remote
                opening = remote.stream(server.address, server.region, passed_on)
        except OperationError as error:
            raise RemoteStreamFailed(str(error), code=500) from None
        async with opening as pieces:
            yield pieces

    def link_of(self, node: Node) -> NodeLink | None:
        """Return the node's connection to this server if it can carry requests, else None."""
        link = self._replicated.links.newest(node.id)
        return link if link is not None and link.is_callable else None

    def _known(self, node_id: str) -> Node:
        """Look up a node and check that its Nomad version supports RPC."""
        node = None if uuid_problem(node_id) else self._replicated.state.node(node_id)
        if node is None:
            raise node_failure(node_id)
        version = _VERSION.match((node.attributes or {}).get("nomad.version", ""))
        if version is None:
            raise coded(400, "Unable to determine Nomad version")
        if (int(version[1][:9]), int((version[2] or "0")[:9])) < (0, 8):
            raise coded(400, "Node does not support RPC; requires 0.8 or later")
        return node

    async def _connected(self, node: Node) -> Server:
        """Return the other server in the region that has the node's most recent connection."""
        own = self._core.serf.local_member.name
        found: tuple[float, Server] | None = None
        failure = ""
        region = self._core.region
        request = StatusHasNodeConn(region=region, node_id=node.id)
        for server in list(self._core.servers.local_peers.values()):
            if server.name == own:
                continue
            try:
                reply = await self._forwarding.remote.ask(server.address, region, request)
            except OperationError as error:
                failure = failure or f'failed querying server "{server.address}": {error}'
                continue
            since = reply.established or 0.0
            if reply.connected and (found is None or since > found[0]):
                found = (since, server)
        if found is not None:
            return found[1]
        raise coded(500, failure) if failure else coded(404, "No path to node")
