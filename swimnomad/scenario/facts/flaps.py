"""Flaps: episodes in which a live node is marked failed by at least one peer.

The node may be running, paused, starved or behind a bad link. An episode starts with the first
failure event and ends when no running peer lists the node as failed any more. A peer that marks it
failed a second time starts a new episode, even if another peer is still catching up.

Two kinds of episode are not flaps. One that starts while the node is dead or has left is news of
its exit, even if it outlasts a restart. One across a partition is expected, and is listed
separately.
"""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.scenario.facts.failures import LiveNodeFailed
from swimnomad.scenario.facts.faults import Blame, FaultLog
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.facts.nodes import NodeTable, ProcessChanged
from swimnomad.scenario.facts.tables import Marks, Report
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


_Key = tuple[str, bool]
"""A node, and whether its episode is across a partition."""


class _Open(NamedTuple):
    number: int
    marks: Marks


class Flaps:
    """Groups the failure events of a run into episodes."""

    def __init__(self, nodes: NodeTable, lists: MemberLists, faults: FaultLog) -> None:
        self._nodes, self._lists, self._faults = nodes, lists, faults
        self._episodes: list[Flap] = []
        """All episodes so far. The observers of one are counted when it is closed."""
        self.count = 0
        """Number of flaps, which excludes episodes across a partition."""
        self.then_left: dict[str, None] = {}
        """The live nodes that a peer listed as failed, and then as left instead of alive."""
        self._open: dict[_Key, _Open] = {}
        self._paused: dict[str, tuple[float, dict[_Key, _Open]]] = {}
        """When each paused peer was paused, and the episodes in which it listed the node then."""
        self._first_resumable: dict[_Key, int] = {}
        """The number of episodes at each node's latest pause or exit. Earlier ones stay closed."""

    @property
    def episodes(self) -> list[Flap]:
        """All episodes so far, in the order in which they started."""
        episodes = self._episodes.copy()
        for number, marks in self._open.values():
            episodes[number] = replace(episodes[number], end_s=None, observers=marks.count)
        return episodes

    @on(LiveNodeFailed)
    def _on_failed(self, change: LiveNodeFailed) -> None:
        report, blame = change.report, change.blame
        key = report.subject, blame.across_partition
        if key not in self._open and self._is_stale(report, blame):
            return
        if key in self._open and self._open[key].marks.has_marked(report.observer):
            self._close(report.time, key)
        if key not in self._open:
            self._begin(report, blame)
        self._open[key].marks.set_listing(report.observer, True)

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
            self._first_resumable[key] = len(self._episodes)
        listed = {key: one for key, one in self._open.items() if one.marks.is_listing(name)}
        for key in listed:
            self._unmark(now, name, key)
        if change.life == "paused":
            self._paused[name] = now, listed

    def _resume(self, peer: str, listed: Mapping[_Key, _Open], *, is_brief: bool) -> None:
        """Let a peer take part in its episodes again. A brief pause has not ended them."""
        for key, tracked in listed.items():
            if self._lists.tables.status(peer, key[0]) != "failed":
                continue
            is_resumable = tracked.number >= self._first_resumable.get(key, 0)
            if is_brief and is_resumable and key not in self._open:
                self._set_open(key, tracked)
            tracked.marks.set_listing(peer, True)

    def _is_stale(self, report: Report, blame: Blame) -> bool:
        """Return whether news of a restarted node's crash or leave is still spreading."""
        if not blame.is_exit:
            return False
        peers = self._lists.tables.peers_by_status(report.subject)
        return len(peers.get("failed", ())) + len(peers.get("left", ())) > 1

    def _begin(self, report: Report, blame: Blame) -> None:
        now, node, is_across = report.time, report.subject, blame.across_partition
        marks = self._lists.tables.new_marks(node, is_across)
        self._set_open((node, is_across), _Open(len(self._episodes), marks))
        peers, cause = len(self._nodes.peers_of(node)), blame.cause(now)
        flap = Flap(node, round(now, 6), None, 0, peers, report.observer, *cause, is_across)
        self._episodes.append(flap)
        self.count += not is_across

    def _set_open(self, key: _Key, tracked: _Open) -> None:
        self._open[key] = tracked
        tracked.marks.set_open(True)

    def _unmark(self, now: float, observer: str, key: _Key) -> None:
        if (tracked := self._open.get(key)) is not None:
            tracked.marks.set_listing(observer, False)
            if not tracked.marks.listing:
                self._close(now, key)

    def _close(self, now: float, key: _Key) -> None:
        if (tracked := self._open.pop(key, None)) is not None:
            number, marks = tracked
            marks.set_open(False)
            flap = self._episodes[number]
            self._episodes[number] = replace(flap, end_s=round(now, 6), observers=marks.count)
