"""Keeps what each real agent believes, and publishes the changes as events of the cluster.

swimnomad's agent reports the start and the end of every suspicion. The log of another program shows
only the suspicions that it raises itself, and not their refutation. A logged suspicion therefore
ends when its subject logs a refutation, or when it would have timed out.

The observer does no I/O. A run feeds it from the nodes that it knows, and `record --address` from
the agents that it discovers.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping

from swimnomad.clusters.observing.source import SEEN_BY_EVENT, AgentEvent, Snapshot
from swimnomad.protocol.cluster_events import (
    ClaimRefuted,
    ErrorOccurred,
    HealthScoreChanged,
    LeadershipChanged,
    RunObserver,
    SuspicionResolved,
    TrafficSampled,
    ViewChanged,
)
from swimnomad.protocol.cluster_views import Seen
from swimnomad.protocol.swim.remarks import SuspicionEnded

EXPIRY_MARGIN = 3.0
"""Seconds by which a logged suspicion outlasts its timeout, so that the failure is logged first."""
_VIEW_BY_EVENT = {**SEEN_BY_EVENT, "node-suspected": "suspect", "node-recovered": "alive"}


class ClusterObserver:
    """The views, leaders and traffic of a cluster. All names are node names; see `NodeNames`.

    Args:
        publish: Receives the events.
        region_of: Returns a node's region.
    """

    def __init__(self, publish: RunObserver, region_of: Callable[[str], str]) -> None:
        self._publish = publish
        self._region_of = region_of
        self._leaders = Leaders(publish)
        self._traffic = TrafficCounter()
        self._views: defaultdict[str, dict[str, str]] = defaultdict(dict)
        self._logged_suspicions: defaultdict[str, dict[str, float]] = defaultdict(dict)
        """When each agent last logged that it suspects a member, by agent and member."""

    # --- processes --------------------------------------------------------------------------------

    def started(self, agent: str, counters: Mapping[str, int]) -> None:
        """Forget an agent's earlier process. Its traffic is counted from `counters` on."""
        self._views[agent].clear()
        self._logged_suspicions[agent].clear()
        self._traffic.set_baseline(agent, counters)

    def stopped(self, now: float, agent: str) -> None:
        """Record that an agent is paused or has exited, and ignore the leader that it reported."""
        self._leaders.gone(now, agent)

    def resumed(self, now: float, agent: str) -> None:
        """Restart an agent's suspicion timeouts, since its timers did not fire during the pause."""
        self._logged_suspicions[agent] = dict.fromkeys(self._logged_suspicions[agent], now)

    # --- state ------------------------------------------------------------------------------------

    def saw_snapshot(self, now: float, agent: str, snapshot: Snapshot) -> None:
        """Publish the differences between a snapshot and the agent's last known state."""
        for member in snapshot.members:
            if member.name in snapshot.suspects:
                self._set_view(now, agent, member.name, "suspect", snapshot.suspects[member.name])
            else:
                self.saw_status(now, agent, member.name, member.seen)
        if snapshot.health:
            self._publish(HealthScoreChanged(now, agent, snapshot.health))
        if snapshot.term:
            self.saw_leader(now, agent, snapshot.leader, snapshot.term)

    def saw_status(self, now: float, agent: str, subject: str, seen: Seen) -> None:
        """Note a member's status in an agent's member list, where a suspect counts as alive."""
        if seen == "alive" and subject in self._logged_suspicions[agent]:
            return
        self._logged_suspicions[agent].pop(subject, None)
        self._set_view(now, agent, subject, seen)

    def saw_leader(self, now: float, agent: str, leader: str | None, term: int) -> None:
        """Note the leader that a server reports, or None if it has no leader."""
        self._leaders.named(now, agent, self._region_of(agent), leader, term)

    def saw_counters(self, agent: str, counters: Mapping[str, int]) -> None:
        """Add the increase in an agent's cumulative counters to the current traffic sample."""
        self._traffic.add(agent, counters)

    def publish_traffic(self, now: float) -> None:
        """Publish the current traffic sample, and start a new one."""
        self._publish(TrafficSampled(now, self._traffic.take()))

    def _set_view(
        self, now: float, agent: str, subject: str, view: str, incarnation: int | None = None
    ) -> None:
        if subject != agent and self._views[agent].get(subject) != view:
            self._views[agent][subject] = view
            self._publish(ViewChanged(now, agent, subject, view, incarnation))

    # --- events -----------------------------------------------------------------------------------

    def saw_event(self, now: float, agent: str, event: AgentEvent) -> None:
        """Process an event from an agent's event stream."""
        match event.event:
            case "self-refuted":
                accuser, incarnation = event.accuser or "", event.incarnation or 0
                self._publish(ClaimRefuted(now, agent, event.claim, accuser, incarnation))
                for peer, suspicions in self._logged_suspicions.items():
                    if agent in suspicions:
                        self._end_logged_suspicion(now, peer, agent)
            case "health-changed":
                self._publish(HealthScoreChanged(now, agent, event.score))
            case "leader-changed":
                self.saw_leader(now, agent, event.leader, event.term)
            case "events-lost":
                text = f"{event.count} events were dropped (slow reader)"
                self._publish(ErrorOccurred(now, agent, text))
            case _ if event.node and event.node != agent:
                self._saw_member_event(now, agent, event)

    def saw_log_event(self, now: float, agent: str, event: AgentEvent) -> None:
        """Process an event from an agent's log."""
        if event.event == "node-suspected":
            view = self._views[agent].get(event.node)
            if view not in ("alive", "suspect"):
                return  # A probe that was already running ends after the member is gone.
            # A repeated line may be a new suspicion, after a refutation that was not logged.
            self._logged_suspicions[agent][event.node] = now
            if view == "suspect":
                return
        self.saw_event(now, agent, event)

    def expire_suspicions(self, now: float, agent: str, suspicion_max: float) -> None:
        """End an agent's logged suspicions that would have timed out by now."""
        for subject, since in list(self._logged_suspicions[agent].items()):
            if now - since > suspicion_max + EXPIRY_MARGIN:
                self._end_logged_suspicion(now, agent, subject)

    def _saw_member_event(self, now: float, agent: str, event: AgentEvent) -> None:
        subject = event.node
        if event.event == "suspicion-ended":
            ended = SuspicionEnded(subject, event.confirmations, event.left, event.outcome)
            self._publish(SuspicionResolved(now, agent, ended))
        elif view := _VIEW_BY_EVENT.get(event.event):
            is_listed = self._views[agent].get(subject) not in ("none", "left", "failed")
            if event.event not in SEEN_BY_EVENT and not is_listed:
                return  # Serf has removed the member, although memberlist still probes it.
            self._views[agent][subject] = view
            if view != "suspect":
                self._logged_suspicions[agent].pop(subject, None)
            self._publish(ViewChanged(now, agent, subject, view, event.incarnation, event.accuser))

    def _end_logged_suspicion(self, now: float, agent: str, subject: str) -> None:
        del self._logged_suspicions[agent][subject]
        self._set_view(now, agent, subject, "alive")


class Leaders:
    """Tracks the leader of each region from the reports of its servers.

    The leader with the highest reported term wins, because a partitioned or paused leader still
    claims leadership for a while after the others have elected a new one.
    """

    def __init__(self, publish: RunObserver) -> None:
        self._publish = publish
        self._reports: dict[str, tuple[str, str | None, int]] = {}
        """Region, reported leader and term, by server."""
        self._published: dict[str, tuple[str | None, int]] = {}

    def named(self, now: float, server: str, region: str, leader: str | None, term: int) -> None:
        """Record the leader that a server reports, or None if it has no leader."""
        self._reports[server] = region, leader, term
        self._update(now, region)

    def gone(self, now: float, server: str) -> None:
        """Discard the report of a server that is no longer running."""
        if server in self._reports:
            region, _, _ = self._reports.pop(server)
            self._update(now, region)

    def _update(self, now: float, region: str) -> None:
        reports = [(term, name) for where, name, term in self._reports.values() if where == region]
        claims = [(term, name) for term, name in reports if name is not None]
        old_leader, old_term = self._published.get(region, (None, 0))
        leader: str | None = None
        if claims:
            term, leader = max(claims)
        elif old_leader is None:
            return
        else:
            term = max([old_term, *(term for term, _ in reports)])
        if (leader, term) != (old_leader, old_term):
            self._published[region] = leader, term
            self._publish(LeadershipChanged(now, leader, term, region))


class TrafficCounter:
    """The messages and bytes that agents have sent since the previous sample, by message type."""

    def __init__(self) -> None:
        self._readings: dict[str, dict[str, tuple[int, int]]] = {}
        self._sample: dict[str, tuple[int, int]] = {}

    def set_baseline(self, agent: str, counters: Mapping[str, int]) -> None:
        """Exclude the traffic that an agent has sent so far."""
        self._readings[agent] = _sent_by_kind(counters)

    def add(self, agent: str, counters: Mapping[str, int]) -> None:
        """Add the increase in an agent's cumulative counters to the current sample."""
        previous, current = self._readings.get(agent, {}), _sent_by_kind(counters)
        if any(current.get(kind, (0, 0)) < count for kind, count in previous.items()):
            previous = {}  # The agent restarted, which reset its counters.
        self._readings[agent] = current
        for kind, (messages, size) in current.items():
            old_messages, old_size = previous.get(kind, (0, 0))
            sum_messages, sum_size = self._sample.get(kind, (0, 0))
            self._sample[kind] = sum_messages + messages - old_messages, sum_size + size - old_size

    def take(self) -> dict[str, tuple[int, int]]:
        """Return the current sample, and start a new one."""
        sample, self._sample = self._sample, {}
        # The bytes of a request can be in a later sample than its connection attempt.
        return {kind: counts for kind, counts in sample.items() if any(counts)}


def total_sent(counters: Mapping[str, int]) -> tuple[int, int]:
    """Return the UDP packets plus TCP connections that an agent has sent, and their bytes."""
    messages = counters.get("udp.datagrams", 0) + counters.get("tcp.connect", 0)
    return messages, counters.get("udp.sent", 0) + counters.get("tcp.sent", 0)


def _sent_by_kind(counters: Mapping[str, int]) -> dict[str, tuple[int, int]]:
    return {
        name.removeprefix("sent."): (count, counters.get(f"{name}.bytes", 0))
        for name, count in counters.items()
        if name.startswith("sent.") and not name.endswith(".bytes")
    }
