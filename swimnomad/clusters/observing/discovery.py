"""Follows a cluster of which only one agent's address is known.

Further agents are discovered in the member lists of those already followed. The state of their
processes is inferred from the heartbeats of their sources. A silent agent is either paused or
unreachable, which cannot be distinguished from here. An agent that disconnects and refuses new
connections has exited. Neither is an error, and an agent that comes back is followed again.
"""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import trio
from msgspec.structs import replace

from swimnomad.base.prose import natural_order
from swimnomad.clusters.observing.observer import ClusterObserver
from swimnomad.clusters.observing.source import AgentEvent, NodeNames, Snapshot, Source, Unavailable
from swimnomad.live.runtime.nurseries import plain_nursery, run_for_each
from swimnomad.protocol.cluster_events import Life, LifeChanged, RunObserver
from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.suspicion import suspicion_timeouts

SILENCE_MAX = 3.0
"""Seconds without a heartbeat after which an agent is considered paused."""
RETRY_INTERVAL = 1.0
"""Seconds between attempts to reconnect to an unreachable agent."""
EXIT_GRACE = 0.5
"""Seconds between a disconnect and the next attempt, in which peers can report a graceful leave."""
SAMPLE_INTERVAL = 5.0
"""Seconds between two reads of the traffic counters, or of the leader if events omit it."""
AGENTS_MAX = 500
"""Maximum number of agents to follow, each of which needs a connection."""
MEMBERS_MAX = 10_000
"""Maximum number of members; an untrusted agent could report any number."""
_WAN = replace(SwimConfig(name=""), **profile_settings("wan"))


@dataclass(eq=False, repr=False)
class _Agent:
    """The tracked state of a followed agent."""

    source: Source
    name: str = ""
    life: Life = "absent"
    heard_at: float = 0.0
    """Time of the last heartbeat."""
    is_connected: bool = False
    started_at: float | None = None
    clock_ahead: float = 0.0
    suspicion_max: float = 0.0
    advice: str = ""
    """What to add to the message if it refuses a request."""
    problem: str = ""
    """The last reported reason why the agent could not be followed."""


class Discovery:
    """Finds the agents of a cluster, and publishes their events while `run` is active.

    Args:
        publish: Receives the events, in which nodes have their member names.
        notify: Called with a status message when an agent connects or disconnects.
        finds_others: Whether to also follow agents discovered in member lists.
        clock: Returns the seconds since the epoch.
    """

    def __init__(
        self,
        publish: RunObserver,
        notify: Callable[[str], None],
        *,
        finds_others: bool = True,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._clock = clock
        self._publish = publish
        self._notify = notify
        self._finds_others = finds_others
        self._zero = clock()
        self._agents: dict[str, _Agent] = {}
        self._is_full = False
        self._advice = ""
        self._regions: dict[str, str] = {}
        """The region of each member seen so far."""
        self._servers: dict[str, str] = {}
        """Server names by address."""
        self._departed: set[str] = set()
        """Members that left gracefully and have not rejoined."""
        self._observer = ClusterObserver(publish, self._region_of)
        self._names = NodeNames(
            node_of=lambda member: member if member in self._regions else None,
            server_at=lambda address: self._servers.get(address, address),
        )

    @property
    def now(self) -> float:
        """Seconds since the start."""
        return self._clock() - self._zero

    @property
    def followed(self) -> list[str]:
        """Names of all agents that were followed at any time."""
        return [agent.name for agent in self._agents.values() if agent.name]

    async def run(self, first: Source, advice: str = "") -> None:
        """Follow an agent and any discovered through it, until cancelled.

        `advice` is added to the message about a discovered agent that refuses a request.
        """
        self._advice = advice
        async with plain_nursery() as self._nursery:
            self._add(first)
            self._nursery.start_soon(self._watch_silence)
            while True:
                await trio.sleep(SAMPLE_INTERVAL)
                with trio.move_on_after(SAMPLE_INTERVAL):
                    await run_for_each(self._sample, self._responding())
                self._observer.publish_traffic(self.now)

    def _add(self, source: Source, advice: str = "") -> None:
        if source.address in self._agents or self._is_full:
            return
        if len(self._agents) == AGENTS_MAX:
            self._is_full = True
            self._notify(f"reached the limit of {AGENTS_MAX} followed agents")
            return
        agent = self._agents[source.address] = _Agent(source, advice=advice)
        self._nursery.start_soon(self._follow, agent)

    async def _follow(self, agent: _Agent) -> None:
        """Read an agent's events, reconnecting whenever the stream ends."""
        while True:
            try:
                async with agent.source.events() as events:
                    async for event in events:
                        if not agent.is_connected:
                            snapshot = await agent.source.snapshot()
                            if self._is_followed(snapshot.name):
                                return  # It has two addresses.
                            self._on_connected(agent, snapshot)
                        await self._on_heartbeat(agent)
                        await self._on_event(agent, event)
                failure = Unavailable("the agent closed the connection")
            except Unavailable as error:
                failure = error
            if agent.is_connected:
                agent.is_connected, agent.heard_at = False, self.now
                await trio.sleep(EXIT_GRACE)
            else:
                self._on_unreachable(agent, failure)
                await trio.sleep(RETRY_INTERVAL)

    def _is_followed(self, name: str) -> bool:
        return any(agent.name == name and agent.is_connected for agent in self._agents.values())

    def _on_unreachable(self, agent: _Agent, error: Unavailable) -> None:
        if error.is_gone and agent.life in ("running", "paused"):
            has_left = agent.name in self._departed
            self._set_life(agent, "left" if has_left else "killed")
            self._notify(f"{agent.name} {'has left' if has_left else 'is gone'}")
        elif agent.life == "running":
            self._on_silence(agent)
        elif agent.life == "absent" and agent.problem != str(error):
            agent.problem = str(error)
            advice = f"; {agent.advice}" if agent.advice and not error.is_gone else ""
            self._notify(f"cannot follow {agent.source.address}: {error}{advice}")

    def _on_connected(self, agent: _Agent, snapshot: Snapshot) -> None:
        agent.is_connected = True
        agent.name, agent.clock_ahead = snapshot.name, snapshot.clock_ahead
        if not _is_same_process(agent.started_at, snapshot.started_at):
            if agent.life in ("running", "paused"):  # It restarted before its exit was noticed.
                self._set_life(agent, "killed")
            # All traffic of a restarted process was sent while the cluster was followed.
            baseline = snapshot.counters if agent.started_at is None else {}
            self._observer.started(agent.name, baseline)
        agent.started_at, agent.heard_at = snapshot.started_at, self.now
        self._departed.discard(agent.name)
        self._add_members(agent, snapshot)
        if agent.life != "running":
            is_new = agent.life == "absent"
            self._notify(f"following {agent.name}" if is_new else f"{agent.name} is back")
            self._set_life(agent, "running")
        self._observe(agent, snapshot)

    def _add_members(self, agent: _Agent, snapshot: Snapshot) -> None:
        """Register the members in an agent's list, and start following the new ones."""
        agent.suspicion_max = snapshot.suspicion_max
        followed = {snapshot.name, *self.followed}
        for member in sorted(snapshot.members, key=lambda member: natural_order(member.name)):
            if member.name not in self._regions:
                if len(self._regions) == MEMBERS_MAX:
                    continue
                self._regions[member.name] = member.region
                self._publish(LifeChanged(self.now, member.name, member.region, "absent"))
            self._servers.update(dict.fromkeys(member.servers, member.name))
            is_reachable = member.status == "alive" and member.host
            if self._finds_others and is_reachable and member.name not in followed:
                self._add(agent.source.at(member.host), self._advice)

    def _observe(self, agent: _Agent, snapshot: Snapshot) -> None:
        self._observer.saw_snapshot(agent.heard_at, agent.name, self._names.in_snapshot(snapshot))

    async def _on_heartbeat(self, agent: _Agent) -> None:
        """Note any sign of life, including an event."""
        agent.heard_at = self.now
        if agent.life == "paused":
            self._notify(f"{agent.name} is responding again")
            self._set_life(agent, "running")
            self._observer.resumed(agent.heard_at, agent.name)
            self._observe(agent, await agent.source.snapshot())

    async def _on_event(self, agent: _Agent, event: AgentEvent | None) -> None:
        if event is None:
            suspicion_max = agent.suspicion_max or longest_suspicion(len(self._regions))
            self._observer.expire_suspicions(agent.heard_at, agent.name, suspicion_max)
            return
        match event.event:
            case "events-lost":
                snapshot = await agent.source.snapshot()
                self._add_members(agent, snapshot)
                self._observe(agent, snapshot)
            case "member-joined":
                if event.node not in self._regions:
                    self._add_members(agent, await agent.source.snapshot())
                self._departed.discard(event.node)
            case "member-left" if not event.forced and event.node in self._regions:
                self._departed.add(event.node)
        at = max(event.time - agent.clock_ahead - self._zero, 0.0)
        saw = self._observer.saw_log_event if agent.source.reads_log else self._observer.saw_event
        saw(at, agent.name, self._names.in_event(event))

    def _set_life(self, agent: _Agent, life: Life) -> None:
        """Publish the state of an agent's process as of its last heartbeat."""
        agent.life = life
        self._publish(LifeChanged(agent.heard_at, agent.name, self._region_of(agent.name), life))
        if life != "running":
            self._observer.stopped(agent.heard_at, agent.name)

    def _responding(self) -> list[_Agent]:
        agents = self._agents.values()
        return [agent for agent in agents if agent.is_connected and agent.life == "running"]

    async def _watch_silence(self) -> None:
        while True:
            await trio.sleep(SILENCE_MAX / 6)
            for agent in self._responding():
                if self.now - agent.heard_at > SILENCE_MAX:
                    self._on_silence(agent)

    def _on_silence(self, agent: _Agent) -> None:
        self._set_life(agent, "paused")
        self._notify(f"{agent.name} is not responding")

    async def _sample(self, agent: _Agent) -> None:
        with suppress(Unavailable):  # The event stream reports the failure too.
            if not agent.source.reads_log:
                self._observer.saw_counters(agent.name, await agent.source.counters())
                return
            snapshot = self._names.in_snapshot(await agent.source.snapshot())
            if snapshot.term:
                self._observer.saw_leader(self.now, agent.name, snapshot.leader, snapshot.term)

    def _region_of(self, name: str) -> str:
        return self._regions.get(name, "")


def longest_suspicion(members: int) -> float:
    """Return the maximum duration of a suspicion, in seconds, for an agent that does not say.

    The WAN profile is assumed: Nomad always uses it, and Serf's RPC does not report the profile.
    """
    _, longest = suspicion_timeouts(_WAN, members)
    return longest


def _is_same_process(known_start: float | None, start: float | None) -> bool:
    return known_start is not None and start is not None and abs(known_start - start) < 1.0
