"""Follow the agents of a running cluster and record it like a scenario run without steps.

Each agent's source sends a heartbeat every second. A silent agent is either paused or unreachable,
which cannot be distinguished from here. An agent that disconnects and refuses new connections has
exited. Neither is an error, and an agent that comes back is followed again.

Further agents are discovered from the member lists of those already followed.
"""

from __future__ import annotations

import time  # noqa: TID251 - real agents run in real time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Protocol

import msgspec
import trio  # noqa: TID251 - as above

from swimnomad.base.names import Value
from swimnomad.base.prose import natural_order
from swimnomad.base.texts import printable
from swimnomad.base.version import __version__
from swimnomad.clusters.events import (
    HealthScoreChanged,
    Life,
    LifeChanged,
    RunObserver,
    TrafficSampled,
    ViewChanged,
)
from swimnomad.clusters.observing.log_events import longest_suspicion
from swimnomad.clusters.observing.observer import SEEN_BY_EVENT, AgentEvent, EventTranslator
from swimnomad.clusters.observing.observer import SentByKind as Traffic
from swimnomad.errors import SwimnomadError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.tools.report.record import VERSION, Header

SILENCE_MAX = 3.0
"""Seconds without a heartbeat after which an agent is considered paused."""
RETRY = 1.0
"""Seconds between attempts to reconnect to an unreachable agent."""
GONE_AFTER = 0.5
"""Seconds to wait after a disconnect before checking whether the agent has exited.

This gives its peers time to report whether it left gracefully.
"""
TRAFFIC_INTERVAL = 5.0
AGENTS_MAX = 500
"""Maximum number of agents to follow, each of which needs a connection."""
MEMBERS_MAX = 10_000
"""Maximum number of members in a record; an untrusted agent could report any number."""


_SEEN_BY_STATUS = {"alive": "alive", "leaving": "alive", "left": "left", "failed": "failed"}


class NotThere(SwimnomadError):
    """An agent is currently unavailable.

    Attributes:
        is_gone: Whether nothing is listening at its address.
        is_unknown: Whether the agent does not support the request.
    """

    def __init__(self, text: str, *, is_gone: bool = False, is_unknown: bool = False) -> None:
        super().__init__(text)
        self.is_gone = is_gone
        self.is_unknown = is_unknown


class ListedMember(Value, frozen=True):
    """An entry in an agent's member list. `servers` holds its addresses as a Raft server."""

    name: str
    status: str
    host: str
    region: str = ""
    servers: tuple[str, ...] = ()


class Look(Value, frozen=True):
    """A snapshot of an agent's state.

    Attributes:
        name: The agent's node name.
        members: Its member list, including itself.
        suspects: The incarnation of each member that it suspects.
        health: Its health score.
        counters: Its traffic counters; see `Source.counters`.
        leader: Address of its Raft leader, or None if it has none.
        term: The leader's term, or 0 if the agent does not take part in elections.
        process: A value that identifies the process to within one second and changes on restart;
            None if unknown.
        clock_ahead: Seconds by which its clock is ahead of the local one.
        suspicion_max: The longest that its suspicions last, in seconds; 0 if unknown.
    """

    name: str
    members: tuple[ListedMember, ...]
    suspects: Mapping[str, int] = msgspec.field(default_factory=dict)
    health: int = 0
    counters: Mapping[str, int] = msgspec.field(default_factory=dict)
    leader: str | None = None
    term: int = 0
    process: float | None = None
    clock_ahead: float = 0.0
    suspicion_max: float = 0.0


class Source(Protocol):
    """A connection to one agent. All methods raise `NotThere` if it is unavailable."""

    address: str
    """The agent's address, used in messages and as its identity."""
    reports_everything: bool
    """Whether the events include resolved suspicions and leader changes, which logs omit."""

    def events(self) -> AbstractAsyncContextManager[AsyncIterator[AgentEvent | None]]:
        """Open a stream of events, timestamped by the agent's clock; None is a heartbeat.

        No events are missed after the first item.
        """

    async def look(self) -> Look:
        """Fetch a snapshot of the agent's state."""

    async def counters(self) -> Mapping[str, int]:
        """Fetch the agent's cumulative traffic counters, in the format of `Traffic.read`."""

    def at(self, host: str) -> Source:
        """Return a source for an identically configured agent on another host."""


@dataclass(eq=False, repr=False)
class _Agent:
    """The tracked state of a followed agent."""

    source: Source
    name: str = ""
    life: Life = "absent"
    heard: float = 0.0
    """Time of the last heartbeat."""
    is_heard: bool = False
    """Whether the agent's event stream is open."""
    process: float | None = None
    clock_ahead: float = 0.0
    suspicion_max: float = 0.0
    trouble: str = ""
    """The last reported reason why the agent could not be followed."""
    suspected: dict[str, float] = field(default_factory=dict)
    """Last logged suspicion time per member; empty if the source reports refutations."""


def describe_recording(first: str, nodes: int) -> Header:
    """Return the record header for a running cluster.

    Args:
        first: Address of the agent used to discover the others.
        nodes: Number of live members.
    """
    begin = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    text = f"Recording of a live cluster, started {begin} via {first}"
    return Header(
        VERSION,
        program=__version__,
        scenario="recording",
        description=printable(text),
        backend="agents",
        nodes=nodes,
    )


class Following:
    """A follower that collects events from a cluster's agents while `run` is active.

    Args:
        watcher: The observer to notify.
        notify: Called with a status message when an agent connects or disconnects.
        finds_others: Whether to also follow agents discovered in member lists.
        clock: Returns the seconds since the epoch.
    """

    def __init__(
        self,
        watcher: RunObserver,
        notify: Callable[[str], None],
        *,
        finds_others: bool = True,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._clock = clock
        self._watcher = watcher
        self._notify = notify
        self._finds_others = finds_others
        self._zero = clock()
        self._agents: dict[str, _Agent] = {}
        self._is_full = False
        self._regions: dict[str, str] = {}
        """The region of each member seen so far."""
        self._servers: dict[str, str] = {}
        """Server names by address."""
        self._views: dict[str, dict[str, str]] = {}
        self._departed: set[str] = set()
        """Members that left gracefully and have not rejoined."""
        self._traffic = Traffic()
        self._translator = EventTranslator(
            watcher, self._known, lambda address: self._servers.get(address, address), self._region
        )

    @property
    def now(self) -> float:
        """Seconds since the recording started."""
        return self._clock() - self._zero

    @property
    def followed(self) -> list[str]:
        """Names of all agents that were followed at any time."""
        return [agent.name for agent in self._agents.values() if agent.name]

    async def run(self, sources: Sequence[Source]) -> None:
        """Follow these agents and any discovered through them, until cancelled."""
        async with plain_nursery() as self._nursery:
            for source in sources:
                self._add(source)
            self._nursery.start_soon(self._watch_silence)
            await self._read_traffic()

    def _add(self, source: Source) -> None:
        if source.address in self._agents or self._is_full:
            return
        if len(self._agents) == AGENTS_MAX:
            self._is_full = True
            self._notify(f"reached the limit of {AGENTS_MAX} followed agents")
            return
        agent = self._agents[source.address] = _Agent(source)
        self._nursery.start_soon(self._follow, agent)

    async def _follow(self, agent: _Agent) -> None:
        """Read an agent's events, reconnecting whenever the stream ends."""
        while True:
            try:
                async with agent.source.events() as events:
                    async for event in events:
                        if not agent.is_heard and not await self._begin(agent):
                            return
                        await self._note(agent, event)
                error = NotThere("the agent closed the connection")
            except NotThere as found:
                error = found
            if agent.is_heard:
                agent.is_heard = False
                agent.heard = self.now
                await trio.sleep(GONE_AFTER)
                continue
            self._missed(agent, error)
            await trio.sleep(RETRY)

    def _missed(self, agent: _Agent, error: NotThere) -> None:
        """Handle a failed attempt to reach an agent."""
        if error.is_gone and agent.life in ("running", "paused"):
            has_left = agent.name in self._departed
            self._set_life(agent, agent.heard, "left" if has_left else "killed")
            self._notify(f"{agent.name} {'has left' if has_left else 'is gone'}")
        elif agent.life == "running":
            self._fell_silent(agent)
        elif agent.life == "absent" and agent.trouble != str(error):
            agent.trouble = str(error)
            self._notify(f"cannot follow {agent.source.address}: {error}")

    async def _begin(self, agent: _Agent) -> bool:
        """Record the current state of an agent whose event stream has just opened.

        Returns:
            False if the agent is already followed at another address.
        """
        look = await agent.source.look()
        twins = [one for one in self._agents.values() if one.name == look.name and one is not agent]
        if any(one.is_heard for one in twins):
            return False
        agent.is_heard = True
        agent.name, agent.clock_ahead = look.name, look.clock_ahead
        if not _is_same_process(agent.process, look.process):
            if agent.life in ("running", "paused"):  # it restarted before its exit was noticed
                self._set_life(agent, agent.heard, "killed")
            self._views.pop(agent.name, None)
            agent.suspected.clear()
            counted = look.counters if agent.process is None else {}
            self._traffic.begin(agent.name, counted)
        agent.process = look.process
        agent.heard = self.now
        self._departed.discard(agent.name)
        self._take_members(agent, look)
        if agent.life != "running":
            is_new = agent.life == "absent"
            self._notify(f"following {agent.name}" if is_new else f"{agent.name} is back")
            self._set_life(agent, agent.heard, "running")
        self._take_views(agent, look)
        return True

    def _take_members(self, agent: _Agent, look: Look) -> None:
        """Register the members in an agent's list, and start following the new ones."""
        agent.suspicion_max = look.suspicion_max
        for member in sorted(look.members, key=lambda member: natural_order(member.name)):
            if member.name not in self._regions and len(self._regions) < MEMBERS_MAX:
                self._regions[member.name] = member.region
                self._watcher(LifeChanged(self.now, member.name, member.region, "absent"))
            if member.name not in self._regions:
                continue  # over the member limit
            self._servers.update(dict.fromkeys(member.servers, member.name))
            is_other = member.name != look.name and member.status == "alive" and member.host
            if self._finds_others and is_other:
                known = [one.name for one in self._agents.values()]
                if member.name not in known:
                    self._add(agent.source.at(member.host))

    def _take_views(self, agent: _Agent, look: Look) -> None:
        """Report the differences between a snapshot and the agent's last known state."""
        now, name = agent.heard, agent.name
        for member in look.members:
            # HashiCorp's agents list a suspect as alive.
            is_logged = member.name in agent.suspected and member.status == "alive"
            is_suspect = is_logged or member.name in look.suspects
            seen = "suspect" if is_suspect else _SEEN_BY_STATUS.get(member.status, "none")
            if not is_logged:
                agent.suspected.pop(member.name, None)
            if self._sees(name, member.name, seen):
                incarnation = look.suspects.get(member.name)
                self._watcher(ViewChanged(now, name, member.name, seen, incarnation))
        if look.health:
            self._watcher(HealthScoreChanged(now, name, look.health))
        self._take_leader(now, look)

    def _take_leader(self, now: float, look: Look) -> None:
        if look.term:
            leader = look.leader and self._servers.get(look.leader, look.leader)
            region = self._region(look.name)
            self._translator.leaders.named(now, look.name, region, leader or None, look.term)

    async def _note(self, agent: _Agent, event: AgentEvent | None) -> None:
        """Handle a heartbeat or an event from an agent."""
        agent.heard = self.now
        if agent.life == "paused":
            self._notify(f"{agent.name} is responding again")
            self._set_life(agent, agent.heard, "running")
            # Its timers did not fire during the pause, so the deadlines start again.
            agent.suspected = dict.fromkeys(agent.suspected, agent.heard)
            self._take_views(agent, await agent.source.look())
        if event is None:
            self._expire_suspicions(agent)
            return
        if event.event == "node-suspected" and not agent.source.reports_everything:
            view = self._views.get(agent.name, {}).get(event.node)
            if view in ("failed", "left") or event.node not in self._regions:
                return  # A probe that was already running ends after the member is gone.
            # A repeated line may be a new suspicion after a refutation that was not logged.
            agent.suspected[event.node] = agent.heard
            if view == "suspect":
                return
        is_join = event.event == "member-joined"
        if event.event == "events-lost" or (is_join and event.node not in self._regions):
            look = await agent.source.look()
            self._take_members(agent, look)
            if not is_join:
                self._take_views(agent, look)
        if is_join:
            self._departed.discard(event.node)
        elif event.event == "member-left" and not event.forced and event.node in self._regions:
            self._departed.add(event.node)
        if seen := SEEN_BY_EVENT.get(event.event):
            self._sees(agent.name, event.node, seen)
            if seen != "suspect":
                agent.suspected.pop(event.node, None)
        at = max(event.time - agent.clock_ahead - self._zero, 0.0)
        self._translator.note(at, agent.name, event)
        if event.event == "self-refuted":
            self._clear(at, agent.name)

    def _clear(self, now: float, subject: str) -> None:
        """Clear the logged suspicions of a member after its refutation."""
        for agent in self._agents.values():
            if subject in agent.suspected:
                self._recover(now, agent, subject)

    def _expire_suspicions(self, agent: _Agent) -> None:
        """Expire the logged suspicions that would have timed out by now."""
        # The margin lets the failure's log line arrive first.
        limit = (agent.suspicion_max or longest_suspicion(len(self._regions))) + SILENCE_MAX
        for subject, since in list(agent.suspected.items()):
            if agent.heard - since > limit:
                self._recover(agent.heard, agent, subject)

    def _recover(self, now: float, agent: _Agent, subject: str) -> None:
        del agent.suspected[subject]
        if self._sees(agent.name, subject, "alive"):
            self._watcher(ViewChanged(now, agent.name, subject, "alive"))

    def _sees(self, observer: str, subject: str, seen: str) -> bool:
        """Record an observer's view of a member, and return whether it changed."""
        views = self._views.setdefault(observer, {})
        is_news = observer != subject and subject in self._regions and views.get(subject) != seen
        if is_news:
            views[subject] = seen
        return is_news

    def _set_life(self, agent: _Agent, now: float, life: Life) -> None:
        agent.life = life
        self._watcher(LifeChanged(now, agent.name, self._region(agent.name), life))
        if life != "running":
            self._translator.leaders.gone(now, agent.name)

    async def _watch_silence(self) -> None:
        while True:
            await trio.sleep(SILENCE_MAX / 6)
            for agent in self._agents.values():
                is_silent = self.now - agent.heard > SILENCE_MAX
                if agent.is_heard and agent.life == "running" and is_silent:
                    self._fell_silent(agent)

    def _fell_silent(self, agent: _Agent) -> None:
        self._set_life(agent, agent.heard, "paused")
        self._notify(f"{agent.name} is not responding")

    async def _read_traffic(self) -> None:
        while True:
            await trio.sleep(TRAFFIC_INTERVAL)
            with trio.move_on_after(TRAFFIC_INTERVAL):
                async with plain_nursery() as nursery:
                    for agent in self._agents.values():
                        if agent.is_heard and agent.life == "running":
                            nursery.start_soon(self._count, agent)
            self._watcher(TrafficSampled(self.now, self._traffic.take()))

    async def _count(self, agent: _Agent) -> None:
        with suppress(NotThere):  # the event stream reports the failure too
            if agent.source.reports_everything:
                self._traffic.read(agent.name, await agent.source.counters())
            else:
                self._take_leader(self.now, await agent.source.look())

    def _known(self, name: str) -> str | None:
        return name if name in self._regions else None

    def _region(self, name: str) -> str:
        return self._regions.get(name, "")


def _is_same_process(one: float | None, other: float | None) -> bool:
    return one is not None and other is not None and abs(one - other) < 1.0
