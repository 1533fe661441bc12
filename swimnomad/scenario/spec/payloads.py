"""What the members of a cluster carry besides membership: long names, tags, metadata and state."""

import base64
import random
from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.products.product import WITHOUT_RECONNECT
from swimnomad.protocol.serf.config import UpdateRules
from swimnomad.protocol.swim.config import ZONE_TAG
from swimnomad.protocol.wire.tags import encode_tags
from swimnomad.scenario.spec.cluster import ScenarioCluster

STATE_BYTES_MAX = 10_000_000
"""Compression enlarges such a state, and memberlist refuses one of more than 20 MiB."""
NAME_LENGTH_MAX = 128
"""Serf's limit on a node name."""
STREAM_EVENT = "(load)"
"""The name of the user events that a `broadcast` step sends on Serf."""


def long_name(name: str, region: str, length: int) -> str:
    """Return a node's name, extended so that with its region it has at least this length."""
    missing = length - len(f"{name}.{region}")
    if missing <= 0:
        return name
    # Real names end with hashes or UUIDs, which compress less well than a repeated letter.
    return f"{name}-{random.Random(name).randbytes(missing).hex()[: missing - 1]}"


def metadata_of(cluster: ScenarioCluster, name: str, zone: str = "") -> bytes:
    """Return a node's `metadata`: text that differs from that of every other node.

    A zone replaces the start of the text. It has the form of Serf's tags, which policies read.
    """
    head = encode_tags({ZONE_TAG: zone}) if zone else b""
    if not cluster.metadata:
        return head
    data = random.Random(f"{name}/metadata").randbytes(cluster.metadata)
    return head + base64.b64encode(data)[len(head) : cluster.metadata]


def update_rules(cluster: ScenarioCluster) -> UpdateRules | None:
    """Return how the members gossip an application's updates; None if they run Serf."""
    if cluster.definition.serf or cluster.raft:
        return None
    return replace(cluster.definition.updates, state_bytes=cluster.state)


def core_settings(
    cluster: ScenarioCluster, settings: Mapping[str, object], *, is_exact: bool = False
) -> dict[str, object]:
    """Return gossip settings for a core, without `reconnect_interval` if that is for rejoins.

    Only the exact simulator can rejoin just the missing seeds. The model has Serf's loop instead.
    """
    rejoins = cluster.definition.rejoins
    has_rejoins = cluster.rejoin or rejoins == "all" or (rejoins and is_exact)
    return {**settings, **(WITHOUT_RECONNECT if has_rejoins else {})}
