"""Whether a server can be stopped without losing the quorum.

Every voter is asked itself, because Autopilot's health and the member list both lag a crash.
"""

from __future__ import annotations

from collections.abc import Sequence

from swimnomad.base.names import Value
from swimnomad.base.prose import listed, plural
from swimnomad.base.suggestions import choices
from swimnomad.clusters.state.reader import StateReader
from swimnomad.errors import UsageError
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.state.assessment import unread_in
from swimnomad.tools.diagnose.state.raft_cluster import RaftCluster, Voter, clusters_in
from swimnomad.tools.diagnose.state.result import Unread


class StopSafety(Value, frozen=True):
    """The answer for one node."""

    is_safe: bool
    reason: str
    unread: tuple[Unread, ...] = ()


async def wait_safe_to_stop(reader: StateReader, node: str, timeout: float) -> StopSafety:
    """Read a cluster until stopping a node is safe twice in a row, or `timeout` seconds are over.

    Raises:
        UsageError: If the product has no Raft, or a cluster that could be read has no such node.
    """
    if not reader.product.has_raft:
        raise UsageError(
            f"--safe-to-stop checks a Raft quorum, and {reader.product.title} has none"
        )
    answers: list[StopSafety] = []

    def is_enough(readings: Sequence[Reading]) -> bool:
        answers.append(_safety_of(reader.product, readings[-2:], reader.url_of(node) or node))
        if answers[-1].is_safe:
            return len(answers) > 1 and answers[-2].is_safe
        return readings[-1].time - readings[0].time >= timeout

    await reader.watch(is_enough)
    return answers[-1]


def _safety_of(product: Product, readings: Sequence[Reading], node: str) -> StopSafety:
    """Judge the last reading for a name, an IP address or a URL."""
    *earlier, reading = readings
    clusters = clusters_in(product, reading, *earlier)
    unread = tuple(unread_in(reading, clusters))
    for cluster in clusters:
        if matches := [voter for voter in cluster.voters if node in _names_of(voter)]:
            return StopSafety(*_judge(cluster, matches), unread)
    # A name that is not a voter's may be one that could not be read.
    if not all(cluster.leader and cluster.reference.members for cluster in clusters):
        return StopSafety(False, "no leader could be asked who the voters are", unread)
    known = {name: cluster for cluster in clusters for name in _other_names(cluster)}
    if node not in known:
        voters = [voter.name for cluster in clusters for voter in cluster.voters]
        raise UsageError(f"unknown node {node!r}; the voters are {choices(node, voters)}")
    is_safe, reason = _judge(known[node], [])
    return StopSafety(is_safe, f"it is not a voter, and {reason}", unread)


def _names_of(voter: Voter) -> set[str]:
    names = {voter.name, voter.peer.address, host_of(voter.peer.address)}
    if voter.view is not None:
        names.add(voter.view.url)
    if voter.member is not None:
        names |= {voter.member.name, voter.member.full_name}
    return names - {""}


def _other_names(cluster: RaftCluster) -> list[str]:
    members = cluster.reference.members or ()
    own = [member for member in members if member.pool == cluster.pool]
    clients = [client for view in cluster.answered for client in view.clients or ()]
    names = [name for member in own for name in (member.name, member.full_name, member.host)]
    names += [name for client in clients for name in (client.name, client.host)]
    return [*filter(None, names), *(view.url for view in cluster.answered)]


def _judge(cluster: RaftCluster, stopping: Sequence[Voter]) -> tuple[bool, str]:
    if cluster.leader is None:
        return False, "there is no leader"
    others = [voter for voter in cluster.voters if voter not in stopping]
    problems = {voter.name: why for voter in others if (why := cluster.why_unhealthy(voter))}
    healthy = [voter.name for voter in others if voter.name not in problems]
    remaining = plural(len(healthy), "healthy voter") + (f" ({listed(healthy)})" if healthy else "")
    reason = f"{remaining} would remain, and {cluster.quorum} of {len(cluster.voters)} are needed"
    reason += "".join(f"; {name} {why}" for name, why in problems.items())
    is_safe = len(healthy) >= cluster.quorum
    if is_safe and cluster.leader in stopping:
        reason += "; it is the leader, so writes pause for an election"
    return is_safe, reason
