"""Members, events and keys as plain objects, with their fields in Serf's order.

Source: serf v0.9.5, client/const.go; cmd/serf/command/agent/ipc.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.live.ipc.gathering import MemberBatch, StreamEvent
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.status import MemberRecord
from swimnomad.protocol.serf.coordinates import Coordinate
from swimnomad.protocol.serf.events import (
    KeysFinished,
    Member,
    MemberEvent,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
    QueryReceived,
    UserEventReceived,
)

Record = dict[str, object]

_MEMBER_EVENTS: Final[Mapping[type[MemberEvent], str]] = {
    MemberJoined: "member-join",
    MemberLeft: "member-leave",
    MemberFailed: "member-failed",
    MemberUpdated: "member-update",
    MemberReaped: "member-reap",
}
_NAMED: Final = ("user", "query")
"""Events that a filter may restrict to one name, as `user:deploy`."""

NOWHERE: Final[Record] = {
    "Coord": {"Adjustment": 0.0, "Error": 0.0, "Height": 0.0, "Vec": None},
    "Ok": False,
}
"""The answer for a node whose coordinate is not known."""


def member_record(member: Member) -> Record:
    """One member: as in Nomad's API, but for the address, which is bytes here."""
    return {**to_json(MemberRecord.of(member)), "Addr": member.ip}


def members_record(members: Iterable[Member]) -> Record:
    """A list of members."""
    return {"Members": [member_record(member) for member in members]}


def coordinate_record(coordinate: Coordinate) -> Record:
    """A network coordinate."""
    place = {
        "Adjustment": coordinate.adjustment,
        "Error": coordinate.error,
        "Height": coordinate.height,
        "Vec": list(coordinate.vec),
    }
    return {"Coord": place, "Ok": True}


def keys_record(outcome: KeysFinished | None, *, is_list: bool) -> Record:
    """The outcome of a key command; None if it was never sent."""
    outcome = outcome or KeysFinished(0)
    return {
        "Keys": dict(outcome.keys) if is_list else None,
        "Messages": dict(outcome.messages),
        "NumErr": outcome.failures,
        "NumNodes": outcome.nodes,
        "NumResp": outcome.responses,
    }


def member_event_record(batch: MemberBatch) -> Record:
    """Member events as a record of a stream."""
    return {"Event": _MEMBER_EVENTS[batch.kind], **members_record(batch.members)}


def user_event_record(event: UserEventReceived) -> Record:
    """A user event as a record of a stream."""
    return {
        "Coalesce": event.coalesce,
        "Event": "user",
        "LTime": event.ltime,
        "Name": event.name,
        "Payload": event.payload or None,
    }


def query_record(query: QueryReceived, number: int) -> Record:
    """A query as a record of a stream; `respond` answers it by this number."""
    return {
        "Event": "query",
        "ID": number,
        "LTime": query.ltime,
        "Name": query.name,
        "Payload": query.payload or None,
    }


def reply_record(kind: str, node: str = "", payload: bytes | None = None) -> Record:
    """An `ack` or a `response` of a node to a query, or `done` at its end."""
    return {"From": node, "Payload": payload or None, "Type": kind}


class EventFilter(Value, frozen=True):
    """The kinds of events that a stream contains, some restricted to one name."""

    wanted: tuple[tuple[str, str], ...]

    @classmethod
    def parse(cls, text: str) -> EventFilter:
        """Read kinds with commas between them: `member-join,user:deploy`, `*` or nothing for all.

        Raises:
            UsageError: There is no such kind.
        """
        wanted: list[tuple[str, str]] = []
        for part in (text or "*").split(","):
            kind, _, name = part.partition(":")
            is_known = kind in _NAMED or part in ("*", *_MEMBER_EVENTS.values())
            if not is_known:
                raise UsageError("Invalid event filter")
            wanted.append((kind, name))
        return cls(tuple(wanted))

    def wants(self, told: StreamEvent) -> bool:
        """Whether the event passes."""
        match told:
            case MemberBatch():
                kind, name = _MEMBER_EVENTS[told.kind], ""
            case UserEventReceived():
                kind, name = "user", told.name
            case QueryReceived():
                kind, name = "query", told.name
        return any(one in ("*", kind) and only in ("", name) for one, only in self.wanted)
