"""Failure and recovery events in the model, and the trackers that consume them."""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import NamedTuple

import numpy as np

from swimnomad.sim.model.arrays import Ints, Mask, Times, select, where
from swimnomad.sim.model.cluster import ModelCluster


class ReportBatch(NamedTuple):
    """Views that changed between `alive` and `failed`; suspicions are not reported."""

    times: Times
    observers: Ints
    subjects: Ints
    is_failed: Mask


class FirstReports:
    """The time at which each observer first reported each subject."""

    def __init__(self, count: int) -> None:
        self._never = np.full(count, np.inf)
        self.times: dict[int, Times] = {}
        """Arrays of times indexed by observer, keyed by subject."""

    def add(self, reports: ReportBatch, is_selected: Mask) -> None:
        """Record the rows of a batch that `is_selected` selects."""
        times, observers, subjects, _ = select(is_selected, *reports)
        for subject in np.unique(subjects).tolist():
            if subject not in self.times:
                self.times[subject] = self._never.copy()
            its_observers, its_times = select(subjects == subject, observers, times)
            np.minimum.at(self.times[subject], its_observers, its_times)

    def first_missing(self, subjects: Mask, observers: Mask) -> tuple[int, Mask] | None:
        """Return the first subject that some observers have not reported, and those observers."""
        for subject in where(subjects):
            is_missing = observers.copy()
            if subject in self.times:
                is_missing &= self.times[subject] == np.inf
            is_missing[subject] = False
            if is_missing.any():
                return subject, is_missing
        return None

    def of(self, subjects: Mask) -> list[Times]:
        """Return the event times for each of these subjects that has been reported."""
        found = [one[np.isfinite(one)] for its, one in self.times.items() if subjects[its]]
        return [times for times in found if len(times)]


class ModelOutage:
    """A period in which `observers` cannot reach `subjects`. See `facts/detection.py`."""

    def __init__(
        self, cluster: ModelCluster, cause: str, place: str, subjects: Mask, observers: Mask
    ) -> None:
        self.cause = cause
        self.place = place
        self.time = cluster.now
        self.subjects = subjects
        self.observers = observers
        self.is_silent = subjects.copy()
        """The subjects for which the outage is still in effect."""
        self.reports = FirstReports(len(subjects))
        views = cluster.views
        rows = views.rows[subjects[views.subject_of[views.rows]]]
        for row, is_dead in zip(rows, views.holds_dead(rows), strict=True):
            # Observers that already list a node as dead will not report it again.
            self.reports.times[int(views.subject_of[row])] = np.where(is_dead, -np.inf, np.inf)

    def listen(self, reports: ReportBatch) -> None:
        """Record the failure events that belong to this outage."""
        is_selected = self.is_silent[reports.subjects] & self.observers[reports.observers]
        self.reports.add(reports, is_selected & reports.is_failed)


class Wanted(NamedTuple):
    """Expected views: the observers to check, and the members they must not see alive or failed."""

    observers: Mask
    not_alive: Mask
    not_failed: Mask

    @classmethod
    def seen_as(cls, observers: Mask, subjects: Mask, allowed: Container[str]) -> Wanted:
        """Return the expectation that every subject has one of the `allowed` statuses."""
        alive, failed = (subjects & (view not in allowed) for view in ("alive", "failed"))
        return cls(observers, alive, failed)


class ViewWatch:
    """Counts the views that differ from the expected ones, like `PairWatch`."""

    def __init__(self, cluster: ModelCluster, wanted: Callable[[], Wanted]) -> None:
        self._cluster = cluster
        self._find_wanted = wanted
        self.wrong = 0
        self.holds_since: float | None = cluster.now
        self.first_wrong: float | None = None
        self.recount()

    def recount(self) -> None:
        """Recount the incorrect views after a step has changed the nodes."""
        self._wanted = observers, not_alive, _ = self._find_wanted()
        unheard_of = not_alive & (self._cluster.views.row_of < 0)
        wrong = pair_count(observers, unheard_of) + int(self._stored_wrong()[1].sum())
        self._set(self._cluster.now, wrong)

    def listen(self, reports: ReportBatch) -> None:
        """Update the count from a batch of view changes."""
        observers, not_alive, not_failed = self._wanted
        worse = not_failed[reports.subjects].astype(np.int8) - not_alive[reports.subjects]
        worse = np.where(reports.is_failed, worse, -worse) * observers[reports.observers]
        if worse.any():
            self._set(float(reports.times[worse != 0].max()), self.wrong + int(worse.sum()))

    def example(self) -> tuple[int, Ints]:
        """Return a member with the wrong status and its observers, assuming that there is one."""
        subjects, is_wrong = self._stored_wrong()
        if is_wrong.any():
            row = is_wrong.any(1).argmax()
            return subjects[row], where(is_wrong[row])
        subject = int((self._wanted.not_alive & (self._cluster.views.row_of < 0)).argmax())
        observers = where(self._wanted.observers)
        return subject, observers[observers != subject]

    def _stored_wrong(self) -> tuple[Ints, Mask]:
        views, (observers, not_alive, not_failed) = self._cluster.views, self._wanted
        subjects, is_dead = views.subject_of[views.rows], views.holds_dead(views.rows)
        is_wrong = np.where(is_dead, not_failed[subjects, None], not_alive[subjects, None])
        is_wrong[np.arange(len(subjects)), subjects] = False
        return subjects, is_wrong & observers

    def _set(self, time: float, wrong: int) -> None:
        self.wrong = wrong
        if wrong:
            self.holds_since = None
            if self.first_wrong is None:
                self.first_wrong = time
        elif self.holds_since is None:
            self.holds_since = time


def pair_count(observers: Mask, subjects: Mask) -> int:
    """Return the number of (observer, subject) pairs, excluding a node paired with itself."""
    count = np.count_nonzero
    return int(count(observers) * count(subjects) - count(observers & subjects))
