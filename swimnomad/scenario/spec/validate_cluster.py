"""Whether the nodes of a scenario can be started as it says: names, settings, labels, Raft, kinds.

A label (memberlist's packet label) keeps clusters apart that can reach each other: a node refuses
every packet and every stream with another label than its own, or with none.

Real Serf agents have no HTTP API, no Raft and no settings but Serf's own. Faults of links are made
by the network between hosts, so these concern them like everybody.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from swimnomad.errors import UsageError
from swimnomad.nomad.config.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.wire.labels import LABEL_BYTES_MAX
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.settings import override_problems
from swimnomad.scenario.spec.targets import NAME_ALLOWED, is_name, is_random, matching
from swimnomad.sim.model.limits import MEMBERS_MAX

SERVERS_MAX = RaftConfig(id="any", address="any").servers_max
"""Servers of one region."""
SERF_PROFILES = ("lan", "wan", "local")
"""Timings that Serf knows by a name; it can be given no others."""


def size_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Whether a backend takes so many nodes."""
    total = sum(cluster.sizes.values())
    least, most = capabilities(on).nodes_min, capabilities(on).nodes_max
    if not least <= total <= most:
        hint = f", or up to {MEMBERS_MAX} with `run --on model`" if on == "sim" and total else ""
        yield Problem("cluster", f"found {total} nodes; allowed are {least} to {most}{hint}")


def cluster_problems(cluster: ScenarioCluster, on: str, later: Sequence[str]) -> Problems:
    """What is wrong with the nodes that run from the beginning.

    Args:
        cluster: What the file says.
        on: The backend.
        later: The nodes that steps start.
    """
    if not 0 < cluster.scale <= 1000:
        text = f"found {cluster.scale:g}; allowed is a number above 0, up to 1000"
        yield Problem("cluster.scale", text)
    if cluster.regions and not capabilities(on).is_simulated:
        yield Problem("cluster.regions", f"not possible on {on}; use nodes or zones")
    yield from _raft(cluster)
    if cluster.zones and cluster.regions:
        yield Problem("cluster.zones", "cannot be combined with regions; use one of them")
    for kind, places in (("region", cluster.regions), ("zone", cluster.zones)):
        for place in places:
            if not is_name(place):
                yield Problem(f"cluster.{kind}s.{place}", f"not a name for a {kind}")
    yield from _node_names(cluster)
    yield from _settings(cluster, on)
    if cluster.labels:
        yield from _labels(cluster, dict.fromkeys([*cluster.node_regions, *later]))
    if cluster.kind.serf:
        yield from _real_serf(cluster, on, tuple(cluster.node_regions))


def _raft(cluster: ScenarioCluster) -> Problems:
    """Whether the servers could elect a leader, if they shall."""
    if cluster.raft_protocol != "2" and not cluster.raft:
        yield Problem("cluster.raft-protocol", "found without raft: true")
    if cluster.cleanup and not cluster.raft:
        yield Problem("cluster.cleanup", "found without raft: true; only a leader cleans up")
    for region, size in cluster.sizes.items() if cluster.raft else ():
        if size > SERVERS_MAX:
            text = f"found {size} servers in {region}; Raft takes up to {SERVERS_MAX}"
            yield Problem("cluster.raft", text)


def _node_names(cluster: ScenarioCluster) -> Problems:
    seen: dict[str, str] = {}
    section = "cluster.zones" if cluster.zones else "cluster.regions"
    for region, nodes in (cluster.zones or cluster.groups).items():
        key = f"{section}.{region}" if cluster.regions or cluster.zones else "cluster.nodes"
        for name in () if isinstance(nodes, int) else nodes:
            if not is_name(name):
                yield Problem(key, f"found {name!r}; allowed is {NAME_ALLOWED}")
            if name in seen:
                yield Problem(key, f"found {name!r} twice; a name is allowed once")
            seen[name] = region
    if len(cluster.node_regions) != sum(cluster.sizes.values()):
        yield Problem(section, "found a name that a numbered node has, too")


def _settings(cluster: ScenarioCluster, on: str) -> Problems:
    """Whether nodes would start with these settings."""
    try:
        swim = gossip_settings(cluster.profile, cluster.scale, cluster.overrides)
        serf_settings(cluster.overrides, SerfConfig(swim=swim)).validate()
    except UsageError as error:
        yield Problem("cluster.overrides", str(error))
    if not capabilities(on).is_simulated:
        yield from override_problems(cluster)


def _labels(cluster: ScenarioCluster, names: Iterable[str]) -> Problems:
    """Every label has nodes, and every node one label; `names` are all that there ever are."""
    holders: dict[str, str] = {}
    for label, targets in cluster.labels.items():
        key = f"cluster.labels.{label}"
        if not label:
            yield Problem(key, f"found an empty label; allowed is {_ALLOWED}")
        yield from text_problems(label, key)
        if not targets:
            yield Problem(key, "found no node; allowed are names of nodes, globs")
        for target in targets:
            found = [] if is_random(target) else matching(target, names, cluster.node_places)
            if not found:
                text = f"found {target!r}; allowed are names of nodes, started later or not, globs"
                yield Problem(key, text)
            for name in found:
                other = holders.setdefault(name, label)
                if other != label:
                    text = f"found {name}, which has the label {other!r}; a node has one"
                    yield Problem(key, text)
                    return


def text_problems(label: str, key: str) -> Problems:
    """What is wrong with the text of a label; the empty one means none."""
    try:
        size = len(label.encode())
    except UnicodeEncodeError:
        yield Problem(key, f"found {label!r}; allowed is {_ALLOWED}")
        return
    if size > LABEL_BYTES_MAX:
        yield Problem(key, f"found {size} bytes; allowed is {_ALLOWED}")


_ALLOWED = f"a text of 1 to {LABEL_BYTES_MAX} bytes in UTF-8"


def _real_serf(cluster: ScenarioCluster, on: str, names: Sequence[str]) -> Problems:
    """Whether some of the nodes can be real Serf agents."""
    key = "cluster.kind.serf"
    for target in cluster.kind.serf:
        if not matching(target, names, cluster.node_places):
            yield Problem(key, f"found {target!r}; allowed are names of nodes, globs")
    if not capabilities(on).has_real_serf:
        yield Problem(key, f"real Serf agents are not possible on {on}; allowed is hosts")
    if len(cluster.real_serf) == len(names):
        yield Problem(key, "found all nodes; at least one is an agent of ours")
    if cluster.profile not in SERF_PROFILES:
        text = f"found {cluster.profile}; real Serf agents know {', '.join(SERF_PROFILES)}"
        yield Problem("cluster.profile", text)
    if cluster.scale != 1:
        yield Problem("cluster.scale", f"found {cluster.scale:g}; real Serf agents know only 1")
    if cluster.raft:
        yield Problem("cluster.raft", "found with real Serf agents, which elect no leader")
    if any(map(cluster.label_of, cluster.real_serf)):
        yield Problem("cluster.labels", "found for a real Serf agent, which has none")
