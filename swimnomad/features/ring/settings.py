"""The hash ring that dskit gossips: its settings, the size of an entry, and its quorums.

Source: grafana/dskit, ring/ring.proto, ring/ring.go (GetReplicationSetForOperation),
ring/replication_strategy.go and kv/memberlist/kv.proto.
"""

from collections.abc import Mapping
from typing import Literal

import msgspec

from swimnomad.base.values import Value

Request = Literal["writes", "reads"]
TOKEN_BYTES = 4.937
"""The mean length of a random 32-bit token as a varint. Snappy cannot shorten these."""
ENTRY_BYTES = 66
"""The rest of a gossiped entry without its ID: key, codec, address, two timestamps and lengths."""


class RingSettings(Value, frozen=True, kw_only=True):
    """The settings of the ingesters' ring, with dskit's names. Durations are in seconds."""

    heartbeat_period: float
    heartbeat_timeout: float
    """The age from which an entry is unhealthy."""
    num_tokens: int
    replication_factor: int
    zone_awareness_enabled: bool
    unregister_on_shutdown: bool

    def entry_bytes(self, name_length: int) -> int:
        """Return the size of a heartbeat, which repeats the member's whole entry."""
        return ENTRY_BYTES + 2 * name_length + round(self.num_tokens * TOKEN_BYTES)

    def tombstone_bytes(self, name_length: int) -> int:
        """Return the size of the update that removes an entry; 0 if a leave keeps the entry."""
        return ENTRY_BYTES + 2 * name_length if self.unregister_on_shutdown else 0

    @property
    def fresh_for(self) -> float:
        """The age that an entry reaches only if a heartbeat was lost or late."""
        return 2 * self.heartbeat_period + 1

    def failing_requests(self, listed: int, failing: int, *, are_zones: bool) -> list[Request]:
        """Return the requests that lack a quorum if `failing` of the `listed` entries are unusable.

        With `are_zones`, both numbers count zones, of which one unusable entry is enough to fail
        one. Any two entries are taken to share a range of tokens, so that some writes need both.
        """
        factor = self.replication_factor
        replicas = min(listed, factor)
        can_write = replicas - min(failing, replicas) > factor // 2
        if are_zones:
            can_read = listed > 0 and failing <= replicas // 2
        else:
            can_read = listed - failing >= max(listed, factor) - factor // 2
        outcomes: dict[Request, bool] = {"writes": can_write, "reads": can_read}
        return [request for request, succeeds in outcomes.items() if not succeeds]


def ring_settings(values: Mapping[str, object]) -> RingSettings:
    """Return the ring's part of a node's settings."""
    return msgspec.convert(values, RingSettings)
