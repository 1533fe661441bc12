"""Decides how long to watch a cluster, and which findings last."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, natural_order, plural
from swimnomad.clusters.state.reader import StateReader, open_reader, require_answer
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.products.catalog import BY_NAME, product_named
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.state import membership, quorum, rings, servers, splits
from swimnomad.tools.diagnose.state.kubernetes.combined import with_objects
from swimnomad.tools.diagnose.state.raft_cluster import (
    Presence,
    RaftCluster,
    clusters_in,
    names_of,
)
from swimnomad.tools.diagnose.state.result import Assessment, ClusterSummary, Unread

WATCH_TIME = 8.0
"""Seconds from the first to the last reading of a cluster that does not look healthy."""
_RULES = (
    quorum.find_leaderless,
    servers.find_dead_voters,
    servers.find_clones,
    servers.find_unreplicated,
    servers.find_stalled,
    membership.find_outsiders,
    membership.find_lost_clients,
    membership.find_failed_members,
)
"""The rules for one Raft cluster, most important first."""


def read_state(urls: Sequence[str], product: str | None, *, trusts_members: bool) -> ClusterState:
    """Watch the cluster at the user's addresses. Raises as `open_reader`."""

    async def main() -> ClusterState:
        named = None if product is None else product_named(product)
        state = await watch_state(await open_reader(urls, named, trusts_members=trusts_members))
        require_answer(state.readings[0])
        return state

    return trio.run(main)


async def watch_state(reader: StateReader) -> ClusterState:
    """Read a cluster until it looks healthy twice in a row, or its trouble has lasted."""
    are_quiet: list[bool] = []

    def is_enough(readings: Sequence[Reading]) -> bool:
        last = readings[-1]
        causes = {found.cause for found in _latest_findings(reader.product, readings)}
        are_quiet.append(not causes and not rings.unregistered(last))
        is_unreachable = not any(view.has_answered for view in last.views)
        duration = servers.STALL_TIME if servers.STALLED in causes else WATCH_TIME
        has_lasted = last.time - readings[0].time >= duration
        return are_quiet[-2:] == [True, True] or has_lasted or is_unreachable

    return ClusterState(reader.product.name, tuple(await reader.watch(is_enough)))


def assess(state: ClusterState) -> Assessment:
    """Apply the rules to the readings of a cluster."""
    product, first, last = BY_NAME[state.product], state.readings[0], state.readings[-1]
    before = _latest_findings(product, [first])
    now = _latest_findings(product, state.readings)
    lasting = [
        found
        for found in now
        # That rule has itself compared the first reading with the last.
        if found.cause == servers.STALLED or any(_is_same(found, other) for other in before)
    ]
    doubts = [
        f"This began during the reading, and may pass: {found.summary} Run this command again."
        for found in now
        if found not in lasting
    ]
    ended = [found.summary for found in before if not any(_is_same(found, other) for other in now)]
    notes = []
    if _answering(first) <= _answering(last):
        notes += [f"This healed during the reading: {summary}" for summary in ended]
    else:
        doubts += [f"This was seen, but could not be confirmed: {summary}" for summary in ended]
    clusters = [found for found in _raft_clusters(product, state.readings) if found.answered]
    if product.has_raft:
        overview = [_raft_overview(cluster) for cluster in clusters if cluster.voters]
        blamed = {node for found in now for node in found.nodes}
        doubts += [text for cluster in clusters for text in _raft_doubts(cluster, blamed)]
        notes += _raft_notes(product, clusters)
    else:
        lasting += rings.find_shared_ids(state.readings)
        overview = _pool_overview(product, last)
        if not lasting:
            notes += _pool_notes(product, last, knows_all_nodes=state.kubernetes is not None)
    summaries = [
        ClusterSummary(
            cluster.pool,
            cluster.leader.name if cluster.leader else None,
            tuple(names_of(cluster.voters)),
            cluster.failure_tolerance,
        )
        for cluster in clusters
    ]
    assessment = Assessment(
        state,
        tuple(_dated(found, first.time, last.time) for found in lasting),
        tuple(summaries),
        tuple(overview),
        tuple(unread_in(last, clusters)),
        tuple(doubts),
        tuple(notes),
    )
    return with_objects(assessment, state.kubernetes) if state.kubernetes else assessment


def _answering(reading: Reading) -> set[str]:
    return {view.url for view in reading.views if view.has_answered}


def _raft_clusters(product: Product, readings: Sequence[Reading]) -> list[RaftCluster]:
    """Return the clusters in the last reading."""
    earlier = readings[0] if len(readings) > 1 else None
    return clusters_in(product, readings[-1], earlier) if product.has_raft else []


def _latest_findings(product: Product, readings: Sequence[Reading]) -> list[Finding]:
    """Return what is wrong in the last reading, whether or not it has lasted."""
    if not product.has_raft:
        last = readings[-1]
        return [
            *rings.find_separate_pools(product, last),
            *rings.find_unlisted(product, last),
            *rings.find_differing_rings(last),
            *rings.find_stale_entries(last),
        ]
    clusters = _raft_clusters(product, readings)
    split_pools = splits.splits_in(clusters)
    findings = list(map(splits.split_finding, split_pools))
    pools = {cluster.pool for cluster in clusters} - {""}
    for cluster in clusters:
        own = [found for rule in _RULES for found in rule(cluster)]
        for sides in (sides for sides in split_pools if cluster in sides):
            own = [splits.kept_apart(found, cluster, sides) for found in own]
        prefix = f"{cluster.pool}: " if len(pools) > 1 else ""
        findings += [replace(found, summary=prefix + found.summary) for found in own]
    return findings


def _is_same(one: Finding, other: Finding) -> bool:
    """Return whether two findings from different readings are about the same trouble."""
    if one.cause in quorum.CAUSES:
        return other.cause in quorum.CAUSES
    return one.cause == other.cause and not set(one.nodes).isdisjoint(other.nodes)


def _dated(found: Finding, start: float, end: float) -> Finding:
    observations = tuple(replace(observation, time=end) for observation in found.observations)
    return replace(found, start=start, end=end, observations=observations)


def unread_in(reading: Reading, clusters: Sequence[RaftCluster]) -> Iterator[Unread]:
    """Yield what could not be read, grouped by the reason."""
    groups: dict[Unread, list[str]] = {}
    moved = (voter for cluster in clusters for voter in cluster.having(Presence.MOVED))
    old_hosts = {host_of(voter.peer.address) for voter in moved}
    for view in reading.views:
        if not view.has_answered and view.host not in old_hosts:
            groups.setdefault(Unread((), (), view.problem), []).append(view.name)
        for problem in dict.fromkeys(gap.problem for gap in view.gaps):
            gaps = [gap for gap in view.gaps if gap.problem == problem]
            paths = tuple(gap.path for gap in gaps if gap.path)
            permissions = tuple(dict.fromkeys(gap.permission for gap in gaps if gap.permission))
            groups.setdefault(Unread((), paths, problem, permissions), []).append(view.name)
    problem = "it was not asked, since its HTTP address is unknown; pass that address too"
    for voter in (voter for cluster in clusters for voter in cluster.voters):
        if voter.view is None and voter.presence is not Presence.DOWN:
            groups.setdefault(Unread((), (), problem), []).append(voter.name)
    for unread, nodes in groups.items():
        yield replace(unread, nodes=tuple(nodes))


def _raft_overview(cluster: RaftCluster) -> str:
    reference, tolerance = cluster.reference, cluster.failure_tolerance
    title = " ".join(filter(None, (cluster.product.title, cluster.pool and f"in {cluster.pool}")))
    clients = sum(not member.raft_address for member in reference.alive)
    clients += sum(not c.is_down for view in cluster.answered for c in view.clients or ())
    size = plural(len(cluster.voters), "voter")
    size += f" and {plural(clients, 'live client')}" if clients else ""
    if cluster.leader is None:
        return f"{title} has {size}, and no leader."
    text = f"{title} has {size}, and {cluster.leader.name} is the leader."
    if cluster.leader.presence is not Presence.RUNNING:
        text = f"{title} has {size}. The leader is said to be {cluster.leader.name}."
    if tolerance is None:
        text += " How many failures it tolerates could not be verified."
        if autopilot := next(filter(None, (view.autopilot for view in cluster.answered)), None):
            text += f" Autopilot says {autopilot.failure_tolerance}, but is slow to notice a crash."
        return text
    failures = plural(tolerance, "more server failure") if tolerance else "no server failure"
    text += f" It tolerates {failures}."
    if (planned := reference.bootstrap_expect) > len(cluster.voters):
        text += f" It was set up for {planned} servers (`bootstrap_expect`)."
    return text


def _raft_doubts(cluster: RaftCluster, blamed: set[str]) -> Iterator[str]:
    """Yield what is wrong with a voter that answers, if no finding says so."""
    leader = cluster.leader_view
    for voter in cluster.voters if leader and leader.raft else ():
        why = cluster.why_unhealthy(voter)
        if why and voter.view and voter.view.raft and voter.name not in blamed:
            yield f"{voter.name} {why}. Run this command again."
    foreign = [m for m in cluster.reference.alive if m.raft_address and m.pool != cluster.pool]
    if foreign and 0 < len(cluster.voters) < cluster.reference.bootstrap_expect:
        yield (
            f"{cluster.pool} has fewer voters than `bootstrap_expect`, and the servers"
            f" {abbreviated(names_of(foreign))} are not in it. If one of them should be, correct"
            " its `region` or `datacenter`, and restart it."
        )


def _raft_notes(product: Product, clusters: Sequence[RaftCluster]) -> Iterator[str]:
    assert product.api is not None
    listed = [voter for cluster in clusters for voter in cluster.having(Presence.LISTED)]
    if names := names_of(voter for voter in listed if voter.view):
        yield (
            f"Gossip still has {abbreviated(names)} as alive, which also happens for up to a minute"
            f" after a crash. {product.api.listen_hint}"
        ).rstrip()
    read = {cluster.pool for cluster in clusters}
    members = (member for cluster in clusters for member in cluster.reference.alive)
    if others := sorted({member.pool for member in members} - read - {""}):
        yield f"Not examined, since each is a cluster of its own: {abbreviated(others)}."


def _pool_overview(product: Product, reading: Reading) -> list[str]:
    pools = rings.pools_in(reading)
    if len(pools) != 1:
        return []
    members = {member.full_name for view in pools[0] for member in view.alive}
    entries: dict[str, set[str]] = {}
    for entry in (entry for view in pools[0] for entry in view.ring_entries or ()):
        entries.setdefault(entry.ring, set()).add(entry.id)
    sentences = [f"{product.title} has {plural(len(members), 'member')}."]
    for ring, ids in entries.items():
        names = abbreviated(sorted(ids, key=natural_order))
        sentences.append(f"The ring at {ring} has {plural(len(ids), 'instance')}: {names}.")
    return [" ".join(sentences)]


def _pool_notes(product: Product, reading: Reading, *, knows_all_nodes: bool) -> Iterator[str]:
    if not knows_all_nodes:
        yield (
            "The API cannot tell whether a node is missing that no member has heard of. If the"
            " count is too low, pass the address of every node."
        )
    for view in reading.views:
        if view.gossip_port and view.host not in view.url:
            yield f"The node at {view.url} advertises {view.host}, which was not tested."
    if any(view.ring_entries for view in reading.views):
        yield (
            "The API cannot tell whether two installations have merged. If you do not recognise"
            f" an instance, forgetting it does not last. {product.hints.isolate}."
        )
    elif product.packets == "tcp":
        yield "No ring was examined, since none of the nodes that were read serves a ring's page."
    if names := rings.unregistered(reading):
        yield f"{abbreviated(names)} had no ring entry, unlike the members with similar names."
