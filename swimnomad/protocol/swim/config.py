"""Gossip node settings and the built-in timing profiles."""

import math
from collections.abc import Callable, Mapping
from typing import Any, Literal

from msgspec import UNSET, UnsetType

from swimnomad.base.user_code import Reference
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.addresses import AllowedNetworks
from swimnomad.protocol.wire.labels import LABEL_BYTES_MAX

VERSIONS_PLAIN = bytes((1, 5, 2, 0, 0, 0))
META_BYTES_MAX = 512
NAME_BYTES_MAX = 1024
PROTOCOL_MAX = 5
PACKET_BYTES_MIN = 128
DATAGRAM_BYTES_MAX = 65_507
"""Maximum payload of a UDP packet over IPv4, in bytes."""
ZONE_TAG = "zone"
"""The tag from which a policy learns a member's zone."""


class PolicyChoice(Value, frozen=True):
    """A subclass of `Policy`, with the text of each parameter that is set; see `policy.py`."""

    code: Reference
    parameters: tuple[tuple[str, str], ...] = ()


class SwimConfig(Value, frozen=True):
    """Settings of the gossip layer. Durations are in seconds, and the defaults suit a LAN.

    Source: memberlist v0.5.1, config.go; `paper` follows the SWIM and Lifeguard papers instead.
    """

    name: str
    versions: bytes = VERSIONS_PLAIN
    meta: bytes = b""

    tcp_timeout: float = 10.0
    """TCP timeout, measured from connect or accept. It is reset when a reply is sent."""
    indirect_checks: int = 3
    """Number of peers asked to probe a node that did not answer a direct ping."""
    retransmit_mult: int = 4
    """Multiplier for the number of retransmissions; see `broadcasts.retransmit_limit`."""
    suspicion_mult: int = 4
    """Minimum suspicion timeout in probe intervals, for pools of up to ten nodes."""
    suspicion_max_timeout_mult: int = 6
    """Timeout of an unconfirmed suspicion, as a multiple of the minimum timeout."""
    push_pull_interval: float = 30.0
    """Seconds between full state syncs. 0 disables periodic push/pull."""
    probe_interval: float = 1.0
    """Seconds between probes. 0 disables probing."""
    probe_timeout: float = 0.5
    """Seconds to wait for a direct ack before probing indirectly. Should exceed most RTTs."""
    stream_pings: bool = True
    """Whether a probe falls back to TCP. Without this, members behind a firewall that drops UDP
    are repeatedly declared dead and only find out through push/pull."""
    awareness_max_multiplier: int = 8
    """Exclusive upper bound of the health score. 1 disables local health awareness."""
    gossip_nodes: int = 3
    """Number of peers to gossip to in each interval. 0 disables gossip."""
    gossip_interval: float = 0.2
    gossip_to_the_dead_time: float = 30.0
    """How long dead members stay in the table and continue to receive gossip. This lets a member
    that was wrongly declared dead find out and refute."""
    dead_node_reclaim_time: float = 0.0
    """Seconds after which another address may reclaim a dead node's name. 0 means never.

    Without a delay, a second node with the name of a paused one would replace it immediately."""
    compression: bool = True
    compress_when_late: bool = False
    """Whether to keep compression enabled when the node is overloaded; see `gossip`."""
    packet_bytes_max: int = 1400
    """Maximum packet size in bytes, before compression. 1,400 fits in an Ethernet frame, which
    avoids fragmentation: losing any fragment loses the whole packet."""
    label: str = ""
    skip_inbound_label_check: bool = False
    """Whether a proxy has checked and removed the label, so that input must not have one."""
    accept_any_label: bool = False
    """Whether input may have any label. Grafana's fork of memberlist does this instead."""
    verify_incoming: bool = True
    verify_outgoing: bool = True
    cidrs_allowed: tuple[str, ...] | None = None
    """Networks that members may connect from. None allows all."""
    leave_timeout: float = 5.0
    """How long a leave or metadata update waits for its broadcast (Serf's BroadcastTimeout)."""

    lha_probe: bool = True
    """Lifeguard: scale the probe interval by local health."""
    lha_probe_timeout: bool = False
    """Lifeguard as published: scale the probe timeout too (memberlist does not)."""
    lha_suspicion: bool = True
    """Lifeguard: start with a long suspicion timeout and shrink it with each confirmation."""
    buddy: bool = True
    """Lifeguard's buddy system: notify a suspect in each ping, so it can refute sooner."""
    nack_fraction: float = 1.0
    """Fraction of the probe timeout after which a helper nacks (memberlist 1, paper 0.8)."""
    round_robin: bool = True
    """Whether to probe members in shuffled round-robin order, which bounds the detection time.
    If false, each target is picked at random, as in the basic SWIM protocol."""
    suspicion_confirmations: int | None = None
    """Confirmations needed for the minimum suspicion timeout (default `suspicion_mult` - 2)."""
    suspicion_min_fixed: float | None = None
    """Fixed minimum suspicion timeout in seconds, for reproducing published experiments."""
    compat: Literal["safe", "upstream"] = "safe"
    """`upstream` reproduces known memberlist bugs; see docs/explanation/safe-rules.md."""

    inflight_push_pulls_max: int = 127
    """Maximum number of concurrent inbound push/pulls. Each may buffer a full state in memory."""
    streams_max: int = 512
    """Maximum number of open inbound TCP connections. Excess connections are dropped."""
    nodes_max: int = 1_048_576
    """Maximum number of records in a push/pull, and of entries in the member table."""
    user_state_bytes_max: int = 20 * 1024 * 1024
    decompressed_bytes_max: int = 40 * 1024 * 1024
    broadcasts_max: int = 65_536
    """Capacity of a broadcast queue. The most-sent messages are dropped first."""
    relays_max: int = 4096
    """Maximum number of pending indirect pings for peers. Excess requests are dropped."""
    name_bytes_max: int = NAME_BYTES_MAX
    """Maximum length of a peer's name in bytes. A longer name would not fit in a packet."""
    policy: PolicyChoice | UnsetType = UNSET
    """The user's replacement for some of the node's decisions, if any."""

    @property
    def membership_broadcasts_max(self) -> int:
        """Capacity of the queue of alive, suspect and dead messages.

        memberlist never prunes that queue, and a new node queues a message about each member. The
        upstream rules therefore allow as many as the member table can hold, and a refutation.
        """
        return self.broadcasts_max if self.compat == "safe" else self.nodes_max + 1

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: If a field is invalid. The message names it and the valid range.
        """
        for fields, is_allowed, allowed in _LIMITS:
            for field in fields.split():
                value = getattr(self, field)
                if not is_allowed(value):
                    raise UsageError(f"{field}: expected {allowed}, got {value!r}")
        if not 0 < len(self.name.encode(errors="surrogateescape")) <= self.name_bytes_max:
            allowed = f"1 to {self.name_bytes_max} bytes"
            raise UsageError(f"name: expected {allowed}, got {self.name!r}")
        if len(self.meta) > META_BYTES_MAX:
            raise UsageError(f"meta: expected at most {META_BYTES_MAX} bytes, got {len(self.meta)}")
        AllowedNetworks(self.cidrs_allowed)


def _are_versions(value: bytes) -> bool:
    return (
        len(value) == 6
        and 1 <= value[0] <= value[2] <= value[1] <= PROTOCOL_MAX
        and value[3] <= value[5] <= value[4]
    )


_LIMITS: tuple[tuple[str, Callable[[Any], bool], str], ...] = (
    (
        "push_pull_interval probe_interval gossip_interval gossip_to_the_dead_time"
        " dead_node_reclaim_time leave_timeout",
        lambda value: 0 <= value < math.inf,
        "a non-negative number of seconds",
    ),
    (
        "tcp_timeout probe_timeout",
        lambda value: 0 < value < math.inf,
        "a positive number of seconds",
    ),
    (
        "suspicion_min_fixed",
        lambda value: value is None or 0 <= value < math.inf,
        "a non-negative number of seconds or None",
    ),
    (
        "indirect_checks gossip_nodes user_state_bytes_max relays_max",
        lambda value: isinstance(value, int) and value >= 0,
        "0 or more",
    ),
    (
        "retransmit_mult suspicion_mult suspicion_max_timeout_mult awareness_max_multiplier"
        " inflight_push_pulls_max streams_max nodes_max decompressed_bytes_max broadcasts_max"
        " name_bytes_max",
        lambda value: isinstance(value, int) and value >= 1,
        "1 or more",
    ),
    (
        "label",
        lambda value: len(value.encode(errors="surrogateescape")) <= LABEL_BYTES_MAX,
        f"at most {LABEL_BYTES_MAX} bytes",
    ),
    (
        "suspicion_confirmations",
        lambda value: value is None or value >= 0,
        "a non-negative number or None",
    ),
    ("nack_fraction", lambda value: 0 < value <= 1, "a number greater than 0 and at most 1"),
    ("compat", lambda value: value in ("safe", "upstream"), "safe or upstream"),
    (
        "packet_bytes_max",
        lambda value: PACKET_BYTES_MIN <= value <= DATAGRAM_BYTES_MAX,
        f"{PACKET_BYTES_MIN} to {DATAGRAM_BYTES_MAX}",
    ),
    (
        # A zero or short vector poisons the whole pool: every later push/pull in it is refused.
        "versions",
        _are_versions,
        "six bytes (PMin PMax PCur DMin DMax DCur) with"
        f" 1 <= PMin <= PCur <= PMax <= {PROTOCOL_MAX} and DMin <= DCur <= DMax",
    ),
)
"""Validation rules: field names, a predicate, and a description of the valid values."""

_WAN: dict[str, object] = {
    "tcp_timeout": 30.0,
    "suspicion_mult": 6,
    "push_pull_interval": 60.0,
    "probe_timeout": 3.0,
    "probe_interval": 5.0,
    "gossip_nodes": 4,
    "gossip_interval": 0.5,
    "gossip_to_the_dead_time": 60.0,
}

PROFILES: Mapping[str, Mapping[str, object]] = frozendict(
    {
        "lan": {},
        "wan": _WAN,
        "local": {
            "tcp_timeout": 1.0,
            "indirect_checks": 1,
            "retransmit_mult": 2,
            "suspicion_mult": 3,
            "push_pull_interval": 15.0,
            "probe_timeout": 0.2,
            "probe_interval": 1.0,
            "gossip_interval": 0.1,
            "gossip_to_the_dead_time": 15.0,
        },
        # Nomad servers use memberlist's WAN defaults.
        "nomad": _WAN,
        "paper": {
            "suspicion_mult": 5,
            "nack_fraction": 0.8,
            "compress_when_late": True,
            # The paper's score goes up to 8, memberlist's to one less than the multiplier.
            "awareness_max_multiplier": 9,
            "lha_probe_timeout": True,
            "suspicion_confirmations": 3,
        },
    }
)
"""Each profile's overrides of the default (LAN) settings, by profile name."""

DURATIONS = (
    "tcp_timeout",
    "push_pull_interval",
    "probe_interval",
    "probe_timeout",
    "gossip_interval",
    "gossip_to_the_dead_time",
)
"""The fields that `scale` multiplies."""


def profile_settings(profile: str, scale: float = 1.0) -> dict[str, object]:
    """Return a profile's settings, with all durations multiplied by `scale`.

    Raises:
        UsageError: If the profile is unknown or the scale is not positive.
    """
    if profile not in PROFILES:
        raise UsageError(f"unknown profile {profile!r}: expected one of {', '.join(PROFILES)}")
    if not scale > 0:
        raise UsageError(f"profile scale must be greater than 0, got {scale}")
    base = SwimConfig(name="")
    settings: dict[str, object] = dict(PROFILES[profile])
    for field in DURATIONS:
        value = settings.get(field, getattr(base, field))
        assert isinstance(value, float)
        settings[field] = value * scale
    return settings
