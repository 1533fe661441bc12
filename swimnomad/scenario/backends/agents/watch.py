"""Publishes the events of a run on real agents, as `sim/watch.py` does for a simulation.

Views, refutations, leaders and health come from the agents' event streams, and traffic from their
counters. Packets that explain suspicions are read from the journals, if any, after the run.
"""

from __future__ import annotations

import time  # noqa: TID251 - real agents run in real time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import trio  # noqa: TID251 - as above

from swimnomad.clusters.events import HealthScoreChanged, TrafficSampled, ViewChanged
from swimnomad.clusters.observing.observer import EventTranslator, SentByKind
from swimnomad.clusters.views import RaftInfo
from swimnomad.errors import OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.backends.agents.journal_messages import KeptJournals, publish_packets
from swimnomad.scenario.runtime.facts import Facts

TRAFFIC_INTERVAL = 2.0
ANSWER_TIME = 1.0
"""Seconds to wait for an agent's counters before skipping it, as it may be starved."""
_SEEN_BY_STATE = {"alive": "alive", "suspect": "suspect", "dead": "failed", "left": "left"}

AskGossip = Callable[[str], Any]
"""Async function that fetches a node's gossip state."""


@dataclass(eq=False, repr=False)
class AgentsWatch:
    """Watches the agents of one run.

    Args:
        facts: The run's facts, which hold its observer.
        members: Scenario node names, by member name.
        places: The addresses of each node.
        ask: Fetches a node's gossip state.

    Attributes:
        translator: Converts the agents' events into run events.
    """

    facts: Facts
    members: Mapping[str, str]
    places: Mapping[str, AgentAddresses]
    ask: AskGossip

    def __post_init__(self) -> None:
        self._observer = self.facts.observer
        self._traffic = SentByKind()
        self._following = trio.CancelScope()
        self._end = 0.0
        self._clocks: dict[str, list[float]] = {}
        """Offsets from journal time to run time by node, one per agent process."""
        servers = {str(place.rpc): name for name, place in self.places.items()}
        self.translator = EventTranslator(
            self._observer,
            self.members.get,
            lambda address: servers.get(address, address),
            lambda node: self.facts.regions.get(node, ""),
            self.facts.suspicion_ended,
        )

    async def begin(self, node: str, zero: float) -> None:
        """Publish an agent's initial views and health score.

        Args:
            node: The agent.
            zero: Start time of the run, in seconds since the epoch.

        Raises:
            OperationError: If the agent does not respond.
        """
        gossip = await self.ask(node)
        wall = gossip.get("Time", time.time())  # Agents from an older image omit the time.
        now = max(wall - zero, 0.0)
        self._clocks.setdefault(node, []).append(wall - gossip.get("Clock", wall) - zero)
        self._traffic.begin(node, gossip["Counters"])
        for entry in gossip["Nodes"]:
            subject = self.members.get(entry["Name"])
            if subject is not None and subject != node:
                seen = _SEEN_BY_STATE[entry["State"]]
                incarnation = None if seen == "alive" else entry["Incarnation"]
                self._observer(ViewChanged(now, node, subject, seen, incarnation))
        if gossip["HealthScore"]:
            self._observer(HealthScoreChanged(now, node, gossip["HealthScore"]))

    def name_leader(self, now: float, node: str, view: RaftInfo) -> None:
        """Report a server's current leader when the watch starts."""
        if view.term:
            region = self.facts.regions.get(node, "")
            self.translator.leaders.named(now, node, region, view.leader, view.term)

    async def follow_traffic(self, now: Callable[[], float]) -> None:
        """Publish traffic samples periodically until `finish` is called."""
        with self._following:
            while True:
                await trio.sleep(TRAFFIC_INTERVAL)
                await self._publish_traffic(now)

    async def finish(self, now: Callable[[], float]) -> None:
        """Publish the final traffic sample. Call this before stopping the agents."""
        self._following.cancel()
        self._end = now()
        await self._publish_traffic(now)

    async def _publish_traffic(self, now: Callable[[], float]) -> None:
        """Publish the traffic since the previous sample, skipping unresponsive agents."""

        async def read(node: str) -> None:
            with trio.move_on_after(ANSWER_TIME), suppress(OperationError):
                self._traffic.read(node, (await self.ask(node))["Counters"])

        async with plain_nursery() as nursery:
            for node in self.facts.running:
                if node in self._clocks:
                    nursery.start_soon(read, node)
        self._observer(TrafficSampled(now(), self._traffic.take()))

    def publish_packets(self, journals: Mapping[str, Sequence[Path]]) -> None:
        """Publish the packets that explain suspicions. Call this after the agents have stopped.

        Args:
            journals: Journal paths by node, one per agent process.
        """
        hosts = {place.serf: name for name, place in self.places.items()}
        kept = KeptJournals(journals, self._clocks, hosts, self.members)
        publish_packets(kept, self._observer, self._end)
