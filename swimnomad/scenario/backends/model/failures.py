"""False positives and close calls in a model run, by the rules of `scenario/facts/failures.py`."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from swimnomad.scenario.backends.model.flaps import ModelFlaps
from swimnomad.scenario.backends.model.nodes import MaskedNames, NodeNumbers
from swimnomad.scenario.facts.failures import CloseCall, CloseCalls
from swimnomad.scenario.facts.faults import Accusation, Blame
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.sim.model.arrays import Mask, Records, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.log import StatusChanges
from swimnomad.sim.model.loops.layout import LISTED_FAILED, LISTED_LEFT


class _Verdict(NamedTuple):
    blame: Blame
    is_during_fault: bool


class _Case:
    """The failure events that follow from one accusation.

    The faults treat all observers on the same `sides` alike, so each group is classified once.
    """

    def __init__(self, accusation: Accusation, sides: list[Mask]) -> None:
        self.accusation, self.sides = accusation, sides
        self.verdicts: dict[tuple[bool, ...], _Verdict] = {}


class ModelFailures:
    """Traces the failure events about live nodes, and the close calls, to their accusations."""

    def __init__(self, cluster: ModelCluster, nodes: NodeNumbers, stream: EventStream) -> None:
        self._cluster, self._nodes, self._faults = cluster, nodes, stream.facts.faults
        self.flaps = ModelFlaps(nodes, stream)
        self.false_positives = 0
        self._last_false_positive = 0.0, 0, 0
        self.during_faults = 0
        self.close_calls = CloseCalls()
        self._accusations: dict[tuple[int, int], Accusation] = {}
        """The first accusation of each member, by its number and incarnation."""
        self._cases: dict[tuple[int, int], _Case] = {}

    @property
    def last_false_positive(self) -> str:
        """A description of the latest false positive."""
        (now, observer, subject), names = self._last_false_positive, self._nodes.names
        return f"{names[observer]} about {names[subject]} at {show_seconds(now)}"

    def forget_verdicts(self) -> None:
        """Note that the faults have changed."""
        self._cases.clear()

    def on_accusations(self, rows: Records) -> None:
        """Take a batch of failed probes."""
        started = self._cluster.members["started"]
        columns = (
            rows[name].tolist() for name in ("time", "observer", "subject", "value", "detail")
        )
        for now, accuser, subject, incarnation, score in zip(*columns, strict=True):
            known = self._accusations.get((subject, incarnation))
            new = self._faults.accusation(now, self._nodes.names[accuser], score)
            # A new process may have the incarnation of an earlier one.
            if known is None or known.since < started[subject] <= new.since:
                self._accusations[subject, incarnation] = new
                self._cases.pop((subject, incarnation), None)

    def on_changes(self, changes: StatusChanges) -> None:
        """Take a batch of changes to and from `failed`, about live members."""
        is_running = self._nodes.running.item
        is_stale: dict[int, bool] = {}
        rows = zip(*(column.tolist() for column in changes), strict=True)
        for row, (now, observer, subject, _, after, incarnation) in enumerate(rows):
            if after != LISTED_FAILED:
                self.flaps.unmark(now, observer, subject)
                continue
            blame, is_during_fault = self._verdict(now, observer, subject, incarnation)
            if is_running(subject) and not is_during_fault:
                self.false_positives += 1
                self._last_false_positive = now, observer, subject
            else:
                self.during_faults += 1
            if not self.flaps.is_open(subject, blame):
                if subject not in is_stale:
                    is_stale[subject] = self._is_stale(changes, row, blame)
                if is_stale[subject]:
                    continue
            self.flaps.mark(now, observer, subject, blame)
        self.flaps.publish(self._cluster.now)

    def on_refutations(self, rows: Records) -> None:
        """Take a batch of suspicions that were refuted."""
        keys, cases = np.unique(
            rows["subject"] * np.int64(2**32) + rows["value"], return_inverse=True
        )
        now, started = self._cluster.now, self._cluster.members["started"]
        accusations = [self._accusation(now, *divmod(key, 2**32)) for key in keys.tolist()]
        # The suspicion of a node that has been restarted since was correct.
        is_close = np.array([one.since for one in accusations])[cases] > started[rows["subject"]]
        if not len(close := where(is_close)):
            return
        calls, margins = self.close_calls, rows["margin"][close]
        reserves = np.where(rows["detail"][close] > 0, rows["reserve"][close], margins)
        # Only the two extremes of a batch can matter; the others are just counted.
        extremes = sorted({int(margins.argmin()), int(reserves.argmin())})
        calls.count += len(close) - len(extremes)
        for one in extremes:
            row, names = rows[close[one]], self._nodes.names
            observer, member = names[row["observer"]], names[row["subject"]]
            time = float(row["time"])
            blame = self._faults.blame(accusations[cases[close[one]]], time, observer, member)
            margin, confirmations = round(float(margins[one]), 6), int(row["detail"])
            call = CloseCall(
                round(time, 6), observer, member, margin, confirmations, *blame.cause(time)
            )
            calls.add(call, round(float(reserves[one]), 6))

    def _accusation(self, now: float, subject: int, incarnation: int) -> Accusation:
        """Return the accusation behind a view. A dead message of a graceful leave has none."""
        known = self._accusations.get((subject, incarnation))
        return known or Accusation(now - self._faults.timing.grace, None)

    def _verdict(self, now: float, observer: int, subject: int, incarnation: int) -> _Verdict:
        if (case := self._cases.get((subject, incarnation))) is None:
            accusation = self._accusation(now, subject, incarnation)
            faults = self._faults.involving((), accusation.since)
            groups = (side for fault in faults for side in fault.links or ())
            sides = [side.mask for side in groups if isinstance(side, MaskedNames)]
            case = self._cases[subject, incarnation] = _Case(accusation, sides)
        group = tuple([side.item(observer) for side in case.sides])
        if (verdict := case.verdicts.get(group)) is None:
            event = case.accusation, now, self._nodes.names[observer], self._nodes.names[subject]
            verdict = _Verdict(self._faults.blame(*event), self._faults.excuses(*event))
            case.verdicts[group] = verdict
        return verdict

    def _is_stale(self, changes: StatusChanges, row: int, blame: Blame) -> bool:
        """Return whether a failure event is news of a restarted node's crash or leave."""
        fault, subject = blame.fault, int(changes.subjects[row])
        if fault is None or not fault.kind.ends_process:
            return False
        statuses = self._cluster.lists.of(subject)
        later = row + where(changes.subjects[row:] == subject)[::-1]
        statuses[changes.observers[later]] = changes.before[later]
        return bool(np.isin(statuses[self._nodes.running], (LISTED_FAILED, LISTED_LEFT)).any())
