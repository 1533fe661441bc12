"""memberlist and Serf as Go libraries.

Source: hashicorp/memberlist v0.5.1, config.go, and hashicorp/serf v0.10.1, serf/config.go.
"""

from collections.abc import Mapping

from swimnomad.products.product import WITHOUT_RECONNECT, Product, Profile
from swimnomad.products.syntax import go_lines

_MEMBERLIST_FIELDS = {
    "gossip_interval": "GossipInterval",
    "gossip_nodes": "GossipNodes",
    "probe_interval": "ProbeInterval",
    "probe_timeout": "ProbeTimeout",
    "retransmit_mult": "RetransmitMult",
    "suspicion_mult": "SuspicionMult",
    "suspicion_max_timeout_mult": "SuspicionMaxTimeoutMult",
    "indirect_checks": "IndirectChecks",
    "awareness_max_multiplier": "AwarenessMaxMultiplier",
    "stream_pings": "DisableTcpPings",
    "push_pull_interval": "PushPullInterval",
    "tcp_timeout": "TCPTimeout",
    "gossip_to_the_dead_time": "GossipToTheDeadTime",
    "dead_node_reclaim_time": "DeadNodeReclaimTime",
    "compression": "EnableCompression",
    "packet_bytes_max": "UDPBufferSize",
    "verify_incoming": "GossipVerifyIncoming",
    "verify_outgoing": "GossipVerifyOutgoing",
}
_MEMBERLIST_OTHERS = ("skip_inbound_label_check", "cidrs_allowed", "queue_check_interval")
"""Further fields of its configuration for which swimnomad has a name."""
_NODE_FIELDS = {"encrypt": "SecretKey", "advertise_addr": "AdvertiseAddr"}
_SERF_FIELDS = {
    "reconnect_interval": "ReconnectInterval",
    "reconnect_timeout": "ReconnectTimeout",
    "tombstone_timeout": "TombstoneTimeout",
    "reap_interval": "ReapInterval",
    "broadcast_timeout": "BroadcastTimeout",
    "leave_propagate_delay": "LeavePropagateDelay",
    "recent_intent_timeout": "RecentIntentTimeout",
    "flap_timeout": "FlapTimeout",
    "event_buffer": "EventBuffer",
    "query_buffer": "QueryBuffer",
    "query_timeout_mult": "QueryTimeoutMult",
    "queue_depth_max": "MaxQueueDepth",
    "queue_depth_min": "MinQueueDepth",
}


def _constructor(profile: Profile) -> str:
    return f"memberlist.Default{'Local' if profile == 'local' else profile.upper()}Config()"


def _assignments(variable: str, fields: Mapping[str, str], changed: Mapping[str, object]) -> str:
    # DisableTcpPings is the negation of `stream_pings`.
    values = {
        fields[name]: not value if name == "stream_pings" else value
        for name, value in changed.items()
        if name in fields
    }
    return go_lines(variable, values)


def _memberlist(_product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    start = f"config := {_constructor(profile)}\n"
    return start + _assignments("config", _MEMBERLIST_FIELDS, changed)


def _serf(_product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    inner = "config.MemberlistConfig"
    return (
        f"config := serf.DefaultConfig()\n{inner} = {_constructor(profile)}\n"
        + _assignments(inner, _MEMBERLIST_FIELDS, changed)
        + _assignments("config", _SERF_FIELDS, changed)
    )


MEMBERLIST = Product(
    name="memberlist",
    title="memberlist",
    profiles=("lan", "wan", "local"),
    defaults=WITHOUT_RECONNECT,
    settings=_MEMBERLIST_FIELDS,
    agent_settings=_NODE_FIELDS,
    not_simulated=_MEMBERLIST_OTHERS,
    syntax=_memberlist,
    has_cpu_estimate=True,
    needs_more="",
)

SERF_LIBRARY = Product(
    name="serf-library",
    title="the Serf library",
    profiles=MEMBERLIST.profiles,
    defaults={"name_conflict_vote": True},
    settings={**_MEMBERLIST_FIELDS, **_SERF_FIELDS},
    agent_settings=_NODE_FIELDS,
    not_simulated=(
        *("protocol_version", "query_bytes_max", "query_response_bytes_max", "coordinates"),
        *("queue_depth_warning", "user_event_bytes_max", "validate_node_names"),
        *("name_conflict_vote", *_MEMBERLIST_OTHERS),
    ),
    serf=True,
    syntax=_serf,
    needs_more="",
)
