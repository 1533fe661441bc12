"""Tells the observer of a run on real agents what these report, as `sim_watch` of a simulation.

Views, refutations, leaders and health come from the agents' event streams, traffic from what they
count. If they keep journals, the packets that explain a suspicion are read from these at the end.
"""

from __future__ import annotations

import time  # noqa: TID251 - real agents live in real time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import trio  # noqa: TID251 - as above

from swimnomad.errors import OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.backends.agents.events import EventTeller, SentByKind
from swimnomad.scenario.backends.agents.journal_messages import KeptJournals, tell_messages
from swimnomad.scenario.runtime.backend import RaftInfo
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.observer import HealthScoreChanged, TrafficSampled, ViewChanged

TRAFFIC_INTERVAL = 2.0
ANSWER_TIME = 1.0
"""Seconds for an agent that is asked what it has counted: it may be starved."""
_SEEN_BY_STATE = {"alive": "alive", "suspect": "suspect", "dead": "failed", "left": "left"}

AskGossip = Callable[[str], Any]
"""Awaits what a node shows of its gossip layer."""


@dataclass(eq=False, repr=False)
class AgentsWatch:
    """Watches the agents of one run.

    Args:
        facts: Of the run; they know who watches it.
        members: Names in the pool to those in the scenario.
        places: Where each node listens.
        ask: Asks a node for its gossip layer.

    Attributes:
        teller: Takes what agents announce.
    """

    facts: Facts
    members: Mapping[str, str]
    places: Mapping[str, AgentAddresses]
    ask: AskGossip

    def __post_init__(self) -> None:
        """No agent is followed yet."""
        self._observer = self.facts.observer
        self._traffic = SentByKind()
        self._following = trio.CancelScope()
        self._end = 0.0
        self._clocks: dict[str, list[float]] = {}
        """Node to what must be added to the times in the journals of its lives."""
        servers = {str(place.rpc): name for name, place in self.places.items()}
        self.teller = EventTeller(
            self._observer,
            self.members.get,
            lambda address: servers.get(address, address),
            lambda node: self.facts.regions.get(node, ""),
            self.facts.suspicion_ended,
        )

    async def begin(self, node: str, zero: float) -> None:
        """Tell how an agent sees the others as it begins to be followed.

        Args:
            node: The agent.
            zero: When the run began, in seconds since the epoch.

        Raises:
            OperationError: It does not answer.
        """
        gossip = await self.ask(node)
        wall = gossip.get("Time", time.time())  # agents in an older image do not tell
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
        """Report the leader that a server already has when watching it begins."""
        if view.term:
            region = self.facts.regions.get(node, "")
            self.teller.leaders.named(now, node, region, view.leader, view.term)

    async def follow_traffic(self, now: Callable[[], float]) -> None:
        """Tell again and again what was sent, until `finish`."""
        with self._following:
            while True:
                await trio.sleep(TRAFFIC_INTERVAL)
                await self._tell_traffic(now)

    async def finish(self, now: Callable[[], float]) -> None:
        """The run is over, and the agents are about to end: tell what they have sent."""
        self._following.cancel()
        self._end = now()
        await self._tell_traffic(now)

    async def _tell_traffic(self, now: Callable[[], float]) -> None:
        """Tell what was sent since the last time, as far as agents answer."""

        async def read(node: str) -> None:
            with trio.move_on_after(ANSWER_TIME), suppress(OperationError):
                self._traffic.read(node, (await self.ask(node))["Counters"])

        async with plain_nursery() as nursery:
            for node in self.facts.running:
                if node in self._clocks:
                    nursery.start_soon(read, node)
        self._observer(TrafficSampled(now(), self._traffic.take()))

    def tell_messages(self, journals: Mapping[str, Sequence[Path]]) -> None:
        """Tell of the packets that explain suspicions; the agents have ended.

        Args:
            journals: Those of each node, one for each of its lives.
        """
        hosts = {place.serf: name for name, place in self.places.items()}
        kept = KeptJournals(journals, self._clocks, hosts, self.members)
        tell_messages(kept, self._observer, self._end)
