"""Observations from a model run, using the definitions in `scenario/facts/`."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from weakref import WeakSet

import numpy as np

from swimnomad.scenario.backends.model.flaps import ModelFlaps
from swimnomad.scenario.backends.model.nodes import MaskedNames, NodeNumbers
from swimnomad.scenario.backends.model.reports import ModelOutage, ReportBatch, ViewWatch, Wanted
from swimnomad.scenario.facts.failures import CloseCall, CloseCalls
from swimnomad.scenario.facts.faults import (
    CRASH,
    PAUSE,
    Accusation,
    FaultInjected,
    FaultKind,
    FaultRemoved,
)
from swimnomad.scenario.facts.nodes import ModelObserved
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.results.result import Detection, Spread, detection_of, spread_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.sim.model.arrays import Ints, Mask, Times, select
from swimnomad.sim.model.claims import ViewChanges
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.views import ALIVE, DEAD, STATE_BITS, SUSPECT


class ModelFacts:
    """Outages, false positives and close calls of a model run.

    Faults and flaps are emitted to the run's `stream`, as on every other backend.
    """

    def __init__(self, cluster: ModelCluster, nodes: NodeNumbers, stream: EventStream) -> None:
        self.flaps = ModelFlaps(cluster, nodes, stream)
        self._stream, self._faults = stream, stream.facts.faults
        self._accusations: dict[tuple[int, int], Accusation] = {}
        """The first accusation of each live member, by its number and incarnation."""
        self._latest: dict[int, Accusation] = {}
        self.cluster = cluster
        self.nodes = nodes
        self.listeners: list[Callable[[ReportBatch], None]] = []
        self.outage_followers: list[Callable[[ModelOutage], None]] = []
        self.false_positives = 0
        self.last_false_positive = ""
        self.excused_reports = 0
        self.close_calls = CloseCalls()
        self._outages: list[ModelOutage] = []
        # Weak references, so that a watch stops counting once its step no longer waits.
        self._watches: WeakSet[ViewWatch] = WeakSet()
        self.converged = self.watch(self.truth)
        cluster.claims.listeners.append(self._on_changes)
        self.report()

    def truth(self) -> Wanted:
        """Return the views that are currently correct. A paused member may have any status."""
        running = self.cluster.members.is_running.copy()
        return Wanted(running, ~running & ~self.cluster.members.is_paused, running)

    def watch(self, wanted: Callable[[], Wanted]) -> ViewWatch:
        """Return a watch that counts incorrect views until it is garbage-collected."""
        watch = ViewWatch(self.cluster, wanted)
        self._watches.add(watch)
        return watch

    def recount(self) -> None:
        """Recount all watches after a step that may have changed the expected views."""
        for watch in self._watches:
            watch.recount()
        self.report()

    def report(self) -> None:
        """Emit the size of the cluster, and whether it is converged."""
        cluster, since = self.cluster, self.converged.holds_since
        self._stream.emit(ModelObserved(cluster.now, cluster.members.count, since))

    def log_fault(
        self,
        kind: FaultKind,
        nodes: Mask,
        other_side: Mask | None = None,
        blocked: tuple[Mask, Mask] | None = None,
        end: float = math.inf,
    ) -> int:
        """Emit a fault that starts now, and return its number; see `Fault`."""
        names = partial(MaskedNames, self.nodes)
        is_everywhere = other_side is None and kind not in (CRASH, PAUSE) and nodes.all()
        faulty = None if is_everywhere else names(nodes)
        far = None if other_side is None else names(other_side)
        links = None if blocked is None else (names(blocked[0]), names(blocked[1]))
        self._stream.emit(FaultInjected(self.cluster.now, kind, faulty, far, end, links))
        return len(self._faults.all) - 1

    def end_fault(self, number: int) -> None:
        """Emit the end of a fault."""
        self._stream.emit(FaultRemoved(self.cluster.now, number))

    def begin_outage(self, cause: str, place: str, subjects: Mask, others: Mask) -> None:
        """Record that the live nodes in `others` can no longer reach `subjects`."""
        observers = others & (self.cluster.members.is_running | self.cluster.members.is_paused)
        outage = ModelOutage(self.cluster, cause, place, subjects, observers)
        self._outages.append(outage)
        for follow in self.outage_followers:
            follow(outage)

    def end_outages(self, cause: str, subjects: Mask) -> None:
        """Record that `subjects` are reachable again after outages with this cause."""
        for outage in self._outages:
            if outage.cause == cause:
                outage.is_silent &= ~subjects
        self._outages = [one for one in self._outages if one.is_silent.any()]

    def detection(self) -> Detection:
        """Summarize the delays from each kill to each failure event for it."""
        kills = [one for one in self._outages if one.cause == "kill"]
        times = [its - one.time for one in kills for its in one.reports.of(one.subjects)]
        return detection_of(np.sort(np.concatenate(times)).tolist() if times else ())

    def failure_spread(self) -> Spread | None:
        """Return how fast the news of the first crash spread."""
        kills = (outage for outage in self._outages if outage.cause == "kill")
        times = next((times for kill in kills for times in kill.reports.of(kill.subjects)), None)
        if times is None:
            return None
        members = self.cluster.members
        peers = min(int(members.is_running.sum()), members.count - 1)
        return spread_of(times.tolist(), max(peers, len(times)))

    def failed_members(self) -> int:
        """Return the number of members that at least one running node lists as failed."""
        views = self.cluster.views
        is_failed = views.holds_dead(views.rows)
        return int((is_failed & self.cluster.members.is_running).any(1).sum())

    def _on_changes(self, changes: ViewChanges) -> None:
        if (is_refuted := (changes.before == SUSPECT) & (changes.after == ALIVE)).any():
            self._on_refuted(ViewChanges(*select(is_refuted, *changes)))
        members, subjects = self.cluster.members, changes.subjects
        if (is_live := members.is_running[subjects] | members.is_paused[subjects]).any():
            self._on_live_members(ViewChanges(*select(is_live, *changes)))
        is_failed = changes.after == DEAD
        if not (is_report := is_failed != (changes.before >= DEAD)).any():
            return
        reports = ReportBatch(*select(is_report, *changes[:3], is_failed))
        for outage in self._outages:
            outage.listen(reports)
        for watch in self._watches:
            watch.listen(reports)
        for listener in self.listeners:
            listener(reports)

    def _on_live_members(self, changes: ViewChanges) -> None:
        """Take the changes of each live member and incarnation, in order of time."""
        views, subjects = self.cluster.views, changes.subjects
        cells = views.cells(views.row_of[subjects], changes.observers)
        incarnations = views.rank[cells] >> STATE_BITS
        order = np.lexsort((changes.times, incarnations, subjects))
        is_next = (np.diff(subjects[order]) != 0) | (np.diff(incarnations[order]) != 0)
        for rows in np.split(order, np.flatnonzero(is_next) + 1):
            subject, incarnation = int(subjects[rows[0]]), int(incarnations[rows[0]])
            times, observers, _, before, after, *_ = (column[rows] for column in changes)
            if (subject, incarnation) not in self._accusations and (after != ALIVE).any():
                first = int((after != ALIVE).argmax())
                accusation = self._accusation(float(times[first]), int(observers[first]))
                self._accusations[subject, incarnation] = self._latest[subject] = accusation
            if (is_marked := (after == DEAD) & (before < DEAD)).any():
                accusation = self._accusations[subject, incarnation]
                self._on_failed(subject, accusation, *select(is_marked, times, observers))
            if (is_unmarked := (after != DEAD) & (before >= DEAD)).any():
                self.flaps.unmark(subject, *select(is_unmarked, times, observers))

    def _accusation(self, now: float, accuser: int) -> Accusation:
        score = int(self.cluster.members.health[accuser])
        return self._faults.accusation(now, self.nodes.names[accuser], score)

    def _on_failed(
        self, subject: int, accusation: Accusation, times: Times, observers: Ints
    ) -> None:
        """Classify failure events about a live member, once for all observers that are alike."""
        faults, names, now = self._faults, self.nodes.names, float(times[0])
        groups = np.zeros(len(observers), np.int64)
        for fault in faults.possible_causes(accusation, now):
            for side in fault.links or ():
                assert isinstance(side, MaskedNames)
                groups = np.unique(2 * groups + side.mask[observers], return_inverse=True)[1]
        is_across = np.zeros(len(observers), np.bool_)
        for group in np.unique(groups).tolist():
            its_times, its_observers = select(groups == group, times, observers)
            pair = names[its_observers[-1]], names[subject]
            is_across[groups == group] = faults.blame(accusation, now, *pair).across_partition
            if self.cluster.members.is_paused[subject] or faults.excuses(accusation, now, *pair):
                self.excused_reports += len(its_times)
            else:
                self.false_positives += len(its_times)
                self.last_false_positive = (
                    f"{pair[0]} about {pair[1]} at {show_seconds(its_times[-1])}"
                )
        for across in np.unique(is_across).tolist():
            marked = select(is_across == across, times, observers)
            self.flaps.mark((subject, across), accusation, *marked)

    def _on_refuted(self, refuted: ViewChanges) -> None:
        timeouts, names = self.cluster.claims.timeouts, self.nodes.names
        confirmations = refuted.confirmations
        left = np.maximum(timeouts(confirmations) - refuted.lasted, 0.0)
        reserve = np.where(confirmations, timeouts(2 * confirmations + 1) - refuted.lasted, left)
        # Only the two extremes of a batch can matter; the others are just counted.
        extremes = sorted({int(left.argmin()), int(reserve.argmin())})
        self.close_calls.count += len(left) - len(extremes)
        for one in extremes:
            now = float(refuted.times[one])
            observer, member = names[refuted.observers[one]], names[refuted.subjects[one]]
            accusation = self._latest[int(refuted.subjects[one])]
            call = CloseCall(
                round(now, 6),
                observer,
                member,
                round(float(left[one]), 6),
                int(confirmations[one]),
                *self._faults.blame(accusation, now, observer, member).cause(now),
            )
            self.close_calls.add(call, round(float(reserve[one]), 6))
