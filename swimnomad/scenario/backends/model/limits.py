"""The subset of the scenario language that the model supports. Anything else is an error."""

from collections.abc import Container, Mapping, Sequence

import msgspec

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.products.agent_settings import DSKIT_TYPES, RAFT_TYPES
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.model.memory import memory_problems
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.features import classes_in, feature_of
from swimnomad.scenario.spec.network import LinkSpec, NetworkSpec
from swimnomad.scenario.spec.problem import Problem, Problems, fields_of
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import CheckKind, Condition
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.boots import BootStep
from swimnomad.scenario.steps.links import LossStep
from swimnomad.scenario.steps.rollout import RolloutStep
from swimnomad.sim.model_limits import check_settings
from swimnomad.sim.tcp_packets import TCP_TYPES

BOOT_KEYS = ("target", "region", "group", "data", "how", "overlap", "rate", "for", "overrides")
"""The arguments of `start`, `restart` and `replace`. Only `replace` also has `address`."""
NODE_SETTINGS = (
    *("probe_interval", "probe_timeout", "indirect_checks", "stream_pings", "round_robin"),
    *("suspicion_mult", "suspicion_max_timeout_mult", "suspicion_confirmations"),
    *("suspicion_min_fixed", "awareness_max_multiplier", "nack_fraction"),
    *("lifeguard", "lha_probe", "lha_probe_timeout", "lha_suspicion", "buddy"),
    *("gossip_interval", "gossip_nodes", "retransmit_mult", "push_pull_interval", "tcp_timeout"),
    *("broadcast_timeout", "leave_propagate_delay", "rejoin_after_leave"),
)
"""The settings in which nodes may differ."""
SETTINGS = (
    *NODE_SETTINGS,
    *("gossip_to_the_dead_time", "packet_bytes_max", "compression", "reconnect_interval"),
    *("event_buffer", "reap_interval", "reconnect_timeout", "tombstone_timeout", "broadcasts_max"),
    *("queue_check_interval", "queue_depth_max", "queue_depth_min", "retry_interval"),
)
WITHOUT_EFFECT = ("dead_node_reclaim_time", "encrypt", "verify_incoming", "verify_outgoing")
"""Settings of products that the model ignores: no member changes its address or its key."""
CLUSTER_KEYS = (
    *("nodes", "regions", "zones", "product", "profile", "scale", "overrides", "start", "compat"),
    *("tags", "metadata", "name-length", "state", "rejoin", "seeds", "groups", "servers"),
    "version",  # It selects defaults, limits and known bugs; the other differences are in Raft.
    *("unsimulated", "join-self"),  # They make checks unknown.
    "policy",  # It has its own error.
)
NETWORK_KEYS = ("latency", "loss", "links", "sites", "stalls", "observed")
LINK_KEYS = ("between", "from", "to", "transport", "latency", "loss")
NOT_POSSIBLE = "not supported on model"


def modelled(words: Mapping[str, type[StepKind] | type[CheckKind]]) -> list[str]:
    """Return the names of those steps or checks that the model supports."""
    return [word for word, kind in words.items() if _is_modelled(kind)]


def _is_modelled(kind: type[StepKind | CheckKind]) -> bool:
    return not (kind.NEEDS_CORE or kind.NEEDS_RAFT) and supports(ModelBackend.name, kind.NEEDS)


def model_problems(scenario: Scenario, available: float | None = None) -> Problems:
    """Yield an error for everything in a scenario that the model does not support."""
    cluster = scenario.cluster
    is_encrypted = bool(cluster.overrides.get("encrypt"))
    plain = ScenarioCluster(product=cluster.product, encrypt=is_encrypted, servers=cluster.servers)
    yield from _other_keys(cluster, plain, "cluster", CLUSTER_KEYS)
    for keys in cluster.feature_keys:
        if not classes_in(feature_of(type(keys)), "on_model"):
            yield from _other_keys(keys, type(keys)(), "cluster", CLUSTER_KEYS)
    for name in cluster.overrides:
        if not (
            cluster.product and name in (*WITHOUT_EFFECT, *RAFT_TYPES, *TCP_TYPES, *DSKIT_TYPES)
        ):
            yield from _word(name, "cluster.overrides", SETTINGS)
    yield from _ranges(cluster, {}, "cluster.overrides")
    for name, group in cluster.groups.items():
        yield from _node_settings(cluster, group.overrides, f"cluster.groups.{name}.overrides")
    yield from model_network_problems(scenario.network, cluster.zones or cluster.by_region)
    yield from _steps(cluster, scenario.steps, "steps")
    for place, expectation in enumerate(scenario.expect):
        yield from _kind(expectation.args, f"expect[{place}]", CHECKS)
    yield from memory_problems(scenario, available)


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


def _steps(cluster: ScenarioCluster, steps: Sequence[TimedStep], above: str) -> Problems:
    for place, step in enumerate(steps):
        key = f"{above}[{place}]"
        if isinstance(step.after, Condition):
            yield from _kind(step.after.args, f"{key}.after", CHECKS)
        yield from _kind(step.args, key, STEPS)
        if isinstance(wait := step.args.inner_wait, Condition):
            yield from _kind(wait.args, f"{key}.{step.word}.wait", CHECKS)
        yield from _steps(cluster, step.args.inner_steps, f"{key}.{step.word}.steps")
        yield from _latency(step.args.sampled_delay, f"{key}.{step.word}.delay")
        if isinstance(step.args, BootStep):
            yield from _boot(cluster, step.args, f"{key}.{step.word}")
        elif isinstance(step.args, RolloutStep):
            yield from _rollout(step.args, f"{key}.rollout")
        elif isinstance(step.args, LossStep) and step.args.burst:
            yield Problem(f"{key}.loss.burst", f"{NOT_POSSIBLE}, where losses are independent")


def _boot(cluster: ScenarioCluster, args: BootStep, key: str) -> Problems:
    known = (*BOOT_KEYS, "address") if args.replaces_nodes else BOOT_KEYS
    yield from _other_keys(args, type(args)(args.target), key, known)
    yield from _node_settings(cluster, args.overrides, f"{key}.overrides")


def _rollout(args: RolloutStep, key: str) -> Problems:
    if args.address == "new" and not args.replaces_nodes:
        yield Problem(f"{key}.address", f"new is {NOT_POSSIBLE} without `name: new`")
    if args.ready in ("leader", "voter"):
        yield Problem(f"{key}.ready", f"{args.ready} is {NOT_POSSIBLE}, which has no Raft")


def _node_settings(cluster: ScenarioCluster, overrides: Mapping[str, object], key: str) -> Problems:
    for name in overrides:
        if name not in NODE_SETTINGS:
            known = ", ".join(NODE_SETTINGS)
            yield Problem(f"{key}.{name}", f"{NOT_POSSIBLE}, where nodes can differ in {known}")
    if overrides:
        yield from _ranges(cluster, overrides, key)


def _ranges(cluster: ScenarioCluster, overrides: Mapping[str, object], key: str) -> Problems:
    """Yield an error if the cluster's settings, with some changed, exceed the model's limits."""
    if cluster.scale <= 0:  # That is rejected for every backend.
        return
    try:
        usual = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
        config = gossip_settings(cluster.profile, cluster.scale, {**cluster.settings, **overrides})
        check_settings(config, sum(cluster.sizes.values()), usual)
    except UsageError as error:
        yield Problem(key, str(error))


def _kind(
    args: StepKind | CheckKind, above: str, words: Mapping[str, type[StepKind] | type[CheckKind]]
) -> Problems:
    if not _is_modelled(type(args)):
        yield from _word(word_of(type(args)), above, modelled(words))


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
