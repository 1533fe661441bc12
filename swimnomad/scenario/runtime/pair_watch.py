"""Counts the views of a run that are wrong, as nodes report them and as lives change.

A report costs one comparison, and a node whose life changes one for each pair it is part of.
Counting everything must not cost one for each pair either: 10,000 nodes make a hundred million. So
subjects that a rule treats alike, and that an observer still sees as it did at the start, are
judged as a group. Only the views that have changed since are looked at one by one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Hashable, Iterable, Iterator, Mapping

from swimnomad.base.overlay import Overlay

Allowed = Callable[[str, str], Container[str] | None]
"""What an observer may see a subject as; None if it does not matter."""
KindOf = Callable[[str], Hashable]
"""Equal for subjects that a rule treats alike, unless they are the observer itself."""

_Groups = dict[tuple[Hashable, str], dict[str, None]]
"""Subjects by their kind and by how they were seen at the start."""
_NO_VIEWS: Mapping[str, str] = {}


class PairWatch:
    """Counts the views that a rule does not allow.

    Args:
        nodes: Names of all nodes so far; it may grow.
        views: Observer to subject to how it is seen; it may change.
        allowed: The rule.
        now: When the watch begins.
        kind_of: Which subjects the rule treats alike; None if it must be asked about each.
        follows_steps: Whether it is about nodes that steps act upon, and changes when one does.
    """

    def __init__(
        self,
        nodes: Collection[str],
        views: Mapping[str, Mapping[str, str]],
        allowed: Allowed,
        now: float,
        kind_of: KindOf | None = None,
        *,
        follows_steps: bool = False,
    ) -> None:
        self._nodes = nodes
        self._views = views
        self._allowed = allowed
        self._kind_of = kind_of
        self.follows_steps = follows_steps
        self.pairs = 0
        """Pairs that matter at present; with none there is nothing to look at."""
        self.wrong = 0
        self.holds_since: float | None = now
        """Since when no view is wrong; None while one is."""
        self.first_wrong: float | None = None
        self.recount(now)

    def recount(self, now: float) -> None:
        """Count all pairs anew."""
        self.pairs = self.wrong = 0
        self.add_pairs(now, self._count(self._nodes, self._nodes))

    def count_pairs_of(self, names: Collection[str]) -> tuple[int, int]:
        """How many pairs with one of these nodes matter, and how many of those are wrong."""
        # A check may speak of a node that is not there yet: it makes no pair before it is.
        present = {name: None for name in names if name in self._nodes}
        others = [name for name in self._nodes if name not in present]
        pairs, wrong = self._count(present, self._nodes)
        pairs_back, wrong_back = self._count(others, present)
        return pairs + pairs_back, wrong + wrong_back

    def add_pairs(
        self, now: float, after: tuple[int, int], before: tuple[int, int] = (0, 0)
    ) -> None:
        """Some pairs counted `before` and count `after`."""
        self.pairs += after[0] - before[0]
        self._set(now, self.wrong + after[1] - before[1])

    def observe(self, now: float, observer: str, subject: str, before: str, seen: str) -> None:
        """A view changed."""
        allowed = self._allowed(observer, subject)
        if allowed is not None:
            self._set(now, self.wrong + (seen not in allowed) - (before not in allowed))

    def differences(self, observers: Iterable[str]) -> Iterator[tuple[str, str, str]]:
        """Observer, subject and view of every pair that is wrong, in the order of the nodes."""
        places = {name: place for place, name in enumerate(self._nodes)}
        known: dict[int, _Groups] = {}
        for observer in observers:
            views = self._views.get(observer, _NO_VIEWS)
            single, groups = self._split(observer, self._nodes, known)
            wrong = [one for one in single if self._is_wrong(observer, one)]
            for group in groups.values():
                if self._is_group_wrong(observer, group, single):
                    wrong += [one for one in group if one not in single]
            for subject in sorted(wrong, key=places.__getitem__):
                yield observer, subject, views.get(subject, "none")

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
        """The subjects to be judged one by one, and groups that hold these and all others.

        `known` keeps the groups for the next observer that began with the same views.
        """
        views = self._views.get(observer, _NO_VIEWS)
        first: Mapping[str, str] = _NO_VIEWS
        changed: Collection[str] = views
        if isinstance(views, Overlay):
            first, changed = views.base, views.changed_keys()
        if self._kind_of is None or 2 * len(changed) >= len(subjects):
            return subjects, {}
        groups = known.get(id(first))
        if groups is None:
            groups = known[id(first)] = {}
            for one in subjects:
                groups.setdefault((self._kind_of(one), first.get(one, "none")), {})[one] = None
        return {one: None for one in (observer, *changed) if one in subjects}, groups

    def _is_group_wrong(
        self, observer: str, group: Iterable[str], single: Container[str]
    ) -> bool | None:
        return next((self._is_wrong(observer, one) for one in group if one not in single), None)

    def _is_wrong(self, observer: str, subject: str) -> bool | None:
        """None if the pair does not matter."""
        allowed = self._allowed(observer, subject)
        if allowed is None:
            return None
        return self._views.get(observer, _NO_VIEWS).get(subject, "none") not in allowed

    def _set(self, now: float, wrong: int) -> None:
        self.wrong = wrong
        if wrong:
            self.holds_since = None
            if self.first_wrong is None:
                self.first_wrong = now
        elif self.holds_since is None:
            self.holds_since = now
