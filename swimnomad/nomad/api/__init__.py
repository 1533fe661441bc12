"""Nomad's API: each record and each operation, declared once. One subject a file.

From a declaration follow the MessagePack of the RPC port, the JSON of the HTTP port, the types in
the OpenAPI description, the right that is asked for and the RPC method.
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
