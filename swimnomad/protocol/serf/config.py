"""Settings of the Serf layer."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.filter import why_name_is_invalid
from swimnomad.protocol.serf.tags import meta_of_tags
from swimnomad.protocol.serf.text import is_writable
from swimnomad.protocol.swim.config import SwimConfig

PROTOCOL_VERSIONS = range(2, 6)
USER_EVENT_BYTES_CAP = 9216
"""No event may be larger, whatever the configured limit; the number is Serf's."""


class SerfConfig(Value, frozen=True):
    """Settings of the Serf layer; durations in seconds. Defaults are those of Serf's library.

    Of `swim`, the Serf layer itself sets `meta` (from `tags`), `versions` (from
    `protocol_version`) and `leave_timeout` (from `broadcast_timeout`).
    """

    swim: SwimConfig
    tags: Mapping[str, str] = msgspec.field(default_factory=dict)
    protocol_version: int = 4
    """2…5; 5 is `serf agent`, 4 the library and Nomad."""
    broadcast_timeout: float = 5.0
    """Longest wait for an intent to be sent often enough."""
    leave_propagate_delay: float = 1.0
    """Time after a leave in which the others pass it on, while this node still answers."""
    event_buffer: int = 512
    query_buffer: int = 512
    query_timeout_mult: int = 16
    """Gossip intervals until a query of our own ends, for each digit of the pool's size."""
    query_bytes_max: int = 1024
    """A query that this node asks, as it is gossiped."""
    query_response_bytes_max: int = 1024
    """An answer that this node gives, as it is sent."""
    reap_interval: float = 15.0
    """0 turns reaping off."""
    recent_intent_timeout: float = 300.0
    """So long intents about unknown names are kept, see `intents`."""
    reconnect_interval: float = 30.0
    """0 turns reconnecting off."""
    reconnect_timeout: float = 86_400.0
    """Failed members are tried again for this long, then forgotten."""
    tombstone_timeout: float = 86_400.0
    """Members that left are remembered for this long. If one was forgotten at once, a late message
    would bring it back."""
    flap_timeout: float = 60.0
    """A member that returns sooner after a failure counts as flapping."""
    queue_check_interval: float = 30.0
    """0 turns the check off; a queue then knows only the limit of the gossip layer."""
    queue_depth_warning: int = 128
    queue_depth_max: int = 4096
    queue_depth_min: int = 0
    """Above 0: a queue may hold this many, or two a member if that is more."""
    user_event_bytes_max: int = 512
    """Name and payload of an event that this node sends; at most 9,216."""
    intents_max: int = 65_536
    """Buffered intents about unknown names; hostile floods stop here."""
    event_buffer_bytes_max: int = 8 * 1024 * 1024
    """Names and payloads in the event buffer; it travels whole in each push/pull."""
    waits_max: int = 1024
    """Joins waiting for their turn, and force-leaves waiting for their broadcast."""
    validate_node_names: bool = False
    coordinates: bool = False
    """Whether the node keeps a network coordinate and sends it in its acks, as Serf does."""
    name_conflict_vote: bool = False
    """Whether a vote decides which of two nodes keeps a name, as with Serf; see `name_vote`."""

    def validate(self) -> None:
        """Check every field, those of the gossip layer included.

        Raises:
            UsageError: Naming the field, what was found and what is allowed.
        """
        if self.protocol_version not in PROTOCOL_VERSIONS:
            raise UsageError(
                f"Serf protocol version {self.protocol_version} is not supported: "
                f"allowed are {PROTOCOL_VERSIONS[0]} to {PROTOCOL_VERSIONS[-1]}"
            )
        for field in NOT_NEGATIVE:
            value = getattr(self, field)
            if not value >= 0:  # Also catches NaN.
                raise UsageError(f"{field} must not be negative, and is {value}")
        for field in POSITIVE:
            value = getattr(self, field)
            if value < 1:
                raise UsageError(f"{field} must be at least 1, and is {value}")
        if self.user_event_bytes_max > USER_EVENT_BYTES_CAP:
            raise UsageError(
                f"user_event_bytes_max must be at most {USER_EVENT_BYTES_CAP}, "
                f"and is {self.user_event_bytes_max}"
            )
        if not is_writable(self.swim.name):
            raise UsageError(f"the node name {self.swim.name!r} is not text")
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
