"""The nodes that have become unreachable in a model run, and when their peers noticed it.

The definitions are those of `scenario/facts/detection.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator

import numpy as np

from swimnomad.scenario.backends.model.nodes import NodeNumbers
from swimnomad.scenario.results.result import Detection, Spread, spread_of
from swimnomad.sim.model.arrays import Ints, Mask, Times, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.log import StatusChanges
from swimnomad.sim.model.loops.layout import LISTED_ALIVE, LISTED_FAILED, LISTED_LEAVING

RESOLUTION = 0.001
"""Seconds by which the percentiles of the detection times can be too long."""
BEFORE = -math.inf
"""The report time of an observer that had already given up on a subject."""


class FirstReports:
    """The time at which each observer first reported each subject."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self.times: dict[int, Times] = {}
        """Arrays of times indexed by observer, keyed by subject."""

    def add(self, subject: int, observers: Ints, times: Times) -> Times:
        """Record reports in order of time, and return the times of those that are the first."""
        if subject not in self.times:
            self.times[subject] = np.full(self._capacity, np.inf)
        known = self.times[subject]
        is_new = known[observers] == np.inf
        observers, times = observers[is_new], times[is_new]
        known[observers[::-1]] = times[::-1]
        return times[where(known[observers] == times)]

    def missing(self, subject: int, observers: Mask) -> Mask:
        """Return those of the observers that have not reported a subject."""
        is_missing = observers & (self.times[subject] == np.inf if subject in self.times else True)
        is_missing[subject] = False
        return is_missing

    def of(self, subject: int) -> Times:
        """Return the times of the reports about a subject."""
        times = self.times.get(subject, np.zeros(0))
        return times[np.isfinite(times)]


class ModelOutage:
    """A period in which the `far_side` cannot reach the `subjects`; None stands for all nodes."""

    def __init__(
        self, cluster: ModelCluster, cause: str, place: str, subjects: Ints, far_side: Mask | None
    ) -> None:
        self._cluster = cluster
        self.cause, self.place, self.subjects, self.far_side = cause, place, subjects, far_side
        self.time, self._boots = cluster.now, cluster.state.boots
        self.reports = FirstReports(cluster.capacity)
        self.is_detected = False
        for subject in subjects[cluster.lists.count_listing(subjects, LISTED_FAILED) > 0].tolist():
            has_given_up = cluster.is_live & (cluster.lists.of(subject) == LISTED_FAILED)
            self.reports.times[subject] = np.where(has_given_up, BEFORE, np.inf)

    def observers(self, subject: int, running: Mask) -> Mask:
        """Return the running peers that have detected the outage, or are expected to."""
        observers = running.copy() if self.far_side is None else running & self.far_side
        if self._cluster.state.boots > self._boots:  # A new process may never learn of it.
            statuses = self._cluster.lists.of(subject)
            is_aware = (statuses == LISTED_ALIVE) | (statuses == LISTED_LEAVING)
            is_new = self._cluster.members["boot"] > self._boots
            observers &= ~self.reports.missing(subject, is_new & ~is_aware)
        observers[subject] = False
        return observers


class ModelOutages:
    """The ongoing outages of one run, and the detection times of its kills."""

    def __init__(self, cluster: ModelCluster, nodes: NodeNumbers) -> None:
        self._cluster, self._nodes = cluster, nodes
        self.followers: list[Callable[[ModelOutage], None]] = []
        self.detected_kills = 0
        self._of_process: dict[int, list[ModelOutage]] = {}
        self._partitions: dict[ModelOutage, Mask] = {}
        """The subjects of each partition that are still cut off."""
        self._first_kill: ModelOutage | None = None
        self._counts = np.zeros(0, np.int64)
        """The number of detection times in each `RESOLUTION`, so that churn needs no memory."""
        self._longest = np.zeros(0)
        """The longest detection time in each `RESOLUTION`."""

    def begin(self, cause: str, place: str, subject: int) -> None:
        """Note that a node was killed or paused."""
        outage = self._announce(cause, place, np.array([subject]), None)
        self._of_process.setdefault(subject, []).append(outage)
        if cause == "kill" and self._first_kill is None:
            self._first_kill = outage

    def end(self, subject: int) -> None:
        """Note that a node is running again."""
        self._of_process.pop(subject, None)

    def begin_partition(self, place: str, subjects: Mask, far_side: Mask) -> None:
        """Note that the `far_side` can no longer reach the `subjects`."""
        self._partitions[self._announce("partition", place, where(subjects), far_side)] = subjects

    def end_partitions(self, subjects: Mask) -> None:
        """Note that no partition cuts off these nodes any more."""
        rest = ((outage, its & ~subjects) for outage, its in self._partitions.items())
        self._partitions = {outage: its for outage, its in rest if its.any()}

    def forget_settled(self) -> None:
        """Release the outages of the dead nodes on which all peers agree."""
        if self._of_process:
            subjects = np.array(list(self._of_process))
            is_over = ~self._cluster.lists.in_flux()[subjects] & self._nodes.killed[subjects]
            for subject in subjects[is_over].tolist():
                del self._of_process[subject]

    def listen(self, failures: StatusChanges) -> None:
        """Record a batch of failure events."""
        if not (self._of_process or self._partitions):
            return
        delays: list[Times] = [np.zeros(0)]
        for subject, its in failures.by_subject():
            for outage in self._ongoing(subject):
                rows = slice(None) if outage.far_side is None else outage.far_side[its.observers]
                times = outage.reports.add(subject, its.observers[rows], its.times[rows])
                if outage.cause == "kill" and len(times):
                    self.detected_kills += not outage.is_detected
                    outage.is_detected = True
                    delays.append(times - outage.time)
        self._count(np.concatenate(delays))

    def detection(self) -> Detection:
        """Summarize the delays from each kill to each failure event for it."""
        totals = self._counts.cumsum()
        if not len(totals):
            return Detection(0, None, None, None, None)
        ranks = totals.searchsorted(np.ceil(totals[-1] * np.array([0.5, 0.9, 0.99, 1.0])))
        p50, p90, p99, longest = self._longest[ranks].round(6).tolist()
        return Detection(int(totals[-1]), p50, p90, p99, longest)

    def failure_spread(self) -> Spread | None:
        """Return how fast the news of the first crash spread."""
        if (kill := self._first_kill) is None:
            return None
        subject = int(kill.subjects[0])
        times = kill.reports.of(subject)
        unaware = kill.reports.missing(subject, kill.observers(subject, self._nodes.running))
        return spread_of(np.sort(times).tolist(), len(times) + int(np.count_nonzero(unaware)))

    def _announce(
        self, cause: str, place: str, subjects: Ints, far_side: Mask | None
    ) -> ModelOutage:
        outage = ModelOutage(self._cluster, cause, place, subjects, far_side)
        for follow in self.followers:
            follow(outage)
        return outage

    def _ongoing(self, subject: int) -> Iterator[ModelOutage]:
        yield from self._of_process.get(subject, ())
        yield from (outage for outage, its in self._partitions.items() if its[subject])

    def _count(self, delays: Times) -> None:
        places = np.ceil(delays / RESOLUTION).astype(np.int64)
        if (missing := places.max(initial=-1) + 1 - len(self._counts)) > 0:
            self._counts = np.pad(self._counts, (0, missing))
            self._longest = np.pad(self._longest, (0, missing))
        np.add.at(self._counts, places, 1)
        np.maximum.at(self._longest, places, delays)
