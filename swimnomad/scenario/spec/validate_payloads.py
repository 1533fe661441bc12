"""Validation of what members carry: names, tags, metadata, state, a ring and updates."""

from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.user_events import why_too_large
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.wire.serf_bodies import UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.payloads import NAME_LENGTH_MAX, STATE_BYTES_MAX, STREAM_EVENT
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import matching

PACKET_OVERHEAD = 5
"""The bytes of a gossip packet that one update cannot use: three headers and its length."""


def payload_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield the errors in the keys of `cluster` that give members a size."""
    product = cluster.definition
    for key in cluster.payload_keys:
        if not capabilities(on).is_simulated:
            yield Problem(f"cluster.{key}", f"not supported on {on}; it works on sim and model")
        elif cluster.runs_own_code:
            yield Problem(f"cluster.{key}", "not supported with your own code, which sets this")
        elif key == "tags" and not product.serf:
            yield Problem("cluster.tags", f"{product.title} has no Serf; use `metadata`, a size")
        elif key in ("metadata", "state", "rejoin") and (product.serf or cluster.raft):
            text = "requires a product without Serf, such as memberlist, and no Raft"
            yield Problem(f"cluster.{key}", text + "; use `tags`" * (key == "metadata"))
        elif key == "ring" and not product.dskit:
            yield Problem("cluster.ring", "needs the product loki, mimir or tempo")
    limits = (
        ("metadata", cluster.metadata, META_BYTES_MAX),
        ("state", cluster.state, STATE_BYTES_MAX),
        ("name-length", cluster.name_length, NAME_LENGTH_MAX),
        ("ring", cluster.ring if isinstance(cluster.ring, int) else 0, cluster.size),
    )
    for key, value, most in limits:
        if value > most:
            yield Problem(f"cluster.{key}", f"expected at most {most:,}, got {value:,}")
    if cluster.rejoin and product.dskit:
        yield Problem("cluster.rejoin", f"on {product.title}, set `rejoin_interval` in `overrides`")
    if cluster.seeds != () and not cluster.rejoin_interval:
        yield Problem("cluster.seeds", "requires `rejoin`, or `rejoin_interval` in `overrides`")
    for key, targets in (("ring", cluster.ring), ("seeds", cluster.seeds)):
        for target in () if isinstance(targets, int) else targets:
            if not matching(target, places := cluster.node_places, places):
                text = f"{target!r} matches no node; expected a number, names, globs or zones"
                yield Problem(f"cluster.{key}", text)


def size_problem(cluster: ScenarioCluster, size: int, count: int) -> str:
    """Return why the members could not send `count` updates of a size; empty if they can."""
    product, swim = cluster.definition, gossip_settings(cluster.profile)
    config = serf_settings(cluster.settings, SerfConfig(swim=swim))
    if product.serf:
        name, payload = product.user_event(STREAM_EVENT, bytes(size), bytes(16))
        message = encode_serf(UserEvent(count, name, payload, False))
        if not why_too_large(name, payload, message, limit := config.user_event_bytes_max):
            return ""
        return f"{product.title} limits the payload to {size - len(message) + limit}B, got {size}B"
    rules, most = product.updates, config.swim.packet_bytes_max - PACKET_OVERHEAD
    if size <= most or rules.packet_bytes_max or rules.direct_above:
        return ""
    return (
        f"memberlist never sends an update that does not fit in a packet ({most}B), got {size}B; "
        "raise `packet_bytes_max` in `overrides`"
    )
