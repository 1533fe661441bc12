"""Tracks the leaders and the leaderless periods of each region during a run."""

from dataclasses import dataclass, field

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.nodes import LabelChanged, ProcessChanged
from swimnomad.scenario.facts.topic import on

LEADER_CHANGES = "leader changes"
"""The key of the elections after the first, in `Counts.of_features`."""
STEP_DOWN_TIME = 0.5
"""Seconds within which a resumed leader is seen to step down, if its lease expired in the pause."""


class LeadershipClaimed(RunEvent, frozen=True):
    """A server claims to be the leader, or does not. Polling may repeat either."""

    time: float
    server: str
    is_leader: bool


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
    has_servers: bool = True
    """False once all its servers have other labels. It then needs no leader."""

    def reopen_gap(self) -> None:
        """Continue the latest leaderless period, which only seemed to end."""
        self.gaps.pop()
        self.leaderless_since = self.gap_starts.pop()

    def time_led(self, start: float, end: float) -> float:
        """Return the seconds of a period in which the region had a leader."""
        gaps = [(0.0, self.elected_at[0])]
        gaps += [(at, at + length) for at, length in zip(self.gap_starts, self.gaps, strict=True)]
        if self.leaderless_since is not None:
            gaps.append((self.leaderless_since, end))
        return end - start - sum(max(min(end, to) - max(start, at), 0.0) for at, to in gaps)

    def longest_gap(self, now: float) -> float:
        """Return the longest leaderless period in seconds, including one that has not ended."""
        ongoing = 0.0 if self.leaderless_since is None else now - self.leaderless_since
        return max([ongoing, *self.gaps])


class Leadership(FeatureTopic):
    """Tracks leaders from each server's self-reported state.

    A paused leader does not count, nor does one that resumes only to step down. A leader in a
    minority claims to lead until its lease expires, but commits nothing, so its region has been
    leaderless since the partition started.
    """

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self.regions: dict[str, RegionLeadership] = {}
        self.first_election: float | None = None
        self._deposed: set[str] = set()
        """Former leaders that have not yet heard of their successors."""
        self._paused: set[str] = set()

    def counts(self) -> dict[str, int]:
        return {LEADER_CHANGES: self.changes}

    @property
    def changes(self) -> int:
        """The number of elections after each region's first, including re-elections."""
        return sum(len(region.leaders) - 1 for region in self.regions.values())

    @on(LeadershipClaimed, "raft")
    def _on_claim(self, event: LeadershipClaimed) -> None:
        if event.is_leader:
            self._elected(event.time, event.server, self._nodes.pool_of(event.server))
        else:
            self._stepped_down(event.time, event.server)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if change.life == "killed":  # A leader that leaves keeps leading until it has handed over.
            self._stepped_down(change.time, change.node, was_killed=True)
        self._set_paused(change.time, change.node, is_paused=change.life == "paused")

    @on(LabelChanged)
    def _on_label(self, event: LabelChanged) -> None:
        pools = set(map(self._nodes.pool_of, self._nodes.places.servers))
        for name, region in self.regions.items():
            region.has_servers = name in pools
            self._update(event.time, region)

    def _elected(self, now: float, node: str, region: str) -> None:
        its = self.regions.setdefault(region, RegionLeadership(led_since=now))
        if its.claimant == node or (its.claimant and node in self._deposed):
            return
        if predecessor := its.claimant:
            if self._cut_off_since(predecessor) is not None:
                self._stepped_down(now, predecessor)
            self._deposed.add(predecessor)
        self._deposed.discard(node)
        its.claimant, its.has_resumed = node, False
        its.leaders.append(node)
        its.elected_at.append(now)
        if self.first_election is None:
            self.first_election = now
        self._update(now, its)

    def _stepped_down(self, now: float, node: str, *, was_killed: bool = False) -> None:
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

    def _set_paused(self, now: float, node: str, *, is_paused: bool) -> None:
        """Note whether a server's process is paused."""
        if is_paused:
            self._paused.add(node)
        else:
            self._paused.discard(node)
        for region in self.regions.values():
            if region.claimant == node:
                region.has_resumed = not is_paused and region.leaderless_since is not None
            self._update(now, region)

    def _cut_off_since(self, server: str) -> float | None:
        """Return since when active partitions have separated a server from a quorum, or None."""
        # Dead servers are left out, since they may no longer be voters.
        nodes, pool = self._nodes, self._nodes.pool_of(server)
        reachable = {one for one in nodes.running_servers if nodes.pool_of(one) == pool} | {server}
        quorum = len(reachable) // 2 + 1
        for fault in self._faults.active_cuts():
            reachable = {one for one in reachable if not fault.separates(server, one)}
            if len(reachable | {server}) < quorum:
                return fault.start
        return None

    def _update(self, now: float, region: RegionLeadership) -> None:
        is_led = region.claimant is not None and region.claimant not in self._paused
        lacks_leader, since = region.has_servers and not is_led, region.leaderless_since
        if lacks_leader and since is None:
            region.leaderless_since = now
        elif not lacks_leader and since is not None:
            if is_led or now > since:
                region.gap_starts.append(since)
                region.gaps.append(max(now - since, 0.0))
            region.leaderless_since, region.led_since = None, now
