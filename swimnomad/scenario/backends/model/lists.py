"""The member lists of a model run: by name for the summary, and as counts of wrong entries."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import NamedTuple

import numpy as np

from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.backends.model.nodes import MaskedNames, NodeNumbers
from swimnomad.sim.model.arrays import Ints, Mask, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.lists import StatusBits
from swimnomad.sim.model.log import StatusChanges
from swimnomad.sim.model.loops.layout import LISTED_FAILED

STATUS_NAMES = ("none", "alive", "leaving", "failed", "left")
"""The name of each of Serf's statuses in the model."""
_SEEN: tuple[Seen, ...] = ("none", "alive", "alive", "failed", "left")


def status_bits(names: Iterable[str]) -> np.uint8:
    """Return a set of statuses as a bit for each."""
    return np.uint8(sum(1 << STATUS_NAMES.index(name) for name in set(names)))


ANY_STATUS = status_bits(STATUS_NAMES)


class Wanted(NamedTuple):
    """Expected entries: the observers to check, and the `status_bits` allowed for each subject."""

    observers: Mask
    allowed: StatusBits

    @property
    def pairs(self) -> int:
        """The number of entries that are checked."""
        return pair_count(self.observers, self.allowed != ANY_STATUS)


def pair_count(observers: Mask, subjects: Mask) -> int:
    """Return the number of (observer, subject) pairs, excluding a node paired with itself."""
    count = np.count_nonzero
    return int(count(observers) * count(subjects) - count(observers & subjects))


class ViewWatch:
    """Counts the entries that differ from the expected ones, like `PairWatch`.

    It starts from the count of a `similar` watch, if there is one, which saves reading every entry.
    """

    def __init__(
        self,
        cluster: ModelCluster,
        nodes: NodeNumbers,
        wanted: Callable[[], Wanted],
        similar: ViewWatch | None = None,
    ) -> None:
        self._cluster, self._nodes, self._find_wanted = cluster, nodes, wanted
        self.wanted = Wanted(nodes.none(), np.full(cluster.capacity, ANY_STATUS))
        self.wrong = 0
        if similar is not None:
            self.wanted, self.wrong = similar.wanted, similar.wrong
        self.holds_since: float | None = cluster.now
        self.first_wrong: float | None = None
        self.update()

    def update(self) -> None:
        """Count again the entries whose expected statuses a step has changed."""
        old, new = self.wanted, self._find_wanted()
        stays, changed = old.observers & new.observers, old.allowed != new.allowed
        more = self._count(new.observers & ~stays, new.allowed).sum()
        fewer = self._count(old.observers & ~stays, old.allowed).sum()
        if changed.any():
            more += self._count(stays, np.where(changed, new.allowed, ANY_STATUS)).sum()
            fewer += self._count(stays, np.where(changed, old.allowed, ANY_STATUS)).sum()
        self.wanted, self.wrong = new, self.wrong + int(more - fewer)
        self.has_pairs = new.pairs > 0
        if self.wrong:
            self._diverge(self._cluster.now)
        elif self.holds_since is None:
            self.holds_since = self._cluster.now

    def listen(self, changes: StatusChanges) -> None:
        """Update the count from a batch of changes."""
        allowed = self.wanted.allowed[changes.subjects].view(np.int8)
        worse = (allowed >> changes.before & 1) - (allowed >> changes.after & 1)
        if not len(counted := where((worse != 0) & self.wanted.observers[changes.observers])):
            return
        totals, times = self.wrong + worse[counted].cumsum(), changes.times[counted]
        if totals.any():
            self._diverge(float(times[(totals > 0).argmax()]))
        self.wrong = int(totals[-1])
        if not self.wrong:
            self.holds_since = float(times[-1])

    def describe(self) -> str:
        """Describe the wrong entries of one member, and count the other members that have any."""
        observers, allowed = self.wanted
        subjects = where(allowed != ANY_STATUS)[self._count(observers, allowed) > 0]
        subject, names = int(subjects[0]), self._nodes.names
        statuses = self._cluster.lists.of(subject)
        is_wrong = observers & (allowed[subject] >> statuses & 1 == 0)
        is_wrong[subject] = False
        status = STATUS_NAMES[statuses[is_wrong.argmax()]]
        peers = where(is_wrong & (statuses == STATUS_NAMES.index(status)))
        verbs = ("does not list", "do not list") if status == "none" else ("lists", "list")
        text = f"{self._nodes.some(peers)} {verbs[len(peers) > 1]} {names[subject]}"
        text += "" if status == "none" else f" as {status}"
        if len(subjects) > 1:
            text += f"; {self.wrong:,} entries about {len(subjects):,} members are wrong"
        return text

    def _count(self, observers: Mask, allowed: StatusBits) -> Ints:
        """Return the number of wrong entries for each subject that is checked."""
        if not observers.any():
            return np.zeros(0, np.int64)
        subjects = where(allowed != ANY_STATUS)
        return self._cluster.lists.count_other(where(observers), subjects, allowed[subjects])

    def _diverge(self, time: float) -> None:
        self.holds_since = None
        if self.first_wrong is None:
            self.first_wrong = time


def correct_views(nodes: NodeNumbers) -> Wanted:
    """Return the entries that are correct at present. A paused member may have any status."""
    allowed = np.where(nodes.all_nodes, status_bits(("failed", "left", "none")), ANY_STATUS)
    allowed[nodes.running], allowed[nodes.paused] = status_bits(("alive",)), ANY_STATUS
    return Wanted(nodes.running.copy(), allowed)


class NamedLists:
    """Implements `ModelledLists`."""

    def __init__(self, cluster: ModelCluster, nodes: NodeNumbers, converged: ViewWatch) -> None:
        self._cluster, self._nodes, self._converged = cluster, nodes, converged

    def status(self, observer: str, subject: str) -> Seen:
        number_of = self._nodes.number_of
        return _SEEN[self._cluster.lists.status(number_of(observer), number_of(subject))]

    def peers_by_status(self, name: str) -> Mapping[Seen, Collection[str]]:
        subject, peers = self._nodes.number_of(name), self._nodes.running.copy()
        statuses, peers[subject] = self._cluster.lists.of(subject), False
        masks: dict[Seen, Mask] = {}
        for status in np.unique(statuses[peers]).tolist():
            masks[_SEEN[status]] = masks.get(_SEEN[status], False) | (peers & (statuses == status))
        return {seen: MaskedNames(self._nodes, mask) for seen, mask in masks.items()}

    def has_peers(self, name: str) -> bool:
        return bool(self._cluster.members["listed"][self._nodes.number_of(name)] > 1)

    def failed_members(self) -> list[str]:
        nodes, lists = self._nodes, self._cluster.lists
        subjects = where(lists.in_flux() | (nodes.all_nodes & ~self._cluster.is_live))
        allowed = np.full(len(subjects), ANY_STATUS - (1 << LISTED_FAILED))
        failed = subjects[lists.count_other(where(nodes.running), subjects, allowed) > 0]
        return [nodes.names[number] for number in failed.tolist()]

    def wrong_views(self) -> str:
        return self._converged.describe() if self._converged.wrong else ""
