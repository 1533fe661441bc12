"""Connection assignment and timeouts for Raft requests, shared by both drivers.

Each peer gets one connection for appends and one for heartbeats. A heartbeat queued behind a
megabyte of entries could arrive too late, and followers would depose a busy leader. Votes,
snapshots and other requests each use a connection from a small idle pool.

Source: hashicorp/raft v1.1.3, net_transport.go.
"""

from enum import Enum, auto
from typing import Final

from swimnomad.protocol.raft.messages import (
    AppendEntries,
    InstallSnapshot,
    PreVote,
    Recall,
    Request,
)

IO_TIMEOUT: Final = 10.0
"""Request timeout in seconds. For snapshots, it applies per `SNAPSHOT_SCALE` bytes."""
IDLE_TIMEOUT: Final = 120.0
"""Seconds after which an idle connection is closed."""
IDLE_CONNECTIONS: Final = 3
"""Maximum number of pooled idle connections per server."""
OURS: Final = (PreVote, Recall)
"""Request types specific to swimnomad, which other servers may not support."""
HANG_UPS_MAX: Final = 2
"""Number of times a peer may close a new connection before a request is deemed unsupported."""
SNAPSHOT_SCALE: Final = 256 * 1024
"""Bytes of snapshot data allowed per request timeout."""


class Lane(Enum):
    """A connection dedicated to one kind of request."""

    ENTRIES = auto()
    HEARTBEATS = auto()


def lane_of(request: Request) -> Lane | None:
    """Return the dedicated lane for a request, or None if it uses a pooled connection."""
    if not isinstance(request, AppendEntries):
        return None
    return Lane.HEARTBEATS if request.entries is None else Lane.ENTRIES


def answer_time(request: Request, io_timeout: float = IO_TIMEOUT) -> float:
    """Return the timeout for a request in seconds."""
    if isinstance(request, InstallSnapshot):
        return io_timeout * max(request.snapshot.size / SNAPSHOT_SCALE, 1.0)
    return io_timeout
