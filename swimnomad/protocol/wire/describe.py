"""Describes what a gossip message says, for traces, reports and the lab.

A description never contains a payload or a tag, because those can hold keys and tokens.
"""

from collections.abc import Callable, Mapping
from typing import assert_never

import msgspec

from swimnomad.base.names import address_at
from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire import serf_bodies as serf
from swimnomad.protocol.wire.codec import decode_untrusted
from swimnomad.protocol.wire.messages import (
    Ack,
    Alive,
    Dead,
    ErrorReply,
    IndirectPing,
    Nack,
    NodeState,
    PacketMessage,
    Ping,
    PushPull,
    StreamMessage,
    Suspect,
    UserMessage,
)
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted

UNDECODABLE = "undecodable"
_NOT_ALIVE = (NodeState.SUSPECT, NodeState.DEAD, NodeState.LEFT)

Shorten = Callable[[str], str]
"""A function that maps a member name to the name under which it is shown."""
Fields = Mapping[str, int | str | tuple[str, ...]]


class Description(Value, frozen=True):
    """What one message says. Any of its strings may come from a peer.

    Attributes:
        kind: memberlist's type of the message, such as `ping` or `user`.
        subject: The member that it is about, or the name of an event or a query.
        serf: Serf's type of a `user` message, such as `leave-intent`.
    """

    kind: str
    subject: str = ""
    fields: Fields = msgspec.field(default_factory=dict)
    serf: str = ""


def undecodable(data: bytes) -> Description:
    """Describe bytes that are not a valid message."""
    return Description(UNDECODABLE, fields={"bytes": len(data)})


def describe_bytes(message: bytes, shorten: Shorten = str) -> Description:
    """Decode and describe one message of a UDP packet."""
    try:
        return describe(decode_untrusted(message), shorten)
    except MalformedMessage:
        return undecodable(message)


def describe(message: PacketMessage | StreamMessage, shorten: Shorten = str) -> Description:
    """Describe a decoded message."""
    match message:
        case Ping(sequence, node):
            return Description("ping", shorten(node), {"seq": sequence})
        case IndirectPing(sequence, node):
            return Description("indirect-ping", shorten(node), {"seq": sequence})
        case Ack(sequence):
            return Description("ack", fields={"seq": sequence})
        case Nack(sequence):
            return Description("nack", fields={"seq": sequence})
        case Suspect(node, incarnation, accuser) | Dead(node, incarnation, accuser):
            kind = "suspect" if isinstance(message, Suspect) else "dead"
            fields: Fields = {"incarnation": incarnation, "from": shorten(accuser)}
            return Description(kind, shorten(node), fields)
        case Alive(node, incarnation, ip, port):
            fields = {"incarnation": incarnation, "address": _address_text(ip, port)}
            return Description("alive", shorten(node), fields)
        case PushPull():
            return Description("push-pull", fields=_state_fields(message, shorten))
        case UserMessage(payload):
            return _describe_user_message(payload, shorten)
        case ErrorReply(text):
            return Description("error", text)
        case _:
            assert_never(message)


def _address_text(ip: bytes | None, port: int) -> str:
    try:
        return str(address_at(ip or b"", port))
    except UsageError:
        return "invalid"


def _state_fields(message: PushPull, shorten: Shorten) -> Fields:
    """Return the number of members in a push/pull, and the names of those that are not alive."""
    fields: dict[str, int | tuple[str, ...]] = {"members": len(message.nodes)}
    if message.is_join:
        fields["join"] = True
    for state in _NOT_ALIVE:
        if names := tuple(shorten(one.name) for one in message.nodes if one.state == state):
            fields[state.name.lower()] = names
    return fields


def _describe_user_message(payload: bytes, shorten: Shorten) -> Description:
    try:
        kind, subject, fields = _serf_parts(decode_serf_untrusted(payload), shorten)
    except MalformedMessage:
        kind, subject, fields = "", "", {}
    return Description("user", subject, fields if kind else {"bytes": len(payload)}, kind)


def _serf_parts(message: serf.SerfMessage, shorten: Shorten) -> tuple[str, str, Fields]:
    """Return a Serf message's type, subject and fields. The type is empty for a nested one."""
    match message:
        case serf.JoinIntent(ltime, node):
            return "join-intent", shorten(node), {"ltime": ltime}
        case serf.LeaveIntent(ltime, node, prune):
            pruning = {"prune": True} if prune else {}
            return "leave-intent", shorten(node), {"ltime": ltime, **pruning}
        case serf.UserEvent(ltime, name, payload):
            return "event", name, {"ltime": ltime, "bytes": len(payload or b"")}
        case serf.Query(ltime=ltime, id=number, name=name, payload=payload):
            return "query", name, {"ltime": ltime, "id": number, "bytes": len(payload or b"")}
        case serf.QueryResponse(ltime, number, sender, flags, payload):
            fields: Fields = {"ltime": ltime, "id": number, "from": shorten(sender)}
            if flags & serf.ResponseFlag.ACK:
                return "query-ack", "", fields
            return "query-response", "", {**fields, "bytes": len(payload or b"")}
        case serf.Relay(node=node):
            return "relay", shorten(node), {}
        case _:
            return "", "", {}
