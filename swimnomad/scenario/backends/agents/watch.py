"""Follows the nodes of a run on real agents, and emits what a `ClusterObserver` makes of them.

swimnomad's agents have an event stream with their own timestamps, which all come from this
machine's clock. For other programs, changes of the member list are timestamped when their log line
arrives or, if the log does not report them, when the list is polled.
"""

import time  # noqa: TID251 - real agents run in real time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.names import Address
from swimnomad.clusters.observing.http_sources import AgentSource
from swimnomad.clusters.observing.observer import ClusterObserver
from swimnomad.clusters.observing.source import (
    AgentEvent,
    NodeNames,
    Snapshot,
    Unavailable,
)
from swimnomad.clusters.program_node import NoAnswer, ProgramFailed, ProgramNode
from swimnomad.clusters.roster import Roster
from swimnomad.errors import OperationError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.logs.messages import LogMessage, MessageKind, host_of
from swimnomad.protocol.cluster_events import ignore
from swimnomad.protocol.cluster_views import MemberEntry, RaftInfo, Seen
from swimnomad.scenario.backends.agents.journal_messages import KeptJournals, publish_packets
from swimnomad.scenario.backends.agents.sampling import LeavingSampler, QueueSampler
from swimnomad.scenario.backends.agents.silences import Silences
from swimnomad.scenario.facts.events import ApiListening, ObservedState
from swimnomad.scenario.facts.lists import AddressSeen, ListsDescribed
from swimnomad.scenario.facts.messages import AgentWarned, EventTooOld, MessageArrived
from swimnomad.scenario.facts.samples import SamplingStarted
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster

SUBSCRIBE_TIME = 30.0
"""Seconds to wait for a new agent to open its event stream and return its state."""
ANSWER_TIME = 1.0
"""Seconds to wait for an agent's counters or clients before skipping it, as it may be starved."""
POLL_INTERVAL = 0.2
"""Seconds between two reads of a member list or a leader, unless the reads are slow."""
POLL_INTERVAL_MAX = 1.0
PEERS_INTERVAL = 0.5
"""Seconds between two reads of the Raft peers of swimnomad's agent, which have no event."""
TRAFFIC_INTERVAL = 2.0
SILENCE_MAX = 30.0
"""Seconds for which a running node may fail to return its member list before the run ends."""


class ServerListener:
    """Receives what agents report of Raft. This base class stands for a cluster without it."""

    def saw_leader(self, at: float, name: str, leader: str | None) -> None:
        """Take the leader that a node reports."""

    def saw_peers(self, at: float, name: str, view: RaftInfo) -> None:
        """Take the peers that a server reports."""

    def saw_nothing(self, at: float, name: str) -> None:
        """Note that a running server has not responded for too long."""

    def stopped(self, at: float, name: str) -> None:
        """Note that the process of a node has exited."""


class AgentsWatch:
    """Watches the agents of one run, from `start` until `finish`.

    Attributes:
        slowed: The nodes that are starved or have a CPU limit, and so may not respond for long.
        followed: The nodes for whose current process `follow` has been called, and has not failed.
        disconnected: The nodes whose event stream has ended, although no step has stopped them.
        servers: Receives the Raft state of the nodes. Replace it before `start`.
        leaving: The sampler of members that are listed as leaving, from `start` on.
    """

    def __init__(self, stream: EventStream, nursery: trio.Nursery) -> None:
        self.slowed: set[str] = set()
        self.followed: set[str] = set()
        self.disconnected: set[str] = set()
        self._stream, self._emit, self._facts = stream, stream.emit, stream.facts
        self._nursery = nursery
        self._zero = time.time()
        self._roster: Roster[ProgramNode] = Roster()
        self._observer = ClusterObserver(
            stream.emit, lambda name: self._facts.nodes.regions.get(name, "")
        )
        self._by_member_name: dict[str, str] = {}
        self._by_address: dict[Address, str] = {}
        self.names = NodeNames(self._by_member_name.get, self._node_or_address)
        self._suspicion_max = 0.0
        self._silences = Silences(stream, self._on_silence)
        self.servers = ServerListener()
        self._polls: dict[str, trio.CancelScope] = {}
        self._tasks: list[trio.CancelScope] = []
        self._clocks: dict[str, list[float]] = {}
        """Offsets from journal time to run time by node, one per process of swimnomad's agent."""
        self._is_publishing = False
        """Whether the run has started and has an observer, which is given traffic and packets."""
        self._finished_at = 0.0

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return time.time() - self._zero

    async def start(
        self, roster: Roster[ProgramNode], cluster: ScenarioCluster, *, is_shared: bool = False
    ) -> None:
        """Set the clock to zero, and follow the running nodes.

        If the cluster `is_shared`, another run may have just stopped a node, which is no error.
        """
        facts, self._roster, self._zero = self._facts, roster, time.time()
        nodes = [roster.members[name] for name in cluster.member_regions]
        self._queues = QueueSampler(self._stream, roster, lambda: self.now)
        self.leaving = LeavingSampler(self._stream, roster, lambda: self.now)
        self._suspicion_max = cluster.bound(len(nodes)).suspicion_max
        has_lists = any(node.has_member_list for node in nodes)
        self._emit(ListsDescribed(0.0, has_membership=has_lists, show_suspicions=True))
        self._is_publishing = self._stream.is_watched
        if self._is_publishing:
            self.keep_running(self._sample_traffic)
        for node in nodes:
            self.add(node.name)
        self.keep_running(self._poll_addresses)
        for name in facts.nodes.running:
            with suppress(OperationError) if is_shared else nullcontext():
                await self.follow(name)
        self.keep_running(self._queues.run)
        self.keep_running(self.leaving.run)

    def add(self, name: str) -> None:
        """Note a member that is new in the roster, or that has a new address."""
        node = self._roster.members[name]
        self._by_member_name[node.member] = self._by_address[node.addresses.serf] = name
        if node.public_url:
            self._emit(ApiListening(name, node.public_url))

    async def follow(self, name: str) -> None:
        """Record the state of a node's new process and follow it, or raise `OperationError`."""
        if name in self._facts.nodes.clients or name in self._facts.nodes.tools:
            return
        node = self._roster.members[name]
        product = node.program.definition
        if not (product and product.serf):
            self._emit(ListsDescribed(self.now, keep_dead=False))
        self._silences.forget(name)
        for moved in self._facts.lists.wrong_addresses:  # It may learn the old address from a peer.
            self._emit(AddressSeen(self.now, name, moved, is_right=False))
        self.followed.add(name)
        self.disconnected.discard(name)
        try:
            await (self._subscribe(node) if node.is_own else self._start_polling(node))
        except OperationError:
            self.followed.discard(name)
            raise

    def stopped(self, name: str, *, is_paused: bool = False) -> None:
        """Note that a node was paused or has exited."""
        if name in self._facts.nodes.clients:
            return
        if not is_paused:
            self.followed.discard(name)
            self.disconnected.discard(name)
            self._silences.forget(name)
            self._queues.forget(name)
            self.servers.stopped(self.now, name)
            self._stop_polling(name)
        self._observer.stopped(self.now, name)

    def is_silent(self, name: str) -> bool:
        """Return whether a running node has stopped responding, or is no longer seen as alive."""
        views = self._facts.lists.tables.peers_by_status(name)
        return self._silences.is_silent(name) or "left" in views or "failed" in views

    def expire(self) -> None:
        """Discard old samples, and end the logged suspicions that would have timed out by now."""
        self._silences.review(self.now)
        for name in self._roster.members:
            self._observer.expire_suspicions(self.now, name, self._suspicion_max)

    async def take_samples(self) -> None:
        """Read what is otherwise read only at intervals."""
        await self._queues.sample()
        await self.leaving.sample()

    async def finish(self) -> None:
        """Stop polling, and publish the final traffic sample. Call this while the agents run."""
        for name in self._roster.members:
            self._stop_polling(name)
        for scope in self._tasks:
            scope.cancel()
        self._finished_at = self.now
        if self._is_publishing:
            await self._publish_traffic()

    def publish_packets(self, journals_of: Callable[[str], Sequence[Path]]) -> None:
        """Publish the packets that explain suspicions. Call this after the agents have stopped."""
        if self._is_publishing:
            names = self._by_member_name.values()
            journals = {name: journals_of(name) for name in names}
            kept = KeptJournals(journals, self._clocks, self._by_address, self._by_member_name)
            publish_packets(kept, self._emit, self._finished_at)

    async def raft_view(self, name: str) -> RaftInfo:
        """Return a server's leader and peers by node name, or raise `OperationError`."""
        try:
            view = await self._roster.members[name].leader()
        except NoAnswer as error:
            raise OperationError(f"{name}: {error}", may_have_happened=False) from None
        return RaftInfo(
            view.leader and self._node_or_address(view.leader),
            view.term,
            tuple(map(self._node_or_address, view.peers)),
            tuple(map(self._node_or_address, view.non_voters)),
        )

    def _node_or_address(self, address: str) -> str:
        return self._roster.node_named(address) or address

    def _is_server(self, name: str) -> bool:
        return name in self._facts.nodes.places.servers

    def _note_peers(self, name: str, view: RaftInfo) -> None:
        self._silences.sampled(self.now, name, "raft")
        self.servers.saw_peers(self.now, name, view)

    def _on_silence(self, now: float, name: str, state: ObservedState) -> None:
        if state == "raft":
            self.servers.saw_nothing(now, name)

    def keep_running(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run a task until `finish`."""
        self._tasks.append(self._start_task(work))

    def _start_task(self, work: Callable[[], Awaitable[None]]) -> trio.CancelScope:
        scope = trio.CancelScope()

        async def run() -> None:
            with scope:
                await work()

        self._nursery.start_soon(run)
        return scope

    async def read_entry(self, observer: str, subject: str) -> None:
        """Record a node's status in a peer's list, since its earlier events were not understood."""
        with suppress(NoAnswer, OperationError):
            entries = await self._roster.members[observer].members()
            status = self._roster.statuses(entries).get(subject, "gone")
            if status != "gone" and subject not in self._facts.lists.views[observer]:
                self._observer.saw_status(self.now, observer, subject, status)

    async def _poll_addresses(self) -> None:
        """Read the lists that may have a moved node's old address, which no event shows."""
        facts = self._facts
        while True:
            await trio.sleep(PEERS_INTERVAL)
            observers = {
                observer
                for subject, peers in facts.lists.wrong_addresses.items()
                for observer in peers
                if facts.nodes.lives[observer] == facts.nodes.lives[subject] == "running"
                and facts.lists.views[observer].get(subject) == "alive"
            }
            await run_for_each(self._read_addresses, observers)

    async def _read_addresses(self, observer: str) -> None:
        facts = self._facts
        with trio.move_on_after(ANSWER_TIME), suppress(NoAnswer, OperationError):
            for entry in await self._roster.members[observer].members():
                subject = self._roster.node_of(entry)
                is_former = host_of(entry.address) in facts.nodes.former_hosts
                if subject in facts.lists.wrong_addresses and not is_former:
                    self._emit(AddressSeen(self.now, observer, subject, is_right=True))

    # --- swimnomad's agents -----------------------------------------------------------------------

    async def _subscribe(self, node: ProgramNode) -> None:
        try:
            with trio.fail_after(SUBSCRIBE_TIME):
                await self._nursery.start(self._read_events, node)
        except (Unavailable, trio.TooSlowError) as error:
            text = f"{node.name}: cannot open the event stream: {str(error) or 'timed out'}"
            raise OperationError(text, may_have_happened=True) from None
        if self._is_server(node.name):
            await self._read_peers(node.name)
            self._polls[node.name] = self._start_task(partial(self._poll_peers, node.name))

    async def _poll_peers(self, name: str) -> None:
        while True:
            await trio.sleep(PEERS_INTERVAL)
            if self._facts.nodes.lives[name] == "running":
                await self._read_peers(name)

    async def _read_peers(self, name: str) -> None:
        with suppress(OperationError):
            self._note_peers(name, await self.raft_view(name))

    async def _read_events(self, node: ProgramNode, task_status: trio.TaskStatus[None]) -> None:
        """Record an agent's state, and then its events until its process exits."""
        source, is_started = AgentSource(node.client, node.http_url), False
        failure = Unavailable("the agent closed the connection")
        previous_exit = self._facts.nodes.ended.get(node.name)
        try:
            async with source.events() as events:
                async for event in events:
                    if not is_started:
                        self._on_snapshot(node.name, await source.snapshot())
                        is_started = True
                        task_status.started()
                    if event is not None:
                        self._on_event(node.name, self.names.in_event(event))
        except Unavailable as error:  # After the start, the exit of a process is expected.
            failure = error
        if not is_started:
            raise failure
        if self._facts.nodes.ended.get(node.name) == previous_exit:  # No step has stopped it.
            self.disconnected.add(node.name)
            self._silences.sampled(self.now, node.name, "members")

    def _on_snapshot(self, name: str, snapshot: Snapshot) -> None:
        now, snapshot = self.now, self.names.in_snapshot(snapshot)
        self.servers.saw_leader(now, name, snapshot.leader)
        self._clocks.setdefault(name, []).append((snapshot.started_at or 0.0) - self._zero)
        self._observer.started(name, snapshot.counters)
        self._observer.saw_snapshot(now, name, snapshot)

    def _on_event(self, name: str, event: AgentEvent) -> None:
        at = event.time - self._zero
        match event.event:
            case "user-event":
                payload = (event.payload or "").encode()
                self._emit(MessageArrived(at, "event", event.name, name, event.ltime, payload))
            case "query-replied" if event.node:
                self._emit(MessageArrived(at, "query", event.name, event.node))
            case "events-lost":  # The list may be wrong from now on, and no sample corrects it.
                self._silences.sampled(at, name, "members")
            case "leader-changed":
                self.servers.saw_leader(at, name, event.leader)
            case _:
                pass
        self._observer.saw_event(at, name, event)

    async def _sample_traffic(self) -> None:
        while True:
            await trio.sleep(TRAFFIC_INTERVAL)
            await self._publish_traffic()

    async def _publish_traffic(self) -> None:
        async def read(name: str) -> None:
            node = self._roster.members[name]
            with trio.move_on_after(ANSWER_TIME), suppress(Unavailable):
                counters = await AgentSource(node.client, node.http_url).counters()
                self._observer.saw_counters(name, counters)

        await run_for_each(
            read, [name for name in self._facts.nodes.running if name in self._clocks]
        )
        self._observer.publish_traffic(self.now)

    # --- other programs ---------------------------------------------------------------------------

    async def _start_polling(self, node: ProgramNode) -> None:
        # No log says when a suspicion was refuted.
        self._emit(ListsDescribed(self.now, show_suspicions=False))
        self._observer.started(node.name, {})
        node.on_log = partial(self._on_log, node)
        node.on_event = lambda name: self._emit(MessageArrived(self.now, "event", name, node.name))
        node.on_old_event = lambda *old: self._emit(EventTooOld(self.now, node.name, *old))
        if node.logs_members:
            self._on_members(node.name, node.logged.values())
        elif node.has_member_list:
            self._emit(SamplingStarted(self.now, "views"))
        if self._is_server(node.name):
            self._emit(SamplingStarted(self.now, "raft"))
        with suppress(NoAnswer, OperationError):  # The poll below reports a lasting failure.
            await self._poll_once(node)
        self._polls[node.name] = self._start_task(partial(self._poll, node))

    def _stop_polling(self, name: str) -> None:
        self._roster.members[name].on_log = ignore
        if scope := self._polls.pop(name, None):
            scope.cancel()

    async def _poll(self, node: ProgramNode) -> None:
        """Read what the log does not report: the leader, and for some programs the members."""
        name, lives, replied_at = node.name, self._facts.nodes.lives, self.now
        while self._is_server(name) or (node.has_member_list and not node.logs_members):
            began, is_slowed = self.now, name in self.slowed
            try:
                if lives[name] == "running":
                    await self._poll_once(node)
                elif lives[name] == "left":  # It steps down before it exits.
                    with suppress(ProgramFailed):
                        await self._poll_leader(name)
                replied_at = self.now
            except ProgramFailed as error:
                node.failure = error
                return
            except (NoAnswer, OperationError) as error:
                if is_slowed or lives[name] != "running":
                    replied_at = self.now
                elif self.now - replied_at > SILENCE_MAX:
                    node.failure = node.error(f"did not respond for {SILENCE_MAX:g} s: {error}")
                    return
            # Back off if reads are slow, so that they do not starve the nodes of CPU.
            await trio.sleep(min(max(POLL_INTERVAL, 2 * (self.now - began)), POLL_INTERVAL_MAX))

    async def _poll_once(self, node: ProgramNode) -> None:
        if not node.logs_members:
            self._on_members(node.name, await node.members())
            if node.has_member_list:
                self._silences.sampled(self.now, node.name, "members")
        await self._poll_leader(node.name)

    async def _poll_leader(self, name: str) -> None:
        if self._is_server(name):
            view = await self.raft_view(name)
            self.servers.saw_leader(self.now, name, view.leader)
            self._note_peers(name, view)
            self._observer.saw_leader(self.now, name, view.leader, view.term)

    def _on_members(self, name: str, entries: Iterable[MemberEntry]) -> None:
        """Record the differences between a node's member list and its previous one."""
        facts, now, statuses = self._facts, self.now, self._roster.statuses(entries)
        if statuses and not facts.lists.has_membership:
            self._emit(ListsDescribed(now, has_membership=True))
        views = facts.lists.views.get(name, {})
        for subject in facts.nodes.lives:
            before, status = views.get(subject, "none"), statuses.get(subject, "gone")
            seen: Seen = before
            if status != "gone":
                seen = status
            elif before == "alive":  # The list does not say why, so go by what the step did.
                seen = "left" if facts.nodes.lives[subject] == "left" else "failed"
            if seen != before:
                self._observer.saw_status(now, name, subject, seen)

    def _on_log(self, node: ProgramNode, message: LogMessage | None) -> None:
        name = node.name
        if node.logs_members:
            self._on_members(name, node.logged.values())
        if message is None:
            return
        # A program with generated member names has logged the address when the member joined.
        entry = node.logged.get(message.subject, MemberEntry(message.subject, "alive"))
        subject = self._roster.node_of(entry)
        if message.kind is MessageKind.SUSPECT and subject:
            event = AgentEvent("node-suspected", node=subject, accuser=name)
            self._observer.saw_log_event(self.now, name, event)
        elif message.kind is MessageKind.TCP_ONLY and subject:
            self._emit(AgentWarned(self.now, "tcp-only-probe", (name, subject)))
        elif message.kind is MessageKind.REFUTED and message.detail != "alive":
            accuser = self._node_or_address(message.other)
            event = AgentEvent("self-refuted", claim=message.detail, accuser=accuser)
            self._observer.saw_log_event(self.now, name, event)
