"""Node pools, which Nomad added after 1.0.4. Only the two built-in pools exist.

Source: nomad v1.11.3, nomad/node_pool_endpoint.go, nomad/structs/node_pool.go.
"""

from collections.abc import Mapping

from swimnomad.nomad.api.fields import ApiRecord
from swimnomad.nomad.api.jobs import JobsFound
from swimnomad.nomad.api.nodes import Detail, NodesFound, WithResources
from swimnomad.nomad.api.operations import Answered, Read, operation


class NodePool(ApiRecord, frozen=True, kw_only=True):
    """A named group of client nodes."""

    name: str
    description: str = ""
    meta: Mapping[str, str] | None = None
    scheduler_configuration: Detail = None
    create_index: int = 1
    modify_index: int = 1


class NodePoolsFound(Answered, frozen=True, kw_only=True):
    """Node pools, sorted by name."""

    node_pools: tuple[NodePool, ...] = ()


# The permission depends on the name of the pool, so the handlers check it.


@operation("NodePool.List", None, http="GET /v1/node/pools")
class NodePoolList(Read[NodePoolsFound], frozen=True, kw_only=True):
    """List node pools."""


class NodePoolFound(Answered, frozen=True, kw_only=True):
    """The requested node pool, or None if it does not exist."""

    node_pool: NodePool | None = None


@operation(
    "NodePool.GetNodePool", None, http="GET /v1/node/pool/{name}", missing="node pool not found"
)
class NodePoolGetNodePool(Read[NodePoolFound], frozen=True, kw_only=True):
    """Read a node pool."""

    name: str = ""


@operation("NodePool.ListNodes", None, http="GET /v1/node/pool/{name}/nodes")
class NodePoolListNodes(Read[NodesFound], frozen=True, kw_only=True):
    """List the nodes in a node pool."""

    name: str = ""
    resources: WithResources = False
    os: bool = False


@operation("NodePool.ListJobs", None, http="GET /v1/node/pool/{name}/jobs")
class NodePoolListJobs(Read[JobsFound], frozen=True, kw_only=True):
    """List the jobs in a node pool."""

    name: str = ""
    meta: bool = False
