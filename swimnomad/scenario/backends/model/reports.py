"""Records who first reported whom on the model, with a bit for each observer."""

from collections.abc import Collection, Mapping

import numpy as np
from numpy.typing import NDArray

from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.backends.model.nodes import NodeArrays, status_bits
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.tables import ReportBatch, Span
from swimnomad.scenario.facts.topic import Change
from swimnomad.sim.model.arrays import Mask, Times
from swimnomad.sim.model.log import StatusChanges

UNTRACKED, UNREPORTED = range(2)
"""The first two rows of the table, which stay empty."""
RESOLUTION = 5e-5
"""A delay of t seconds in `delay_counts` is too long by at most this fraction of t + 1."""


def with_rows[T: np.generic](table: NDArray[T], count: int) -> NDArray[T]:
    """Return a table with at least this many rows. If it has fewer, a copy has twice as many."""
    if count <= len(table):
        return table
    larger = np.zeros((2 * count, *table.shape[1:]), table.dtype)
    larger[: len(table)] = table
    return larger


class ArrayFirstReports:
    """Implements `FirstReports`. A subject gets a row of the table when it is first reported."""

    def __init__(self, nodes: NodeArrays, seen: Seen) -> None:
        self.nodes = nodes
        self._wanted = status_bits(("alive", "leaving") if seen == "alive" else (seen,))
        # Only `settling.py` adds a failed member to a list, which is not a failure event.
        self._not_before = self._wanted | status_bits(("none",) if seen == "failed" else ())
        self.among: NodeSet | None = None
        self._among: tuple[NodeSet | None, Mask] = None, ~nodes.none()
        """The latest `among`, with its mask."""
        self.rows = np.zeros(nodes.capacity, np.int32)
        """The row of each subject."""
        self.tracked = 0
        self.reported_subjects = 0
        self._starts = np.zeros(nodes.capacity)
        self.spans = np.zeros(2, [("first", float), ("last", float), ("last_observer", int)])
        self.bits = np.zeros((2, nodes.capacity // 8 + 1), np.uint8)
        self.kept: dict[int, ArrayReports] = {}
        """The `Reports` of the subjects whose delays are kept."""
        self._delays = np.zeros(0, [("count", int), ("longest", float)])

    def track(self, subjects: Collection[str], now: float, *, keeps_delays: bool) -> ArrayReports:
        numbers, reports = self.nodes.numbers_of(subjects), ArrayReports(self)
        self.rows[numbers], self._starts[numbers] = UNREPORTED, now
        self.tracked += len(numbers)
        self.kept |= dict.fromkeys(numbers.tolist() if keeps_delays else (), reports)
        return reports

    def forget(self, observer: str) -> None:
        if self.tracked:
            number = self.nodes.number_of(observer)
            self.bits[self.rows[self.rows > UNREPORTED], number >> 3] &= 255 - (1 << (number & 7))

    def follow(self, change: Change) -> None:
        if type(change) is not ReportBatch or not self.tracked:
            return
        changes = change.changes
        assert isinstance(changes, StatusChanges)
        is_report = (self._wanted >> changes.after & 1) > (self._not_before >> changes.before & 1)
        if not is_report.any():
            return
        if self._among[0] is not self.among and self.among is not None:
            self._among = self.among, self.nodes.mask_of(self.among)
        is_report &= (self.rows[changes.subjects] != UNTRACKED) & self._among[1][changes.observers]
        if is_report.any():
            self._record(self._first_of(changes.select(is_report)))

    def delay_counts(self) -> Mapping[float, int]:
        delays = self._delays[self._delays["count"] > 0]
        return dict(zip(delays["longest"].tolist(), delays["count"].tolist(), strict=True))

    def _first_of(self, reports: StatusChanges) -> StatusChanges:
        """Return the reports that are the first of their observer about their subject."""
        subjects, observers = reports.subjects, reports.observers
        is_first = np.zeros(len(subjects), np.bool_)
        pairs = subjects * np.int64(self.nodes.capacity) + observers
        is_first[np.unique(pairs, return_index=True)[1]] = True
        is_first &= self.bits[self.rows[subjects], observers >> 3] >> (observers & 7) & 1 == 0
        return reports.select(is_first)

    def _record(self, reports: StatusChanges) -> None:
        subjects, observers, times = reports.subjects, reports.observers, reports.times
        is_new = self.rows[subjects] == UNREPORTED
        new, firsts = np.unique(subjects[is_new], return_index=True)
        self.rows[new] = UNREPORTED + 1 + self.reported_subjects + np.arange(len(new))
        self.reported_subjects += len(new)
        count = UNREPORTED + 1 + self.reported_subjects
        self.bits, self.spans = with_rows(self.bits, count), with_rows(self.spans, count)
        rows, delays = self.rows[subjects], times - self._starts[subjects]
        self.spans["first"][self.rows[new]] = times[is_new][firsts]
        # Of several values for one row, numpy stores the last.
        self.spans["last"][rows], self.spans["last_observer"][rows] = times, observers
        places = rows * np.int64(self.bits.shape[1]) + (observers >> 3)
        np.add.at(self.bits.reshape(-1), places, (1 << (observers & 7)).astype(np.uint8))
        for subject, its in self.kept.items():
            its.keep(subject, delays[subjects == subject])
        self._count(delays)

    def _count(self, delays: Times) -> None:
        places = (np.log1p(delays) / RESOLUTION).astype(int)
        self._delays = with_rows(self._delays, places.max(initial=0) + 1)
        np.add.at(self._delays["count"], places, 1)
        np.maximum.at(self._delays["longest"], places, delays)


class ArrayReports:
    """Implements `Reports`."""

    def __init__(self, tracker: ArrayFirstReports) -> None:
        self._tracker, self._nodes = tracker, tracker.nodes
        self._final_rows: dict[int, int] = {}
        """The row of each subject that is no longer tracked."""
        self._delays: dict[int, list[float]] = {}

    def observers(self, subject: str) -> NodeSet:
        row = self._row(subject)
        return self._nodes.unpacked(self._tracker.bits[row].tobytes() if row > UNREPORTED else b"")

    def has(self, subject: str, observer: str) -> bool:
        number = self._nodes.number_of(observer)
        return bool(self._tracker.bits[self._row(subject), number >> 3] >> (number & 7) & 1)

    def span(self, subject: str) -> Span | None:
        if (row := self._row(subject)) <= UNREPORTED:
            return None
        first, last, observer = self._tracker.spans[row].item()
        return Span(first, last, self._nodes.names[observer])

    def delays(self, subject: str) -> Collection[float]:
        return self._delays.get(self._nodes.number_of(subject), ())

    def keep(self, subject: int, delays: Times) -> None:
        """Add reports for `delays`."""
        self._delays.setdefault(subject, []).extend(delays.tolist())

    def stop(self, subjects: Collection[str]) -> None:
        tracker = self._tracker
        numbers = self._nodes.numbers_of(subjects)
        self._final_rows.update(zip(numbers.tolist(), tracker.rows[numbers].tolist(), strict=True))
        tracker.rows[numbers] = UNTRACKED
        tracker.tracked -= len(numbers)
        for number in tracker.kept.keys() & self._final_rows.keys():
            del tracker.kept[number]

    def _row(self, subject: str) -> int:
        number = self._nodes.number_of(subject)
        return self._final_rows.get(number) or int(self._tracker.rows[number])
