"""Converts the log messages of Serf, Nomad and Consul into the events of swimnomad's agent.

Supports Serf 0.8+, Nomad 1.0+ and Consul 1.7+.
"""

import re
import time
from typing import Final

from msgspec.structs import replace

from swimnomad.clusters.observing.source import AgentEvent
from swimnomad.products.logs.messages import MessageKind, parse_message

_USER_EVENT = re.compile(r"agent: Received event: user-event: (.+)")
_OLD_EVENT = re.compile(r"serf: received old event (.+) from time (\d{1,20}) \(current: \d+\)")
_MEMBER_EVENTS: Final = {
    MessageKind.JOINED: "member-joined",
    MessageKind.LEFT: "member-left",
    MessageKind.FAILED: "member-failed",
    MessageKind.GONE: "member-failed",
    MessageKind.REAPED: "member-reaped",
}


def user_event_in(line: str) -> str | None:
    """Return the name of the user event that a line of a Serf agent's log reports, if any."""
    match = _USER_EVENT.search(line)
    return match[1] if match else None


def old_event_in(line: str) -> tuple[str, int] | None:
    """Return the name and Lamport time of the user event that a line reports as too old, if any."""
    match = _OLD_EVENT.search(line)
    return (match[1], int(match[2])) if match else None


def event_in_line(line: str, agent: str) -> AgentEvent | None:
    """Return the event described by a line of `agent`'s log, or None."""
    # Match user events first: their names are free text and may look like any other line.
    if name := user_event_in(line):
        return AgentEvent("user-event", name=name)
    message = parse_message(line)
    if message is None:
        return None
    kind, node = message.kind, message.subject
    if kind in _MEMBER_EVENTS:
        return AgentEvent(_MEMBER_EVENTS[kind], node=node, forced=message.detail == "forced")
    if kind is MessageKind.SUSPECT:
        return AgentEvent("node-suspected", node=node, accuser=agent)
    if kind is MessageKind.MARKED_FAILED:
        confirmations = message.confirmations or 0
        return AgentEvent(
            "suspicion-ended", node=node, confirmations=confirmations, outcome="failed"
        )
    if kind is MessageKind.REFUTED and message.other:
        return AgentEvent("self-refuted", node=agent, claim=message.detail, accuser=message.other)
    return None


def stamped(event: AgentEvent) -> AgentEvent:
    """Return the event with the current time, since a log's timestamps may be whole seconds."""
    return replace(event, time=time.time())
