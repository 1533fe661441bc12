"""Builds the nodes of a cluster from its workloads, for Helm values and for `--like`."""

from collections.abc import Sequence
from itertools import cycle

from msgspec.structs import replace

from swimnomad.products.workloads import Workload
from swimnomad.scenario.spec.cluster import ClusterKeys, NodeGroup, ScenarioCluster
from swimnomad.scenario.spec.features import declared


def with_workloads(cluster: ScenarioCluster, workloads: Sequence[Workload]) -> ScenarioCluster:
    """Return a cluster whose nodes are those of the workloads, with a group for each.

    If some nodes have zones, the others are spread over those zones in turn.
    """
    pods = {name: zone for workload in workloads for name, zone in workload.pods.items()}
    zones: dict[str, list[str]] = {zone: [] for zone in pods.values() if zone}
    in_turn = cycle(list(zones))
    for name, zone in pods.items() if zones else ():
        zones[zone or next(in_turn)].append(name)
    cluster = replace(
        cluster,
        nodes=ScenarioCluster().nodes if zones else tuple(pods),
        zones={zone: tuple(names) for zone, names in zones.items()},
        groups={workload.name: NodeGroup(tuple(workload.pods)) for workload in workloads},
    )
    for kind in declared(ClusterKeys, "keys", cluster.features):
        cluster = cluster.with_keys(cluster.of(kind).for_workloads(workloads))
    return cluster
