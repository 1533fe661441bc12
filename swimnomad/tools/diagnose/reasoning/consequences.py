"""Attributes connection errors to the fault or the planned stop that they follow from."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from swimnomad.products.configuration.values import port_in
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation
from swimnomad.tools.diagnose.reasoning.symptoms import Sign

TIMEOUT_MAX = 45.0
"""Seconds by which an error may lag its cause: yamux's keepalive takes up to 40 s to fail."""
_CONNECTION_ERRORS = (
    MessageKind.RAFT_FAILED, MessageKind.RAFT_SLOW, MessageKind.RPC_FAILED, MessageKind.NO_SERVERS,
    MessageKind.RPC_REJECTED, MessageKind.SEND_FAILED, MessageKind.RECEIVE_FAILED,
    MessageKind.PUSH_PULL_FAILED, MessageKind.FALLBACK_FAILED, MessageKind.JOIN_FAILED,
)  # fmt: skip
_EVERY_LINE, _UNNAMED_PEER = None, ""
"""Keys that are used like node names: one for all lines, and one for lines that name no peer.

A line that names no peer may concern any server.
"""
NETWORK_ERRORS = ("timeout", "refused", "no-route", "closed")
"""The catalog's errors that say no more than that a connection failed."""
_SIDE_EFFECTS = (
    "consul-member-failed", "leader-changed", "rejoin-failed", "server-health", "yamux-closed",
)  # fmt: skip
"""Entries for what else goes wrong while a node is out of reach."""


class Disruption(NamedTuple):
    """A period in which `nodes` were unreachable.

    If `nodes` is empty, any node may have been.
    """

    nodes: Sequence[str]
    start: float
    end: float


def take_consequences(case: PoolCase, incidents: Sequence[Explanation]) -> None:
    """Record that the connection errors during these incidents support them."""
    breaking = (incident for incident in incidents if incident.breaks_connections)
    case.take(
        list(consequences(case, (Disruption(fault.nodes, *fault.span) for fault in breaking)))
    )
    for start, end in (incident.span for incident in incidents if incident.cause == "cluster-wide"):
        # Just before and after a cluster-wide fault, failures are too sparse to be counted in it.
        strays = case.unexplained(start - case.gap, end + case.gap)
        case.explain(symptom for symptom in strays if symptom.sign is not Sign.FAILED)


def is_wrong_port(case: PoolCase, event: LogEvent) -> bool:
    """Return whether gossip was sent to another service's port, which no restart explains."""
    is_other_port = port_in(event.address) in case.product.hints.other_ports
    return has_id(event, "http-reply") or (event.kind is MessageKind.JOIN_FAILED and is_other_port)


def consequences(case: PoolCase, disruptions: Iterable[Disruption]) -> Iterator[LogEvent]:
    """Yield the open connection errors that involve a disrupted node, or may do so."""
    periods: dict[str | None, list[tuple[float, float]]] = defaultdict(list)
    for nodes, start, end in disruptions:
        affected: list[str | None] = [*nodes] or [_EVERY_LINE]
        if nodes and (not case.servers or not case.servers.isdisjoint(nodes)):
            affected.append(_UNNAMED_PEER)
        for key in affected:
            periods[key].append((start - case.slack, end + TIMEOUT_MAX))
    if not periods:
        return
    has_unknown_address = not all(map(case.directory.has_address, filter(None, periods)))
    for event in case.open(*_CONNECTION_ERRORS, MessageKind.OTHER):
        # A request may also fail because it is invalid.
        is_broken = has_id(event, *NETWORK_ERRORS, *_SIDE_EFFECTS)
        if event.cause or is_wrong_port(case, event):
            continue
        if event.kind in (MessageKind.OTHER, MessageKind.RPC_FAILED) and not is_broken:
            continue
        peer = case.peer_of(event)
        if has_unknown_address and peer not in case.members and peer not in periods:
            peer = _UNNAMED_PEER
        keys = (
            periods
            if event.kind is MessageKind.OTHER and not peer
            else (_EVERY_LINE, event.writer, peer)
        )
        spans = (span for key in keys for span in periods.get(key, ()))
        if any(start <= event.time <= end for start, end in spans):
            yield event
