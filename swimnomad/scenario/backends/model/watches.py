"""Finds the entries of the model's lists that a rule does not allow, and those that differ.

Nothing is counted. While one entry is known to be wrong, a batch costs a single lookup. Once that
entry is right, the subjects that have changed are searched for another. The rows of a batch give
the exact times at which the first entry became wrong and the last one right.
"""

from collections.abc import Iterator

import numpy as np

from swimnomad.scenario.backends.model.nodes import (
    ANY_STATUS,
    LIVES,
    STATUS_NAMES,
    NodeArrays,
    status_bits,
)
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import ProcessChanged, RulesChanged
from swimnomad.scenario.facts.tables import Dispute, ListRule, ReportBatch, WrongEntries
from swimnomad.scenario.facts.topic import Change
from swimnomad.sim.model.arrays import Ints, Mask, where
from swimnomad.sim.model.lists import ModelLists, StatusBits
from swimnomad.sim.model.log import StatusChanges
from swimnomad.sim.model.loops.layout import LISTED_ALIVE

FIRST_BLOCK, BLOCK_GROWTH = 16, 8
"""The number of subjects that a search reads first, and the factor for each further attempt."""


class _Watch:
    """The search for a wrong entry. Subclasses say which entries are wrong."""

    def __init__(self, lists: ModelLists, nodes: NodeArrays, now: float) -> None:
        self._lists, self._nodes = lists, nodes
        self.holds_since: float | None = now
        self.wrong_since = now
        self.first_wrong: float | None = None
        self.first_entry: tuple[str, str, str] | None = None
        self._by, self._of = ~nodes.none(), ~nodes.none()
        self._unchecked = nodes.none()
        """The subjects that may have a wrong entry."""
        self._is_outdated = False
        """Whether a process has changed since the last search."""
        self._witness: tuple[int, int] | None = None
        """The observer and the subject of a wrong entry."""
        self._start(now)

    def _allowed(self, subjects: Ints) -> StatusBits:
        """Return the statuses that each subject may have at present."""
        raise NotImplementedError

    def _effects(self, changes: StatusChanges) -> tuple[Mask, Mask]:
        """Return the changes that would break the rule if it held, and those that may repair it."""
        raise NotImplementedError

    def _select(self) -> None:
        """Update `_by` and `_of`."""

    def follow(self, change: Change) -> None:
        if type(change) is ReportBatch:
            assert isinstance(change.changes, StatusChanges)
            if self._is_outdated or len(change.changes.times):
                self._take(change.changes, change.time)
        elif type(change) is RulesChanged:
            self._start(change.time)
        elif type(change) is ProcessChanged:
            # The model has yet to act on it. A batch follows at once.
            self._is_outdated = True
            self._unchecked[self._nodes.number_of(change.node)] = True
            if change.life == "running":
                self._unchecked[:] = True
            if change.before == "absent":
                self._select()

    def _start(self, now: float) -> None:
        self._select()
        self._unchecked[:] = True
        self._set_holding(now, not self._has_wrong_entry())

    def _take(self, changes: StatusChanges, now: float) -> None:
        self._is_outdated = False
        self._unchecked[changes.subjects] = True
        if self.holds_since is not None and (is_breaking := self._effects(changes)[0]).any():
            row = int(is_breaking.argmax())
            entry = changes.observers[row], changes.subjects[row], changes.after[row]
            self._diverge(float(changes.times[row]), *entry)
        holds = not self._has_wrong_entry()
        if holds and self.holds_since is None:
            now = float(max(changes.times[self._effects(changes)[1]][-1:], default=now))
        self._set_holding(now, holds)

    def _set_holding(self, now: float, holds: bool) -> None:
        if holds and self.holds_since is None:
            self.holds_since = now
        elif not holds and self.holds_since is not None:
            assert self._witness is not None
            self._diverge(now, *self._witness, self._lists.status(*self._witness))

    def _diverge(self, now: float, observer: int, subject: int, status: int) -> None:
        self.holds_since, self.wrong_since = None, now
        if self.first_wrong is None:
            names = self._nodes.names
            self.first_wrong = now
            self.first_entry = names[observer], names[subject], STATUS_NAMES[status]

    def _has_wrong_entry(self) -> bool:
        if self._witness is not None and self._is_wrong(*self._witness):
            return True
        self._witness = None
        for subject in self._wrong_subjects():
            observers = where(self._wrong_observers(subject, self._lists.of(subject)))
            self._witness = int(observers[-1]), subject
            return True
        return False

    def _is_wrong(self, observer: int, subject: int) -> bool:
        if not (self._by[observer] and self._of[subject] and self._nodes.running[observer]):
            return False
        allowed = int(self._allowed(np.array([subject]))[0])
        return not allowed >> self._lists.status(observer, subject) & 1

    def _wrong_subjects(self) -> Iterator[int]:
        """Yield the subjects that have a wrong entry, and note that the others have none."""
        subjects, size = where((self._unchecked & self._of)[: len(self._nodes.names)]), 0
        observers = where(self._by & self._nodes.running) if len(subjects) else subjects
        while len(subjects := subjects[size:]):
            size = size * BLOCK_GROWTH or FIRST_BLOCK
            block = subjects[:size]
            is_wrong = self._lists.count_other(observers, block, self._allowed(block)) > 0
            self._unchecked[block] = is_wrong
            yield from block[is_wrong].tolist()

    def _wrong_observers(self, subject: int, statuses: Ints) -> Mask:
        allowed = np.int8(self._allowed(np.array([subject]))[0])
        is_wrong: Mask = (allowed >> statuses & 1 == 0) & self._by & self._nodes.running
        is_wrong[subject] = False
        return is_wrong

    def _wrong_columns(self) -> Iterator[tuple[Ints, Ints]]:
        """Yield the subjects that have a wrong entry, and their status at each observer.

        A new member may lack a million settled members. They all have the same statuses, so they
        come together. Any other subject comes alone.
        """
        subjects = np.fromiter(self._wrong_subjects(), int)
        is_settled = (self._nodes.running & self._lists.is_settled_alive())[subjects]
        for group in (*subjects[~is_settled, None], subjects[is_settled]):
            if len(group):
                yield group, self._lists.of(int(group[0]))


class RuleWatch(_Watch):
    """Implements `ListWatch`."""

    def __init__(self, lists: ModelLists, nodes: NodeArrays, rule: ListRule, now: float) -> None:
        self._rule = rule
        allowed = (rule.allowed.get(life, STATUS_NAMES) for life in LIVES)
        self._by_life = np.array(list(map(status_bits, allowed)), np.uint8)
        super().__init__(lists, nodes, now)

    @property
    def pairs(self) -> int:
        nodes, count = self._nodes, np.count_nonzero
        observers = self._by & nodes.running
        subjects = self._of.copy()
        for life in where(self._by_life == ANY_STATUS):
            subjects &= nodes.lives != life
        return int(count(observers) * count(subjects) - count(observers & subjects))

    def wrong_entries(self) -> Iterator[WrongEntries]:
        for subjects, statuses in self._wrong_columns():
            is_wrong = self._wrong_observers(int(subjects[0]), statuses)
            for status in np.unique(statuses[is_wrong]).tolist():
                observers = self._nodes.set_of(is_wrong & (statuses == status))
                for subject in subjects.tolist():
                    yield WrongEntries(observers, self._nodes.names[subject], STATUS_NAMES[status])

    def _select(self) -> None:
        if self._rule.by is not None:
            self._by = self._nodes.mask_of(self._rule.by.nodes())
        if self._rule.of is not None:
            self._of = self._nodes.mask_of(self._rule.of.nodes())

    def _allowed(self, subjects: Ints) -> StatusBits:
        return self._by_life[self._nodes.lives[subjects]]

    def _effects(self, changes: StatusChanges) -> tuple[Mask, Mask]:
        allowed = self._allowed(changes.subjects).view(np.int8)
        is_selected = self._of[changes.subjects] & self._by[changes.observers]
        worse = ((allowed >> changes.before & 1) - (allowed >> changes.after & 1)) * is_selected
        return worse > 0, worse < 0


class AgreementWatch(_Watch):
    """Implements `Agreement`. An entry is wrong if it differs from that of a reference node.

    The reference is the subject itself if it is running, and otherwise the first running node.
    """

    def status(self, observer: str, member: str) -> str:
        pair = map(self._nodes.number_of, (observer, member))
        return "alive" if observer == member else STATUS_NAMES[self._lists.status(*pair)]

    def dispute(self, pool: NodeSet) -> Dispute | None:
        if self._witness is None:
            return None
        (observer, subject), names = self._witness, self._nodes.names
        return Dispute(names[self._reference(subject)], names[observer], names[subject])

    def groups(self, pool: NodeSet) -> list[list[str]]:
        observers, names = where(self._nodes.running), self._nodes.names
        labels = np.zeros(len(observers), np.int64)
        for _, statuses in self._columns():
            # Numbering the distinct lists again keeps the labels small.
            keys = labels * len(STATUS_NAMES) + statuses[observers]
            labels = np.unique(keys, return_inverse=True)[1]
        groups: dict[int, list[str]] = {}
        for label, observer in zip(labels.tolist(), observers.tolist(), strict=True):
            groups.setdefault(label, []).append(names[observer])
        return list(groups.values())

    def difference(self, one: str, other: str) -> str:
        first, second = map(self._nodes.number_of, (one, other))
        members = [
            self._nodes.names[subject]
            for subject, statuses in self._columns()
            if statuses[first] != statuses[second]
        ]
        return min(members, key=lambda member: (member in (one, other), member), default="")

    def _columns(self) -> Iterator[tuple[int, Ints]]:
        """Yield the statuses of the disputed subjects, but of only one that has settled alive."""
        for subjects, statuses in self._wrong_columns():
            statuses[subjects[0]] = LISTED_ALIVE
            yield int(subjects[0]), statuses

    def _reference(self, subject: int) -> int:
        return subject if self._nodes.running[subject] else int(self._nodes.running.argmax())

    def _allowed(self, subjects: Ints) -> StatusBits:
        statuses = np.full(len(subjects), LISTED_ALIVE, np.uint8)
        first = int(self._nodes.running.argmax())
        for place in where(~self._nodes.running[subjects]).tolist():
            statuses[place] = self._lists.status(first, int(subjects[place]))
        return np.left_shift(1, statuses, dtype=np.uint8)

    def _effects(self, changes: StatusChanges) -> tuple[Mask, Mask]:
        is_change = np.full(len(changes.times), np.count_nonzero(self._nodes.running) > 1)
        return is_change, is_change
