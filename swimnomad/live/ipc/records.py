"""Serf RPC response bodies as plain dicts, with fields in Serf's order.

Source: serf v0.9.5, client/const.go; cmd/serf/command/agent/ipc.go.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.live.ipc.gathering import MemberBatch, StreamEvent
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.status import MemberRecord
from swimnomad.protocol.serf import events as serf
from swimnomad.protocol.serf.coordinates import Coordinate

Record = dict[str, object]

_MEMBER_EVENTS: Final[Mapping[type[serf.MemberEvent], str]] = {
    serf.MemberJoined: "member-join",
    serf.MemberLeft: "member-leave",
    serf.MemberFailed: "member-failed",
    serf.MemberUpdated: "member-update",
    serf.MemberReaped: "member-reap",
}
_NAMED: Final = ("user", "query")
"""Events that a filter may restrict to one name, as `user:deploy`."""

NO_COORDINATE: Final[Record] = {
    "Coord": {"Adjustment": 0.0, "Error": 0.0, "Height": 0.0, "Vec": None},
    "Ok": False,
}
"""The response for a node whose coordinate is unknown."""


def member_record(member: serf.Member) -> Record:
    """Encode a member as in Nomad's API, except that the address is bytes."""
    return {**to_json(MemberRecord.of(member)), "Addr": member.ip}


def members_record(members: Iterable[serf.Member]) -> Record:
    return {"Members": [member_record(member) for member in members]}


def coordinate_record(coordinate: Coordinate) -> Record:
    place = {
        "Adjustment": coordinate.adjustment,
        "Error": coordinate.error,
        "Height": coordinate.height,
        "Vec": list(coordinate.vec),
    }
    return {"Coord": place, "Ok": True}


def keys_record(outcome: serf.KeysFinished | None, *, is_list: bool) -> Record:
    """Encode the result of a keyring command; `outcome` is None if it was never sent."""
    outcome = outcome or serf.KeysFinished(0)
    return {
        "Keys": dict(outcome.keys) if is_list else None,
        "Messages": dict(outcome.messages),
        "NumErr": outcome.failures,
        "NumNodes": outcome.nodes,
        "NumResp": outcome.responses,
    }


def member_event_record(batch: MemberBatch) -> Record:
    """Encode a batch of member events as a stream record."""
    return {"Event": _MEMBER_EVENTS[batch.kind], **members_record(batch.members)}


def user_event_record(event: serf.UserEventReceived) -> Record:
    """Encode a user event as a stream record."""
    return {
        "Coalesce": event.coalesce,
        "Event": "user",
        "LTime": event.ltime,
        "Name": event.name,
        "Payload": event.payload or None,
    }


def query_record(query: serf.QueryReceived, number: int) -> Record:
    """Encode a query as a stream record; `number` is the ID to pass to `respond`."""
    return {
        "Event": "query",
        "ID": number,
        "LTime": query.ltime,
        "Name": query.name,
        "Payload": query.payload or None,
    }


def reply_record(kind: str, node: str = "", payload: bytes | None = None) -> Record:
    """Encode a query's `ack`, `response` or final `done` record."""
    return {"From": node, "Payload": payload or None, "Type": kind}


class EventFilter(Value, frozen=True):
    """The event types that a stream subscribes to, each optionally limited to one name."""

    wanted: tuple[tuple[str, str], ...]

    @classmethod
    def parse(cls, text: str) -> EventFilter:
        """Parse a filter such as `member-join,user:deploy`; `*` or "" matches all events.

        Raises:
            UsageError: An event type is unknown.
        """
        wanted: list[tuple[str, str]] = []
        for part in (text or "*").split(","):
            kind, _, name = part.partition(":")
            is_known = kind in _NAMED or part in ("*", *_MEMBER_EVENTS.values())
            if not is_known:
                raise UsageError("Invalid event filter")
            wanted.append((kind, name))
        return cls(tuple(wanted))

    def wants(self, item: StreamEvent) -> bool:
        """Return whether an event matches the filter."""
        match item:
            case MemberBatch():
                kind, name = _MEMBER_EVENTS[item.kind], ""
            case serf.UserEventReceived():
                kind, name = "user", item.name
            case serf.QueryReceived():
                kind, name = "query", item.name
        return any(one in ("*", kind) and only in ("", name) for one, only in self.wanted)
