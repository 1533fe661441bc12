"""Tracks the leaders and the leaderless periods of each region during a run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

STEP_DOWN_TIME = 0.5
"""Seconds within which a resumed leader is seen to step down, if its lease expired in the pause."""


@dataclass(eq=False)
class RegionLeadership:
    """The leadership of one region, from its first election on."""

    leaders: list[str] = field(default_factory=list)
    """The winner of each election, in order."""
    elected_at: list[float] = field(default_factory=list)
    """The time of each election."""
    gaps: list[float] = field(default_factory=list)
    """Duration of each completed leaderless period, in seconds."""
    gap_starts: list[float] = field(default_factory=list)
    leaderless_since: float | None = None
    claimant: str | None = None
    """The latest winner, until it steps down or exits."""
    led_since: float = 0.0
    """End of the latest leaderless period."""
    has_resumed: bool = False
    """Whether that period ended because the claimant resumed, and not with an election."""

    def reopen_gap(self) -> None:
        """Continue the latest leaderless period, which only seemed to end."""
        self.gaps.pop()
        self.leaderless_since = self.gap_starts.pop()

    def longest_gap(self, now: float) -> float:
        """Return the longest leaderless period in seconds, including one that has not ended."""
        ongoing = 0.0 if self.leaderless_since is None else now - self.leaderless_since
        return max([ongoing, *self.gaps])


class Leadership:
    """Tracks leaders from each server's self-reported state.

    A paused leader does not count, nor does one that resumes only to step down. A leader in a
    minority claims to lead until its lease expires, but commits nothing, so its region has been
    leaderless since the partition started.

    Args:
        cut_off_since: Returns when a server was partitioned from a quorum, or None if it is not.
    """

    def __init__(self, cut_off_since: Callable[[str], float | None] = lambda _: None) -> None:
        self.regions: dict[str, RegionLeadership] = {}
        self.first_election: float | None = None
        self._cut_off_since = cut_off_since
        self._deposed: set[str] = set()
        """Former leaders that have not yet heard of their successors."""
        self._paused: set[str] = set()

    @property
    def changes(self) -> int:
        """The number of elections after each region's first, including re-elections."""
        return sum(len(region.leaders) - 1 for region in self.regions.values())

    def elected(self, now: float, node: str, region: str) -> None:
        """Note that a server claims to be the leader. Polling may repeat a claim."""
        its = self.regions.setdefault(region, RegionLeadership(led_since=now))
        if its.claimant == node or (its.claimant and node in self._deposed):
            return
        if predecessor := its.claimant:
            if self._cut_off_since(predecessor) is not None:
                self.stepped_down(now, predecessor)
            self._deposed.add(predecessor)
        self._deposed.discard(node)
        its.claimant, its.has_resumed = node, False
        its.leaders.append(node)
        its.elected_at.append(now)
        if self.first_election is None:
            self.first_election = now
        self._update(now, its)

    def stepped_down(self, now: float, node: str, *, was_killed: bool = False) -> None:
        """Record that a server is not the leader, or that its process has exited."""
        self._deposed.discard(node)
        for region in self.regions.values():
            if region.claimant == node:
                region.claimant = None
                has_just_resumed = region.has_resumed and now - region.led_since < STEP_DOWN_TIME
                if has_just_resumed and not was_killed:
                    region.reopen_gap()
                since = self._cut_off_since(node)
                self._update(now if since is None else max(since, region.led_since), region)

    def set_paused(self, now: float, node: str, *, is_paused: bool) -> None:
        """Note whether a server's process is paused."""
        if is_paused:
            self._paused.add(node)
        else:
            self._paused.discard(node)
        for region in self.regions.values():
            if region.claimant == node:
                region.has_resumed = not is_paused and region.leaderless_since is not None
            self._update(now, region)

    def _update(self, now: float, region: RegionLeadership) -> None:
        is_led = region.claimant is not None and region.claimant not in self._paused
        if not is_led and region.leaderless_since is None:
            region.leaderless_since = now
        elif is_led and region.leaderless_since is not None:
            region.gap_starts.append(region.leaderless_since)
            region.gaps.append(max(now - region.leaderless_since, 0.0))
            region.leaderless_since, region.led_since = None, now
