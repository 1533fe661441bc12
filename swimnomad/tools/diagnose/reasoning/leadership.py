"""Finds the periods without a Raft leader."""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import (
    BY_TIME,
    Leaderless,
    between,
    bursts,
    by_writer,
    has_id,
)

RETRY_WITHIN = 60.0
"""Seconds within which an agent without a leader complains again; Consul waits up to 30 s."""
IN_FLIGHT = 2.0
"""Seconds around a change of leader in which lines may still describe the previous state."""
ELECTED = (MessageKind.LEADER_WON, MessageKind.LEADER_SEEN)
RESIGNED = (MessageKind.STEPPED_DOWN, MessageKind.DEPOSED, MessageKind.LEADER_LOST)
_WAITING = (MessageKind.ELECTION_FAILED, MessageKind.NO_LEADER, MessageKind.NO_PEERS)
"""Lines that show that a first election did not restore the leader."""


def leaderless_periods(case: PoolCase) -> list[Leaderless]:
    """Return the periods without a leader, sorted by their start."""
    regions = regions_of(case)
    by_region: dict[str, list[LogEvent]] = defaultdict(list)
    for event in case.of_kind(
        *ELECTED, *RESIGNED, *_WAITING, MessageKind.ELECTION, MessageKind.VOTE_REFUSED
    ):
        by_region[regions.get(event.writer, "")].append(event)
    periods = [period for events in by_region.values() for period in _History(case).read(events)]
    return sorted(periods, key=lambda period: period.start)


def regions_of(case: PoolCase) -> dict[str, str]:
    """Return the region of each writer that gossips, if they are in several."""
    if not (case.product.logs and case.product.logs.has_region_suffix):
        return {}
    names = [log.name for log in case.logs.logs if log.named and log.name in case.logs.members]
    regions = {name: name.rpartition(".")[2] for name in names if "." in name}
    return regions if len(set(regions.values())) > 1 else {}


class _History:
    """Tracks a region's leader, and groups the errors about a missing leader into periods."""

    def __init__(self, case: PoolCase) -> None:
        self._case = case
        self._resignations = by_writer(
            case.of_kind(*RESIGNED, MessageKind.STOPPING, MessageKind.STARTED)
        )
        self._leader, self._elected_at = "", -math.inf
        self._periods: list[Leaderless] = []
        self._pending: list[LogEvent] = []
        """The complaints since the last election."""
        self._local: dict[str, list[LogEvent]] = defaultdict(list)
        """The complaints of each node while the others had a leader."""
        self._answered: list[LogEvent] = []
        """The lines of the period that the last election ended."""

    def read(self, events: Sequence[LogEvent]) -> list[Leaderless]:
        """Return the periods in the region's lines, which are sorted by time."""
        for event in events:
            self._on_line(event)
        if pending := self._pending:
            # A server that rejects a vote because it has a leader proves that a leader exists.
            later = between(events, pending[-1].time - IN_FLIGHT, self._case.logs.end)
            led = {event.writer for event in later if has_id(event, "raft-vote-has-leader")}
            self._close(pending, is_local=not led.issubset(by_writer(pending)))
        for complaints in self._local.values():
            self._close(complaints, is_local=True)
        return self._periods

    def _on_line(self, event: LogEvent) -> None:
        # Nomad's followers do not log a new leader, but later lines show that they had one.
        is_following = has_id(event, "raft-vote-has-leader")
        is_following |= event.kind is MessageKind.ELECTION and bool(event.address)
        if is_following and all(complaint.writer == event.writer for complaint in self._pending):
            self._close(self._pending, is_over=True)
            self._pending = []
        if event.kind in ELECTED:
            self._on_election(event)
        elif event.kind is not MessageKind.VOTE_REFUSED:
            self._on_complaint(event)

    def _on_election(self, event: LogEvent) -> None:
        has_won = event.kind is MessageKind.LEADER_WON
        if not has_won and self._case.uptime(event) <= IN_FLIGHT:
            return  # A starting agent replays the announcements of earlier leaders.
        if self._pending:
            self._answered, self._pending = self._close(self._pending, event), []
        if has_won or event.subject != self._leader:
            self._leader, self._elected_at = event.writer if has_won else event.subject, event.time

    def _on_complaint(self, event: LogEvent) -> None:
        # If only this node lacked a leader before, its new complaint says nothing about the others.
        earlier = self._local[event.writer]
        recent = max(self._elected_at, event.time - RETRY_WITHIN)
        is_alone = not self._pending and earlier and earlier[-1].time > recent
        is_stale = event.time - self._elected_at <= IN_FLIGHT and event.writer != self._leader
        if is_stale and self._answered:
            self._answered.append(event)
        elif is_alone or self._is_in_office(event):
            earlier.append(event)
        else:
            self._pending.append(event)

    def _is_in_office(self, complaint: LogEvent) -> bool:
        """Return whether the leader's own log shows that it still led after a peer's complaint."""
        resignations = self._resignations[self._leader]
        index = bisect_right(resignations, self._elected_at, key=BY_TIME)
        ending = resignations[index] if index < len(resignations) else None
        until = ending.time - IN_FLIGHT if ending else math.inf
        # A leader that this very peer deposes later was in office until then.
        is_deposed = ending and ending.kind is MessageKind.DEPOSED and complaint.time < until
        if ending and is_deposed and self._case.peer_of(ending) == complaint.writer:
            return True
        logs = self._case.writers.get(self._leader, ()) if self._leader != complaint.writer else ()
        return any(log.wrote_between(complaint.time, until) for log in logs)

    def _close(
        self,
        complaints: list[LogEvent],
        elected: LogEvent | None = None,
        *,
        is_local: bool = False,
        is_over: bool = False,
    ) -> list[LogEvent]:
        """Add a period for each burst of complaints, and return the last burst."""
        burst: list[LogEvent] = []
        for burst in bursts(complaints, RETRY_WITHIN):
            ending = elected if elected and elected.time - burst[-1].time <= RETRY_WITHIN else None
            is_waiting = not (elected or is_over) and any(event.kind in _WAITING for event in burst)
            # A brief complaint that stops well before the logs do was probably answered.
            patience = min(max(burst[-1].time - burst[0].time, IN_FLIGHT), RETRY_WITHIN)
            is_ongoing = is_waiting and self._case.logs.end - burst[-1].time <= patience
            former = "" if is_local else _former(self._case, burst) or self._leader
            self._periods.append(Leaderless(burst, ending, former, is_local, is_ongoing))
        return burst


def _former(case: PoolCase, events: Sequence[LogEvent]) -> str:
    for event in events:
        if event.kind in RESIGNED:
            return event.writer
        if event.kind is MessageKind.ELECTION and event.address:
            return case.peer_of(event)
    return ""
