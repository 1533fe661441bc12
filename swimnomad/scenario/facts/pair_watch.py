"""Incrementally counts the wrong entries in the member lists of a run.

A status change costs one comparison, and a change of a process's state costs one for each pair
that the node is in. A full recount must not visit every pair, since 10,000 nodes make a hundred
million. Subjects that a rule treats alike, and that an observer still lists as it did at the start,
are therefore evaluated as a group. Only changed entries are visited one by one.
"""

from collections.abc import Collection, Container, Hashable, Iterable, Iterator, Mapping
from typing import Protocol

from swimnomad.base.overlay import Overlay
from swimnomad.scenario.facts.nodes import ProcessChanged, ProcessChanging, RulesChanged
from swimnomad.scenario.facts.tables import Report, WrongEntries
from swimnomad.scenario.facts.topic import Change

_Groups = dict[tuple[Hashable, str], dict[str, None]]
"""Subjects grouped by their kind and their initial status."""
_NO_VIEWS: Mapping[str, str] = {}


class LeavingReport(Change, frozen=True):
    """An observer that lists a member as alive has started or ceased to mark it as leaving."""

    time: float
    observer: str
    subject: str
    is_leaving: bool


class PairRule(Protocol):
    """The statuses that member lists may have."""

    def allowed(self, observer: str, subject: str) -> Container[str] | None:
        """Return the allowed statuses for an observer and a subject; None if any is valid."""
        ...

    def kind_of(self, subject: str) -> Hashable:
        """Return equal values for subjects that are treated alike, except for the observer."""
        ...


class PairWatch:
    """Implements `ListWatch` by counting the entries that a rule does not allow.

    Args:
        nodes: The names of all nodes so far; the collection may grow.
        views: The status of each subject, by observer; the mapping may change.
        leaving: The subjects that each observer marks as leaving, which replaces `alive`.
        rule: The allowed statuses.
        now: The start time of the watch.
        follows_steps: Whether the rule depends on the nodes of a step.
    """

    def __init__(
        self,
        nodes: Collection[str],
        views: Mapping[str, Mapping[str, str]],
        leaving: Mapping[str, Collection[str]],
        rule: PairRule,
        now: float,
        *,
        follows_steps: bool = False,
    ) -> None:
        self._nodes = nodes
        self._views, self._leaving = views, leaving
        self._rule = rule
        self._follows_steps = follows_steps
        self._before = 0, 0
        """The counts for the node whose process is changing."""
        self.pairs = 0
        """Number of pairs that the rule currently applies to."""
        self.wrong = 0
        self.holds_since: float | None = now
        self.wrong_since = now
        self.first_wrong: float | None = None
        self.first_entry: tuple[str, str, str] | None = None
        self._recount(now)

    def follow(self, change: Change) -> None:
        """Update the counts after a change of the facts."""
        if type(change) is Report:
            before: str = change.before
            seen: str = change.seen
            if change.subject in self._leaving.get(change.observer, ()):
                before, seen = ("leaving" if one == "alive" else one for one in (before, seen))
            self._observe(change, before, seen)
        elif type(change) is LeavingReport:
            self._observe(
                change, *(("alive", "leaving") if change.is_leaving else ("leaving", "alive"))
            )
        elif type(change) is ProcessChanging:
            self._before = self._count_pairs_of(change.node)
        elif type(change) is ProcessChanged:
            self._add_pairs(change.time, self._count_pairs_of(change.node), self._before)
        elif type(change) is RulesChanged and (self._follows_steps or not change.is_step):
            self._recount(change.time)

    def _recount(self, now: float) -> None:
        """Count all pairs from scratch."""
        self.pairs = self.wrong = 0
        self._add_pairs(now, self._count(self._nodes, self._nodes))

    def _count_pairs_of(self, name: str) -> tuple[int, int]:
        """Return the number of relevant pairs that involve a node, and how many are wrong."""
        # A check may name a node that does not exist yet, and that is in no pair until it does.
        if name not in self._nodes:
            return 0, 0
        pairs, wrong = self._count((name,), self._nodes)
        pairs_back, wrong_back = self._count((one for one in self._nodes if one != name), (name,))
        return pairs + pairs_back, wrong + wrong_back

    def _add_pairs(
        self, now: float, after: tuple[int, int], before: tuple[int, int] = (0, 0)
    ) -> None:
        """Update the totals for pairs whose counts have changed from `before` to `after`."""
        if self.first_wrong is None and after[1]:
            self.first_entry = next(self.differences(self._nodes), None)
        self.pairs += after[0] - before[0]
        self._set(now, self.wrong + after[1] - before[1])

    def _observe(self, report: Report | LeavingReport, before: str, seen: str) -> None:
        allowed = self._rule.allowed(report.observer, report.subject)
        if allowed is not None:
            if self.first_wrong is None and seen not in allowed:
                self.first_entry = report.observer, report.subject, seen
            wrong = self.wrong + (seen not in allowed) - (before not in allowed)
            self._set(report.time, wrong)

    def wrong_entries(self) -> list[WrongEntries]:
        # No status is allowed at an outdated address. Those observers form their own group.
        groups: dict[tuple[str, str, bool], list[str]] = {}
        for observer, subject, seen in self.differences(self._nodes):
            allows_any = bool(self._rule.allowed(observer, subject))
            groups.setdefault((subject, seen, allows_any), []).append(observer)
        return [WrongEntries(tuple(its), name, seen) for (name, seen, _), its in groups.items()]

    def differences(self, observers: Iterable[str]) -> Iterator[tuple[str, str, str]]:
        """Yield the observer, subject and status of every wrong entry, in node order."""
        places = {name: place for place, name in enumerate(self._nodes)}
        known: dict[int, _Groups] = {}
        for observer in observers:
            single, groups = self._split(observer, self._nodes, known)
            wrong = [one for one in single if self._is_wrong(observer, one)]
            for group in groups.values():
                if self._is_group_wrong(observer, group, single):
                    wrong += [one for one in group if one not in single]
            for subject in sorted(wrong, key=places.__getitem__):
                yield observer, subject, self._status(observer, subject)

    def _count(self, observers: Iterable[str], subjects: Collection[str]) -> tuple[int, int]:
        counts: dict[bool | None, int] = {True: 0, False: 0, None: 0}
        known: dict[int, _Groups] = {}
        for observer in observers:
            single, groups = self._split(observer, subjects, known)
            for subject in single:
                counts[self._is_wrong(observer, subject)] += 1
            for group in groups.values():
                size = len(group) - sum(one in group for one in single)
                counts[self._is_group_wrong(observer, group, single)] += size
        return counts[True] + counts[False], counts[True]

    def _split(
        self, observer: str, subjects: Collection[str], known: dict[int, _Groups]
    ) -> tuple[Collection[str], _Groups]:
        """Split subjects into those to evaluate individually, and groups that cover all of them.

        `known` caches the groups for other observers with the same initial member list.
        """
        if len(subjects) == 1:  # As for each node of a mass failure, when the lists differ a lot.
            return subjects, {}
        views = self._views.get(observer, _NO_VIEWS)
        first: Mapping[str, str] = _NO_VIEWS
        changed: Collection[str] = views
        if isinstance(views, Overlay):
            first, changed = views.base, views.changed_keys()
        if 2 * len(changed) >= len(subjects):
            return subjects, {}
        groups = known.get(id(first))
        if groups is None:
            groups = known[id(first)] = {}
            for one in subjects:
                groups.setdefault((self._rule.kind_of(one), first.get(one, "none")), {})[one] = None
        single = (observer, *changed, *self._leaving.get(observer, ()))
        return {one: None for one in single if one in subjects}, groups

    def _is_group_wrong(
        self, observer: str, group: Iterable[str], single: Container[str]
    ) -> bool | None:
        return next((self._is_wrong(observer, one) for one in group if one not in single), None)

    def _is_wrong(self, observer: str, subject: str) -> bool | None:
        """Return whether an entry is wrong; None if the rule does not apply to the pair."""
        allowed = self._rule.allowed(observer, subject)
        if allowed is None:
            return None
        return self._status(observer, subject) not in allowed

    def _status(self, observer: str, subject: str) -> str:
        seen = self._views.get(observer, _NO_VIEWS).get(subject, "none")
        return "leaving" if seen == "alive" and subject in self._leaving.get(observer, ()) else seen

    def _set(self, now: float, wrong: int) -> None:
        self.wrong = wrong
        if wrong:
            if self.holds_since is not None:
                self.holds_since, self.wrong_since = None, now
            if self.first_wrong is None:
                self.first_wrong = now
        elif self.holds_since is None:
            self.holds_since = now
