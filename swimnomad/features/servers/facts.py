"""The Raft state of each server, and what hindered elections and writes over time."""

from bisect import bisect_right
from collections.abc import Mapping
from typing import NamedTuple

from swimnomad.features.servers.history import History
from swimnomad.features.servers.leadership import Leadership
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.facts.events import RaftViewChanged
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.nodes import ProcessChanged
from swimnomad.scenario.facts.topic import on

ELECTION = "the servers were still electing a leader"
NOTABLE_FRACTION = 0.25
"""Fraction of an outage above which lost quorum is its cause, and an earlier cause is named."""


class OutageCause(NamedTuple):
    """Why there was no leader, or why writes failed, as a clause in the past tense."""

    text: str
    lost_quorum: bool = False
    is_partial: bool = False
    """Whether some of the clients' nodes were cut off from the leader, while others were not."""


class CauseLog:
    """The causes that applied to one region or `write` step. Each lasts until the next."""

    def __init__(self) -> None:
        self._times: list[float] = []
        self._causes: list[OutageCause | None] = []

    def add(self, now: float, cause: OutageCause | None) -> None:
        """Record the current cause, or None if nothing is wrong."""
        if not self._causes or cause != self._causes[-1]:
            self._times.append(now)
            self._causes.append(cause)

    @property
    def has_partial_cause(self) -> bool:
        """Whether only some of the clients were cut off at any time."""
        return any(cause.is_partial for cause in self._causes if cause is not None)

    def main_cause(self, start: float, end: float) -> OutageCause | None:
        """Return the cause of an outage in this period, if one was observed."""
        first = max(bisect_right(self._times, start) - 1, 0)
        last = bisect_right(self._times, end)
        bounds = [start, *self._times[first + 1 : last], end]
        seconds: dict[OutageCause, float] = {}
        for index, cause in enumerate(self._causes[first:last]):
            if cause is not None:
                seconds[cause] = seconds.get(cause, 0.0) + bounds[index + 1] - bounds[index]
        without_quorum = [cause for cause in seconds if cause.lost_quorum]
        with_quorum = (cause for cause in seconds if not cause.lost_quorum)
        other = max(with_quorum, key=seconds.__getitem__, default=None)
        time_without_quorum = sum(seconds[cause] for cause in without_quorum)
        notable = NOTABLE_FRACTION * (end - start)
        if time_without_quorum <= notable:
            # A cause that appeared later has only prolonged the outage.
            lasting = (one for one in seconds if not one.lost_quorum and seconds[one] > notable)
            earliest = next(lasting, other)
            if earliest is None or other is None or earliest == other:
                return other
            return other._replace(text=f"{earliest.text}, and later {other.text}")
        # The first says how the quorum was lost. Further faults only prolong the outage.
        loss = without_quorum[0]
        if other is not None and seconds[other] > time_without_quorum:
            return loss._replace(text=f"{other.text}, and for part of the time {loss.text}")
        return loss


class CausesSampled(RunEvent, frozen=True):
    """What hinders an election in each Raft cluster, and the writes of each step, at this time."""

    time: float
    elections: Mapping[str, OutageCause]
    writes: Mapping[str, OutageCause | None]


class QuorumLost(RunEvent, frozen=True):
    """A region has long had no leader, because too few voters were available."""

    time: float


class RaftStates(FeatureTopic):
    """What the servers report, and the causes of their outages. It starts the other two topics."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._timeline = facts.timeline
        facts.of(Leadership)
        facts.of(History)
        self.views: dict[str, RaftInfo] = {}
        """The leader and the peers of each server that responds. Terms are not recorded."""
        self.lost_quorum = False
        self._without_leader_since: dict[str, float] = {}
        self._without_leader: dict[str, dict[str, list[tuple[float, float]]]] = {}
        """The periods that have ended, by Raft cluster and server."""
        self._election_causes: dict[str, CauseLog] = {}
        self._write_causes: dict[str, CauseLog] = {}

    def periods_without_leader(self, pool: str, now: float) -> dict[str, list[tuple[float, float]]]:
        """Return the periods in which each running server of a Raft cluster knew no leader."""
        periods = dict(self._without_leader.get(pool, {}))
        for server, since in self._without_leader_since.items():
            if self._nodes.pool_of(server) == pool:
                periods[server] = [*periods.get(server, ()), (since, now)]
        return periods

    def election_causes(self, pool: str) -> CauseLog:
        """Return why a Raft cluster had no leader; see `NodeTable.pool_of`."""
        return self._election_causes.get(pool) or CauseLog()

    def write_causes(self, step: str) -> CauseLog:
        """Return why the writes of the step at this position failed."""
        return self._write_causes.get(step) or CauseLog()

    def news(self, now: float, server: str, view: RaftInfo | None) -> RaftViewChanged | None:
        """Return the event for a server's current view; None if its leader and peers are known."""
        view = view and RaftInfo(view.leader, 0, view.peers, view.non_voters)
        return None if view == self.views.get(server) else RaftViewChanged(now, server, view)

    @on(RaftViewChanged, "raft")
    def _on_view(self, event: RaftViewChanged) -> None:
        self._timeline.put(self.views, event.server, event.view)
        self._note_leader(event.time, event.server)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if change.is_start:
            self._timeline.put(self.views, change.node, None)
        self._note_leader(change.time, change.node)

    def _note_leader(self, now: float, server: str) -> None:
        view = self.views.get(server)
        if view and view.leader is None and self._nodes.lives.get(server) == "running":
            self._without_leader_since.setdefault(server, now)
        elif (since := self._without_leader_since.pop(server, None)) is not None:
            periods = self._without_leader.setdefault(self._nodes.pool_of(server), {})
            periods.setdefault(server, []).append((since, now))

    @on(CausesSampled)
    def _on_causes(self, event: CausesSampled) -> None:
        for pool, cause in event.elections.items():
            self._election_causes.setdefault(pool, CauseLog()).add(event.time, cause)
        for step, obstacle in event.writes.items():
            self._write_causes.setdefault(step, CauseLog()).add(event.time, obstacle)

    @on(QuorumLost)
    def _on_quorum_lost(self, event: QuorumLost) -> None:
        self.lost_quorum = True
