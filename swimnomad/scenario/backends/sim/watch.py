"""Tells the observer of a run what goes on inside a simulation: views, refutations, traffic."""

from __future__ import annotations

import math
from collections.abc import Mapping

from swimnomad.protocol.raft.effects import Event as RaftEvent
from swimnomad.protocol.raft.events import BecameLeader, LostLeadership
from swimnomad.protocol.serf.events import (
    MemberEvent,
)
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import HealthChanged, NodeRecovered, NodeSuspected, SelfRefuted
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.sent_kinds import new_sent_counts
from swimnomad.scenario.backends.sim.events import SEEN, Handler
from swimnomad.scenario.backends.sim.messages import SimMessages
from swimnomad.scenario.runtime.observer import (
    ClaimRefuted,
    HealthScoreChanged,
    LeaderChanged,
    RunObserver,
    TrafficSampled,
    ViewChanged,
)
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.world import World

TICK = 1.0
"""Seconds between two looks at the traffic."""
MESSAGES_INTERVAL = 5.0
"""Seconds between two reports of packets: many at once take less time than few at a time."""


class SimWatch:
    """Watches one simulated cluster.

    Args:
        world: Where it runs.
        observer: Receives what happens.
        names: Names of members, as the protocol has them, to short ones; it may grow.
    """

    def __init__(self, world: World, observer: RunObserver, names: Mapping[str, str]) -> None:
        self._world = world
        self._observer = observer
        self._names = names
        self._nodes: dict[str, SwimNode] = {}
        """The gossip layer of each node's last process."""
        self.messages = SimMessages(world, observer, names, self._nodes)
        self._messages_due = MESSAGES_INTERVAL
        self._sent = new_sent_counts()
        """What nodes have sent since the last report."""
        self._suspected: set[str] = set()
        """Members whose suspicion was explained already."""
        self._health: dict[str, tuple[float, int, int]] = {}
        """Node to when its health score changed last, from what and to what."""
        self._leaders: dict[str, str] = {}
        """Region to its leader."""
        self.handlers: dict[type[Event], Handler] = {
            **dict.fromkeys(SEEN, self._on_member),
            NodeSuspected: self._on_suspected,
            NodeRecovered: self._on_recovered,
            SelfRefuted: self._on_refuted,
            HealthChanged: self._on_health,
        }
        """What to call with time, node and event; other events are of no interest."""
        world.schedule.at(world.now + TICK, self._tick)

    def follow(self, node: str, swim: SwimNode) -> None:
        """A node boots with this gossip layer."""
        swim.count_kinds(self._sent)
        self._nodes[node] = swim
        self.messages.interval = swim.config.probe_interval

    def follow_servers(self, cluster: SimCluster) -> None:
        """Servers will boot that may elect leaders."""
        if cluster.servers is not None:
            cluster.servers.observers.append(self._on_raft)

    def finish(self) -> None:
        """The run is over: tell the rest."""
        self._observer(TrafficSampled(self._world.now, self._sent.take()))
        self.messages.tell(math.inf)

    # --- events -----------------------------------------------------------------------------------

    def _on_member(self, now: float, node: str, event: MemberEvent) -> None:
        name = event.member.name
        subject = self._names.get(name)
        if subject is None or subject == node:
            return
        entry = self._nodes[node].table.get(name)
        incarnation = None if entry is None else entry.incarnation
        seen = SEEN[type(event)]
        if seen == "alive" and incarnation == 1:  # which says nothing, and there are many
            incarnation = None
        self._observer(ViewChanged(now, node, subject, seen, incarnation))

    def _on_suspected(self, now: float, node: str, event: NodeSuspected) -> None:
        subject, accuser = self._short(event.name), self._short(event.accuser)
        self._observer(ViewChanged(now, node, subject, "suspect", event.incarnation, accuser))
        if subject not in self._suspected:
            self._suspected.add(subject)
            # A node judges itself first: what counts is how it was when it began to probe.
            changed, before, after = self._health.get(node, (0.0, 0, 0))
            doubt = before if changed == now else after
            self.messages.explain_suspicion(now, subject, accuser, doubt)

    def _on_recovered(self, now: float, node: str, event: NodeRecovered) -> None:
        self._observer(ViewChanged(now, node, self._short(event.name), "alive", event.incarnation))

    def _on_refuted(self, now: float, node: str, event: SelfRefuted) -> None:
        accuser = self._short(event.accuser)
        self._observer(ClaimRefuted(now, node, event.claim, accuser, event.incarnation))
        self._suspected.discard(node)
        if event.claim != "alive":  # which is news of its former life, and no accusation
            self.messages.explain_refutation(now, node, accuser)

    def _on_health(self, now: float, node: str, event: HealthChanged) -> None:
        _, _, before = self._health.get(node, (0.0, 0, 0))
        self._health[node] = now, before, event.score
        self._observer(HealthScoreChanged(now, node, event.score))

    def _on_raft(self, now: float, node: str, event: RaftEvent) -> None:
        if isinstance(event, BecameLeader | LostLeadership):
            region = self._world.hosts[node].region
            if isinstance(event, BecameLeader):
                self._leaders[region] = node
                self._observer(LeaderChanged(now, node, event.term, region))
            elif self._leaders.get(region) == node:
                del self._leaders[region]
                self._observer(LeaderChanged(now, None, event.term, region))

    def _short(self, name: str) -> str:
        return self._names.get(name, name)

    # --- traffic ----------------------------------------------------------------------------------

    def _tick(self) -> None:
        schedule = self._world.schedule
        now = schedule.now
        self._observer(TrafficSampled(now, self._sent.take()))
        if now >= self._messages_due:
            self._messages_due = now + MESSAGES_INTERVAL
            self.messages.tell(now)
        schedule.at(now + TICK, self._tick)
