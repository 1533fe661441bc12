"""Internal records of the replicated state, and the size limits for all records.

Timestamps are integer Unix times in seconds or nanoseconds, because floats would lose precision.
"""

import hashlib
from typing import Annotated

import msgspec

from swimnomad.base.values import Value
from swimnomad.nomad.api.fields import NANOSECONDS, Index
from swimnomad.nomad.api.nodes import DETAIL_DEPTH_MAX, Node, NodeEvent

Seconds = Annotated[int, msgspec.Meta(ge=0, le=2**33)]
"""A Unix time in seconds. The upper bound is in the year 2242."""
Nanoseconds = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]

NODE_BYTES_MAX = 131_072
"""Maximum encoded size of a node record. A real one is about 3 KB."""
NODES_MAX = 20_000
TOKENS_MAX = 100_000
POLICIES_MAX = 10_000
EVENTS_MAX = 10
"""Number of recent events kept per node, as in Nomad."""
NAME_BYTES_MAX = 256
RULES_BYTES_MAX = 65_536
DESCRIPTION_BYTES_MAX = 256
TOKEN_POLICIES_MAX = 256
KEYS_MAX = 64

INITIALIZING, READY, DOWN = "initializing", "ready", "down"
NODE_STATUSES = (INITIALIZING, READY, DOWN)
ELIGIBLE, INELIGIBLE = "eligible", "ineligible"

CLIENT, MANAGEMENT = "client", "management"
"""The ACL token types."""


class ClusterId(Value, frozen=True):
    """The permanent ID of a region's cluster."""

    id: str
    time_ns: Nanoseconds


class KeyringRecord(Value, frozen=True):
    """The fingerprints of the installed gossip keys. The keys themselves are not stored.

    `primary` is the fingerprint of the key used for encryption.
    """

    primary: str
    fingerprints: tuple[str, ...]
    time_ns: Nanoseconds
    create_index: Index = 0
    modify_index: Index = 0


def computed_class(node: Node) -> str:
    """Return a hash of a node's datacenter, class, and non-unique attributes and metadata.

    The hash differs from Nomad's, so it is only useful for comparing nodes with each other.
    """
    digest = hashlib.blake2b(digest_size=8)
    common = [
        ("datacenter", node.datacenter),
        ("class", node.node_class),
        *(("attribute " + key, text) for key, text in sorted((node.attributes or {}).items())),
        *(("meta " + key, text) for key, text in sorted((node.meta or {}).items())),
    ]
    for key, text in common:
        if not key.startswith(("attribute unique.", "meta unique.")):
            digest.update(f"{key}\0{text}\0".encode("utf-8", "surrogatepass"))
    return f"v1:{int.from_bytes(digest.digest(), 'big')}"


def with_event(node: Node, event: NodeEvent) -> Node:
    """Return the node with an event appended, dropping the oldest if there are too many."""
    events = (*(node.events or ()), event)[-EVENTS_MAX:]
    return msgspec.structs.replace(node, events=events)


def status_event(node: Node, status: str, time: int) -> NodeEvent | None:
    """Return the event, if any, for a heartbeat that changes a node's status at a Unix time."""
    if (node.status, status) != (DOWN, READY):
        return None
    return NodeEvent("Node reregistered by heartbeat", time * NANOSECONDS)


def with_drain(node: Node, strategy: object) -> Node:
    """Return the node with this drain strategy in its `details`. None clears the drain."""
    details = {**node.details, "DrainStrategy": strategy}
    if strategy is None:
        del details["DrainStrategy"]
    return msgspec.structs.replace(node, drain=strategy is not None, details=details)


def is_plain(value: object, depth: int = 0) -> bool:
    """Return whether a value in `Node.details` contains only supported types."""
    if value is None or type(value) in (str, bytes, bool, float):
        return True
    if type(value) is int:
        return -(2**63) <= value < 2**64
    if depth >= DETAIL_DEPTH_MAX:
        return False
    if type(value) is list:
        return all(is_plain(item, depth + 1) for item in value)
    if type(value) is dict:
        return all(type(key) is str and is_plain(item, depth + 1) for key, item in value.items())
    return False
