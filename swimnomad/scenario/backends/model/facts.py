"""Observations from a model run, using the definitions in `scenario/facts/facts.py`."""

from __future__ import annotations

from collections.abc import Callable
from weakref import WeakSet

import numpy as np

from swimnomad.scenario.backends.model.flaps import ModelFlaps
from swimnomad.scenario.backends.model.nodes import MaskedNames, NodeNumbers
from swimnomad.scenario.backends.model.reports import ModelOutage, ReportBatch, ViewWatch, Wanted
from swimnomad.scenario.facts.close_calls import CloseCall, CloseCalls
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.fault_log import CRASH, PAUSE, Fault, FaultKind
from swimnomad.scenario.results.result import Detection, Spread, detection_of, spread_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.sim.model.arrays import Mask, select
from swimnomad.sim.model.claims import ViewChanges
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.views import ALIVE, DEAD, SUSPECT


class ModelFacts:
    """Outages, false positives and close calls of a model run. See `Facts` for `excuse_grace`.

    Faults and flaps are logged in the `shared` facts, as on every other backend.
    """

    def __init__(
        self, cluster: ModelCluster, nodes: NodeNumbers, shared: Facts, excuse_grace: float
    ) -> None:
        self.flaps = ModelFlaps(cluster, nodes, shared.flaps, shared.faults)
        self._faults = shared.faults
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
        self._grace = excuse_grace
        self._faulty_until = np.full(cluster.members.count, -np.inf)
        self.converged = self.watch(self.truth)
        cluster.claims.listeners.append(self._on_changes)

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

    def log_fault(self, kind: FaultKind, nodes: Mask, other_side: Mask | None = None) -> Fault:
        """Log a fault that starts now, and return its entry."""
        is_everywhere = other_side is None and kind not in (CRASH, PAUSE) and nodes.all()
        faulty = None if is_everywhere else MaskedNames(self.nodes, nodes)
        far = None if other_side is None else MaskedNames(self.nodes, other_side)
        return self._faults.add(Fault(kind, self.cluster.now, faulty, far))

    def begin_outage(self, cause: str, place: str, subjects: Mask, others: Mask) -> None:
        """Record that the running nodes in `others` can no longer reach `subjects`."""
        observers = others & self.cluster.members.is_running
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

    def mark_faulty(self, nodes: Mask) -> None:
        """Mark nodes as partitioned or paused, so that failing them is not a false positive."""
        self._faulty_until[nodes] = np.inf

    def clear_faulty(self, nodes: Mask) -> None:
        """Start the grace period for nodes whose partition or pause has ended."""
        self._faulty_until[nodes & (self._faulty_until >= 0)] = self.cluster.now + self._grace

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
        is_failed = changes.after == DEAD
        if not (is_report := is_failed != (changes.before >= DEAD)).any():
            return
        reports = ReportBatch(*select(is_report, *changes[:3], is_failed))
        self._count_false(reports)
        self.flaps.listen(reports)
        for outage in self._outages:
            outage.listen(reports)
        for watch in self._watches:
            watch.listen(reports)
        for listener in self.listeners:
            listener(reports)

    def _count_false(self, reports: ReportBatch) -> None:
        members, subjects = self.cluster.members, reports.subjects
        is_wrong = reports.is_failed & (members.is_running[subjects] | members.is_paused[subjects])
        if not is_wrong.any():
            return
        if self.converged.holds_since is not None:
            self._faulty_until[self._faulty_until <= self.cluster.now] = -np.inf
        is_false = is_wrong & (self._faulty_until[subjects] < 0)
        self.excused_reports += int((is_wrong & ~is_false).sum())
        if is_false.any():
            self.false_positives += int(is_false.sum())
            time, observer, subject, _ = (column[-1] for column in select(is_false, *reports))
            who = f"{self.nodes.names[observer]} about {self.nodes.names[subject]}"
            self.last_false_positive = f"{who} at {show_seconds(time)}"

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
            call = CloseCall(
                round(now, 6),
                observer,
                member,
                round(float(left[one]), 6),
                int(confirmations[one]),
                *self._faults.blame(now, observer, member).cause(now),
            )
            self.close_calls.refuted(call, round(float(reserve[one]), 6))
