"""Declarations of Nomad's API records and operations, grouped by topic.

Each declaration determines the RPC method, its MessagePack and JSON encodings, its OpenAPI types
and the permission it requires. Start with `operations.py`, then `fields.py`.
"""

from swimnomad.nomad.api import (
    acl,
    agents,
    catalog,
    events,
    jobs,
    node_pools,
    nodes,
    operators,
    status,
)

__all__ = [
    "acl",
    "agents",
    "catalog",
    "events",
    "jobs",
    "node_pools",
    "nodes",
    "operators",
    "status",
]
