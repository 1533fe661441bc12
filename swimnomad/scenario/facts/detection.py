"""The nodes that have become unreachable, and which of their peers have detected that.

After a kill, a pause or a partition, an operator wants to know how long it takes until all peers
have noticed. The observers of such an outage are the peers that cannot reach the node. A paused
peer is one of them, and so is a peer that starts later and learns of the node as alive.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping, Sequence
from itertools import chain
from typing import Literal

from swimnomad.base.names import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.facts.faults import FaultLog, FaultRemoved
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.facts.nodes import ModelObserved, NodeTable, ProcessChanged
from swimnomad.scenario.facts.pair_watch import Report
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import Change, on

Cause = Literal["kill", "pause", "partition"]


class PartitionStarted(RunEvent, frozen=True):
    """The step at the position `place` cuts each of these sides off from the others."""

    time: float
    place: str
    sides: Sequence[Collection[str]]


class Outage(Value, frozen=True):
    """A period in which a node is unreachable.

    Attributes:
        place: The position of the responsible step in the file; empty if there is none.
        boot_count: The number of starts before it.
        far_side: The nodes that cannot reach the subject; None for all.
        given_up: The status of the subject at each peer that already listed it as failed or left.
        newcomers: The number of the start of each observer that started later.
        reported: The seconds after which each observer marked the subject failed.
    """

    subject: str
    cause: Cause
    place: str
    time: float
    boot_count: int
    far_side: Container[str] | None
    given_up: Mapping[str, Seen]
    newcomers: dict[str, int]
    reported: dict[str, float]


class OutagesStarted(Change, frozen=True):
    """Nodes have become unreachable."""

    outages: Sequence[Outage]


class Detections:
    """The ongoing outages of one run, and the detection times of its kills."""

    def __init__(
        self, timeline: Timeline, nodes: NodeTable, lists: MemberLists, faults: FaultLog
    ) -> None:
        self._timeline, self._nodes, self._lists, self._faults = timeline, nodes, lists, faults
        self.kills: list[Outage] = []
        """The outages of all kills so far. The model keeps its own."""
        self._open: dict[str, list[Outage]] = {}
        self._detected_on_model = 0

    @property
    def detected_kills(self) -> int:
        """The number of kills that any peer has detected."""
        return self._detected_on_model + sum(bool(kill.reported) for kill in self.kills)

    @property
    def times(self) -> list[float]:
        """Seconds from a kill to each observer's failure event, for all kills."""
        return [seconds for kill in self.kills for seconds in kill.reported.values()]

    def of(self, subject: str) -> Sequence[Outage]:
        """Return the ongoing outages of one node, oldest first."""
        return self._open.get(subject, ())

    def ongoing(self) -> list[Outage]:
        """Return the outages of all nodes, oldest first."""
        return sorted(chain(*self._open.values()), key=lambda outage: outage.time)

    def observers(self, outage: Outage) -> list[str]:
        """Return the running peers that have detected an outage, or are expected to."""
        return [
            peer
            for peer in self._nodes.running
            if peer in outage.reported
            or outage.given_up.get(peer) == "failed"
            or self._must_detect(outage, peer)
        ]

    def _must_detect(self, outage: Outage, peer: str) -> bool:
        boot = self._nodes.boots[peer]
        if boot > outage.boot_count:  # A new process may never learn of a member that is gone.
            return outage.newcomers.get(peer) == boot
        return self._is_cut_off(outage.subject, outage.far_side, peer)

    def _is_cut_off(self, subject: str, far_side: Container[str] | None, peer: str) -> bool:
        is_far = peer != subject if far_side is None else peer in far_side
        return is_far and not self._nodes.is_apart(peer, subject)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> Change | None:
        if change.life == "running":
            self._end(change.node, "kill", "pause")
        if change.life not in ("killed", "paused") or self._lists.modelled is not None:
            return None
        cause: Cause = "kill" if change.life == "killed" else "pause"
        outage = self._start(change.node, cause, change.place, change.time, None)
        if cause == "kill":
            self.kills.append(outage)
        return OutagesStarted([outage])

    @on(ModelObserved)
    def _on_model(self, event: ModelObserved) -> None:
        self._detected_on_model = event.detected_kills

    @on(PartitionStarted, "nodes")
    def _on_partition(self, event: PartitionStarted) -> Change:
        running, everyone = self._nodes.running, set(chain(*event.sides))
        outages: list[Outage] = []
        for side in map(set, event.sides):
            far_side = everyone - side
            outages += (
                self._start(name, "partition", event.place, event.time, far_side)
                for name in running
                if name in side
            )
        return OutagesStarted(outages)

    @on(FaultRemoved)
    def _on_fault_removed(self, event: FaultRemoved) -> None:
        if self._faults.all[event.number].other_side is not None:
            cuts = self._faults.active_cuts()
            for name in list(self._open):
                if not any(fault.blocks_links_of(name) for fault in cuts):
                    self._end(name, "partition")

    @on(Report)
    def _on_report(self, report: Report) -> None:
        peer, subject, nodes = report.observer, report.subject, self._nodes
        if subject not in self._open or nodes.lives.get(peer) != "running":
            return
        for outage in self._open[subject]:
            if report.seen == "failed":
                if peer not in outage.reported and self._must_detect(outage, peer):
                    self._timeline.put(outage.reported, peer, report.time - outage.time)
            elif report.seen == "alive" and nodes.boots[peer] > outage.boot_count:
                cuts = self._faults.active_cuts()
                is_far = outage.far_side is None or any(f.separates(peer, subject) for f in cuts)
                if is_far and not nodes.is_apart(peer, subject):
                    self._timeline.put(outage.newcomers, peer, nodes.boots[peer])

    def _start(
        self, subject: str, cause: Cause, place: str, now: float, far_side: Container[str] | None
    ) -> Outage:
        nodes, lists = self._nodes, self._lists
        given_up = {
            peer: seen
            for peer in (nodes.lives if subject in lists.ever_failed else ())
            if nodes.is_live(peer)
            and self._is_cut_off(subject, far_side, peer)
            and (seen := lists.status(peer, subject)) in ("failed", "left")
        }
        outage = Outage(subject, cause, place, now, nodes.boot_count, far_side, given_up, {}, {})
        self._open.setdefault(subject, []).append(outage)
        return outage

    def _end(self, subject: str, *causes: Cause) -> None:
        """End a node's outages with these causes, so that later events do not count for them."""
        if left := [one for one in self._open.pop(subject, ()) if one.cause not in causes]:
            self._open[subject] = left
