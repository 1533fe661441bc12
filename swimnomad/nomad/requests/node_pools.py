"""The built-in node pools. Every node is in `default`, and `all` includes every node.

Source: nomad v1.11.3, nomad/node_pool_endpoint.go; nomad/structs/node_pool.go.
"""

from typing import Final

import msgspec

from swimnomad.nomad.api.jobs import JobList, JobsFound
from swimnomad.nomad.api.node_pools import (
    NodePool,
    NodePoolFound,
    NodePoolGetNodePool,
    NodePoolList,
    NodePoolListJobs,
    NodePoolListNodes,
    NodePoolsFound,
)
from swimnomad.nomad.api.nodes import ALL_POOL, DEFAULT_POOL, NodeList, NodesFound
from swimnomad.nomad.api.operations import Right
from swimnomad.nomad.interfaces.failures import coded, permission_denied
from swimnomad.nomad.interfaces.handlers import Handlers
lazy from swimnomad.nomad.jobs.reads import JobReads
lazy from swimnomad.nomad.process.services import Services
lazy from swimnomad.nomad.requests.nodes import NodeRequests
lazy from swimnomad.nomad.routing.access import Access
lazy from swimnomad.nomad.routing.forwarding import Forwarding
lazy from swimnomad.nomad.routing.replicated import Replicated

POOLS: Final = {
    ALL_POOL: NodePool(name=ALL_POOL, description="Node pool with all nodes in the cluster."),
    DEFAULT_POOL: NodePool(name=DEFAULT_POOL, description="Default node pool."),
}


async def readable_pools(access: Access, secret: str) -> list[NodePool]:
    """Return the pools that this token may read, sorted by name."""
    return [pool for pool in POOLS.values() if await _may_read(access, secret, pool.name)]


async def _may_read(access: Access, secret: str, name: str) -> bool:
    return (await access.rights_of(secret, pool=name)).allow(Right.NODE_POOL_READ)


class NodePoolRequests:
    """A server's handlers for reading node pools."""

    def __init__(
        self,
        services: Services,
        forwarding: Forwarding,
        replicated: Replicated,
        access: Access,
        nodes: NodeRequests,
        jobs: JobReads,
    ) -> None:
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated
        self._access = access
        self._nodes = nodes
        self._jobs = jobs

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            NodePoolList: self.pools,
            NodePoolGetNodePool: self.pool,
            NodePoolListNodes: self.nodes,
            NodePoolListJobs: self.jobs,
        }

    async def pools(self, request: NodePoolList) -> NodePoolsFound:
        """List the pools that the caller may read."""

        async def answer() -> NodePoolsFound:
            readable = await readable_pools(self._access, request.token)
            pools = tuple(pool for pool in readable if pool.name.startswith(request.prefix))
            found = NodePoolsFound(node_pools=pools, **self._replicated.about(1))
            return await self._replicated.read(request, (), lambda: found, self._services)

        return await self._forwarding.at_leader(request, answer)

    async def pool(self, request: NodePoolGetNodePool) -> NodePoolFound:
        """Read one pool."""

        async def answer() -> NodePoolFound:
            pool = await self._find(request.token, request.name)
            found = NodePoolFound(node_pool=pool, **self._replicated.about(1))
            return await self._replicated.read(request, (), lambda: found, self._services)

        return await self._forwarding.at_leader(request, answer)

    async def nodes(self, request: NodePoolListNodes) -> NodesFound:
        """List the nodes in a pool. Both built-in pools contain every node."""

        async def answer() -> NodesFound:
            await self._require(request.token, request.name)
            return await self._nodes.list(msgspec.convert(request, NodeList, from_attributes=True))

        return await self._forwarding.at_leader(request, answer)

    async def jobs(self, request: NodePoolListJobs) -> JobsFound:
        """List the jobs that were submitted to a pool."""

        async def answer() -> JobsFound:
            await self._require(request.token, request.name)
            found = await self._jobs.jobs(msgspec.convert(request, JobList, from_attributes=True))
            jobs = (
                job for job in found.jobs or () if (job.node_pool or DEFAULT_POOL) == request.name
            )
            return msgspec.structs.replace(found, jobs=tuple(jobs))

        return await self._forwarding.at_leader(request, answer)

    async def _find(self, secret: str, name: str) -> NodePool | None:
        if not await _may_read(self._access, secret, name):
            raise permission_denied()
        return POOLS.get(name)

    async def _require(self, secret: str, name: str) -> None:
        if await self._find(secret, name) is None:
            raise coded(404, "node pool not found")
