"""Describes the size of each cluster, and what could not be read."""

import dataclasses
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, natural_order, plural
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.state.model.cluster import Cluster, alive_in
from swimnomad.tools.diagnose.state.model.node import Node, Process, names_of
from swimnomad.tools.diagnose.state.result import ClusterSummary, Unread
from swimnomad.tools.diagnose.state.tolerance import failure_tolerance
from swimnomad.tools.diagnose.state.wording import named, subject

_NOT_ASKED = "it was not asked, since its HTTP address is unknown; pass that address too"


def summaries_of(cluster: Cluster) -> Iterator[ClusterSummary]:
    """Yield a summary of each side of a Raft cluster."""
    if not (cluster.product.has_raft and cluster.running):
        return
    for number in cluster.sides or [0]:
        side = dataclasses.replace(cluster, kept=number)
        leader = side.leader.name if side.leader else None
        voters = tuple(names_of(side.voters))
        yield ClusterSummary(cluster.pool, leader, voters, failure_tolerance(side))


def overview_of(cluster: Cluster) -> str:
    """Say how large a cluster is, and who leads it; empty if that is unknown."""
    if cluster.product.has_raft:
        return _raft_overview(cluster) if cluster.voters else ""
    if cluster.is_standalone:
        return f"{cluster.product.title} is one process, which does not gossip."
    if not cluster.core or cluster.outsiders:
        return ""
    members = set().union(*map(alive_in, cluster.core))
    sentences = [f"{cluster.product.title} has {plural(len(members), 'member')}."]
    for ring, ids in sorted(cluster.rings.items()):
        names = abbreviated(sorted(ids, key=natural_order))
        sentences.append(f"The ring at {ring} has {plural(len(ids), 'instance')}: {names}.")
    return " ".join(sentences)


def _raft_overview(cluster: Cluster) -> str:
    title = " ".join(filter(None, (cluster.product.title, cluster.pool and f"in {cluster.pool}")))
    clients = sum(node.is_up and not node.is_server for node in cluster.nodes.values())
    size = plural(len(cluster.voters), "voter")
    size += f" and {plural(clients, 'live client')}" if clients else ""
    if (leader := cluster.leader) is None:
        return f"{title} has {size}, and no leader."
    if leader.process is Process.RUNNING:
        return f"{title} has {size}, and {leader.name} is the leader. {_tolerance_text(cluster)}"
    return f"{title} has {size}. The leader is said to be {leader.name}. {_tolerance_text(cluster)}"


def _tolerance_text(cluster: Cluster) -> str:
    if (tolerance := failure_tolerance(cluster)) is not None:
        failures = plural(tolerance, "more server failure") if tolerance else "no server failure"
        return f"It tolerates {failures}."
    text = "How many failures it tolerates could not be verified."
    if autopilot := next(filter(None, (node.view.autopilot for node in cluster.running)), None):
        text += f" Autopilot says {autopilot.failure_tolerance}, but is slow to notice a crash."
    return text


def unread_in(clusters: Sequence[Cluster]) -> Iterator[Unread]:
    """Yield what could not be read, grouped by the reason."""
    groups: dict[Unread, list[str]] = {}
    for cluster in clusters:
        for unread, name in _gaps(cluster):
            groups.setdefault(unread, []).append(name)
    for unread, names in groups.items():
        yield replace(unread, nodes=tuple(sorted(names, key=natural_order)))


def _gaps(cluster: Cluster) -> Iterator[tuple[Unread, str]]:
    for node in cluster.nodes.values():
        if node.key in cluster.vouched_clients:
            continue
        view = node.view
        if view.url and not view.has_answered:
            yield Unread((), (), _silence(cluster, view)), node.name
        elif not view.url and node.is_up and node.key in cluster.seats:
            yield Unread((), (), _NOT_ASKED), node.name
        for problem in dict.fromkeys(gap.problem for gap in view.gaps):
            gaps = [gap for gap in view.gaps if gap.problem == problem]
            paths = tuple(filter(None, (gap.path for gap in gaps)))
            permissions = tuple(dict.fromkeys(filter(None, (gap.permission for gap in gaps))))
            yield Unread((), paths, problem, permissions), node.name


def notes_on(clusters: Sequence[Cluster]) -> Iterator[str]:
    """Yield what was left out, and why a live member may not respond."""
    for cluster in clusters:
        yield from _unread_notes(cluster) if cluster.product.has_raft else _address_notes(cluster)
    yield from filter(None, [access_hint(clusters)])
    pools = {member.pool for cluster in clusters for member in cluster.foreign_servers}
    if others := sorted(pools - {cluster.pool for cluster in clusters}):
        yield f"Not examined, since each is a cluster of its own: {abbreviated(others)}."


def access_hint(clusters: Sequence[Cluster]) -> str:
    """Say how to reach live voters that refuse connections; empty if there is no known way."""
    # On Kubernetes, a port-forward does reach loopback.
    hidden = (one for one in clusters if _silent_live_voters(one) and one.objects is None)
    return next((cluster.api.listen_hint for cluster in hidden), "")


def _silent_live_voters(cluster: Cluster) -> list[Node]:
    voters = cluster.voters if cluster.observers else []
    return [node for node in voters if node.is_up and node.view.contact == "silent"]


def _unread_notes(cluster: Cluster) -> Iterator[str]:
    if unread := _silent_live_voters(cluster):
        yield (
            f"Gossip still has {named(unread)} as alive, which also happens for up to a minute"
            " after a crash."
        )


def _silence(cluster: Cluster, view: NodeView) -> str:
    """Say why a node has not answered, with its port if that was a guess."""
    port = urlsplit(view.url).port if view.is_discovered and view.contact == "silent" else None
    is_guess = port not in (None, cluster.product.hints.http_port)
    return f"{view.problem} (port {port})" if is_guess else view.problem


def _address_notes(cluster: Cluster) -> Iterator[str]:
    loners = [node for node in cluster.running if not node.view.uses_gossip]
    if loners and not cluster.is_standalone:
        yield f"{subject(loners, 'says that it does', 'say that they do')} not use memberlist."
    for node in cluster.running:
        if node.view.gossip_port and node.host not in node.view.url:
            yield f"The node at {node.view.url} advertises {node.host}, which was not tested."
