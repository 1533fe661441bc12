"""Emits what only the sinks of a simulation need: its traffic, packets and leaders' terms."""

import math
from collections.abc import Mapping

from swimnomad.protocol.cluster_events import (
    ClaimRefuted,
    HealthScoreChanged,
    LeadershipChanged,
    TrafficSampled,
    ViewChanged,
)
from swimnomad.protocol.raft.effects import Event as RaftEvent
from swimnomad.protocol.raft.events import BecameLeader, LostLeadership
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.sent_kinds import SentCounts
from swimnomad.scenario.backends.sim.messages import SimMessages
from swimnomad.scenario.backends.sim.queue_watch import QueueWatch
from swimnomad.scenario.backends.sim.socket_messages import SocketMessages
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.traffic import Traffic
from swimnomad.sim.world import World

TICK = 1.0
"""Seconds between traffic samples."""
MESSAGES_INTERVAL = 5.0
"""Seconds between packet reports. Large batches are cheaper than many small ones."""


class SimWatch:
    """Watches one simulated cluster.

    Args:
        world: The simulated world.
        stream: The events of the run.
        names: Scenario node names, by member name. The caller may add entries later.
        app_traffic: The counters of the application's sockets.
        sockets: Selects the application's messages; None without an application.
        queues: Emits the depths of the queues, which each traffic sample includes.
    """

    def __init__(
        self,
        world: World,
        stream: EventStream,
        names: Mapping[str, str],
        app_traffic: Traffic,
        sockets: SocketMessages | None,
        queues: QueueWatch,
    ) -> None:
        self._queues = queues
        self._app_traffic, self._app_sampled = app_traffic, (0, 0)
        self._world = world
        self._emit = stream.emit
        self._nodes: dict[str, SwimNode] = {}
        """The SWIM layer of each node's most recent process."""
        self.messages = SimMessages(world, stream.emit, names, self._nodes, sockets)
        self._messages_due = MESSAGES_INTERVAL
        self._sent = SentCounts(is_shared=True)
        """Traffic since the previous sample."""
        self._suspected: set[str] = set()
        """Members whose current suspicion has already been explained with packets."""
        self._health: dict[str, tuple[float, int, int]] = {}
        """Time, old value and new value of the last health score change, by node."""
        self._leaders: dict[str, str] = {}
        """The current leader, by region."""
        stream.listen(ViewChanged, self._on_view)
        stream.listen(ClaimRefuted, self._on_refuted)
        stream.listen(HealthScoreChanged, self._on_health)
        world.schedule.at(world.now + TICK, self._tick)

    def follow(self, node: str, swim: SwimNode) -> None:
        """Start tracking the SWIM layer of a node that is booting."""
        swim.count_kinds(self._sent)
        self._nodes[node] = swim
        self.messages.interval = swim.config.probe_interval

    def finish(self) -> None:
        """Publish the remaining traffic and packets at the end of the run."""
        self._sample_traffic()
        self.messages.publish(math.inf)

    # --- events -----------------------------------------------------------------------------------

    def _on_view(self, event: ViewChanged) -> None:
        if event.accuser is not None and event.subject not in self._suspected:
            self._suspected.add(event.subject)
            # A failed probe raises the node's own score first, so use the score from before it.
            changed, before, after = self._health.get(event.observer, (0.0, 0, 0))
            score = before if changed == event.time else after
            self.messages.explain_suspicion(event.time, event.subject, event.accuser, score)

    def _on_refuted(self, event: ClaimRefuted) -> None:
        self._suspected.discard(event.node)
        if event.claim != "alive":  # An outdated `alive` after a restart is not an accusation.
            self.messages.explain_refutation(event.time, event.node, event.accuser)

    def _on_health(self, event: HealthScoreChanged) -> None:
        _, _, before = self._health.get(event.node, (0.0, 0, 0))
        self._health[event.node] = event.time, before, event.score

    def on_raft(self, now: float, node: str, event: RaftEvent) -> None:
        """Take an event of a Raft server, to follow its elections."""
        if isinstance(event, BecameLeader | LostLeadership):
            region = self._world.hosts[node].region
            if isinstance(event, BecameLeader):
                self._leaders[region] = node
                self._emit(LeadershipChanged(now, node, event.term, region))
            elif self._leaders.get(region) == node:
                del self._leaders[region]
                self._emit(LeadershipChanged(now, None, event.term, region))

    # --- traffic ----------------------------------------------------------------------------------

    def _sample_traffic(self) -> None:
        self._queues.sample()
        kinds, app = self._sent.take(), self._app_traffic
        messages, size = self._app_sampled
        self._app_sampled = app.sendings, app.bytes_sent
        if self._app_sampled != (messages, size):
            kinds["app"] = app.sendings - messages, app.bytes_sent - size
        self._emit(TrafficSampled(self._world.now, kinds))

    def _tick(self) -> None:
        now = self._world.now
        self._sample_traffic()
        if now >= self._messages_due:
            self._messages_due = now + MESSAGES_INTERVAL
            self.messages.publish(now)
        self._world.poll_later(TICK, self._tick)
