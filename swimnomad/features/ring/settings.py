"""The settings of the hash ring that dskit gossips, and the size of an entry.

Source: grafana/dskit, ring/ring.proto and kv/memberlist/kv.proto.
"""

from collections.abc import Mapping
from typing import Literal

import msgspec

from swimnomad.base.values import Value

Request = Literal["writes", "reads"]
REQUESTS: tuple[Request, ...] = ("writes", "reads")
TOKEN_BYTES = 4.937
"""The mean length of a random 32-bit token as a varint. Snappy cannot shorten these."""
ENTRY_BYTES = 66
"""The rest of a gossiped entry without its ID: key, codec, address, two timestamps and lengths."""


def entry_bytes(name_length: int, tokens: int) -> int:
    """Return the size of a heartbeat, which repeats the member's whole entry."""
    return ENTRY_BYTES + 2 * name_length + round(tokens * TOKEN_BYTES)


class RingSettings(Value, frozen=True, kw_only=True):
    """The settings of the ingesters' ring, with dskit's names. Durations are in seconds."""

    heartbeat_period: float
    heartbeat_timeout: float
    """The age from which an entry is unhealthy."""
    num_tokens: int
    replication_factor: int
    zone_awareness_enabled: bool
    unregister_on_shutdown: bool
    join_after: float
    """The time for which a new entry has no tokens."""
    observe_period: float
    """The time for which it is then `JOINING`."""
    tokens_file_path: str
    """If this is set, an ingester that has kept its data is `ACTIVE` without those waits."""
    min_ready_duration: float
    readiness_check_ring_health: bool
    """Whether an ingester is ready only once all entries are healthy and `ACTIVE`."""
    final_sleep: float
    autoforget_unhealthy: bool
    ingest_storage: bool
    """Whether writes go to Kafka, and each ingester serves the reads of one partition."""

    def tombstone_bytes(self, name_length: int) -> int:
        """Return the size of the update that removes an entry; 0 if a leave keeps the entry."""
        return entry_bytes(name_length, 0) if self.unregister_on_shutdown else 0

    @property
    def fresh_for(self) -> float:
        """The age that an entry reaches only if a heartbeat was lost or late."""
        return 2 * self.heartbeat_period + 1


def ring_settings(values: Mapping[str, object]) -> RingSettings:
    """Return the ring's part of a node's settings."""
    return msgspec.convert(values, RingSettings)
