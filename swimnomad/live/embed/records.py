"""The values that an embedded member returns to the application."""

from collections.abc import Mapping
from typing import Literal, cast

from swimnomad.base.names import address_at
from swimnomad.base.values import Value
from swimnomad.nomad.process.events_lost import EventsLost
from swimnomad.protocol.serf import events as serf
from swimnomad.protocol.swim.effects import Event

MemberStatus = Literal["alive", "leaving", "left", "failed"]
"""The status of a member, as `serf members` shows it."""


class PoolMember(Value, frozen=True):
    """A snapshot of one member of a real pool, with the IP address and port that it advertises."""

    name: str
    host: str
    port: int
    tags: Mapping[str, str]
    status: MemberStatus


class MembershipEvent(Value, frozen=True):
    """A member joined, left, failed, changed its tags, or was removed from the list (`reap`)."""

    kind: Literal["join", "leave", "failed", "update", "reap"]
    member: PoolMember


class BroadcastEvent(Value, frozen=True):
    """A broadcast from any member, including this one. Serf calls it a user event.

    Broadcasts may arrive out of order; `ltime` is the sender's Lamport time.
    """

    name: str
    payload: bytes
    ltime: int


class QueryEvent(Value, frozen=True):
    """A query from any member, including this one. Pass it to the member's `reply`.

    The sender waits `timeout` seconds for replies. `ltime` and `id` identify the query.
    """

    name: str
    payload: bytes
    timeout: float
    ltime: int
    id: int


class QueryResult(Value, frozen=True):
    """The replies to a query by member name, and the members that confirmed receiving it."""

    replies: Mapping[str, bytes]
    acks: frozenset[str]


PoolEvent = MembershipEvent | BroadcastEvent | QueryEvent | EventsLost
"""An item of a member's `events()`."""

_CHANGES: Mapping[type[Event], Literal["join", "leave", "failed", "update", "reap"]] = {
    serf.MemberJoined: "join",
    serf.MemberLeft: "leave",
    serf.MemberFailed: "failed",
    serf.MemberUpdated: "update",
    serf.MemberReaped: "reap",
}


def pool_member(member: serf.Member) -> PoolMember:
    """Convert a record of the core. The tags are copied, because the core shares them."""
    host, port = address_at(member.ip, member.port)
    status = "left" if member.status is serf.Status.NONE else member.status.text
    return PoolMember(member.name, host, port, dict(member.tags), cast("MemberStatus", status))


def pool_event(event: Event) -> PoolEvent | None:
    """Convert an event of the core; return None if it is not meant for the application."""
    match event:
        case serf.MemberEvent():
            return MembershipEvent(_CHANGES[type(event)], pool_member(event.member))
        case serf.UserEventReceived():
            return BroadcastEvent(event.name, event.payload, event.ltime)
        case serf.QueryReceived():
            return QueryEvent(event.name, event.payload, event.timeout, event.ltime, event.id)
        case _:
            return None
