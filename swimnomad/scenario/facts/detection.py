"""The nodes that have become unreachable, and which of their peers have detected that.

After a kill, a pause or a partition, an operator wants to know how long it takes until all peers
have noticed. The observers of such an outage are the peers that cannot reach the node. A paused
peer is one of them, and so is a peer that starts later and learns of the node as alive.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Literal, NamedTuple

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.facts.faults import FaultLog, FaultRemoved
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import NodeTable, ProcessChanged
from swimnomad.scenario.facts.tables import FirstReports, Report, ReportBatch, Reports
from swimnomad.scenario.facts.topic import Change, on

Cause = Literal["kill", "pause", "partition"]


class PartitionStarted(RunEvent, frozen=True):
    """The step at the position `place` cuts each of these sides off from the others."""

    time: float
    place: str
    sides: Sequence[Collection[str]]


@dataclass(frozen=True, eq=False)
class Outage:
    """A period in which a node, or one side of a partition, is unreachable.

    Attributes:
        place: The position of the responsible step in the file; empty if there is none.
        boot_count: The number of starts before it.
        far_side: The nodes that cannot reach the subjects; None for all.
        given_up: The peers that already listed a subject as failed or left, by subject and status.
        failed: The observers that have marked a subject failed.
        alive: The observers whose current process has listed a subject as alive since the start.
    """

    subjects: Collection[str]
    cause: Cause
    place: str
    time: float
    boot_count: int
    far_side: NodeSet | None
    given_up: Mapping[str, Mapping[Seen, NodeSet]]
    failed: Reports
    alive: Reports


class OutagesStarted(Change, frozen=True):
    """Nodes have become unreachable."""

    outages: Sequence[Outage]


class Observers(NamedTuple):
    """The running peers that have detected an outage of one subject, or are expected to."""

    subject: str
    peers: NodeSet
    unaware: NodeSet
    """Those of them that have not marked it failed, during or before the outage."""
    newcomers: NodeSet
    """The peers that have started since, and have listed it as alive."""


class _Trackers(NamedTuple):
    failed: FirstReports
    alive: FirstReports


class Detections:
    """The ongoing outages of one run, and the detection times of its kills."""

    def __init__(self, nodes: NodeTable, lists: MemberLists, faults: FaultLog) -> None:
        self._nodes, self._lists, self._faults = nodes, lists, faults
        self.kills: list[Outage] = []
        """The outages of all kills so far. Only the first is certain to keep each delay."""
        self._stopped: dict[str, list[Outage]] = {}
        """The ongoing kill and pause of each node."""
        self._by_cause: dict[Cause, _Trackers] = {}
        self._sides: list[tuple[Outage, _Trackers]] = []
        """The ongoing partitions, with only the subjects that are still cut off."""

    @property
    def detected_kills(self) -> int:
        """The number of kills that any peer has detected."""
        return self._by_cause["kill"].failed.reported_subjects if self.kills else 0

    @property
    def delay_counts(self) -> Mapping[float, int]:
        """How many failure events came after each number of seconds, for all kills."""
        return self._by_cause["kill"].failed.delay_counts() if self.kills else {}

    def latest_stop(self, subject: str) -> Outage:
        """Return the outage of a node that is killed or paused."""
        return self._stopped[subject][-1]

    def ongoing(self) -> list[Outage]:
        """Return the outages of all nodes, oldest first."""
        outages = chain(*self._stopped.values(), (outage for outage, _ in self._sides))
        return sorted(outages, key=lambda outage: outage.time)

    def observers(self, outage: Outage, subjects: Iterable[str]) -> Iterator[Observers]:
        """Yield the observers for some of an outage's subjects."""
        nodes, no_nodes = self._nodes, self._nodes.numbering.none()
        running, new = nodes.with_life("running"), nodes.started_after(outage.boot_count)
        # A new process may never learn of a member that is gone.
        old = running - new if outage.far_side is None else (running - new) & outage.far_side
        for subject in subjects:
            knowing = outage.failed.observers(subject)
            knowing |= outage.given_up.get(subject, {}).get("failed", no_nodes)
            newcomers = outage.alive.observers(subject) & new if new else new
            expected = nodes.same_cluster(subject, old) | newcomers & running
            if outage.far_side is None:
                expected = expected.without(subject)
            yield Observers(subject, expected | knowing & running, expected - knowing, newcomers)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> Change | None:
        name = change.node
        if change.is_start:
            self._admit(name)
        if change.life == "running":
            for outage in self._stopped.pop(name, ()):
                _stop(outage, outage.subjects)
        if change.life not in ("killed", "paused"):
            return None
        cause: Cause = "kill" if change.life == "killed" else "pause"
        if cause not in self._by_cause:
            self._by_cause[cause] = self._new_trackers(None)
        outage = self._start((name,), cause, change.place, change.time, self._by_cause[cause])
        self._stopped.setdefault(name, []).append(outage)
        if cause == "kill":
            self.kills.append(outage)
        return OutagesStarted([outage])

    def _admit(self, name: str) -> None:
        """Let a new process become an observer of the ongoing outages."""
        for trackers in self._all_trackers():
            trackers.alive.forget(name)
        for outage, trackers in self._sides:
            first = next(iter(outage.subjects))
            if any(cut.separates(name, first) for cut in self._faults.active_cuts()):
                for tracker in trackers:
                    assert tracker.among is not None
                    tracker.among |= self._nodes.numbering.set_of((name,))

    @on(PartitionStarted, "nodes")
    def _on_partition(self, event: PartitionStarted) -> Change:
        set_of, running = self._nodes.numbering.set_of, self._nodes.with_life("running")
        everyone, known = set_of(chain(*event.sides)), len(self._sides)
        for side in map(set_of, event.sides):
            if subjects := side & running:
                trackers = self._new_trackers(everyone - side)
                outage = self._start(subjects, "partition", event.place, event.time, trackers)
                self._sides.append((outage, trackers))
        return OutagesStarted([outage for outage, _ in self._sides[known:]])

    @on(FaultRemoved)
    def _on_fault_removed(self, event: FaultRemoved) -> None:
        if self._faults.all[event.number].other_side is None:
            return
        set_of, sides, self._sides = self._nodes.numbering.set_of, self._sides, []
        ends = (end for cut in self._faults.active_cuts() for end in cut.links or ())
        cut_off = set_of(chain(*ends))
        for outage, trackers in sides:
            subjects = set_of(outage.subjects)
            _stop(outage, subjects - cut_off)
            if rest := subjects & cut_off:
                self._sides.append((replace(outage, subjects=rest), trackers))

    @on(Report)
    @on(ReportBatch)
    def _on_report(self, change: Change) -> None:
        for trackers in self._all_trackers() if self._stopped or self._sides else ():
            trackers.failed.follow(change)
            trackers.alive.follow(change)

    def _all_trackers(self) -> list[_Trackers]:
        return [*self._by_cause.values(), *(trackers for _, trackers in self._sides)]

    def _new_trackers(self, among: NodeSet | None) -> _Trackers:
        tables = self._lists.tables
        trackers = _Trackers(tables.first_reports("failed"), tables.first_reports("alive"))
        trackers.failed.among = trackers.alive.among = among
        return trackers

    def _start(
        self, subjects: Collection[str], cause: Cause, place: str, now: float, trackers: _Trackers
    ) -> Outage:
        nodes, far_side = self._nodes, trackers.failed.among
        given_up: dict[str, dict[Seen, NodeSet]] = {}
        for subject, by_status in self._lists.tables.given_up(subjects).items():
            live = nodes.with_life("running") | nodes.with_life("paused")
            peers = nodes.same_cluster(subject, live if far_side is None else live & far_side)
            given_up[subject] = {seen: its & peers for seen, its in by_status.items()}
        keeps_delays = cause == "kill" and not self.kills
        failed = trackers.failed.track(subjects, now, keeps_delays=keeps_delays)
        alive = trackers.alive.track(subjects, now, keeps_delays=False)
        boots = nodes.boot_count
        return Outage(subjects, cause, place, now, boots, far_side, given_up, failed, alive)


def _stop(outage: Outage, subjects: Collection[str]) -> None:
    """End an outage for some subjects, so that later events do not count for it."""
    outage.failed.stop(subjects)
    outage.alive.stop(subjects)
