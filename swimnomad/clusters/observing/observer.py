"""Converts the events and counters of real agents into run events.

Events come from each agent's stream at `/v1/swimnomad/events`. Traffic counters are cumulative, so
the traffic in an interval is the difference between two readings.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Literal

import msgspec

from swimnomad.clusters.events import (
    ClaimRefuted,
    ErrorOccurred,
    HealthScoreChanged,
    LeadershipChanged,
    RunObserver,
    SuspicionResolved,
    ViewChanged,
)
from swimnomad.protocol.swim.remarks import SuspicionEnded

SEEN_BY_EVENT: Mapping[str, str] = {
    "member-joined": "alive",
    "member-left": "left",
    "member-failed": "failed",
    "member-reaped": "none",
    "node-suspected": "suspect",
    "node-recovered": "alive",
}
EndSuspicion = Callable[[float, str, SuspicionEnded], None]
"""Callback for the end of a suspicion, such as `Facts.suspicion_ended`."""
_COUNTED = "sent."
_SIZE = ".bytes"


class AgentEvent(msgspec.Struct, frozen=True):
    """The relevant fields of one line in an event stream. `event` determines which are set."""

    event: str
    time: float = 0.0
    node: str = ""
    name: str = ""
    incarnation: int | None = None
    accuser: str | None = None
    claim: str = ""
    score: int = 0
    leader: str | None = None
    term: int = 0
    confirmations: int = 0
    left: float = 0.0
    outcome: Literal["refuted", "failed", "left"] = "refuted"
    forced: bool = False
    count: int = 0

    def ended(self, subject: str) -> SuspicionEnded:
        """Return this `suspicion-ended` event as a `SuspicionEnded` about `subject`."""
        return SuspicionEnded(subject, self.confirmations, self.left, self.outcome)


class Leaders:
    """Tracks the leader of each region from the reports of its servers.

    The leader with the highest reported term wins, because a partitioned or paused leader still
    claims leadership for a while after the others have elected a new one.
    """

    def __init__(self, observer: RunObserver) -> None:
        self._observer = observer
        self._named: dict[str, tuple[str, str | None, int]] = {}
        """Region, reported leader and term, by server."""
        self._published: dict[str, tuple[str | None, int]] = {}

    def named(self, now: float, server: str, region: str, leader: str | None, term: int) -> None:
        """Record the leader that a server reports, or None if it has no leader."""
        self._named[server] = region, leader, term
        self._publish(now, region)

    def gone(self, now: float, server: str) -> None:
        """Discard the report of a server that is no longer running."""
        if found := self._named.pop(server, None):
            self._publish(now, found[0])

    def _publish(self, now: float, region: str) -> None:
        said = [(term, who) for where, who, term in self._named.values() if where == region]
        named = [(term, who) for term, who in said if who is not None]
        before, term = self._published.get(region, (None, 0))
        leader = max(named)[1] if named else None
        term = max([term, *(term for term, _ in said)]) if leader is None else max(named)[0]
        if leader != before or (leader is not None and term != self._published[region][1]):
            self._published[region] = leader, term
            self._observer(LeadershipChanged(now, leader, term, region))


class SentByKind:
    """The traffic that agents have sent since the previous sample, by message type."""

    def __init__(self) -> None:
        self._before: dict[str, dict[str, tuple[int, int]]] = {}
        self._since: dict[str, list[int]] = {}

    def read(self, agent: str, counters: Mapping[str, int]) -> None:
        """Add the increase in an agent's cumulative counters to the current sample."""
        before, now = self._before.get(agent, {}), _kinds_in(counters)
        if any(now.get(kind, (0, 0)) < count for kind, count in before.items()):
            before = {}  # The agent restarted, which reset its counters.
        self._before[agent] = now
        for kind, (messages, size) in now.items():
            old_messages, old_size = before.get(kind, (0, 0))
            sums = self._since.setdefault(kind, [0, 0])
            sums[0] += messages - old_messages
            sums[1] += size - old_size

    def begin(self, agent: str, counters: Mapping[str, int]) -> None:
        """Set an agent's baseline, so that its earlier traffic is not counted."""
        self._before[agent] = _kinds_in(counters)

    def take(self) -> dict[str, tuple[int, int]]:
        """Return the traffic since the previous call, and start a new sample."""
        found = {kind: (sums[0], sums[1]) for kind, sums in self._since.items() if sums[0]}
        self._since.clear()
        return found


def _kinds_in(counters: Mapping[str, int]) -> dict[str, tuple[int, int]]:
    found = {
        name.removeprefix(_COUNTED): (count, counters.get(name + _SIZE, 0))
        for name, count in counters.items()
        if name.startswith(_COUNTED) and not name.endswith(_SIZE)
    }
    if found:
        return found
    # Older agents do not count traffic by message type.
    messages = counters.get("udp.datagrams", 0) + counters.get("tcp.connect", 0)
    return {"other": (messages, counters.get("udp.sent", 0) + counters.get("tcp.sent", 0))}


class EventTranslator:
    """Translates agent events into run events for an observer.

    Args:
        observer: The observer to notify.
        name_of: Maps a member name to the observer's name for it, or to None to ignore the member.
        leader_at: Maps an RPC address to the name of the server.
        region_of: Maps a node name to its region.
        end_suspicion: Receives the ends of suspicions instead of the observer.
    """

    def __init__(
        self,
        observer: RunObserver,
        name_of: Callable[[str], str | None],
        leader_at: Callable[[str], str],
        region_of: Callable[[str], str],
        end_suspicion: EndSuspicion | None = None,
    ) -> None:
        self.leaders = Leaders(observer)
        self._observer = observer
        self._name_of = name_of
        self._leader_at = leader_at
        self._region_of = region_of
        self._end_suspicion = end_suspicion or self._publish_suspicion_end

    def note(self, now: float, node: str, event: AgentEvent) -> None:
        """Process one event from an agent's stream.

        Args:
            now: Time of the event on the observer's clock.
            node: The agent that sent the event.
            event: The event.
        """
        observer = self._observer
        match event.event:
            case "self-refuted":
                accuser = self._accuser(event) or ""
                observer(ClaimRefuted(now, node, event.claim, accuser, event.incarnation or 0))
            case "health-changed":
                observer(HealthScoreChanged(now, node, event.score))
            case "leader-changed":
                leader = self._leader_at(event.leader) if event.leader else None
                self.leaders.named(now, node, self._region_of(node), leader, event.term)
            case "events-lost":
                observer(
                    ErrorOccurred(now, node, f"{event.count} events were dropped (slow reader)")
                )
            case _ if (subject := self._name_of(event.node)) and subject != node:
                self._note_member(now, node, subject, event)

    def _note_member(self, now: float, node: str, subject: str, event: AgentEvent) -> None:
        if event.event == "suspicion-ended":
            self._end_suspicion(now, node, event.ended(subject))
        elif seen := SEEN_BY_EVENT.get(event.event):
            accuser = self._accuser(event)
            self._observer(ViewChanged(now, node, subject, seen, event.incarnation, accuser))

    def _publish_suspicion_end(self, now: float, node: str, ended: SuspicionEnded) -> None:
        self._observer(SuspicionResolved(now, node, ended))

    def _accuser(self, event: AgentEvent) -> str | None:
        return event.accuser and (self._name_of(event.accuser) or event.accuser)
