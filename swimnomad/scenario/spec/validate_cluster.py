"""Validation of the `cluster` section: size, settings, labels and servers.

A label (memberlist's packet label) separates clusters that can reach each other: a node rejects
every packet and connection whose label differs from its own.
"""

import re
from collections import Counter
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
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.protocol.gossip_settings import SECONDS_MIN, gossip_settings, serf_settings
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import profile_settings
from swimnomad.protocol.wire.labels import LABEL_BYTES_MAX
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.settings import DURATION_SETTINGS, override_problems
from swimnomad.scenario.spec.targets import is_name, is_random, matching
from swimnomad.scenario.spec.units import write_duration
from swimnomad.scenario.spec.validate_names import initial_name_problems
from swimnomad.sim.model_limits import MEMBERS_MAX
from swimnomad.sim.tcp_packets import TCP_TYPES
lazy from swimnomad.base.cpu_quotas import SHARE_MIN
lazy from swimnomad.scenario.spec.validate_payloads import payload_problems

_POSITIVE = ("graceful_timeout", "heartbeat_period", "heartbeat_timeout")


def size_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield an error if the backend does not support a cluster of this size."""
    total = cluster.size
    least, most = capabilities(on).nodes_min, capabilities(on).nodes_max
    if not least <= total <= most:
        hint = f", or up to {MEMBERS_MAX} with `run --on model`" if on == "sim" and total else ""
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
    yield from _raft(cluster)
    yield from _app(cluster, on)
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
    yield from _nomad_clients(cluster, on)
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


def _app(cluster: ScenarioCluster, on: str) -> Problems:
    if not cluster.app:
        if cluster.app_dir or cluster.app_loop:
            yield Problem(f"cluster.app-{'dir' if cluster.app_dir else 'loop'}", "requires `app`")
        if cluster.app_members:
            yield Problem("cluster.app-members", "requires `app`")
    elif cluster.app_members and not re.fullmatch(r"[\w.]+:[\w.]+", cluster.app_members):
        text = f"expected package.module:function, got {cluster.app_members!r}"
        yield Problem("cluster.app-members", text)
    elif not re.fullmatch(r"[\w.]+:[\w.]+", cluster.app):
        yield Problem("cluster.app", f"expected package.module:function, got {cluster.app!r}")
    elif not capabilities(on).runs_python:
        yield Problem("cluster.app", f"not supported on {on}; use --on sim")
    elif cluster.product or cluster.raft:
        yield Problem("cluster.app", "requires a scenario without `product`, `raft` and `servers`")
    elif cluster.start != "empty":
        text = f"cannot be {cluster.start} with `app`, which joins by itself"
        yield Problem("cluster.start", text)


def _raft(cluster: ScenarioCluster) -> Problems:
    """Yield errors in the Raft options."""
    if cluster.raft_protocol == "3" and not cluster.raft:
        yield Problem("cluster.raft-protocol", "requires raft: true")
    if cluster.cleanup and not cluster.raft:
        yield Problem(
            "cluster.cleanup", "requires raft: true, because the leader performs the cleanup"
        )
    if cluster.raft:
        yield from _servers(cluster)


def _servers(cluster: ScenarioCluster) -> Problems:
    key, product = (
        "cluster.raft" if cluster.servers == () else "cluster.servers",
        cluster.definition,
    )
    places, regions = cluster.node_places, cluster.node_regions
    if isinstance(cluster.servers, int):
        most = min(cluster.sizes.values())
        if not 1 <= cluster.servers <= most:
            text = (
                f"expected 1 to {most} of the nodes, got {cluster.servers}; servers count as nodes"
            )
            yield Problem(key, text)
    else:
        for target in cluster.servers:
            if not matching(target, places, dict(places)):
                yield Problem(key, f"{target!r} matches no node; expected a number, names or globs")
    counts = Counter(regions[name] for name in cluster.server_names)
    for region in cluster.sizes:
        if counts[region] > SERVERS_MAX:
            text = f"supports up to {SERVERS_MAX} servers per region, got {counts[region]}"
            hint = (
                "; use `servers` to make only some nodes servers" if cluster.servers == () else ""
            )
            yield Problem(key, f"{text} in {region}{hint}")
        elif not counts[region]:
            yield Problem(key, f"{region} has no server")
    if cluster.has_clients and not product.clients_gossip:
        yield Problem(key, no_clients(product.title))


def no_clients(title: str) -> str:
    """Return the error for clients in a pool that has only servers."""
    return (
        f"the clients of {title} do not gossip, so they cannot be among the nodes; "
        "give only the servers as nodes, and the number of clients in `clients`"
    )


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
    is_command = capabilities(on).runs_programs and cluster.main_program.command
    if product.packets == "tcp" and not capabilities(on).is_simulated and not is_command:
        text = f"{product.title} sends packets over TCP, which is not supported on {on}"
        yield Problem("cluster.product", f"{text}; use --on sim")


def _nomad_clients(cluster: ScenarioCluster, on: str) -> Problems:
    key, clients = "cluster.clients", cluster.client_places
    if clients and not capabilities(on).has_nomad_clients:
        yield Problem(key, f"Nomad clients are not supported on {on}; use sim, live or --attach")
    elif clients and (cluster.regions or cluster.labels) and not capabilities(on).is_attached:
        yield Problem(key, "not supported with several regions or labelled clusters")


def _version(cluster: ScenarioCluster) -> Problems:
    product = cluster.main_program.definition if cluster.program else cluster.definition
    if cluster.version and not re.fullmatch(VERSION, cluster.version):
        yield Problem(
            "cluster.version", f"expected a version such as 1.7.3, got {cluster.version!r}"
        )
    elif cluster.version and not (product and product.earlier):
        yield Problem("cluster.version", "only the versions of Consul and Nomad are simulated")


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
