"""Validation of the `cluster` section: size, settings and labels.

A label (memberlist's packet label) separates clusters that can reach each other: a node rejects
every packet and connection whose label differs from its own.
"""

import itertools
import re
from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Address

from swimnomad.errors import UsageError
from swimnomad.products.agent_settings import (
    DSKIT_TYPES,
    HEARTBEAT_TYPES,
    RANGES,
    SNAPSHOT_TYPES,
)
from swimnomad.products.product import VERSION
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.protocol.gossip_settings import SECONDS_MIN, gossip_settings, serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import profile_settings
from swimnomad.protocol.wire.labels import LABEL_BYTES_MAX
from swimnomad.scenario.spec.capabilities import approximate_backends, capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.settings import DURATION_SETTINGS, override_problems
from swimnomad.scenario.spec.targets import is_name, is_random, matching
from swimnomad.scenario.spec.units import write_duration
from swimnomad.scenario.spec.validate_names import initial_name_problems
from swimnomad.sim.tcp_packets import TCP_TYPES
lazy from swimnomad.base.cpu_quotas import SHARE_MIN
lazy from swimnomad.scenario.spec.validate_payloads import payload_problems

_POSITIVE = ("graceful_timeout", "heartbeat_period", "heartbeat_timeout", "retry_interval")


def size_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield an error if the backend does not support a cluster of this size."""
    total = cluster.size
    least, most = capabilities(on).nodes_min, capabilities(on).nodes_max
    if not least <= total <= most:
        larger = approximate_backends() if total and capabilities(on).is_exact_simulator else ()
        hint = "".join(
            f", or up to {capabilities(one).nodes_max} with `run --on {one}`" for one in larger
        )
        yield Problem("cluster", f"expected {least} to {most} nodes{hint}, got {total}")


def cluster_problems(cluster: ScenarioCluster, on: str, later: Sequence[str]) -> Problems:
    """Yield the validation errors of the `cluster` section.

    Args:
        cluster: The section.
        on: The backend.
        later: The nodes that steps start.
    """
    if not 0 < cluster.scale <= 1000:
        text = f"expected a number above 0 and at most 1000, got {cluster.scale:g}"
        yield Problem("cluster.scale", text)
    else:
        yield from _scale_problems(cluster)
    yield from _interval_problems(cluster.rejoin, "cluster.rejoin")
    if cluster.regions and not capabilities(on).is_simulated:
        text = f"not supported on {on}; use nodes or zones"
        yield Problem("cluster.regions", text, is_about_runs=True)
    if not cluster.raft:
        yield from _raft_options(cluster)
    if cluster.zones and cluster.regions:
        yield Problem("cluster.zones", "cannot be combined with regions; use one of them")
    for kind, places in (("region", cluster.regions), ("zone", cluster.zones)):
        for place in places:
            if not is_name(place):
                yield Problem(f"cluster.{kind}s.{place}", f"not a name for a {kind}")
    yield from initial_name_problems(cluster, on)
    yield from _product(cluster, on)
    yield from _version(cluster)
    if cluster.payload_keys:
        yield from payload_problems(cluster, on)
    yield from setting_problems(cluster, cluster.overrides, "cluster.overrides", on)
    if "advertise_addr" in cluster.overrides:
        text = "belongs to a single node; set it in the `overrides` of a step"
        yield Problem("cluster.overrides.advertise_addr", text)
    if cluster.labels:
        yield from _labels(cluster, dict.fromkeys([*cluster.node_regions, *later]))


def _interval_problems(seconds: object, key: str) -> Problems:
    """Yield an error for a timer so short that simulated time would hardly advance."""
    if isinstance(seconds, float) and 0 < seconds < SECONDS_MIN:
        yield Problem(key, f"must be at least 1ms, got {write_duration(seconds)}")


def _scale_problems(cluster: ScenarioCluster) -> Problems:
    for name, value in profile_settings(cluster.profile, cluster.scale).items():
        is_scaled = name in DURATION_SETTINGS and name not in cluster.settings
        if is_scaled and any(_interval_problems(value, name)):
            text = f"must leave `{name}` at least 1ms, got {cluster.scale:g}"
            yield Problem("cluster.scale", text)
            return


def _raft_options(cluster: ScenarioCluster) -> Problems:
    """Yield errors for the options of servers in a cluster that has none."""
    if cluster.raft_protocol == "3":
        yield Problem("cluster.raft-protocol", "requires raft: true")
    if cluster.cleanup:
        text = "requires raft: true, because the leader performs the cleanup"
        yield Problem("cluster.cleanup", text)


def _product(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield errors for settings that users of the cluster's product cannot change."""
    product = cluster.definition
    if product is SWIMNOMAD:
        for name in cluster.overrides:
            if name in TCP_TYPES or name in DSKIT_TYPES:
                yield Problem(f"cluster.overrides.{name}", "needs the product loki, mimir or tempo")
        return
    try:
        if not cluster.is_wan_pool:
            product.check_profile(cluster.profile)
    except UsageError as error:
        yield Problem("cluster.profile", str(error))
    if cluster.scale != 1:
        yield Problem("cluster.scale", f"{product.title} cannot scale its timings; remove this key")
    for name in cluster.overrides:
        try:
            product.setting(name)
        except UsageError as error:
            yield Problem(f"cluster.overrides.{name}", str(error))
    is_real = capabilities(on).runs_programs and cluster.main_program != OWN_AGENT
    if product.packets == "tcp" and not capabilities(on).is_simulated and not is_real:
        text = f"{product.title} sends packets over TCP, which is not supported on {on}"
        yield Problem("cluster.product", f"{text}; use --on sim")


def _version(cluster: ScenarioCluster) -> Problems:
    product = cluster.main_program.definition if cluster.program else cluster.definition
    if cluster.version and not re.fullmatch(VERSION, cluster.version):
        yield Problem(
            "cluster.version", f"expected a version such as 1.7.3, got {cluster.version!r}"
        )
    elif cluster.version and not (product and product.has_versions):
        yield Problem("cluster.version", "no particular version of this product is simulated")


def cpu_problems(fraction: float, key: str) -> Problems:
    """Yield an error if the kernel cannot limit a process to this fraction of a CPU."""
    if not SHARE_MIN <= fraction < 1:
        text = f"expected at least {SHARE_MIN:.1%} and less than 100%, got {100 * fraction:g}%"
        yield Problem(key, text)


def node_setting_problems(
    cluster: ScenarioCluster, overrides: Mapping[str, object], key: str, on: str
) -> Problems:
    """Yield errors for the `overrides` of a step or a group, which apply to some nodes only."""
    if not overrides:
        return
    if not capabilities(on).has_node_settings:
        yield Problem(key, f"not supported on {on}; use --on sim or --on hosts")
    elif cluster.main_program.command:
        yield Problem(key, "cannot be applied to a command; use another `program`")
    if "retry_interval" in overrides:
        yield Problem(f"{key}.retry_interval", "applies to all nodes; set it in cluster.overrides")
    for name in overrides:
        try:
            cluster.definition.setting(name)
        except UsageError as error:
            yield Problem(f"{key}.{name}", str(error))
    yield from setting_problems(cluster, overrides, key, on)


def setting_problems(
    cluster: ScenarioCluster, overrides: Mapping[str, object], key: str, on: str
) -> Problems:
    """Yield errors for `overrides`, of the cluster or a step, that nodes would reject."""
    settings = {**cluster.settings, **overrides}
    try:
        swim = gossip_settings(cluster.profile, cluster.scale, settings)
        serf_settings(settings, SerfConfig(swim=swim)).validate()
    except UsageError as error:
        yield Problem(key, str(error))
    for name, allowed in RANGES.items():
        if name in overrides and overrides[name] not in allowed:
            text = f"expected {allowed[0]} to {allowed[-1]}, got {overrides[name]}"
            yield Problem(f"{key}.{name}", text)
    for name in filter(DURATION_SETTINGS.__contains__, overrides):
        yield from _interval_problems(overrides[name], f"{key}.{name}")
    for name in (*HEARTBEAT_TYPES, *SNAPSHOT_TYPES, *_POSITIVE):
        if isinstance(value := overrides.get(name), int | float) and value <= 0:
            yield Problem(f"{key}.{name}", "must be greater than 0")
    if isinstance(limit := overrides.get("name_bytes_max"), int):
        name = max(map(".".join, cluster.node_regions.items()), key=len, default="")
        if len(name) > limit:
            yield Problem(f"{key}.name_bytes_max", f"too small for the member name {name}")
    if overrides.get("protocol_version") == 2 and cluster.definition.has_nomad_core:
        text = "version 2 cannot carry the tags of a server; expected 3 to 5"
        yield Problem(f"{key}.protocol_version", text)
    if address := overrides.get("advertise_addr"):
        try:
            IPv4Address(address)
        except ValueError:
            yield Problem(f"{key}.advertise_addr", f"expected an IPv4 address, got {address!r}")
    if not capabilities(on).is_simulated:
        yield from override_problems(cluster.profile, overrides, key)
        for name in filter(overrides.__contains__, SNAPSHOT_TYPES):
            yield Problem(f"{key}.{name}", f"not supported on {on}; use --on sim")


def _labels(cluster: ScenarioCluster, names: Iterable[str]) -> Problems:
    """Require nodes for every label, and at most one label for each of `names`."""
    holders: dict[str, str] = {}
    for label, targets in cluster.labels.items():
        key = f"cluster.labels.{label}"
        if not label:
            yield Problem(key, f"expected {_ALLOWED}, got an empty label")
        yield from text_problems(label, key)
        if not targets:
            yield Problem(key, "expected node names or globs, got none")
        for target in targets:
            found = [] if is_random(target) else matching(target, names, cluster.node_places)
            if not found:
                text = f"{target!r} matches no node; expected node names or globs"
                yield Problem(key, text)
            for name in found:
                other = holders.setdefault(name, label)
                if other != label:
                    text = f"{name} already has the label {other!r}; a node can have only one"
                    yield Problem(key, text)
                    return


def text_problems(label: str, key: str) -> Problems:
    """Yield errors in a label's text. An empty text means no label."""
    try:
        size = len(label.encode())
    except UnicodeEncodeError:
        yield Problem(key, f"expected {_ALLOWED}, got {label!r}")
        return
    if size > LABEL_BYTES_MAX:
        yield Problem(key, f"expected {_ALLOWED}, got {size} bytes")


_ALLOWED = f"1 to {LABEL_BYTES_MAX} bytes of UTF-8 text"


def setting_name_problems(programs: Sequence[Program], names: Iterable[str], key: str) -> Problems:
    """Yield errors for settings that one of the programs does not have."""
    for program, name in itertools.product(programs, names):
        try:
            # The simulator adds the TCP transport and the ring, if the product has them.
            is_added = program is OWN_AGENT and (name in TCP_TYPES or name in DSKIT_TYPES)
            if program.definition and not is_added:
                program.definition.setting(name)
        except UsageError as error:
            yield Problem(f"{key}.{name}", str(error))
