"""The subset of the scenario language that the model supports. Anything else is an error."""

from __future__ import annotations

from collections.abc import Container, Sequence

import msgspec

from swimnomad.base.faults import Latency
from swimnomad.errors import UsageError
from swimnomad.products.agent_settings import RAFT_TYPES, RING_TYPES
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.spec.cluster import LinkSpec, NetworkSpec, ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems, fields_of
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.boots import BootStep
from swimnomad.scenario.steps.links import LatencyStep, LossStep
from swimnomad.sim.model_limits import check_settings
from swimnomad.sim.tcp_packets import TCP_TYPES

STEP_WORDS = (
    *("start", "kill", "leave", "restart", "replace", "churn", "pause", "resume", "event"),
    *("partition", "block", "stall", "loss", "latency", "heal", "repeat", "rolling", "broadcast"),
)
CHECK_WORDS = (
    *("converged", "agree", "status", "detected", "dissemination", "false-positives"),
    *("flaps", "health-score", "queues", "event-delivered", "delivered", "stable-queues", "load"),
    *("unhealthy-entries", "ring-quorum"),
)
BOOT_KEYS = ("target", "region", "data", "how", "overlap")
"""The arguments of `start`, `restart` and `replace`. Nodes keep their addresses and settings."""
SETTINGS = (
    *("probe_interval", "probe_timeout", "indirect_checks", "stream_pings", "round_robin"),
    *("suspicion_mult", "suspicion_max_timeout_mult", "suspicion_confirmations"),
    *("suspicion_min_fixed", "awareness_max_multiplier", "nack_fraction"),
    *("lifeguard", "lha_probe", "lha_probe_timeout", "lha_suspicion", "buddy"),
    *("gossip_interval", "gossip_nodes", "gossip_to_the_dead_time", "retransmit_mult"),
    *("packet_bytes_max", "compression", "push_pull_interval", "tcp_timeout", "reconnect_interval"),
    *("broadcast_timeout", "leave_propagate_delay", "rejoin_after_leave", "event_buffer"),
    *("reap_interval", "reconnect_timeout", "tombstone_timeout", "broadcasts_max"),
    *("queue_check_interval", "queue_depth_max", "queue_depth_min"),
)
WITHOUT_EFFECT = ("dead_node_reclaim_time", "encrypt", "verify_incoming", "verify_outgoing")
"""Settings of products that the model ignores: no member changes its address or its key."""
CLUSTER_KEYS = (
    *("nodes", "regions", "zones", "product", "profile", "scale", "overrides", "start", "compat"),
    *("tags", "metadata", "name-length", "state", "ring", "rejoin", "seeds"),
)
NETWORK_KEYS = ("latency", "loss", "links", "sites", "stalls", "observed")
LINK_KEYS = ("between", "from", "to", "transport", "latency", "loss")
NOT_POSSIBLE = "not supported on model"


def model_problems(scenario: Scenario) -> Problems:
    """Yield an error for everything in a scenario that the model does not support."""
    cluster = scenario.cluster
    plain = ScenarioCluster(product=cluster.product, encrypt=bool(cluster.overrides.get("encrypt")))
    yield from _other_keys(cluster, plain, "cluster", CLUSTER_KEYS)
    for name in cluster.overrides:
        if not (
            cluster.product and name in (*WITHOUT_EFFECT, *RAFT_TYPES, *TCP_TYPES, *RING_TYPES)
        ):
            yield from _word(name, "cluster.overrides", SETTINGS)
    try:
        if cluster.scale > 0:  # Other values are rejected for every backend.
            config = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
            check_settings(config, sum(cluster.sizes.values()))
    except UsageError as error:
        yield Problem("cluster.overrides", str(error))
    yield from model_network_problems(scenario.network, cluster.zones or cluster.groups)
    yield from _steps(scenario.steps, "steps")
    for place, expectation in enumerate(scenario.expect):
        yield from _word(expectation.word, f"expect[{place}]", CHECK_WORDS)


def model_network_problems(network: NetworkSpec, regions: Container[str]) -> Problems:
    """Yield the model's errors for a network whose cluster has these regions or zones."""
    yield from _other_keys(network, NetworkSpec(), "network", NETWORK_KEYS)
    yield from _latency(network.latency, "network.latency")
    for place, link in enumerate(network.links):
        key = f"network.links[{place}]"
        yield from _other_keys(link, LinkSpec(), key, LINK_KEYS)
        yield from _latency(link.latency, f"{key}.latency")
        for end in (*link.between, *link.source, *link.target):
            if end not in (network.sites or regions):
                yield Problem(
                    key, f"on model, links are between sites, zones or regions, got {end!r}"
                )


def _steps(steps: Sequence[TimedStep], above: str) -> Problems:
    for place, step in enumerate(steps):
        key = f"{above}[{place}]"
        if isinstance(step.after, Condition):
            yield from _word(step.after.word, f"{key}.after", CHECK_WORDS)
        yield from _word(step.word, key, STEP_WORDS)
        if isinstance(wait := step.args.inner_wait, Condition):
            yield from _word(wait.word, f"{key}.{step.word}.wait", CHECK_WORDS)
        yield from _steps(step.args.inner_steps, f"{key}.{step.word}.steps")
        if isinstance(step.args, BootStep):
            yield from _boot(step.args, f"{key}.{step.word}")
        elif isinstance(step.args, LatencyStep):
            yield from _latency(step.args.latency, f"{key}.latency.delay")
        elif isinstance(step.args, LossStep) and step.args.burst:
            yield Problem(f"{key}.loss.burst", f"{NOT_POSSIBLE}, where losses are independent")


def _boot(args: BootStep, key: str) -> Problems:
    yield from _other_keys(args, type(args)(args.target), key, BOOT_KEYS)


def _word(word: str, above: str, known: Sequence[str]) -> Problems:
    if word not in known:
        yield Problem(f"{above}.{word}", f"{NOT_POSSIBLE}, which supports {', '.join(known)}")


def _other_keys(
    section: msgspec.Struct, usual: msgspec.Struct, above: str, known: Sequence[str]
) -> Problems:
    for key, field in fields_of(type(section)).items():
        if getattr(section, field.name) != getattr(usual, field.name):
            yield from _word(key, above, known)


def _latency(latency: Latency | None, key: str) -> Problems:
    if latency is not None and latency.kind == "trace" and not latency.shuffled:
        yield Problem(key, f"trace is {NOT_POSSIBLE}; use shuffled")
