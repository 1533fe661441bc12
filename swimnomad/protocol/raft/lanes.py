"""Connections and time limits of requests, for both drivers.

Each server gets one connection for entries and one for heartbeats. A heartbeat that waited behind a
megabyte of entries could come too late, and followers would depose a busy leader. Votes, snapshots
and the rest go alone over an idle connection, of which a few are kept.

Source: hashicorp/raft v1.1.3, net_transport.go.
"""

from __future__ import annotations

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
"""Seconds for the answer to a request; a snapshot gets as much for every `SNAPSHOT_SCALE`."""
IDLE_TIMEOUT: Final = 120.0
"""Seconds that a connection without requests is kept."""
IDLE_CONNECTIONS: Final = 3
"""Connections to one server kept for requests that go alone."""
OURS: Final = (PreVote, Recall)
"""Requests that not every server knows."""
HANG_UPS_MAX: Final = 2
"""A server that hangs up on one of `OURS` on so many fresh connections does not know it."""
SNAPSHOT_SCALE: Final = 256 * 1024
"""Bytes of a snapshot that may take as long as one request."""


class Lane(Enum):
    """A connection for one kind of request."""

    ENTRIES = auto()
    HEARTBEATS = auto()


def lane_of(request: Request) -> Lane | None:
    """The lane that a request takes; None: it goes alone."""
    if not isinstance(request, AppendEntries):
        return None
    return Lane.HEARTBEATS if request.entries is None else Lane.ENTRIES


def answer_time(request: Request, io_timeout: float = IO_TIMEOUT) -> float:
    """Seconds that the answer to a request may take."""
    if isinstance(request, InstallSnapshot):
        return io_timeout * max(request.snapshot.size / SNAPSHOT_SCALE, 1.0)
    return io_timeout
