"""Heartbeat deadlines, which the leader uses to mark client nodes as down.

Every registration or heartbeat resets a node's deadline to its TTL plus a grace period. Only the
leader tracks deadlines. A new leader starts with a long failover TTL, because a node may just have
received a TTL from the previous leader.

Time during which this server was paused does not count, since it could not receive heartbeats: a
gap between its own ticks extends all deadlines. The caller of `expire` must first confirm
leadership with a quorum.

Source: Nomad v1.0.4, nomad/heartbeat.go.
"""

import random
from collections.abc import Iterable

from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.nomad.timings import TICK_INTERVAL, HeartbeatSettings

PAUSE_THRESHOLD = 2.5 * TICK_INTERVAL
"""Gap between ticks, in seconds, above which this server assumes that it was paused."""
RETRY_INTERVAL = 10.0
"""Seconds to wait before retrying a failed write of a node's status."""


class HeartbeatDeadlines:
    """The leader's heartbeat deadlines for all nodes that are not down."""

    def __init__(self, settings: HeartbeatSettings, rng: random.Random) -> None:
        self._settings = settings
        self._rng = rng
        self._deadlines: dict[str, float] = {}  # by node key, minus `_paused_time`
        self._paused_time = 0.0
        self._seen_at: float | None = None

    @property
    def is_armed(self) -> bool:
        """Whether deadlines are being tracked, which is the case on the leader only."""
        return self._seen_at is not None

    @property
    def active(self) -> int:
        """Number of nodes with an active deadline."""
        return len(self._deadlines)

    def arm(self, node_ids: Iterable[str], now: float) -> None:
        """Start tracking these nodes with the failover TTL after becoming leader."""
        self._paused_time, self._seen_at = 0.0, now
        deadline = now + self._settings.failover_ttl
        self._deadlines = {key_of(node_id): deadline for node_id in node_ids}

    def disarm(self) -> None:
        """Stop tracking all nodes."""
        self._deadlines.clear()
        self._seen_at = None

    def reset(self, node_id: str, now: float) -> float:
        """Record a heartbeat and return the node's new TTL in seconds.

        Raises:
            RequestFailed: This server is no longer the leader. The node's update was still applied.
        """
        if not self.is_armed:
            raise RequestFailed(
                "failed to reset heartbeat since server is not leader", may_have_happened=True
            )
        self._note_time(now)
        nodes = len(self._deadlines) + (key_of(node_id) not in self._deadlines)
        base = self._settings.shortest_ttl(nodes)
        ttl = base + self._rng.uniform(0.0, base)  # Jitter keeps nodes from synchronizing.
        self.expect(node_id, now + ttl)
        return ttl

    def expect(self, node_id: str, at: float) -> None:
        """Set the time at which a node's next heartbeat is due."""
        self._deadlines[key_of(node_id)] = at + self._settings.grace - self._paused_time

    def forget(self, node_id: str) -> None:
        """Stop tracking a node that is down or deregistered."""
        self._deadlines.pop(key_of(node_id), None)

    def overdue(self, now: float) -> tuple[str, ...]:
        """Return the keys of the overdue nodes. Must be called every `TICK_INTERVAL`."""
        if not self.is_armed:
            return ()
        self._note_time(now)
        shown = now - self._paused_time
        return tuple(key for key, deadline in self._deadlines.items() if deadline <= shown)

    def expire(self, keys: Iterable[str], now: float) -> tuple[str, ...]:
        """Remove and return the given keys that are still overdue."""
        late = set(self.overdue(now))
        expired = tuple(key for key in keys if key in late)
        for key in expired:
            del self._deadlines[key]
        return expired

    def try_again(self, key: str, now: float) -> None:
        """Schedule another expiry for a node whose status could not be written."""
        if self.is_armed:
            later = now + RETRY_INTERVAL - self._paused_time
            self._deadlines.setdefault(key, later)

    def _note_time(self, now: float) -> None:
        assert self._seen_at is not None
        gap = now - self._seen_at
        if gap > PAUSE_THRESHOLD:
            self._paused_time += gap
        self._seen_at = now
