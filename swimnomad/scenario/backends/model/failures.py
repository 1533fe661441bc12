"""Passes the model's failure events and close calls to the facts, without Python seeing each pair.

The rules are those of `facts/failures.py` and `facts/flaps.py`. A *case* is a live subject at one
incarnation, with the observers that all faults treat alike. The facts classify one event of each
case, and the others are counted. An event is reported by itself only if its subject has an episode
that may start or end in this batch.
"""

from collections import deque
from collections.abc import Callable, Collection
from itertools import repeat

import numpy as np

from swimnomad.protocol.cluster_events import LifeChanged, SuspicionResolved
from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.backends.model.marks import NO_EPISODE
from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.backends.model.tables import SEEN, ArrayTables
from swimnomad.scenario.facts.failures import FailuresCounted, SuspicionTraced
from swimnomad.scenario.facts.faults import Accusation, FaultInjected, FaultRemoved, FaultWidened
from swimnomad.scenario.facts.lists import ReportSingledOut
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.tables import Report
from swimnomad.sim.model.arrays import Ints, Mask, Records, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.log import StatusChanges
from swimnomad.sim.model.loops.layout import LISTED_FAILED, LISTED_LEFT

ACROSS_PARTITION, FALSE_POSITIVE, AFTER_EXIT = 1, 2, 4
"""The bits of a failure event's classification."""
UNCLASSIFIED = -1
KEY_BITS = 20
"""The bits of a case's key for the incarnation, and for the group of the observer."""


class _Cases:
    """Remembers the classification of each case for as long as it cannot change."""

    def __init__(self, nodes: NodeArrays, stream: EventStream) -> None:
        self._nodes, self._faults = nodes, stream.facts.faults
        self._serials = np.arange(nodes.capacity)
        """A number for each subject, which is replaced to forget its cases."""
        self._next_serial = nodes.capacity
        self._groups: Ints | None = None
        self._masks: dict[int, tuple[Collection[str], Mask]] = {}
        """The sides of the recent faults, by their `id`."""
        self.failures: dict[int, int] = {}
        self.close_calls: dict[int, int] = {}
        self._young: deque[tuple[float, int | None]] = deque()
        """The start of each fault that is still too short to fail a probe, with its process."""
        stream.listen(LifeChanged, lambda event: self._add(event.time, nodes.number_of(event.node)))
        stream.listen(FaultInjected, lambda event: self._add(event.time, None))
        for kind in (FaultRemoved, FaultWidened):
            stream.listen(kind, lambda _: self.forget(None))

    def forget(self, subject: int | None) -> None:
        """Forget the cases of one subject, or of all."""
        if subject is None:
            self.failures.clear()
            self.close_calls.clear()
            self._groups = None
        else:
            self._serials[subject] = self._next_serial
            self._next_serial += 1

    def classify(
        self,
        known: dict[int, int],
        events: tuple[Ints, Ints, Ints],
        now: float,
        classify_row: Callable[[int], int],
    ) -> Ints:
        """Return the classification of events, given their observers, subjects and incarnations."""
        while self._young and not self._faults.timing.is_too_short(now - self._young[0][0]):
            self.forget(self._young.popleft()[1])
        if self._groups is None:
            self._groups = self._find_groups(now)
        observers, subjects, incarnations = events
        keys = self._serials[subjects] << KEY_BITS | incarnations & (1 << KEY_BITS) - 1
        keys = keys << KEY_BITS | self._groups[observers]
        cases, rows, places = np.unique(keys, return_index=True, return_inverse=True)
        found = np.array(list(map(known.get, cases.tolist(), repeat(UNCLASSIFIED))), np.int8)
        for case in where(found == UNCLASSIFIED).tolist():
            found[case] = known[int(cases[case])] = classify_row(int(rows[case]))
        return found[places]

    def _add(self, now: float, subject: int | None) -> None:
        self.forget(subject)
        self._young.append((now, subject))

    def _find_groups(self, now: float) -> Ints:
        """Return equal numbers for the nodes that are on the same sides of all recent faults."""
        faults = self._faults.involving((), now - 2 * self._faults.timing.grace)
        self._masks = {
            id(side): self._masks.get(id(side)) or (side, self._nodes.mask_of(side))
            for fault in faults
            for side in fault.links or ()
        }
        groups: Ints = np.zeros(self._nodes.capacity, int)
        for _, mask in self._masks.values():
            groups = np.unique(2 * groups + mask, return_inverse=True)[1]
        return groups


class ModelFailures:
    """Takes the rows of the model's log that are about suspicions and failure events."""

    def __init__(
        self, cluster: ModelCluster, nodes: NodeArrays, tables: ArrayTables, stream: EventStream
    ) -> None:
        self._cluster, self._nodes, self._tables = cluster, nodes, tables
        self._facts, self._note = stream.facts, stream.note
        self._cases = _Cases(nodes, stream)
        self._accused: dict[tuple[int, int], float] = {}
        """The `since` of the first accusation of each member, by its number and incarnation."""

    def on_accusations(self, rows: Records) -> None:
        """Take a batch of failed probes. The first at an incarnation is behind all that follows."""
        names, started = self._nodes.names, self._cluster.members["started"]
        columns = [rows[name] for name in ("time", "observer", "subject", "value", "detail")]
        columns.append(started[rows["subject"]])
        for now, accuser, subject, incarnation, score, start in zip(
            *(column.tolist() for column in columns), strict=True
        ):
            # A new process may have the incarnation of an earlier one.
            if (known := self._accused.get((subject, incarnation))) is None or known < start:
                accusation = self._facts.faults.accusation(now, names[accuser], score)
                if known is None or start <= accusation.since:
                    self._trace(subject, incarnation, accusation)

    def on_independent_accusations(self, rows: Records) -> None:
        """Take the failed probes that replace an accusation from across a partition or a block."""
        for row in rows:
            now, accuser = float(row["time"]), self._nodes.names[row["observer"]]
            accusation = self._facts.faults.accusation(now, accuser, int(row["detail"]))
            self._trace(int(row["subject"]), int(row["value"]), accusation)

    def _trace(self, subject: int, incarnation: int, accusation: Accusation) -> None:
        self._accused[subject, incarnation] = accusation.since
        self._cases.forget(subject)
        self._note(SuspicionTraced(self._nodes.names[subject], incarnation, accusation))

    def on_refutations(self, rows: Records) -> None:
        """Take a batch of suspicions that were refuted."""
        failures, names = self._facts.failures, self._nodes.names

        def event(row: int) -> SuspicionResolved:
            its = rows[row]
            margin, reserve = float(its["margin"]), float(its["reserve"])
            ended = SuspicionEnded(
                names[its["subject"]], int(its["detail"]), margin, "refuted", reserve
            )
            return SuspicionResolved(float(its["time"]), names[its["observer"]], ended)

        def is_close_call(row: int) -> int:
            return bool(failures.classified(event(row)).is_close_call)

        cases, now = self._cases, self._cluster.now
        events = rows["observer"], rows["subject"], rows["value"]
        close = where(cases.classify(cases.close_calls, events, now, is_close_call) > 0)
        if not len(close):
            return
        # Only the two extremes of a batch can be those of the run.
        margins = rows["margin"][close]
        reserves = np.where(rows["detail"][close] > 0, rows["reserve"][close], margins)
        extremes = sorted({int(margins.argmin()), int(reserves.argmin())})
        for place in extremes:
            self._note(event(close[place]))
        self._note(FailuresCounted(close_calls=len(close) - len(extremes)))

    def on_changes(self, batch: StatusChanges, is_relevant: Mask) -> None:
        """Take the changes of a batch that are to or from `failed`, and about live nodes."""
        changes = batch.select(is_relevant)
        table, is_mark = self._tables.marks, changes.after == LISTED_FAILED
        marks, unmarks = changes.select(is_mark), changes.select(~is_mark)
        kinds = self._classify(marks)
        rows = table.open_rows[kinds & ACROSS_PARTITION, marks.subjects]
        is_followed, is_repeated = _repetitions(changes, is_mark, self._nodes.capacity)
        starts = table.has_marked(rows, marks.observers) | is_repeated[is_mark]
        starts |= (rows == NO_EPISODE) & ~self._is_stale(batch, marks.subjects, kinds)
        is_singled_out = self._nodes.none()
        is_singled_out[marks.subjects[starts]] = True
        is_singled_out[unmarks.subjects[table.may_end(unmarks)]] = True
        for subject in np.unique(unmarks.subjects[unmarks.after == LISTED_LEFT]).tolist():
            is_singled_out[subject] |= self._nodes.names[subject] not in self._facts.flaps.then_left

        is_plain = ~is_singled_out[changes.subjects]
        is_counted = is_plain[is_mark]
        is_added = is_counted & (rows != NO_EPISODE)
        table.unmark(changes.select(is_plain & ~is_mark & is_followed))
        table.mark(rows[is_added], marks.observers[is_added])
        table.unmark(changes.select(is_plain & ~is_mark & ~is_followed))
        self._report(batch, where(is_relevant)[~is_plain])
        false_positives = int(np.count_nonzero(kinds[is_counted] & FALSE_POSITIVE))
        self._note(FailuresCounted(false_positives, int(is_counted.sum()) - false_positives))

    def _classify(self, marks: StatusChanges) -> Ints:
        def classify_row(row: int) -> int:
            report = self._as_report(*(column[row].item() for column in marks))
            is_false_positive, blame = self._facts.failures.classify(report)
            bits = ACROSS_PARTITION * blame.across_partition | AFTER_EXIT * blame.is_exit
            return bits | FALSE_POSITIVE * is_false_positive

        events, cases = (marks.observers, marks.subjects, marks.incarnations), self._cases
        return cases.classify(cases.failures, events, self._cluster.now, classify_row)

    def _is_stale(self, batch: StatusChanges, subjects: Ints, kinds: Ints) -> Mask:
        """Return the events that are news of an exit, of which another peer knew all the time."""
        is_stale: Mask = kinds & AFTER_EXIT > 0
        if is_stale.any():
            lists = self._cluster.lists
            gone = sum(lists.count_listing(subjects, one) for one in (LISTED_FAILED, LISTED_LEFT))
            is_stale &= gone > np.bincount(batch.subjects[batch.after >= LISTED_FAILED])[subjects]
        return is_stale

    def _report(self, batch: StatusChanges, rows: Ints) -> None:
        changes = zip(*(column[rows].tolist() for column in batch), strict=True)
        for row, change in zip(rows.tolist(), changes, strict=True):
            self._tables.unreported = batch, row + 1
            self._note(ReportSingledOut(self._as_report(*change)))
        self._tables.unreported = None

    def _as_report(
        self, now: float, observer: int, subject: int, before: int, after: int, incarnation: int
    ) -> Report:
        names = self._nodes.names
        return Report(now, names[observer], names[subject], SEEN[after], SEEN[before], incarnation)


def _repetitions(changes: StatusChanges, is_mark: Mask, capacity: int) -> tuple[Mask, Mask]:
    """Return the changes that another of their pair follows, and those that follow two others."""
    is_followed, is_third = np.zeros((2, len(is_mark)), np.bool_)
    if is_mark.any() and not is_mark.all():  # The changes of a pair alternate.
        pairs = changes.subjects * np.int64(capacity) + changes.observers
        order = pairs.argsort(kind="stable")
        pairs = pairs[order]
        is_followed[order[:-1]] = pairs[:-1] == pairs[1:]
        is_third[order[2:]] = pairs[:-2] == pairs[2:]
    return is_followed, is_third
