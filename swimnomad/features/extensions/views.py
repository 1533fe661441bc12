"""What a user's check, step or figure can read of a run. Nothing here can change the run."""

from collections.abc import Mapping, Sequence
from functools import cached_property
from types import MappingProxyType

from swimnomad.features.extensions.facts import ListHistory, StatusChange, SuspicionPeriod
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.facts.facts import Facts


class NotObserved(BaseException):
    """The run has not observed what a figure reads. `except Exception` must not hide that."""


class Members:
    """The nodes of a run and their member lists, at one moment. Every backend has them.

    A status is `alive`, `failed`, `left` or `none` (not listed). A suspected member is `alive`.
    """

    def __init__(self, facts: Facts) -> None:
        self._nodes, self._tables = facts.nodes, facts.lists.tables

    @property
    def nodes(self) -> Mapping[str, Life]:
        """The true state of each node's process: `running`, `paused`, `killed` or `left`."""
        return MappingProxyType(self._nodes.lives)

    @property
    def running(self) -> list[str]:
        """The names of the running nodes."""
        return list(self._nodes.running)

    def zone(self, node: str) -> str:
        """Return a node's zone, or its region if the cluster has no zones."""
        return self._nodes.places[self._known(node)]

    def group(self, node: str) -> str:
        """Return the entry of `cluster.groups` that a node is in; empty if there is none."""
        return self._nodes.places.groups.get(self._known(node), "")

    def status(self, observer: str, member: str) -> str:
        """Return the status of a member in one node's list."""
        if self._known(observer) == self._known(member):
            return "alive"
        return self._tables.status(observer, member)

    def peers_by_status(self, member: str) -> dict[str, list[str]]:
        """Return the running peers that list a member with each status, for the statuses in use."""
        found = self._tables.peers_by_status(self._known(member))
        return {status: list(peers) for status, peers in found.items() if peers}

    def _known(self, node: str) -> str:
        if node not in self._nodes.lives:
            raise KeyError(f"{node!r} is not a node of the run")
        return node


class History:
    """What has happened in a run. Times are in seconds. The model does not keep it."""

    def __init__(self, facts: Facts, now: float) -> None:
        self._facts, self._now, self._lists = facts, now, facts.of(ListHistory)

    @property
    def start(self) -> float:
        """The time from which the scenario's `at` counts."""
        return self._facts.faults.origin

    @property
    def end(self) -> float:
        """The time at which the run ended."""
        return self._now

    @cached_property
    def faulty(self) -> frozenset[str]:
        """The nodes that a fault has targeted, other than a partition or one of all links."""
        faults = [fault for fault in self._facts.faults.all if fault.nodes is not None]
        named = ((fault, node) for fault in faults for node in fault.nodes or ())
        return frozenset(node for fault, node in named if fault.is_on(node))

    @cached_property
    def changes(self) -> Sequence[StatusChange]:
        """Each change of a member list, in order. One to `failed` is a failure event."""
        self._require_lists()
        return tuple(self._lists.changes)

    @cached_property
    def suspicions(self) -> Sequence[SuspicionPeriod]:
        """Each suspicion of each node. If a program does not report them, the figure is null."""
        self._require_lists()
        if not self._facts.lists.show_suspicions:
            raise NotObserved("not all nodes report their suspicions")
        return tuple(self._lists.suspicions(self._now))

    def _require_lists(self) -> None:
        lists = self._facts.lists
        if not lists.has_membership:
            raise NotObserved("the nodes have no member lists")
        if gap := next((one for one in lists.unobserved if one.state == "members"), None):
            raise NotObserved(gap.text)
