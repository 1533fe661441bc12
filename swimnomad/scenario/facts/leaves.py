"""Whether peers took a graceful leave for what it was, or for a crash.

A peer notices a leave when it stops listing the node as alive. If it then lists the node as failed,
it has taken the leave for a crash. That is neither a flap nor a false positive, because a node that
has left is not live.
"""

from __future__ import annotations

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.facts.pair_watch import Report
from swimnomad.scenario.facts.topic import on


class LeaveNoticed(RunEvent, frozen=True):
    """Running `peers` have noticed that a node has left, and `mistaken` of them list it as failed.

    The model emits this in place of a change for each peer.
    """

    time: float
    node: str
    peers: int
    mistaken: int


class Leaves:
    """How the peers noticed the graceful leaves of one run."""

    def __init__(self, nodes: NodeTable) -> None:
        self._nodes = nodes
        self.noticed = 0
        """The number of times that a peer noticed a leave."""
        self.mistaken: dict[str, int] = {}
        """How many of those times the peer marked the node failed, for each node with any."""

    @on(Report)
    def _on_report(self, report: Report) -> None:
        nodes, observer, node = self._nodes, report.observer, report.subject
        if report.before != "alive" or nodes.lives.get(node) != "left":
            return
        if nodes.lives.get(observer) == "running" and not nodes.is_apart(observer, node):
            self._on_noticed(LeaveNoticed(report.time, node, 1, int(report.seen == "failed")))

    @on(LeaveNoticed)
    def _on_noticed(self, event: LeaveNoticed) -> None:
        self.noticed += event.peers
        if event.mistaken:
            self.mistaken[event.node] = self.mistaken.get(event.node, 0) + event.mistaken
