"""Whether peers took a graceful leave for what it was, or for a crash.

A peer notices a leave when it stops listing the node as alive. If it then lists the node as failed,
it has taken the leave for a crash. That is neither a flap nor a false positive, because a node that
has left is not live.
"""

from collections.abc import Mapping

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.facts.tables import Report
from swimnomad.scenario.facts.topic import on


class LeavesNoticed(RunEvent, frozen=True):
    """In a batch, running peers noticed a leave this many times. The fields match `Leaves`."""

    noticed: int
    mistaken: Mapping[str, int]


class Leaves:
    """How the peers noticed the graceful leaves of one run."""

    def __init__(self, nodes: NodeTable) -> None:
        self._nodes = nodes
        self.noticed = 0
        """The number of times that a peer noticed a leave."""
        self.mistaken: dict[str, int] = {}
        """How many of those times the peer marked the node failed, for each node with any."""

    @property
    def fraction_mistaken(self) -> float | None:
        """The fraction of the noticed leaves that were taken for crashes; None without any."""
        return sum(self.mistaken.values()) / self.noticed if self.noticed else None

    @on(Report)
    def _on_report(self, report: Report) -> None:
        nodes, observer, node = self._nodes, report.observer, report.subject
        if report.before != "alive" or nodes.lives.get(node) != "left":
            return
        if nodes.lives.get(observer) == "running" and not nodes.is_apart(observer, node):
            self._on_noticed(LeavesNoticed(1, {node: 1} if report.seen == "failed" else {}))

    @on(LeavesNoticed)
    def _on_noticed(self, event: LeavesNoticed) -> None:
        self.noticed += event.noticed
        for node, count in event.mistaken.items():
            self.mistaken[node] = self.mistaken.get(node, 0) + count
