"""Whether a server can be stopped without losing the quorum."""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import permutations
from typing import Literal

from msgspec.structs import replace

from swimnomad.base.prose import plural
from swimnomad.base.suggestions import choices
from swimnomad.base.values import Value
from swimnomad.clusters.state.links import Link, LinkChecker, Links
from swimnomad.clusters.state.reader import StateReader
from swimnomad.errors import UsageError
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.folding import clusters_in
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.overview import unread_in
from swimnomad.tools.diagnose.state.result import Unread
from swimnomad.tools.diagnose.state.tolerance import objections_to, reliable_voters
from swimnomad.tools.diagnose.state.wording import named

_ASK_THE_VOTERS = "Pass the address of each voter, with a token that may read its Raft state."


class StopSafety(Value, frozen=True):
    """The answer for one node."""

    verdict: Literal["safe", "unsafe", "unknown"]
    reason: str
    unchecked: tuple[str, ...] = ()
    """For an unknown verdict, the clauses of `reason` that say what could not be checked."""
    decide: tuple[str, ...] = ()
    """For an unknown verdict, sentences that say what would decide it."""
    is_final: bool = False
    """Whether it is unknown for a reason that further readings do not change."""
    unread: tuple[Unread, ...] = ()


async def wait_safe_to_stop(
    reader: StateReader, node: str, timeout: float, link_check: str | None = None
) -> StopSafety:
    """Read a cluster until stopping a node is safe twice in a row, or `timeout` seconds are over.

    `link_check` is the command of a `LinkChecker`.

    Raises:
        UsageError: If the product has no Raft, a cluster that could be read has no such node, or
            the command is invalid.
    """
    if not reader.product.has_raft:
        raise UsageError(
            f"--safe-to-stop checks a Raft quorum, and {reader.product.title} has none"
        )
    checker, answers = LinkChecker(reader, link_check), list[StopSafety]()

    async def judge(readings: Sequence[Reading]) -> None:
        target = reader.url_of(node) or node
        answers.append(await safety_of(reader.product, readings[-2:], target, checker))

    def is_enough(readings: Sequence[Reading]) -> bool:
        if len(answers) == 1:  # One reading cannot tell a busy leader from a slow follower.
            return False
        if answers[-1].verdict == "safe":
            return answers[-2].verdict == "safe"
        return answers[-1].is_final or readings[-1].time - readings[0].time >= timeout

    await reader.watch(is_enough, after_reading=judge)
    return answers[-1]


async def safety_of(
    product: Product, readings: Sequence[Reading], target: str, checker: LinkChecker
) -> StopSafety:
    """Judge the last reading for a name, an IP address or a URL."""
    clusters = clusters_in(product, readings)
    if found := _find(clusters, target):
        cluster, stopping = found
        healthy = [node for node in reliable_voters(cluster) if node not in stopping]
        safety = _judge_quorum(cluster, stopping, healthy)
        if safety.verdict == "safe" and cluster.leader in stopping:
            links = await checker.check([node.view for node in healthy])
            safety = _judge_election(cluster, healthy, links, safety.reason)
            safety = replace(safety, is_final=safety.verdict == "unknown" and not checker.can_check)
    else:
        safety = _unread_leader("no leader could be asked who the voters are")
    return replace(safety, unread=tuple(unread_in(clusters)))


def _find(clusters: Sequence[Cluster], target: str) -> tuple[Cluster, list[Node]] | None:
    """Return the cluster of `target`, and the voters that would stop if `target` stopped.

    Return None if too little was read to tell.
    """
    for cluster in clusters:
        if stopping := [node for node in cluster.voters if target in _names_of(node)]:
            return cluster, stopping
    # A name that is not a voter's may be one that could not be read.
    if not all(cluster.leader and cluster.observers for cluster in clusters):
        return None
    for cluster in clusters:
        if any(target in _names_of(node) for node in cluster.nodes.values()):
            return cluster, []
    voters = [node.name for cluster in clusters for node in cluster.voters]
    raise UsageError(f"unknown node {target!r}; the voters are {choices(target, voters)}")


def _unread_leader(reason: str) -> StopSafety:
    return StopSafety("unknown", reason, unchecked=(reason,), decide=(_ASK_THE_VOTERS,))


def _names_of(node: Node) -> set[str]:
    names = {node.name, node.member_name, node.view.name}
    return {*names, node.host, node.raft_address, node.view.url} - {""}


def _judge_quorum(
    cluster: Cluster, stopping: Sequence[Node], healthy: Sequence[Node]
) -> StopSafety:
    """Judge whether enough healthy voters remain."""
    if cluster.leader is None:
        if cluster.reference is None or cluster.reference.raft.leader is None:
            return _unread_leader("no server has said whether there is a leader")
        return StopSafety("unsafe", "there is no leader")
    remaining = plural(len(healthy), "healthy voter") + (f" ({named(healthy)})" if healthy else "")
    reason = f"{remaining} would remain, and {cluster.quorum} of {len(cluster.voters)} are needed"
    if not stopping:
        reason = f"it is not a voter, and {reason}"
    others = [node for node in cluster.voters if node not in (*stopping, *healthy)]
    reason = ". ".join([reason, *dict.fromkeys(_objections(cluster, others))])
    if len(healthy) >= cluster.quorum:
        return StopSafety("safe", reason)
    faulty = objections_to(cluster)
    unread = [node for node in others if node.key not in faulty]
    if len(healthy) + len(unread) >= cluster.quorum:
        unchecked = tuple(_objections(cluster, unread))
        return StopSafety("unknown", reason, unchecked, decide=(_ASK_THE_VOTERS,))
    return StopSafety("unsafe", reason)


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


def _judge_election(
    cluster: Cluster, electors: Sequence[Node], links: Links, reason: str
) -> StopSafety:
    """Judge whether the healthy voters can elect a new leader. The result extends `reason`."""

    def quorum_with(is_usable: Callable[[Link], bool]) -> list[Node] | None:
        usable = {pair for pair, link in links.items() if is_usable(link)}
        return _connected(electors, cluster.quorum, usable)

    if quorum := quorum_with(lambda link: link.works is True):
        return StopSafety(
            "safe",
            f"{reason}. It is the leader, so writes pause for an election. {named(quorum)} reach"
            " each other's RPC port",
        )
    reason += ". It is the leader, and the other voters must reach each other to elect a new one"
    ordered = [links[pair] for pair in permutations((node.view.url for node in electors), 2)]
    if not quorum_with(lambda link: link.works is not False):
        broken = [link for link in ordered if link.works is False]
        return StopSafety("unsafe", f"{reason}, but {'; '.join(_problems(broken))}")
    unknown = [link for link in ordered if link.works is None]
    return StopSafety(
        "unknown",
        f"{reason}, but {'; '.join(_problems(unknown))}",
        unchecked=_problems(unknown),
        decide=tuple(dict.fromkeys(link.remedy for link in unknown)),
    )


def _problems(links: Sequence[Link]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(link.problem for link in links))


def _connected(
    nodes: Sequence[Node], count: int, links: Collection[tuple[str, str]]
) -> list[Node] | None:
    """Return `count` nodes that all have links to each other, or None if there are too few.

    Both directions are needed, because only the node with the newest log can win the election.
    """
    if count == 0:
        return []
    for index, node in enumerate(nodes[: max(len(nodes) - count + 1, 0)]):
        url = node.view.url
        peers = [
            other
            for other in nodes[index + 1 :]
            if (url, other.view.url) in links and (other.view.url, url) in links
        ]
        if (others := _connected(peers, count - 1, links)) is not None:
            return [node, *others]
    return None
