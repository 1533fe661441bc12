"""Whether a server can be stopped without losing the quorum."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swimnomad.base.names import Value
from swimnomad.base.prose import plural
from swimnomad.base.suggestions import choices
from swimnomad.clusters.state.reader import StateReader
from swimnomad.errors import UsageError
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.state.invariants import check
from swimnomad.tools.diagnose.state.invariants.invariant import blind_spots_in, missing_in
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.folding import clusters_in
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.overview import unread_in
from swimnomad.tools.diagnose.state.result import Unread
from swimnomad.tools.diagnose.state.tolerance import objections_to, reliable_voters
from swimnomad.tools.diagnose.state.wording import named


class StopSafety(Value, frozen=True):
    """The answer for one node."""

    is_safe: bool
    reason: str
    unread: tuple[Unread, ...] = ()
    unchecked: tuple[str, ...] = ()
    """Phrases for what the answer depends on, and could not be checked."""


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
        answers.append(safety_of(reader.product, readings[-2:], reader.url_of(node) or node))
        if len(answers) == 1:  # One reading cannot tell a busy leader from a slow follower.
            return False
        if answers[-1].is_safe:
            return answers[-2].is_safe
        return readings[-1].time - readings[0].time >= timeout

    await reader.watch(is_enough)
    return answers[-1]


def safety_of(product: Product, readings: Sequence[Reading], target: str) -> StopSafety:
    """Judge the last reading for a name, an IP address or a URL."""
    clusters = clusters_in(product, readings)
    unread = tuple(unread_in(clusters))
    for cluster in clusters:
        if stopping := [node for node in cluster.voters if target in _names_of(node)]:
            return StopSafety(*_judge(cluster, stopping), unread, _unchecked(cluster))
    # A name that is not a voter's may be one that could not be read.
    if not all(cluster.leader and cluster.observers for cluster in clusters):
        return StopSafety(False, "no leader could be asked who the voters are", unread)
    for cluster in clusters:
        if any(target in _names_of(node) for node in cluster.nodes.values()):
            is_safe, reason = _judge(cluster, [])
            reason = f"it is not a voter, and {reason}"
            return StopSafety(is_safe, reason, unread, _unchecked(cluster))
    voters = [node.name for cluster in clusters for node in cluster.voters]
    raise UsageError(f"unknown node {target!r}; the voters are {choices(target, voters)}")


def _names_of(node: Node) -> set[str]:
    names = {node.name, node.member_name, node.view.name}
    return {*names, node.host, node.raft_address, node.view.url} - {""}


def _judge(cluster: Cluster, stopping: Sequence[Node]) -> tuple[bool, str]:
    if cluster.leader is None:
        return False, "there is no leader"
    healthy = [node for node in reliable_voters(cluster) if node not in stopping]
    remaining = plural(len(healthy), "healthy voter") + (f" ({named(healthy)})" if healthy else "")
    needed = f"{cluster.quorum} of {len(cluster.voters)} are needed"
    reason = f"{remaining} would remain, and {needed}"
    is_safe = len(healthy) >= cluster.quorum
    if is_safe and cluster.leader in stopping:
        reason += "; it is the leader, so writes pause for an election"
    others = [node for node in cluster.voters if node not in (*stopping, *healthy)]
    return is_safe, ". ".join([reason, *dict.fromkeys(_objections(cluster, others))])


def _objections(cluster: Cluster, voters: Sequence[Node]) -> Iterator[str]:
    objections = objections_to(cluster)
    for node in voters:
        if violation := objections.get(node.key):
            yield violation.summary().removesuffix(".")
        elif not node.view.has_answered:
            yield f"{node.name} {'does not respond' if node.view.url else 'was not asked'}"
        elif node.raft.term is None:
            yield f"{node.name} does not show its Raft state"
        else:
            yield f"{node.name} cannot be compared with the leader"


def _unchecked(cluster: Cluster) -> tuple[str, ...]:
    results = [result for results in check(cluster).values() for result in results]
    return (*missing_in(results), *blind_spots_in(results))
