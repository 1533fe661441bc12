"""Answers the questions of `facts/tables.py` from the model's arrays."""

from collections.abc import Collection, Mapping

import numpy as np

from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.backends.model.marks import ArrayMarks, MarkTable
from swimnomad.scenario.backends.model.nodes import ANY_STATUS, NodeArrays, status_bits
from swimnomad.scenario.backends.model.reports import ArrayFirstReports
from swimnomad.scenario.backends.model.watches import AgreementWatch, RuleWatch
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.tables import ListRule
from swimnomad.sim.model.arrays import Ints, Mask, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.log import StatusChanges
from swimnomad.sim.model.loops.layout import LISTED_FAILED, LISTED_LEFT

SEEN: tuple[Seen, ...] = ("none", "alive", "alive", "failed", "left")
"""How a member list shows each status of the model."""


class ArrayTables:
    """Implements `ListTables`. It only reads the cluster.

    Attributes:
        unreported: A batch, and the first of its rows that the facts have yet to get. Meanwhile,
            `peers_by_status` answers as if the model had stopped there.
    """

    def __init__(self, cluster: ModelCluster, nodes: NodeArrays) -> None:
        self._lists, self._listed = cluster.lists, cluster.members["listed"]
        self._nodes = nodes
        self.marks = MarkTable(nodes)
        self.unreported: tuple[StatusChanges, int] | None = None

    def status(self, observer: str, subject: str) -> Seen:
        number_of = self._nodes.number_of
        return SEEN[self._lists.status(number_of(observer), number_of(subject))]

    def peers_by_status(self, name: str) -> Mapping[Seen, Collection[str]]:
        subject = self._nodes.number_of(name)
        statuses = self._lists.of(subject)
        if self.unreported is not None:
            changes, first = self.unreported
            later = first + where(changes.subjects[first:] == subject)[::-1]
            statuses[changes.observers[later]] = changes.before[later]
        return self._by_status(subject, statuses, self._nodes.running, SEEN)

    def given_up(self, names: Collection[str]) -> Mapping[str, Mapping[Seen, NodeSet]]:
        lists, nodes, subjects = self._lists, self._nodes, self._nodes.numbers_of(names)
        counts = lists.count_listing(subjects, LISTED_FAILED)
        counts += lists.count_listing(subjects, LISTED_LEFT)
        return {
            nodes.names[one]: self._by_status(one, lists.of(one), nodes.live, ("failed", "left"))
            for one in subjects[counts > 0].tolist()
        }

    def has_peers(self, name: str) -> bool:
        return bool(self._listed[self._nodes.number_of(name)] > 1)

    def failed_members(self) -> list[str]:
        nodes, lists = self._nodes, self._lists
        subjects = lists.maybe_listed_as(LISTED_FAILED)
        allowed = np.full(len(subjects), ANY_STATUS - status_bits(("failed",)), np.uint8)
        failed = subjects[lists.count_other(where(nodes.running), subjects, allowed) > 0]
        return [nodes.names[number] for number in failed.tolist()]

    def watch(self, rule: ListRule, now: float) -> RuleWatch:
        return RuleWatch(self._lists, self._nodes, rule, now)

    def agreement(self, now: float) -> AgreementWatch:
        return AgreementWatch(self._lists, self._nodes, now)

    def first_reports(self, seen: Seen) -> ArrayFirstReports:
        return ArrayFirstReports(self._nodes, seen)

    def new_marks(self, subject: str, across_partition: bool) -> ArrayMarks:
        return ArrayMarks(self.marks, self._nodes.number_of(subject), across_partition)

    def _by_status(
        self, subject: int, statuses: Ints, observers: Mask, wanted: Collection[Seen]
    ) -> dict[Seen, NodeSet]:
        """Return those observers, other than a subject, that list it with each wanted status."""
        statuses[subject], found = -1, dict[Seen, NodeSet]()
        for status, seen in enumerate(SEEN):
            if seen in wanted and (peers := self._nodes.set_of((statuses == status) & observers)):
                found[seen] = peers | found[seen] if seen in found else peers
        return found
