"""Parse membership and user events from the logs of Serf agents and Nomad servers.

The log shows the suspicions that the agent raises itself, but neither those it hears from peers nor
their refutation. `longest_suspicion` bounds when one must have ended. Supports Serf 0.8+ and Nomad
1.0+.
"""

from __future__ import annotations

import re
import time
from typing import Final

import msgspec

from swimnomad.clusters.observing.observer import AgentEvent
from swimnomad.products.logs.messages import MessageKind, parse_message
from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min

_SLOWEST: Final = msgspec.structs.replace(SwimConfig(name=""), **profile_settings("wan"))
"""The WAN profile is assumed: Nomad always uses it, and Serf's RPC does not report the profile."""

_USER_EVENT = re.compile(r"agent: Received event: user-event: (.+)")
_MEMBER_EVENTS: Final = {
    MessageKind.JOINED: "member-joined",
    MessageKind.LEFT: "member-left",
    MessageKind.FAILED: "member-failed",
    MessageKind.GONE: "member-failed",
    MessageKind.REAPED: "member-reaped",
}


def user_event_in(line: str) -> str | None:
    """Return the name of the user event that a line of a Serf agent's log reports, if any."""
    found = _USER_EVENT.search(line)
    return found[1] if found else None


def read_line(line: str, agent: str) -> AgentEvent | None:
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
    """Return the event with the current time."""
    return msgspec.structs.replace(event, time=time.time())


def longest_suspicion(members: int) -> float:
    """Return the maximum duration of a suspicion, in seconds."""
    shortest = suspicion_timeout_min(members, _SLOWEST.probe_interval, _SLOWEST.suspicion_mult)
    return shortest * _SLOWEST.suspicion_max_timeout_mult
