"""Finds the ingesters of a running Loki, Mimir or Tempo, with their zones and their settings."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from swimnomad.base.prose import natural_order
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.place import Place
from swimnomad.clusters.state.access import NoReply
from swimnomad.errors import UsageError
from swimnomad.products.configuration.documents import ConfigDocument, parse_document
from swimnomad.products.configuration.settings import BLOCKS
from swimnomad.products.configuration.values import values_at
from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.views import INGESTER_RINGS, LIVE_STORE_RING, NodeView
from swimnomad.products.workloads import Workload
from swimnomad.scenario.spec.targets import is_name

INGESTERS = "ingesters"
"""The name of their group."""
_ZONE_AT = (
    *("ingester.lifecycler.availability_zone", "-ingester.availability-zone"),
    *("ingester.ring.instance_availability_zone", "-ingester.ring.instance-availability-zone"),
    "-live-store.instance-availability-zone",
)


def ingester_zones(nodes: Sequence[AttachedNode], views: Sequence[NodeView]) -> dict[str, str]:
    """Return the zone of each ingester, or an empty string, by the ring or else by its settings."""
    rings = (*INGESTER_RINGS, LIVE_STORE_RING)
    entries = [one for view in views for one in view.ring_entries or () if one.ring in rings]
    by_id = {key: one.zone for one in entries for key in (one.id, host_of(one.address))}
    zones = {}
    for node in nodes:
        listed = [by_id[key] for key in (node.name, *node.hosts) if key in by_id]
        if listed or _runs_ingester(node, is_assumed=not entries):
            zones[node.name] = next(iter(listed), _configured_zone(node))
    for member in (member for view in views for member in view.alive):
        if member.host in by_id and not any(member.host in node.hosts for node in nodes):
            zones[member.name] = by_id[member.host]
    return zones


def _runs_ingester(node: AttachedNode, *, is_assumed: bool) -> bool:
    """Return whether a node's `-target` has an ingester. The default target has one."""
    product = node.program.definition
    if not (product and product.ingesters):
        return False
    if not (targets := [*values_at(node.documents, ("-target",))]):
        return is_assumed
    return not {*product.ingesters.targets, "live-store"}.isdisjoint(targets[-1].split(","))


def _configured_zone(node: AttachedNode) -> str:
    return ["", *values_at(node.documents, _ZONE_AT)][-1]


def workloads_of(names: Mapping[str, str], zones: Mapping[str, str]) -> list[Workload]:
    """Return the ingesters and the other members. `names` has each one's name in the scenario."""
    ingesters = {
        names[name]: zone if is_name(zone) else re.sub(r"\W", "-", zone, flags=re.ASCII)
        for name, zone in sorted(zones.items(), key=lambda item: natural_order(item[0]))
        if name in names
    }
    others = {name: "" for name in names.values() if name not in ingesters}
    workloads = Workload(INGESTERS, ingesters, True), Workload("others", others, False)
    return [workload for workload in workloads if workload.pods]


async def effective_configuration(
    place: Place, node: AttachedNode, views: Sequence[NodeView]
) -> Sequence[ConfigDocument]:
    """Return the configuration that a node's API shows, or else its files and command line."""
    product, reader = node.program.definition, place.state_reader()
    read = product.api.read_configuration if product and product.api else None
    view = next((one for one in views if one is node.view or one.host in node.hosts), None)
    if read and reader and view:
        with suppress(NoReply, UsageError):
            if text := await read(reader.requests_to(view)):
                return [parse_document(text, Path("the configuration page.yaml"), BLOCKS)]
    return node.documents
