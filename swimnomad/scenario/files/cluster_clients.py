"""Reads `cluster.clients`. Those of Nomad stay apart, and those of other products become nodes."""

from collections.abc import Mapping

import msgspec
import yaml

from swimnomad.products.nomad import NOMAD
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.quantities import NODES_MAX, Nodes
from swimnomad.scenario.spec.validate_names import duplicate_problems, keyed_names


def with_clients(
    cluster: ScenarioCluster, reader: Reader, found: Mapping[str, yaml.Node]
) -> ScenarioCluster:
    """Return a cluster whose section has `clients` among the keys in `found`."""
    if not {"nodes", "zones", "regions"} & found.keys() and isinstance(cluster.servers, int):
        cluster = msgspec.structs.replace(cluster, nodes=cluster.servers)
    if reader.has_nomad_clients:
        return cluster
    # Validation decides on Nomad's clients, because an attached cluster may have several regions.
    if (cluster.regions and cluster.definition is not NOMAD) or not 1 <= cluster.size <= NODES_MAX:
        text = f"expected a single region with at most {NODES_MAX} nodes"
        reader.fail_at("cluster.clients", text)
    if cluster.definition is NOMAD:
        return cluster
    reader.report(duplicate_problems(cluster))
    merged = _with_gossiping_clients(cluster)
    written = {name: key for key, name in keyed_names(cluster)}
    for key, name in keyed_names(merged):
        reader.alias(key, written.get(name, "cluster"))
    return merged


def _with_gossiping_clients(cluster: ScenarioCluster) -> ScenarioCluster:
    """Add the clients to the nodes. The servers stay the same."""
    places = cluster.all_places
    servers = cluster.server_names or tuple(cluster.node_places)
    names = (*cluster.node_places, *cluster.client_places)
    cluster = msgspec.structs.replace(cluster, servers=servers, clients=0)
    if not cluster.zones:
        return msgspec.structs.replace(cluster, nodes=names)
    zones: dict[str, Nodes] = {
        zone: tuple(name for name in names if places[name] == zone) for zone in cluster.zones
    }
    return msgspec.structs.replace(cluster, zones=zones)
