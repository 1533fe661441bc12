"""Finds the periods without a Raft leader."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import Leaderless, between, has_id
from swimnomad.tools.diagnose.reasoning.symptoms import bursts

RETRY_WITHIN = 60.0
"""Seconds within which an agent without a leader complains again; Consul waits up to 30 s."""
IN_FLIGHT = 2.0
"""Seconds around a change of leader in which lines may still describe the previous state."""
_K = MessageKind
ELECTED = (_K.LEADER_WON, _K.LEADER_SEEN)
_RESIGNED = (_K.STEPPED_DOWN, _K.LEADER_LOST)
_WAITING = (_K.ELECTION_FAILED, _K.NO_LEADER, _K.NO_PEERS)
"""Lines that show that a first election did not restore the leader."""


def leaderless_periods(case: PoolCase) -> list[Leaderless]:
    """Return the periods without a leader, sorted by their start."""
    last = max(log.last for log in case.logs.logs)
    resignations: dict[str, list[float]] = defaultdict(list)
    for event in case.of_kind(*_RESIGNED, _K.STOPPING, _K.STARTED):
        resignations[event.writer].append(event.time)
    found: list[Leaderless] = []
    local: dict[str, list[LogEvent]] = defaultdict(list)
    pending: list[LogEvent] = []
    latest: list[LogEvent] | None = None
    leader, since = "", -math.inf

    def close(
        events: list[LogEvent], elected: LogEvent | None, *, is_local: bool, is_over: bool = False
    ) -> list[LogEvent]:
        burst: list[LogEvent] = []
        for burst in bursts(events, RETRY_WITHIN):
            ending = elected if elected and elected.time - burst[-1].time <= RETRY_WITHIN else None
            is_waiting = not (elected or is_over) and any(event.kind in _WAITING for event in burst)
            # A brief complaint that stops well before the logs do was probably answered.
            patience = min(max(burst[-1].time - burst[0].time, IN_FLIGHT), RETRY_WITHIN)
            is_ongoing = is_waiting and last - burst[-1].time <= patience
            former = "" if is_local else _former(case, burst) or leader
            found.append(Leaderless(burst, ending, former, is_local, is_ongoing))
        return burst

    for event in case.of_kind(*ELECTED, *_RESIGNED, *_WAITING, _K.ELECTION, _K.OTHER):
        # Nomad's followers do not log a new leader, but later lines show that they had one.
        is_following = has_id(event, "raft-vote-has-leader")
        is_following |= event.kind is _K.ELECTION and bool(event.address)
        if is_following and pending and all(one.writer == event.writer for one in pending):
            close(pending, None, is_local=False, is_over=True)
            pending = []
        if event.kind is _K.OTHER:
            continue
        if event.kind not in ELECTED:
            # A node that was already alone in lacking a leader says nothing new about it.
            own, recent = local[event.writer], max(since, event.time - RETRY_WITHIN)
            is_alone = not pending and bool(own) and own[-1].time > recent
            if event.time - since <= IN_FLIGHT and event.writer != leader and latest is not None:
                latest.append(event)
            elif is_alone or _is_in_office(case, leader, since, resignations[leader], event):
                local[event.writer].append(event)
            else:
                pending.append(event)
        # A starting agent replays the announcements of earlier leaders.
        elif event.kind is _K.LEADER_WON or case.uptime(event) > IN_FLIGHT:
            if pending:
                latest, pending = close(pending, event, is_local=False), []
            name = event.writer if event.kind is _K.LEADER_WON else event.subject
            if name != leader or event.kind is _K.LEADER_WON:
                leader, since = name, event.time
    # A server that rejects the last candidates because it has a leader shows that there is one.
    later = between(case.of_kind(_K.OTHER), pending[-1].time - IN_FLIGHT, last) if pending else ()
    led = {one.writer for one in later if has_id(one, "raft-vote-has-leader")}
    close(pending, None, is_local=bool(led - {one.writer for one in pending}))
    for events in local.values():
        close(events, None, is_local=True)
    return sorted(found, key=lambda period: period.start)


def _former(case: PoolCase, events: Sequence[LogEvent]) -> str:
    for event in events:
        if event.kind in _RESIGNED:
            return event.writer
        if event.kind is _K.ELECTION and event.address:
            return case.peer_of(event)
    return ""


def _is_in_office(
    case: PoolCase, leader: str, since: float, resignations: Sequence[float], event: LogEvent
) -> bool:
    """Return whether the leader's own log shows that it still led after a peer's complaint."""
    index = bisect_right(resignations, since)
    until = resignations[index] - IN_FLIGHT if index < len(resignations) else math.inf
    logs = case.writers.get(leader, ()) if leader != event.writer else ()
    return any(log.wrote_between(event.time, until) for log in logs)
