"""Validation of the names of nodes."""

from collections.abc import Iterator

from swimnomad.protocol.swim.config import NAME_BYTES_MAX
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import NAME_ALLOWED, is_host_name, is_name
from swimnomad.sim.cluster import name_prefix, node_names

FILE_NAME_BYTES_MAX = 255


def initial_name_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield the errors in the names of the nodes and clients of the `cluster` section."""
    yield from duplicate_problems(cluster)
    regions = cluster.node_regions
    for key, name in keyed_names(cluster):
        yield from node_name_problems(cluster, name, regions.get(name, ""), key, on)


def keyed_names(cluster: ScenarioCluster) -> Iterator[tuple[str, str]]:
    """Yield each listed name with its dotted key, and the longest name that a count generates."""
    section = "cluster.zones" if cluster.zones else "cluster.regions"
    places = cluster.zones or cluster.regions
    for place, nodes in (places or cluster.by_region).items():
        key = f"{section}.{place}" if places else "cluster.nodes"
        if not isinstance(nodes, int):
            yield from ((f"{key}[{index}]", name) for index, name in enumerate(nodes))
        elif nodes and is_name(place):
            yield key, f"{name_prefix(place, len(places) or 1)}-{nodes}"
    for index, name in enumerate(() if isinstance(cluster.clients, int) else cluster.clients):
        yield f"cluster.clients[{index}]", name


def duplicate_problems(cluster: ScenarioCluster) -> Problems:
    """Yield an error for each listed name that another node or client has too."""
    listed = [(key, name) for key, name in keyed_names(cluster) if key.endswith("]")]
    groups = cluster.zones or cluster.by_region
    counts = {place: nodes if isinstance(nodes, int) else 0 for place, nodes in groups.items()}
    clients = cluster.client_places if isinstance(cluster.clients, int) else {}
    generated = node_names(counts) | clients if listed else {}
    seen: set[str] = set()
    for key, name in listed:
        if name in seen:
            yield Problem(key, f"duplicate node name {name!r}")
        elif name in generated:
            yield Problem(key, f"{name!r} conflicts with a generated node name")
        seen.add(name)


def node_name_problems(
    cluster: ScenarioCluster, name: str, region: str, key: str, on: str
) -> Problems:
    """Yield an error if a node cannot have this name. Nomad's clients have no `region`."""
    if not (is_name(name) or (is_host_name(name) and cluster.main_program.command)):
        yield Problem(key, f"expected {NAME_ALLOWED}, got {name!r}", is_about_runs=True)
    size, most = len(name.encode(errors="replace")), FILE_NAME_BYTES_MAX - len(".log")
    if size > most and not capabilities(on).is_simulated:
        text = f"expected a name of at most {most} bytes on {on}, got {size}"
        yield Problem(key, text, is_about_runs=True)
    size += len(f".{region}".encode(errors="replace"))
    limit = cluster.overrides.get("name_bytes_max", NAME_BYTES_MAX)
    if region and isinstance(limit, int) and size > limit:
        yield Problem(key, f"expected at most {limit} bytes for name and region, got {size}")
