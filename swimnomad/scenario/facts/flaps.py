"""Flaps: episodes in which a live node is marked failed by at least one peer.

The node may be running, paused, starved or behind a bad link. An episode starts with the first
failure event and ends when no running peer lists the node as failed any more. A peer that marks it
failed a second time starts a new episode, even if another peer is still catching up.

Two kinds of episode are not flaps. One that starts while the node is dead or has left is news of
its exit, even if it outlasts a restart. One across a partition is expected, and is listed
separately.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.failures import LiveNodeFailed
from swimnomad.scenario.facts.faults import Blame, FaultLog
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.facts.nodes import NodeTable, ProcessChanged
from swimnomad.scenario.facts.pair_watch import Report
from swimnomad.scenario.facts.topic import on


class Flap(Value, frozen=True):
    """One episode in which peers listed a live node as failed."""

    node: str
    start_s: float
    end_s: float | None
    """Null if a peer still listed the node as failed when the run ended."""
    observers: int
    """Number of peers that marked it failed."""
    peers: int
    """Number of running peers when the episode started."""
    first_observer: str
    fault: str | None = None
    """The step whose fault explains it, `network-loss`, `network-stall`, or null."""
    fault_node: str | None = None
    """The node with that fault, `node` or a peer that accused it; null if it affects many nodes."""
    fault_start_s: float | None = None
    fault_had_ended: bool = False
    """Whether the episode started after that fault had ended."""
    across_partition: bool = False
    """Whether a partition separated the node from its observers. Not counted as a flap."""


def new_flap(now: float, node: str, observer: str, peers: int, blame: Blame) -> Flap:
    """Return an episode that starts now, before its first observer is counted."""
    start, cause = round(now, 6), blame.cause(now)
    return Flap(node, start, None, 0, peers, observer, *cause, blame.across_partition)


class FlapModelled(RunEvent, frozen=True):
    """The model has started or updated the episode with this index in `Flaps.episodes`."""

    time: float
    number: int
    flap: Flap


_Key = tuple[str, bool]
"""A node, and whether its episode is across a partition."""


@dataclass(eq=False)
class _Open:
    number: int
    marked: set[str] = field(default_factory=set)
    """Peers that have marked the node failed in this episode."""
    listing: set[str] = field(default_factory=set)
    """The subset of those peers that are running, and still list the node as failed."""


class Flaps:
    """Groups the failure events of a run into episodes."""

    def __init__(self, nodes: NodeTable, lists: MemberLists, faults: FaultLog) -> None:
        self._nodes, self._lists, self._faults = nodes, lists, faults
        self.episodes: list[Flap] = []
        """All episodes so far, in the order in which they started."""
        self.count = 0
        """Number of flaps, which excludes episodes across a partition."""
        self.then_left: dict[str, None] = {}
        """The live nodes that a peer listed as failed, and then as left instead of alive."""
        self._open: dict[_Key, _Open] = {}
        self._paused: dict[str, tuple[float, dict[_Key, _Open]]] = {}
        """When each paused peer was paused, and the episodes in which it listed the node then."""
        self._first_resumable: dict[_Key, int] = {}
        """The number of episodes at each node's latest pause or exit. Earlier ones stay closed."""

    @on(LiveNodeFailed)
    def _on_failed(self, change: LiveNodeFailed) -> None:
        report, blame = change.report, change.blame
        now, observer, key = report.time, report.observer, (report.subject, blame.across_partition)
        if key not in self._open and self._is_stale(report, blame):
            return
        if key in self._open and observer in self._open[key].marked:
            self._close(now, key)
        if key not in self._open:
            peers = len(self._lists.peer_views(report.subject))
            self._open[key] = _Open(len(self.episodes))
            self._add(new_flap(now, report.subject, observer, peers, blame))
        tracked = self._open[key]
        tracked.marked.add(observer)
        tracked.listing.add(observer)
        self._update(tracked, observers=len(tracked.marked))

    @on(Report)
    def _on_report(self, report: Report) -> None:
        if report.before == "failed":
            for key in ((report.subject, False), (report.subject, True)):
                self._unmark(report.time, report.observer, key)
            if report.seen == "left" and self._nodes.is_live(report.subject):
                self.then_left[report.subject] = None

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        now, name = change.time, change.node
        paused_at, listed = self._paused.pop(name, (now, {}))
        if change.life == "running":
            self._resume(name, listed, is_brief=self._faults.timing.is_too_short(now - paused_at))
            return
        # A pause closes the node's flap, so that a peer that is slow to recover cannot hide the
        # next one.
        for key in [(name, False), (name, True)] if change.is_exit else [(name, False)]:
            self._close(now, key)
            self._first_resumable[key] = len(self.episodes)
        listed = {key: tracked for key, tracked in self._open.items() if name in tracked.listing}
        for key in listed:
            self._unmark(now, name, key)
        if change.life == "paused":
            self._paused[name] = now, listed

    @on(FlapModelled)
    def _on_modelled(self, event: FlapModelled) -> None:
        if event.number < len(self.episodes):
            self.episodes[event.number] = event.flap
        else:
            self._add(event.flap)

    def _resume(self, peer: str, listed: Mapping[_Key, _Open], *, is_brief: bool) -> None:
        """Let a peer take part in its episodes again. A brief pause has not ended them."""
        for key, tracked in listed.items():
            if self._lists.status(peer, key[0]) != "failed":
                continue
            is_resumable = tracked.number >= self._first_resumable.get(key, 0)
            if is_brief and is_resumable and key not in self._open:
                self._open[key] = tracked
                self._update(tracked, end_s=None)
            tracked.listing.add(peer)

    def _is_stale(self, report: Report, blame: Blame) -> bool:
        """Return whether news of a restarted node's crash or leave is still spreading."""
        fault = blame.fault
        if fault is None or not fault.kind.ends_process:
            return False
        views = self._lists.peer_views(report.subject)
        return views.count("failed") + views.count("left") > 1

    def _add(self, flap: Flap) -> None:
        self.episodes.append(flap)
        self.count += not flap.across_partition

    def _update(self, tracked: _Open, **changes: object) -> None:
        self.episodes[tracked.number] = replace(self.episodes[tracked.number], **changes)

    def _unmark(self, now: float, observer: str, key: _Key) -> None:
        if (tracked := self._open.get(key)) is not None:
            tracked.listing.discard(observer)
            if not tracked.listing:
                self._close(now, key)

    def _close(self, now: float, key: _Key) -> None:
        if (tracked := self._open.pop(key, None)) is not None:
            self._update(tracked, end_s=round(now, 6))
