"""Validation of `cluster.groups`."""

from swimnomad.base.suggestions import choices
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import NodeGroup, ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import CLIENTS, NAME_ALLOWED, SERVERS, is_name
from swimnomad.scenario.spec.validate_cluster import cpu_problems, node_setting_problems


def group_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield the errors in `cluster.groups`."""
    places, zones = cluster.all_places, cluster.zones or cluster.regions
    for name, group in cluster.groups.items():
        key = f"cluster.groups.{name}"
        if not is_name(name):
            yield Problem(key, f"expected {NAME_ALLOWED}, got {name!r}")
        elif name in places or name in places.values() or name in (SERVERS, CLIENTS, "each"):
            yield Problem(key, f"{name!r} is already a target; give the group another name")
        if unknown := [zone for zone in group.zones if zone not in zones]:
            known = choices(unknown[0], zones, "(the cluster has no zones)")
            yield Problem(f"{key}.zones", f"unknown zone {unknown[0]!r}; expected one of {known}")
        elif error := cluster.group_assignment.errors.get(name):
            yield Problem(f"{key}.nodes", error)
        yield from _configuration_problems(cluster, group, key, on)


def _configuration_problems(
    cluster: ScenarioCluster, group: NodeGroup, key: str, on: str
) -> Problems:
    for name, is_set in (("tags", group.tags), ("cpu", group.cpu is not None)):
        if is_set and not capabilities(on).is_simulated:
            yield Problem(f"{key}.{name}", f"not supported on {on}; it works on sim and model")
        elif is_set and cluster.runs_own_code:
            yield Problem(f"{key}.{name}", "not supported with your own code")
    if group.tags and not cluster.definition.serf:
        yield Problem(f"{key}.tags", f"{cluster.definition.title} has no Serf, and so no tags")
    if group.cpu is not None:
        yield from cpu_problems(group.cpu, f"{key}.cpu")
    if "advertise_addr" in group.overrides:
        text = "belongs to a single node; set it in the `overrides` of a step"
        yield Problem(f"{key}.overrides.advertise_addr", text)
    yield from node_setting_problems(cluster, group.overrides, f"{key}.overrides", on)
