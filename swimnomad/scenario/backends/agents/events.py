"""What real agents say of themselves and of each other, for an observer.

An agent is followed by its event stream (`/v1/swimnomad/events`). Its traffic is what it has
counted since it was started, so two looks at the counters make what was sent in between.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Literal

import msgspec

from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.runtime.observer import (
    ClaimRefuted,
    ErrorOccurred,
    HealthScoreChanged,
    LeaderChanged,
    RunObserver,
    SuspicionResolved,
    ViewChanged,
)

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
    """A line of an event stream, as far as it is of use here; which fields count tells `event`."""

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
        """How the suspicion of a member ended that is called `subject` here."""
        return SuspicionEnded(subject, self.confirmations, self.left, self.outcome)


class Leaders:
    """The leader of each region, by what its servers say.

    The leader of the latest term counts that anybody names. One that is cut off or stands still
    takes itself for the leader for a while, after the others have elected another.
    """

    def __init__(self, watcher: RunObserver) -> None:
        self._watcher = watcher
        self._named: dict[str, tuple[str, str | None, int]] = {}
        """Server to its region, the leader that it names, and the term."""
        self._told: dict[str, tuple[str | None, int]] = {}

    def named(self, now: float, server: str, region: str, leader: str | None, term: int) -> None:
        """A server follows this leader, or none."""
        self._named[server] = region, leader, term
        self._tell(now, region)

    def gone(self, now: float, server: str) -> None:
        """A server is not there to follow anybody."""
        if found := self._named.pop(server, None):
            self._tell(now, found[0])

    def _tell(self, now: float, region: str) -> None:
        said = [(term, who) for where, who, term in self._named.values() if where == region]
        named = [(term, who) for term, who in said if who is not None]
        before, term = self._told.get(region, (None, 0))
        leader = max(named)[1] if named else None
        term = max([term, *(term for term, _ in said)]) if leader is None else max(named)[0]
        if leader != before or (leader is not None and term != self._told[region][1]):
            self._told[region] = leader, term
            self._watcher(LeaderChanged(now, leader, term, region))


class SentByKind:
    """What agents have sent since somebody looked last, by kind of message."""

    def __init__(self) -> None:
        self._before: dict[str, dict[str, tuple[int, int]]] = {}
        self._since: dict[str, list[int]] = {}

    def read(self, agent: str, counters: Mapping[str, int]) -> None:
        """Take in what an agent has counted since it was started."""
        before, now = self._before.get(agent, {}), _kinds_in(counters)
        if any(now.get(kind, (0, 0)) < count for kind, count in before.items()):
            before = {}  # it was started again
        self._before[agent] = now
        for kind, (messages, size) in now.items():
            old_messages, old_size = before.get(kind, (0, 0))
            sums = self._since.setdefault(kind, [0, 0])
            sums[0] += messages - old_messages
            sums[1] += size - old_size

    def begin(self, agent: str, counters: Mapping[str, int]) -> None:
        """What an agent has sent so far does not count."""
        self._before[agent] = _kinds_in(counters)

    def take(self) -> dict[str, tuple[int, int]]:
        """What all have sent since this was called last."""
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
    # An agent of an earlier version does not know the kinds.
    messages = counters.get("udp.datagrams", 0) + counters.get("tcp.connect", 0)
    return {"other": (messages, counters.get("udp.sent", 0) + counters.get("tcp.sent", 0))}


class EventTeller:
    """Tells a watcher what agents announce.

    Args:
        watcher: The observer to notify.
        name_of: What the watcher calls a member of the pool; None if it is not to hear of it.
        leader_at: What it calls the server with this address for RPC.
        region_of: Region of a node, by the watcher's name for it.
        end_suspicion: Called at the ends of suspicions, in place of the watcher.
    """

    def __init__(
        self,
        watcher: RunObserver,
        name_of: Callable[[str], str | None],
        leader_at: Callable[[str], str],
        region_of: Callable[[str], str],
        end_suspicion: EndSuspicion | None = None,
    ) -> None:
        self.leaders = Leaders(watcher)
        self._watcher = watcher
        self._name_of = name_of
        self._leader_at = leader_at
        self._region_of = region_of
        self._end_suspicion = end_suspicion or self._publish_suspicion_end

    def note(self, now: float, node: str, event: AgentEvent) -> None:
        """An agent announced something.

        Args:
            now: When, on the watcher's clock.
            node: Whose event stream it is, as the watcher calls it.
            event: What.
        """
        watcher = self._watcher
        match event.event:
            case "self-refuted":
                accuser = self._accuser(event) or ""
                watcher(ClaimRefuted(now, node, event.claim, accuser, event.incarnation or 0))
            case "health-changed":
                watcher(HealthScoreChanged(now, node, event.score))
            case "leader-changed":
                leader = self._leader_at(event.leader) if event.leader else None
                self.leaders.named(now, node, self._region_of(node), leader, event.term)
            case "events-lost":
                watcher(
                    ErrorOccurred(now, node, f"{event.count} events are missing: read too late")
                )
            case _ if (subject := self._name_of(event.node)) and subject != node:
                self._note_member(now, node, subject, event)

    def _note_member(self, now: float, node: str, subject: str, event: AgentEvent) -> None:
        if event.event == "suspicion-ended":
            self._end_suspicion(now, node, event.ended(subject))
        elif seen := SEEN_BY_EVENT.get(event.event):
            accuser = self._accuser(event)
            self._watcher(ViewChanged(now, node, subject, seen, event.incarnation, accuser))

    def _publish_suspicion_end(self, now: float, node: str, ended: SuspicionEnded) -> None:
        self._watcher(SuspicionResolved(now, node, ended))

    def _accuser(self, event: AgentEvent) -> str | None:
        return event.accuser and (self._name_of(event.accuser) or event.accuser)
