"""JSON views of the gossip layer's node table and events.

These are served under /v1/swimnomad/ because Nomad has no equivalent endpoints.

The core emits no events for diagnostics or for Raft. The driver inserts `SuspicionOver` and
`LeaderHeard` into the stream, so they do not appear in journals.
"""

import base64

from swimnomad.base.names import host_of_ip
from swimnomad.nomad.process.events_lost import EventsLost
from swimnomad.protocol.serf.checksums import membership_checksum
from swimnomad.protocol.serf.coordinates import estimates
from swimnomad.protocol.serf.events import (
    KeyQueryAnswered,
    MemberEvent,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    NameConflict,
    QueryReceived,
    QueryReplied,
    UserEventReceived,
)
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import HealthChanged, NodeRecovered, NodeSuspected, SelfRefuted
from swimnomad.protocol.swim.members import MemberTable, NodeEntry
from swimnomad.protocol.swim.remarks import SuspicionEnded


class SuspicionOver(Event, frozen=True):
    """A suspicion ended, as reported by a gossip core diagnostic."""

    remark: SuspicionEnded


class LeaderHeard(Event, frozen=True):
    """This server's leader changed in `term`. `leader` is its RPC address, or None."""

    leader: str | None
    term: int


Json = dict[str, object]

_MEMBER_EVENTS: dict[type[MemberEvent], str] = {
    MemberJoined: "member-joined",
    MemberLeft: "member-left",
    MemberFailed: "member-failed",
    MemberUpdated: "member-updated",
    MemberReaped: "member-reaped",
}

CHANGES: tuple[type[Event], ...] = (
    MemberEvent,
    NodeSuspected,
    NodeRecovered,
    SelfRefuted,
    HealthChanged,
    SuspicionOver,
    LeaderHeard,
)
"""Event types kept in the pool's history. High-volume events such as queries are excluded."""


def describe_gossip(serf: SerfNode, now: float) -> Json:
    """Return the agent's gossip state at time `now`, including every node's state."""
    swim = serf.swim
    coordinates = serf.coordinates or {}
    round_trips = estimates(coordinates, serf.name) if serf.name in coordinates else {}
    return {
        "Name": serf.local_member.name,
        "Address": str(swim.address),
        "HealthScore": swim.health_score,
        "Checksum": membership_checksum(serf.members.values()),
        "Nodes": [_describe_node(entry, round_trips.get(entry.name), now) for entry in swim.table],
        "Queue": swim.queue_length,
        "Counters": dict(swim.counters),
    }


def _describe_node(entry: NodeEntry, round_trip: float | None, now: float) -> Json:
    described: Json = {
        "Name": entry.name,
        "Addr": host_of_ip(entry.ip) if len(entry.ip) in (4, 16) else None,
        "Port": entry.port,
        "State": entry.state.name.lower(),
        "Incarnation": entry.incarnation,
        "Meta": _base64(entry.meta),
        "Versions": list(entry.versions),
    }
    if round_trip is not None:
        described["RttMs"] = round(round_trip * 1e3, 6)
    if suspicion := entry.suspicion:
        left = max(suspicion.deadline - now, 0.0)
        described["Suspicion"] = {"Accusers": list(suspicion.accusers), "Left": left}
    return described


def describe_event(event: Event, self_name: str, table: MemberTable | None = None) -> Json | None:
    """Return an event as a JSON object without a timestamp, or None for internal events.

    Args:
        event: The event from the core.
        self_name: The name of the member that emitted it.
        table: Supplies the current incarnation for events that do not include one.
    """
    match event:
        case MemberEvent():
            return _describe_member_event(event, table)
        case NodeSuspected(name=name, incarnation=incarnation, accuser=accuser):
            return _named("node-suspected", name, incarnation=incarnation, accuser=accuser)
        case NodeRecovered(name=name, incarnation=incarnation):
            return _named("node-recovered", name, incarnation=incarnation)
        case SelfRefuted(incarnation=incarnation, claim=claim, accuser=accuser):
            return _named(
                "self-refuted", self_name, incarnation=incarnation, claim=claim, accuser=accuser
            )
        case NameConflict(name=name, is_ours=is_ours, existing=existing, other=other):
            return _named("name-conflict", name, is_ours=is_ours, existing=existing, other=other)
        case UserEventReceived(ltime=ltime, name=name, payload=payload):
            return _named("user-event", self_name, name=name, ltime=ltime, payload=_base64(payload))
        case QueryReceived():
            return _named(
                "query",
                self_name,
                name=event.name,
                ltime=event.ltime,
                id=event.id,
                payload=_base64(event.payload),
                timeout=event.timeout,
            )
        case QueryReplied(ltime=ltime, name=name, node=node, payload=reply):
            answer = None if reply is None else _base64(reply)
            return _named("query-replied", node, name=name, ltime=ltime, payload=answer)
        case KeyQueryAnswered(action=action, source=source, error=error):
            return _named("keys-changed", self_name, action=action, source=source, error=error)
        case HealthChanged(score=score):
            return _named("health-changed", self_name, score=score)
        case SuspicionOver(remark=remark):
            return _named(
                "suspicion-ended",
                remark.node,
                confirmations=remark.confirmations,
                left=remark.left,
                outcome=remark.outcome,
            )
        case LeaderHeard(leader=leader, term=term):
            return _named("leader-changed", self_name, leader=leader, term=term)
        case EventsLost(count=count):
            return {"event": "events-lost", "count": count}
        case _:
            return None


def _describe_member_event(event: MemberEvent, table: MemberTable | None) -> Json:
    member = event.member
    host = host_of_ip(member.ip) if len(member.ip) in (4, 16) else ""
    word, status = _MEMBER_EVENTS[type(event)], member.status.text
    described = _named(word, member.name, status=status, addr=host, port=member.port)
    if isinstance(event, MemberLeft):
        described["forced"] = event.forced
    if table is not None and (entry := table.get(member.name)):
        described["incarnation"] = entry.incarnation
    return described


def _named(word: str, node: str, **fields: object) -> Json:
    return {"event": word, "node": node, **fields}


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()
