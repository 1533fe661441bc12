"""Probe a cluster that `--attach` has found: each of its gossip pools, from inside its network."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.cluster import RunningCluster
from swimnomad.errors import ClusterRefusal
from swimnomad.scenario.backends.attach.describe import timings_of
from swimnomad.tools.probe.request import ADDRESSES_MAX, ProbeRequest, read_request


class AttachedPool(NamedTuple):
    """The members of one gossip pool, and how to probe them."""

    title: str
    """The datacenter and its leader; empty if the cluster has only one pool."""
    members: Sequence[AttachedNode]
    request: ProbeRequest


def attached_pools(running: RunningCluster, arguments: Mapping[str, Any]) -> list[AttachedPool]:
    """Return the pools, largest first, given the arguments of `read_request`.

    Raises:
        ClusterRefusal: If the cluster is read-only, or no member is running.
    """
    if running.is_read_only:
        remedy = "pass a gossip address, on a machine or in a pod that can reach it"
        raise ClusterRefusal(f"{running.place.title} is read-only; {remedy}")
    members = [node for node in running.roster.members.values() if node.condition != "stopped"]
    if not members:
        raise ClusterRefusal(f"no member of {running.place.title} is running")
    if running.has_several_datacenters:
        running.run(running.survey.examine)  # The members' tags are more reliable than settings.
    if not running.has_several_datacenters:
        return [AttachedPool("", members, _request(running, members, arguments))]
    titles, pools = running.run(running.pool_titles), []
    for pool, title in titles.items():
        nodes = [node for node in members if node.pool == pool]
        request = _request(running, nodes, arguments)
        note = f"This covers the datacenter {title}; the WAN pool was not tested."
        request = replace(
            request, duration=request.duration / len(titles), notes=(*request.notes, note)
        )
        pools.append(AttachedPool(title, nodes, request))
    return sorted(pools, key=lambda pool: -len(pool.members))


def _request(
    running: RunningCluster, nodes: Sequence[AttachedNode], arguments: Mapping[str, Any]
) -> ProbeRequest:
    first, notes = nodes[0], list(running.place.notes)
    cluster = timings_of(first.documents, first.program, notes)
    addresses = [f"{node.host}:{node.port}" for node in nodes[:ADDRESSES_MAX]]
    request = read_request(
        **{**arguments, "addresses": addresses, "product": first.program.product}
    )
    product = cluster.definition
    names = running.place.generated_names()
    if product.logs and product.logs.random_names:
        names |= {node.host: node.name for node in running.roster.members.values()}
    if first.container:
        notes.append("Round trips from here include the relay through a helper container.")
    return replace(
        request,
        profile=cluster.profile,
        settings={
            key: value for key, value in cluster.overrides.items() if key in product.settings
        },
        keys=request.keys or tuple(first.keyring.keys),
        label=first.label if arguments["label"] is None else request.label,
        notes=(*request.notes, *dict.fromkeys(notes)),
        names=names,
    )
