"""Finds the odd node out among nodes that reject each other's messages."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import BY_TIME

OUTSIDERS_MAX = 20
"""Further senders are not reported one by one."""


class Outsider(NamedTuple):
    """A node whose messages are rejected, or that rejects those of its peers."""

    node: str
    peers: list[str]
    events: list[LogEvent]
    is_corroborated: bool
    """Whether the node conflicts with several peers, and the logs of several nodes were read."""


def outsiders(
    case: PoolCase, events: Sequence[LogEvent], *, spares_seeds: bool = False
) -> Iterator[Outsider]:
    """Yield the fewest nodes that account for all rejections, and mark their symptoms explained.

    With `spares_seeds`, a member is not blamed if it rejects only nodes from outside its pool.
    """
    edges: dict[str, dict[str, list[LogEvent]]] = defaultdict(lambda: defaultdict(list))
    pairs = [(_peer(case, event), event) for event in events]
    # Some errors do not name the peer. They count only if nothing better is known.
    for peer, event in [pair for pair in pairs if pair[0]] or pairs:
        writer = "" if case.log_of(event).mixed and peer else event.writer
        for node, other in ((writer, peer), (peer, writer)):
            if node:
                edges[node][other].append(event)
    in_pool = _in_working_pool(case) if spares_seeds else set()
    for _ in range(OUTSIDERS_MAX if any(peer for peer, _ in pairs) else 1):
        if not any(edges.values()):
            return
        node = max(edges, key=lambda name: _oddness(case, name, edges[name], in_pool))
        by_peer = edges.pop(node)
        for peer in by_peer:
            edges.get(peer, {}).pop(node, None)
        lines = list(chain(*by_peer.values()))
        if "" not in by_peer:
            lines += (event for peer, event in pairs if not peer and event.writer == node)
        lines.sort(key=BY_TIME)
        peers = [peer for peer in by_peer if peer]
        case.explain_node(node, lines[0].time - case.reach, lines[-1].time + case.reach)
        is_corroborated = len(peers) > 1 and len(case.writers) > 1
        yield Outsider(node, peers, lines, is_corroborated)


def _peer(case: PoolCase, event: LogEvent) -> str:
    if event.kind is MessageKind.UNEXPECTED_PING:
        return case.directory.name_at(event.address, event.time)
    return case.peer_of(event)


def _in_working_pool(case: PoolCase) -> set[str]:
    """Return the writers that saw another member join, so they agree with some node."""
    joins = case.of_kind(MessageKind.JOINED)
    return {join.writer for join in joins if join.subject != join.writer}


def _oddness(
    case: PoolCase, node: str, peers: dict[str, list[LogEvent]], in_pool: set[str]
) -> tuple[int, bool, bool, int]:
    """Return a sort key that is highest for the node most likely to be misconfigured."""
    if not peers:
        return -1, False, False, 0
    # A seed node rejects every misconfigured newcomer, and is not at fault for that.
    members = peers.keys() & case.members
    is_seed = node in in_pool and in_pool.isdisjoint(members) and members <= case.writers.keys()
    first = min(events[0].time for events in peers.values())
    starts = [start for log in case.writers.get(node, ()) for start in log.starts]
    is_new = any(abs(first - start) <= case.gap for start in starts)
    lines = sum(map(len, peers.values()))
    return (0 if is_seed else len(peers)), is_new, node not in case.writers, lines
