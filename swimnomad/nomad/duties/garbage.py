"""Garbage collection of client nodes that are down and of ACL tokens that have expired.

A node that comes back under its id before that keeps what operators decided about it; one that was
forgotten registers anew. The leader looks at regular times, and a request for a collection has
all nodes forgotten that are down at that moment.
"""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.nomad.state.commands import DeleteTokens, DeregisterNodes
from swimnomad.nomad.state.records import DOWN
from swimnomad.nomad.state.store import StateStore

COLLECTION_INTERVAL = 300.0
"""Seconds between two looks of the leader."""
NODE_THRESHOLD = 24 * 3600.0
"""Seconds that a node has been down for before it is forgotten, unless the configuration says."""
TOKEN_THRESHOLD = 3600.0
"""Seconds for which an expired token is still listed."""
BATCH_MAX = 1_000
"""Nodes or tokens that one log entry removes."""


def forgetting(state: StateStore, down_since: float | None = None) -> Iterator[DeregisterNodes]:
    """What has to be written to forget the nodes that are down.

    Args:
        state: Has the nodes.
        down_since: Only those that went down at this time (seconds since the epoch) or before.
    """
    found = tuple(
        node.id
        for node in state.nodes()
        if node.status == DOWN and (down_since is None or node.status_updated_at <= down_since)
    )
    for start in range(0, len(found), BATCH_MAX):
        yield DeregisterNodes(found[start : start + BATCH_MAX])


def expired_tokens(state: StateStore, wall_time: float) -> Iterator[DeleteTokens]:
    """Yield the commands that delete the tokens which had expired at this Unix time."""
    found = tuple(token.accessor_id for token in state.tokens() if token.is_expired(wall_time))
    for start in range(0, len(found), BATCH_MAX):
        yield DeleteTokens(found[start : start + BATCH_MAX])
