"""Tracks the leaders and the leaderless periods of each region during a run."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(eq=False)
class RegionLeadership:
    """The leadership of one region, from its first election on."""

    leaders: list[str] = field(default_factory=list)
    """The elected leaders in order, without immediate repetitions."""
    gaps: list[float] = field(default_factory=list)
    """Duration of each completed leaderless period, in seconds."""
    leaderless_since: float | None = None


class Leadership:
    """Tracks leaders from each server's self-reported state. A paused leader does not count."""

    def __init__(self) -> None:
        self.regions: dict[str, RegionLeadership] = {}
        self._claims: dict[str, str] = {}
        """Servers that consider themselves the leader, each with its region."""
        self._paused: set[str] = set()

    def elected(self, now: float, node: str, region: str) -> None:
        """Note that a server became the leader."""
        # A paused predecessor still claims to lead when it resumes, but can commit nothing.
        self._claims = {one: its for one, its in self._claims.items() if its != region}
        self._claims[node] = region
        leaders = self.regions.setdefault(region, RegionLeadership()).leaders
        if leaders[-1:] != [node]:
            leaders.append(node)
        self._update(now)

    def stepped_down(self, now: float, node: str) -> None:
        """Record that a server is not the leader, or that its process has exited."""
        if self._claims.pop(node, None) is not None:
            self._update(now)

    def set_paused(self, now: float, node: str, *, is_paused: bool) -> None:
        """Note whether a server's process is paused."""
        if is_paused:
            self._paused.add(node)
        else:
            self._paused.discard(node)
        self._update(now)

    def _update(self, now: float) -> None:
        led = {region for node, region in self._claims.items() if node not in self._paused}
        for name, region in self.regions.items():
            if name not in led and region.leaderless_since is None:
                region.leaderless_since = now
            elif name in led and region.leaderless_since is not None:
                region.gaps.append(max(now - region.leaderless_since, 0.0))
                region.leaderless_since = None
