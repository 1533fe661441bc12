"""A buffer for intents about nodes that are not members yet.

A gossiped intent can overtake the alive message that introduces its node. Without this buffer the
intent would be lost, and a leaving node would appear alive.
"""

import enum
from typing import NamedTuple


class IntentKind(enum.Enum):
    """Whether an intent announces a join or a leave."""

    JOIN = "join"
    LEAVE = "leave"


class BufferedIntent(NamedTuple):
    """The latest intent about a node. `arrived` is the local time in seconds."""

    kind: IntentKind
    ltime: int
    arrived: float


class IntentBuffer:
    """Holds the intent with the highest Lamport time for each unknown node.

    Beyond `limit` names, new ones are rejected. A flood of invented names therefore neither
    exhausts memory nor is rebroadcast.

    Source: serf v0.9.5, serf/serf.go, upsertIntent, recentIntent, reapIntents.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._intents: dict[str, BufferedIntent] = {}

    def __len__(self) -> int:
        return len(self._intents)

    def upsert(self, name: str, kind: IntentKind, ltime: int, now: float) -> bool:
        """Store an intent if it is newer than the buffered one. Return whether it was stored."""
        known = self._intents.get(name)
        if known is None:
            if len(self._intents) >= self._limit:
                return False
        elif ltime <= known.ltime:
            return False
        self._intents[name] = BufferedIntent(kind, ltime, now)
        return True

    def find(self, name: str) -> BufferedIntent | None:
        """Return the buffered intent about `name`, or None."""
        return self._intents.get(name)

    def reap(self, now: float, timeout: float) -> int:
        """Remove intents older than `timeout` seconds and return how many were removed."""
        expired = [name for name, intent in self._intents.items() if now - intent.arrived > timeout]
        for name in expired:
            del self._intents[name]
        return len(expired)
