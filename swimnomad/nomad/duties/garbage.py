"""Garbage collection of down client nodes and expired ACL tokens.

A node that returns before it is collected keeps its operator settings; after that it registers as a
new node. The leader collects periodically. A forced collection removes all nodes that are down.
"""

from collections.abc import Iterator

from swimnomad.nomad.state.commands import DeleteTokens, DeregisterNodes
from swimnomad.nomad.state.records import DOWN
from swimnomad.nomad.state.store import StateStore

COLLECTION_INTERVAL = 300.0
"""Seconds between garbage collections on the leader."""
NODE_THRESHOLD = 24 * 3600.0
"""Default number of seconds that a node must be down before it is garbage collected."""
TOKEN_THRESHOLD = 3600.0
"""Retention period for expired tokens, in seconds."""
BATCH_MAX = 1_000
"""Maximum number of nodes or tokens removed by one log entry."""


def expired_nodes(state: StateStore, down_since: float | None = None) -> Iterator[DeregisterNodes]:
    """Yield commands to deregister down nodes.

    Args:
        state: The state store.
        down_since: If given, only include nodes that went down at or before this Unix time.
    """
    found = tuple(
        node.id
        for node in state.nodes()
        if node.status == DOWN and (down_since is None or node.status_updated_at <= down_since)
    )
    for start in range(0, len(found), BATCH_MAX):
        yield DeregisterNodes(found[start : start + BATCH_MAX])


def expired_tokens(state: StateStore, wall_time: float) -> Iterator[DeleteTokens]:
    """Yield commands to delete tokens that have expired as of this Unix time."""
    found = tuple(token.accessor_id for token in state.tokens() if token.is_expired(wall_time))
    for start in range(0, len(found), BATCH_MAX):
        yield DeleteTokens(found[start : start + BATCH_MAX])
