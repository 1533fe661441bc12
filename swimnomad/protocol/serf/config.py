"""Settings of the Serf layer."""

from collections.abc import Mapping

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.filter import why_name_is_invalid
from swimnomad.protocol.serf.tags import meta_of_tags
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.wire.dialect import is_writable

PROTOCOL_VERSIONS = range(2, 6)
USER_EVENT_BYTES_CAP = 9216
"""Serf's hard limit on the size of a user event, in bytes."""
UPDATE_BYTES_MIN = 16
"""The size of a simulated update's key and version, plus eight zeros, which junk does not have."""
UPDATE_BYTES_MAX = 65_000
"""A compound message stores the length of each part in 16 bits."""
UPDATES_MAX = 1_000_000
"""The most updates in a run. A member keeps twice as many keys, to have space for a ring."""
LZW_EXPANSION = 1.37
"""The factor by which LZW enlarges random bytes. memberlist compresses a stream even then."""


class UpdateRules(Value, frozen=True, kw_only=True):
    """How an application on plain memberlist gossips its updates; see `updates.py`."""

    state_bytes: int = 0
    """The size of its state in a push/pull, apart from the updates that it keeps."""
    keeps_updates: bool = False
    """Whether its state also has the newest update of each key."""
    relays_repairs: bool = False
    """Whether it gossips the updates that it has learned from a push/pull."""
    replaces_queued: bool = True
    """Whether an update removes an older one with the same key from the queue."""
    retransmits_by_fanout: bool = False
    """Whether its queue uses `gossip_nodes` in place of `retransmit_mult`."""
    packet_bytes_max: int = 0
    """The bytes of updates in one packet, if these may exceed a UDP packet; otherwise 0."""
    direct_above: int = 0
    """The size above which an update is sent to each peer over TCP; 0 if all are gossiped."""
    direct_queue_max: int = 0
    """The number of such updates that can wait for their turn. Further ones are not sent."""
    grows_on_streams: bool = True
    """Whether the compression of a TCP connection enlarges its data, as it does random bytes."""

    @property
    def has_state(self) -> bool:
        """Whether a push/pull delivers the updates that gossip has missed."""
        return self.state_bytes > 0 or self.keeps_updates

    def stream_expansion(self, swim: SwimConfig) -> float:
        """Return the factor by which the application's data is larger on a TCP connection."""
        return LZW_EXPANSION if swim.compression and self.grows_on_streams else 1.0

    def multiplier(self, swim: SwimConfig) -> int:
        """Return the multiplier for the number of times that an update is transmitted."""
        return swim.gossip_nodes if self.retransmits_by_fanout else swim.retransmit_mult


class SerfConfig(Value, frozen=True):
    """Serf settings, with the defaults of the Serf library. Durations are in seconds.

    The Serf layer overrides three fields of `swim`: `meta` (from `tags`), `versions` (from
    `protocol_version`) and `leave_timeout` (from `broadcast_timeout`).
    """

    swim: SwimConfig
    tags: Mapping[str, str] = msgspec.field(default_factory=dict)
    protocol_version: int = 4
    """Serf protocol version, 2 to 5. `serf agent` uses 5; the library and Nomad use 4."""
    broadcast_timeout: float = 5.0
    """Maximum time to wait for an intent's broadcast to finish."""
    leave_propagate_delay: float = 1.0
    """How long a node keeps answering probes while its leave propagates."""
    event_buffer: int = 512
    query_buffer: int = 512
    query_timeout_mult: int = 16
    """Default query timeout in gossip intervals, per decimal digit of the pool size."""
    query_bytes_max: int = 1024
    """Maximum encoded size of an outgoing query, in bytes."""
    query_response_bytes_max: int = 1024
    """Maximum encoded size of an outgoing query response, in bytes."""
    reap_interval: float = 15.0
    """Seconds between sweeps for expired members and intents. 0 disables reaping."""
    recent_intent_timeout: float = 300.0
    """How long to buffer intents about unknown nodes; see `intents`."""
    reconnect_interval: float = 30.0
    """Seconds between attempts to reconnect to a failed member. 0 disables them."""
    reconnect_timeout: float = 86_400.0
    """How long to try reconnecting to a failed member before reaping it."""
    tombstone_timeout: float = 86_400.0
    """How long to remember members that left, so that a delayed message cannot bring
    them back."""
    flap_timeout: float = 60.0
    """A failed member that returns within this many seconds counts as a flap."""
    queue_check_interval: float = 30.0
    """Seconds between queue depth checks. With 0, only the gossip layer's limit applies."""
    queue_depth_warning: int = 128
    queue_depth_max: int = 4096
    queue_depth_min: int = 0
    """If positive, the queue limit is the larger of this and twice the member count."""
    user_event_bytes_max: int = 512
    """Maximum size of an outgoing event's name and payload, in bytes. At most 9,216."""
    intents_max: int = 65_536
    """Maximum number of buffered intents about unknown nodes, as a defence against floods. With 0,
    a member's own leave message counts as a leave even without its intent, as in memberlist."""
    event_buffer_bytes_max: int = 8 * 1024 * 1024
    """Maximum bytes of names and payloads in the event buffer, which every push/pull carries."""
    waits_max: int = 1024
    """Maximum number of queued joins, and of force-leaves waiting for their broadcast."""
    validate_node_names: bool = False
    coordinates: bool = False
    """Whether the node keeps a network coordinate and sends it in its acks, as Serf does."""
    name_conflict_vote: bool = False
    """Whether to resolve node name conflicts by a vote, as Serf does; see `name_vote`."""
    updates: UpdateRules | None = None
    """The rules of the simulated application that a `PlainNode` carries, if it has one."""

    def validate(self) -> None:
        """Validate all fields, including the gossip settings.

        Raises:
            UsageError: If a field is invalid. The message names it and the valid range.
        """
        if self.protocol_version not in PROTOCOL_VERSIONS:
            raise UsageError(
                f"Serf protocol version {self.protocol_version} is not supported: "
                f"expected {PROTOCOL_VERSIONS[0]} to {PROTOCOL_VERSIONS[-1]}"
            )
        for field in NOT_NEGATIVE:
            value = getattr(self, field)
            if not value >= 0:  # Also catches NaN.
                raise UsageError(f"{field} must not be negative, got {value}")
        for field in POSITIVE:
            value = getattr(self, field)
            if value < 1:
                raise UsageError(f"{field} must be at least 1, got {value}")
        if self.user_event_bytes_max > USER_EVENT_BYTES_CAP:
            raise UsageError(
                f"user_event_bytes_max must be at most {USER_EVENT_BYTES_CAP}, "
                f"got {self.user_event_bytes_max}"
            )
        if not is_writable(self.swim.name):
            raise UsageError(f"the node name {self.swim.name!r} is not valid Unicode")
        if self.validate_node_names and (reason := why_name_is_invalid(self.swim.name)):
            raise UsageError(reason)
        meta_of_tags(self.tags, self.protocol_version)
        self.swim.validate()


NOT_NEGATIVE = (
    *("broadcast_timeout", "leave_propagate_delay", "reap_interval", "recent_intent_timeout"),
    *("reconnect_interval", "reconnect_timeout", "tombstone_timeout", "flap_timeout"),
    *("queue_check_interval", "queue_depth_warning", "queue_depth_max", "queue_depth_min"),
    *("user_event_bytes_max", "query_bytes_max", "query_response_bytes_max", "intents_max"),
    *("event_buffer_bytes_max", "waits_max"),
)
POSITIVE = ("event_buffer", "query_buffer", "query_timeout_mult")
