"""Settings of one gossip node and the profiles: sets of timings that belong together."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Literal

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.addresses import AllowedNetworks
from swimnomad.protocol.wire.labels import LABEL_BYTES_MAX

VERSIONS_PLAIN = bytes((1, 5, 2, 0, 0, 0))
META_BYTES_MAX = 512
PROTOCOL_MAX = 5
PACKET_BYTES_MIN = 128
DATAGRAM_BYTES_MAX = 65_507
"""The most a UDP datagram over IPv4 can carry."""


class SwimConfig(Value, frozen=True):
    """Settings of the gossip layer. Durations are seconds; defaults are those for a LAN.

    Source: memberlist v0.5.1, config.go; `paper` follows the SWIM and Lifeguard papers instead.
    """

    name: str
    versions: bytes = VERSIONS_PLAIN
    meta: bytes = b""

    tcp_timeout: float = 10.0
    """Longest a stream may take, from connecting or accepting to its end; renewed for an answer."""
    indirect_checks: int = 3
    """Helpers asked to probe a node that did not answer."""
    retransmit_mult: int = 4
    """How often a broadcast is repeated, see `broadcasts.retransmit_limit`."""
    suspicion_mult: int = 4
    """The shortest suspicion in probe intervals, for pools of up to ten."""
    suspicion_max_timeout_mult: int = 6
    """The longest suspicion, which nobody confirms, in multiples of the shortest."""
    push_pull_interval: float = 30.0
    """0 turns periodic push/pull off."""
    probe_interval: float = 1.0
    """0 turns probing off."""
    probe_timeout: float = 0.5
    """Wait for a direct ack before helpers are asked. Should exceed nearly all round trips."""
    stream_pings: bool = True
    """Whether a probe falls back to TCP. Members behind a firewall that drops UDP would otherwise
    be declared dead again and again, and learn of it by push/pull each time."""
    awareness_max_multiplier: int = 8
    """Health scores are 0 … this minus 1; 1 turns local health awareness off."""
    gossip_nodes: int = 3
    """0 turns gossip off."""
    gossip_interval: float = 0.2
    gossip_to_the_dead_time: float = 30.0
    """So long dead members still get gossip, and stay in the table. A member that was declared dead
    by mistake hears of it this way, and can refute."""
    dead_node_reclaim_time: float = 0.0
    """After this long dead, a name may be claimed from another address; 0: never.

    Without a wait, a second node with the name of a paused one would take its place at once."""
    compression: bool = True
    compress_when_late: bool = False
    """Whether a node that lags behind its own ticks goes on compressing; see `Gossiper`."""
    packet_bytes_max: int = 1400
    """Budget of a datagram, before compression. 1,400 fits into an Ethernet frame with headers to
    spare: a fragmented datagram is lost if any fragment is."""
    label: str = ""
    skip_inbound_label_check: bool = False
    verify_incoming: bool = True
    verify_outgoing: bool = True
    cidrs_allowed: tuple[str, ...] | None = None
    """Networks members may come from; None: all."""
    leave_timeout: float = 5.0
    """How long a leave or metadata update waits for its broadcast (Serf's BroadcastTimeout)."""

    lha_probe: bool = True
    """Lifeguard: scale the probe interval by local health."""
    lha_probe_timeout: bool = False
    """Lifeguard as published: scale the probe timeout too (memberlist does not)."""
    lha_suspicion: bool = True
    """Lifeguard: suspicions start long and shrink with confirmations. Off: always the minimum."""
    buddy: bool = True
    """Lifeguard's buddy system: the ping to a suspect carries the suspicion, so it can refute."""
    nack_fraction: float = 1.0
    """A helper sends its nack after this share of the probe timeout (memberlist 1, paper 0.8)."""
    round_robin: bool = True
    """Probe each member once in a shuffled round, so that every failure is found within one round.
    False draws each target at random, as in the first analysis of SWIM."""
    suspicion_confirmations: int | None = None
    """Accusers after the first that bring a suspicion to its minimum; None: suspicion_mult - 2."""
    suspicion_min_fixed: float | None = None
    """Seconds that replace the computed minimum suspicion timeout; for reproducing papers."""
    compat: Literal["safe", "upstream"] = "safe"
    """`upstream` reproduces known memberlist bugs; see docs/explanation/safe-rules.md."""

    inflight_push_pulls_max: int = 127
    """Inbound push/pulls served at one time; the next is dropped. Each may hold a whole state in
    memory while it arrives."""
    streams_max: int = 512
    """Inbound streams open at one time; the next is dropped."""
    nodes_max: int = 1_048_576
    """Node records in one push/pull, and entries in the node table."""
    user_state_bytes_max: int = 20 * 1024 * 1024
    decompressed_bytes_max: int = 40 * 1024 * 1024
    broadcasts_max: int = 65_536
    """Membership broadcasts queued; the most transmitted are dropped first."""
    relays_max: int = 4096
    """Indirect pings of others that we wait for; the next is dropped."""
    name_bytes_max: int = 1024
    """Longest node name accepted from others; a longer one would not fit into a datagram."""

    def validate(self) -> None:
        """Check every field.

        Raises:
            UsageError: Naming the field, what was found and what is allowed.
        """
        for fields, is_allowed, allowed in _LIMITS:
            for field in fields.split():
                value = getattr(self, field)
                if not is_allowed(value):
                    raise UsageError(f"{field} is {value!r}; allowed is {allowed}")
        if not 0 < len(self.name.encode(errors="surrogateescape")) <= self.name_bytes_max:
            allowed = f"1 to {self.name_bytes_max} bytes"
            raise UsageError(f"name is {self.name!r}; allowed is {allowed}")
        if len(self.meta) > META_BYTES_MAX:
            found = f"{len(self.meta)} bytes"
            raise UsageError(f"meta is {found}; allowed is at most {META_BYTES_MAX} bytes")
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
        "a number of seconds, 0 or more",
    ),
    (
        "tcp_timeout probe_timeout",
        lambda value: 0 < value < math.inf,
        "a number of seconds above 0",
    ),
    (
        "suspicion_min_fixed",
        lambda value: value is None or 0 <= value < math.inf,
        "a number of seconds, 0 or more, or none",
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
    ("suspicion_confirmations", lambda value: value is None or value >= 0, "0 or more, or none"),
    ("nack_fraction", lambda value: 0 < value <= 1, "above 0, at most 1"),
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
        f"six bytes PMin PMax PCur DMin DMax DCur, P within 1 to {PROTOCOL_MAX}, Cur in range",
    ),
)
"""Fields, whether a value is allowed, and what is, in words."""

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

PROFILES: Mapping[str, Mapping[str, object]] = MappingProxyType(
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
        # What a real Nomad server runs: memberlist's WAN column.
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
"""Profile name to the fields in which it differs from the defaults (LAN)."""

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
    """Fields of a profile, all durations multiplied by `scale`.

    Raises:
        UsageError: If the profile is unknown or the scale is not above 0.
    """
    if profile not in PROFILES:
        raise UsageError(f"unknown profile {profile!r}: allowed are {', '.join(PROFILES)}")
    if not scale > 0:
        raise UsageError(f"profile scale must be above 0, not {scale}")
    base = SwimConfig(name="")
    settings: dict[str, object] = dict(PROFILES[profile])
    for field in DURATIONS:
        value = settings.get(field, getattr(base, field))
        assert isinstance(value, float)
        settings[field] = value * scale
    return settings
