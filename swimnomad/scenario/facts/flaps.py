"""Flaps: episodes in which a node whose process exists is marked failed by at least one peer.

The node may be running, paused, starved, behind a bad link or leaving gracefully. An episode starts
with the first failure event and ends when no peer lists the node as failed any more. A peer that
marks it failed a second time starts a new episode, even if another peer is still catching up.

Two kinds of episode are not flaps. One that starts while the node is dead is the detection of a
crash, even if it outlasts a restart; the same goes for stale news of a leave after a restart. One
across a partition is expected, and is listed separately.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from swimnomad.base.names import Value
from swimnomad.scenario.facts.faults import CRASH, LEAVE, Blame, FaultLog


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
    """The node with that fault, `node` or `first_observer`; null if it affects many nodes."""
    fault_start_s: float | None = None
    fault_had_ended: bool = False
    """Whether the episode started after that fault had ended."""
    across_partition: bool = False
    """Whether a partition separated the node from its observers. Not counted as a flap."""


@dataclass(eq=False)
class FlapEpisode:
    """A flap while it is being tracked; see `Flap` for the fields."""

    node: str
    start: float
    peers: int
    first_observer: str
    blame: Blame
    observers: int = 0
    end: float | None = None

    def to_flap(self) -> Flap:
        """Return an immutable snapshot of the episode."""
        fault = self.blame.fault
        return Flap(
            node=self.node,
            start_s=round(self.start, 6),
            end_s=None if self.end is None else round(self.end, 6),
            observers=self.observers,
            peers=self.peers,
            first_observer=self.first_observer,
            fault=None if fault is None else fault.kind.word,
            fault_node=self.blame.node,
            fault_start_s=round(fault.start, 6) if fault and fault.start > -math.inf else None,
            fault_had_ended=fault is not None and fault.end <= self.start,
            across_partition=self.blame.across_partition,
        )


class FlapLog:
    """The episodes of a run."""

    def __init__(self) -> None:
        self.count = 0
        """Number of flaps, which excludes episodes across a partition."""
        self.then_left: dict[str, None] = {}
        """The live nodes that a peer listed as failed, and then as left instead of alive."""
        self._episodes: list[FlapEpisode] = []

    @property
    def episodes(self) -> tuple[Flap, ...]:
        """All episodes so far, in the order in which they started."""
        return tuple(episode.to_flap() for episode in self._episodes)

    def add(self, episode: FlapEpisode) -> FlapEpisode:
        """Log an episode that starts now, and return it."""
        self._episodes.append(episode)
        self.count += not episode.blame.across_partition
        return episode


@dataclass(eq=False)
class _Open:
    episode: FlapEpisode
    marked: set[str] = field(default_factory=set)
    """Peers that have marked the node failed in this episode."""
    listing: set[str] = field(default_factory=set)
    """The subset of those peers that still list the node as failed."""


class FlapTracker:
    """Groups failure events into the episodes of a `FlapLog`.

    Args:
        log: Receives the episodes.
        faults: The faults of the run.
        peer_views: Returns a node's current status as seen by each running peer.
    """

    def __init__(
        self, log: FlapLog, faults: FaultLog, peer_views: Callable[[str], Sequence[str]]
    ) -> None:
        self._log = log
        self._faults = faults
        self._peer_views = peer_views
        self._open: dict[tuple[str, bool], _Open] = {}
        """Open episodes by node and by whether they are across a partition."""

    def marked_failed(self, now: float, observer: str, subject: str) -> None:
        """Note that `observer` is about to list a live node as failed."""
        blame = self._faults.blame(now, observer, subject)
        key = subject, blame.across_partition
        if key not in self._open and self._is_stale(now, subject, blame):
            return
        if key in self._open and observer in self._open[key].marked:
            self._close(now, key)
        if key not in self._open:
            peers = len(self._peer_views(subject))
            self._open[key] = _Open(
                self._log.add(FlapEpisode(subject, now, peers, observer, blame))
            )
        tracked = self._open[key]
        tracked.marked.add(observer)
        tracked.listing.add(observer)
        tracked.episode.observers += 1

    def unmarked(self, now: float, observer: str, subject: str) -> None:
        """Note that `observer` no longer lists a node as failed."""
        for key in ((subject, False), (subject, True)):
            if (tracked := self._open.get(key)) is not None:
                tracked.listing.discard(observer)
                if not tracked.listing:
                    self._close(now, key)

    def paused(self, now: float, node: str) -> None:
        """Close the node's flap, so that a peer that is slow to recover cannot hide the next."""
        self._close(now, (node, False))

    def exited(self, now: float, node: str) -> None:
        """Close the node's episodes and forget its member list."""
        self._close(now, (node, False))
        self._close(now, (node, True))
        for subject in [subject for subject, _ in self._open]:
            self.unmarked(now, node, subject)

    def _is_stale(self, now: float, subject: str, blame: Blame) -> bool:
        """Return whether news of a restarted node's crash or leave is still spreading."""
        fault = blame.fault
        if fault is None:
            return False
        if fault.kind == LEAVE and fault.end <= now:
            return "left" in self._peer_views(subject)
        return fault.kind == CRASH and "failed" in self._peer_views(subject)

    def _close(self, now: float, key: tuple[str, bool]) -> None:
        if (tracked := self._open.pop(key, None)) is not None:
            tracked.episode.end = now
