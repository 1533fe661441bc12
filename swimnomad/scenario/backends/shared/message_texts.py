"""Short, human-readable descriptions of gossip messages."""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.codec import decode_untrusted
from swimnomad.protocol.wire.messages import (
    Ack,
    Alive,
    Dead,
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
from swimnomad.protocol.wire.serf_bodies import (
    JoinIntent,
    LeaveIntent,
    Query,
    QueryResponse,
    Relay,
    UserEvent,
)
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted

Shorten = Callable[[str], str]
"""Function that maps a member name to the node's name in the scenario."""


def describe_raw(message: bytes, shorten: Shorten = str) -> str:
    """Decode and describe one message from a UDP packet, or report it as unreadable."""
    try:
        return describe_message(decode_untrusted(message), shorten)
    except MalformedMessage:
        return f"{len(message)} undecodable bytes"


def describe_message(message: PacketMessage | StreamMessage, shorten: Shorten = str) -> str:
    """Describe a message, for example as `suspect node-1 by node-3 (incarnation 2)`."""
    match message:
        case Ping():
            return f"ping {shorten(message.node)} #{message.sequence}"
        case Ack():
            return f"ack #{message.sequence}"
        case IndirectPing():
            return f"indirect-ping {shorten(message.node)} #{message.sequence}"
        case Nack():
            return f"nack #{message.sequence}"
        case Suspect(node, incarnation, accuser):
            return f"suspect {shorten(node)} by {shorten(accuser)} (incarnation {incarnation})"
        case Alive(node, incarnation):
            return f"alive {shorten(node)} (incarnation {incarnation})"
        case Dead(node, incarnation, accuser) if node == accuser:
            return f"dead {shorten(node)} (graceful leave, incarnation {incarnation})"
        case Dead(node, incarnation, accuser):
            return f"dead {shorten(node)} by {shorten(accuser)} (incarnation {incarnation})"
        case PushPull():
            return _describe_state(message, shorten)
        case UserMessage(payload):
            return f"user {_describe_serf(payload, shorten)}"
        case _:
            return f"error {message.text}"


def _describe_state(message: PushPull, shorten: Shorten) -> str:
    """Describe a push/pull by its member count and its suspect, dead or left members."""
    counts = f"push-pull of {len(message.nodes)} members"
    words = {NodeState.SUSPECT: "suspect", NodeState.DEAD: "dead", NodeState.LEFT: "left"}
    unhealthy = [
        f"{shorten(one.name)} {words[NodeState(one.state)]}"
        for one in message.nodes
        if one.state in words
    ]
    few = ", ".join(unhealthy[:3]) + (
        f" and {len(unhealthy) - 3} more" if len(unhealthy) > 3 else ""
    )
    return f"{counts}: {few}" if unhealthy else counts


def _describe_serf(payload: bytes, shorten: Shorten) -> str:
    try:
        message = decode_serf_untrusted(payload)
    except MalformedMessage:
        return f"message of {len(payload)} bytes"
    match message:
        case JoinIntent(node=node):
            return f"join of {shorten(node)}"
        case LeaveIntent(node=node):
            return f"leave of {shorten(node)}"
        case UserEvent(name=name):
            return f"event {name}"
        case Query(name=name):
            return f"query {name}"
        case QueryResponse(sender=sender):
            return f"reply of {shorten(sender)}"
        case Relay(node=node):
            return f"reply for {shorten(node)}"
        case _:
            return type(message).__name__
