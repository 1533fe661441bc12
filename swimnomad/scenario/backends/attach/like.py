"""Reads a running cluster for `--like`. It sends only read requests, and injects no fault."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, natural_order, plural
from swimnomad.base.texts import printable
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.cluster import RunningCluster
from swimnomad.clusters.places.kubernetes import KubernetesPlace
from swimnomad.clusters.places.place import AttachOptions, Place
from swimnomad.errors import ClusterRefusal
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.nomad import NOMAD
from swimnomad.products.product import version_in
from swimnomad.products.state.views import NodeView
from swimnomad.scenario.backends.attach.describe import attach, timings_of
from swimnomad.scenario.backends.attach.like_ring import (
    INGESTERS,
    effective_configuration,
    ingester_zones,
    workloads_of,
)
from swimnomad.scenario.backends.attach.like_workload import workload_rollout
from swimnomad.scenario.files.like import Likeness
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.described import with_workloads
from swimnomad.scenario.spec.targets import is_name
from swimnomad.scenario.steps.rollout import RolloutStep

PAUSE = 10.0
"""Seconds between two nodes of a rollout, if no orchestrator says otherwise."""


def read_likeness(target: str) -> Likeness:
    """Read the cluster at a target of `--attach`. Raises as `open_cluster`."""
    with attach(AttachOptions(target), "read") as running:
        return running.run(partial(_read, running, target))


async def _read(running: RunningCluster, target: str) -> Likeness:
    place = running.place
    views = await _read_views(running)
    is_kubernetes = isinstance(place, KubernetesPlace)
    # A workload replaces its broken pods too, but nothing is known about another stopped node.
    nodes = [n for n in place.roster.members.values() if is_kubernetes or n.condition != "stopped"]
    if not nodes:
        raise ClusterRefusal(f"no member of {place.title} is running")
    if not (nodes := _gossiping(nodes, place)):
        raise ClusterRefusal(f"{place.title} does not use memberlist, so nothing can be simulated")
    nodes.sort(key=lambda node: (not node.is_server, natural_order(node.name)))
    nodes = [node for node in nodes if node.region == nodes[0].region]
    # The leader's view has Autopilot's settings.
    view = max(views, key=lambda one: (len(one.settings or ()), len(one.alive)), default=NodeView())
    notes = list(place.notes)
    zones = ingester_zones(nodes, views)
    model = next((node for node in nodes if node.name in zones), nodes[0])
    cluster = _settings(model, await effective_configuration(place, model, views), view, notes)
    cluster = _with_members(cluster, nodes, view, zones)
    if cluster.definition.earlier:  # The other products are simulated in one version only.
        version = version_in(view.version) or await nodes[0].version()
        cluster = replace(cluster, version=version or cluster.version)
    if isinstance(place, KubernetesPlace):
        rollout, rolled, rollout_notes = await workload_rollout(place, cluster)
        cluster = replace(cluster, version=cluster.version or version_in(place.image_tag))
    else:
        rollout, rolled, rollout_notes = _plain_rollout(nodes[0]), None, [_plain_note(nodes[0])]
    notes = [_summary(place, cluster), *notes, *_limits(place, cluster, model, view)]
    return Likeness(
        target, cluster, rollout, _for_output(notes), _for_output(rollout_notes), rolled
    )


def _gossiping(nodes: Sequence[AttachedNode], place: Place) -> list[AttachedNode]:
    """Drop the nodes that say that they do not gossip, and the other pods of their workloads."""
    loners = {node.name for node in nodes if node.view and not node.view.uses_gossip}
    if isinstance(place, KubernetesPlace):
        for group in place.inventory.groups.values():
            names = {pod.metadata.name for pod in group.pods}
            loners |= names if names & loners else set()
    return [node for node in nodes if node.name not in loners]


def _for_output(notes: Sequence[str]) -> tuple[str, ...]:
    return tuple(map(printable, dict.fromkeys(notes)))


async def _read_views(running: RunningCluster) -> list[NodeView]:
    """Find out the role of each node, and return the answers of those that have an API."""
    place = running.place
    await place.connect()
    if place.reads_views:
        views = [node.view for node in place.roster.nodes.values() if node.view]
    else:
        await running.survey.drop_non_members()
        await running.keep_one_datacenter()
        reader = place.state_reader()
        views = list((await reader.read()).views) if reader else []
    return [view for view in views if view.has_answered]


def _settings(
    node: AttachedNode, documents: Sequence[ConfigDocument], view: NodeView, notes: list[str]
) -> ScenarioCluster:
    """Return a cluster with the settings of a node. Those from its API are the ones in effect."""
    assumptions: list[str] = []
    cluster = timings_of(documents, node.program, assumptions)
    if assumptions and view.settings:
        assumptions = ["Assumed the defaults for the settings that the API does not show."]
    notes += assumptions
    product, defaults = (
        cluster.definition,
        cluster.definition.values(version=view.version or cluster.version),
    )
    shown: dict[str, object] = {**(view.settings or {})}
    shown |= {"raft_protocol": view.raft.protocol} if view.raft else {}
    shown |= {"encrypt": view.is_encrypted} if view.is_encrypted is not None else {}
    known = {name: value for name, value in shown.items() if name in product.changeable}
    overrides = {**cluster.overrides, **known}
    changed = {name: value for name, value in overrides.items() if value != defaults.get(name)}
    return replace(cluster, overrides=changed, encrypt=bool(changed.get("encrypt")))


def _with_members(
    cluster: ScenarioCluster,
    nodes: Sequence[AttachedNode],
    view: NodeView,
    zones: Mapping[str, str],
) -> ScenarioCluster:
    """Add the place's nodes, and the other members that a view has. Servers come first.

    `zones` has the zone of each ingester.
    """
    is_server = {node.name: node.is_server for node in nodes}
    known = {text for node in nodes for text in (node.name, node.member, *node.hosts)}
    known |= {node.view.name for node in nodes if node.view}
    for member in sorted(view.alive, key=lambda member: natural_order(member.name)):
        if member.pool == view.pool and known.isdisjoint((member.name, member.host)):
            is_server[member.name] = bool(member.raft_address)
    ordered = sorted(is_server, key=lambda name: not is_server[name])
    names = [name if is_name(name) else f"member-{rank}" for rank, name in enumerate(ordered, 1)]
    if cluster.definition.ingesters:
        workloads = workloads_of(dict(zip(ordered, names, strict=True)), zones)
        return replace(with_workloads(cluster, workloads), start="ready")
    servers = tuple(names[: sum(is_server.values())])
    clients = sum(not client.is_down for client in view.clients or ())
    return replace(
        cluster,
        nodes=tuple(names),
        raft=bool(servers),
        servers=servers if len(servers) < len(names) else (),
        clients=clients if cluster.definition is NOMAD else 0,
        start="ready",
    )


def _plain_rollout(node: AttachedNode) -> RolloutStep:
    return RolloutStep(how="leave" if node.leaves_on_sigterm else "kill", pause=PAUSE)


def _plain_note(node: AttachedNode) -> str:
    how = "leaves gracefully" if node.leaves_on_sigterm else "exits without leaving"
    return (
        f"On SIGTERM, {node.name} {how}. Assumed that all nodes do, that they are restarted one at"
        f" a time, {PAUSE:g} s apart, and that they keep their addresses and data."
    )


def _summary(place: Place, cluster: ScenarioCluster) -> str:
    servers, names = len(cluster.server_names), list(cluster.node_places)
    roles = f", of which {servers} {'is a server' if servers == 1 else 'are servers'}"
    version = f", version {cluster.version}" if cluster.version else ""
    size = f"{plural(len(names), 'member')} ({abbreviated(names)})"
    if cluster.definition.ingesters:
        ingesters = sum(group == INGESTERS for group in cluster.node_groups.values())
        size += f", with {plural(ingesters, 'ingester')}"
        size += f" in {plural(len(cluster.zones), 'zone')}" if cluster.zones else ""
    return f"Read {place.title}{version}: {size}{roles if servers else ''}."


def _limits(
    place: Place, cluster: ScenarioCluster, model: AttachedNode, view: NodeView
) -> Iterator[str]:
    """Yield what was not read, and what is not simulated."""
    product = cluster.definition
    if not view.url and product.api:
        yield "No node's API could be read, so members elsewhere are missing."
    if product.earlier and not cluster.version:
        yield f"Assumed the current release of {product.title}."
    if down := [node.name for node in place.roster.members.values() if node.condition != "running"]:
        yield f"Not running now: {abbreviated(down)}. The simulated cluster starts healthy."
    pools = {member.pool for member in view.alive}
    regions = {node.region for node in place.roster.members.values()}
    if len(pools) > 1 or len(regions) > 1:
        yield "Other regions were left out."
    if cluster.unsimulated:
        yield f"Not simulated: {abbreviated(list(cluster.unsimulated))}."
    yield f"Assumed that all nodes have the settings of {model.name}. The network was not read."
