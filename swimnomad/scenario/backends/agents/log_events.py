"""Parse membership and user events from the logs of Serf agents and Nomad servers.

The log shows the suspicions that the agent raises itself, but neither those it hears from peers nor
their refutation. `longest_suspicion` bounds when one must have ended. Supports Serf 0.8+ and Nomad
1.0+.
"""

from __future__ import annotations

import re
import time  # noqa: TID251 - log timestamps may be whole seconds, so use the arrival time
from typing import Final

import msgspec

from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.scenario.backends.agents.events import AgentEvent

_SLOWEST: Final = msgspec.structs.replace(SwimConfig(name=""), **profile_settings("wan"))
"""The WAN profile is assumed: Nomad always uses it, and Serf's RPC does not report the profile."""

_USER_EVENT = re.compile(r"agent: Received event: user-event: (.+)")
_MEMBER = re.compile(r"serf: EventMember(Join|Leave|Failed|Reap)( \(forced\))?: (\S+)")
_MEMBER_WORDS: Final = {
    "Join": "member-joined",
    "Leave": "member-left",
    "Failed": "member-failed",
    "Reap": "member-reaped",
}
_SUSPECTS = re.compile(r"memberlist: Suspect (\S+) has failed, no acks received")
_FAILS = re.compile(
    r"memberlist: Marking (\S+) as failed, suspect timeout reached \((\d{1,9}) peer confirmations\)"
)
_REFUTES = re.compile(r"memberlist: Refuting an? (\w+) message \(from: ([^)]*)\)")


def read_line(line: str, agent: str) -> AgentEvent | None:
    """Return the event described by a line of `agent`'s log, or None."""
    # Match user events first: their names are free text and may look like any other line.
    if found := _USER_EVENT.search(line):
        return AgentEvent("user-event", name=found[1])
    if found := _MEMBER.search(line):
        return AgentEvent(_MEMBER_WORDS[found[1]], node=found[3], forced=found[2] is not None)
    if found := _SUSPECTS.search(line):
        return AgentEvent("node-suspected", node=found[1], accuser=agent)
    if found := _FAILS.search(line):
        confirmations = int(found[2])
        return AgentEvent(
            "suspicion-ended", node=found[1], confirmations=confirmations, outcome="failed"
        )
    if found := _REFUTES.search(line):
        return AgentEvent("self-refuted", node=agent, claim=found[1], accuser=found[2])
    return None


def stamped(event: AgentEvent) -> AgentEvent:
    """Return the event with the current time."""
    return msgspec.structs.replace(event, time=time.time())


def longest_suspicion(members: int) -> float:
    """Return the maximum duration of a suspicion, in seconds."""
    shortest = suspicion_timeout_min(members, _SLOWEST.probe_interval, _SLOWEST.suspicion_mult)
    return shortest * _SLOWEST.suspicion_max_timeout_mult
