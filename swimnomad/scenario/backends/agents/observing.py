"""Follows the member lists, leaders and traffic of real agents.

swimnomad's agents have an event stream with their own timestamps, which all come from this
machine's clock. For other programs, changes of the member list are timestamped when their log line
arrives or, if the log does not report them, when the list is polled.
"""

from __future__ import annotations

import time  # noqa: TID251 - real agents run in real time
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, cast

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.prose import some_names
from swimnomad.clusters.api import AgentApi
from swimnomad.clusters.events import ClaimRefuted, ViewChanged, ignore
from swimnomad.clusters.observing.observer import SEEN_BY_EVENT, AgentEvent
from swimnomad.clusters.program_node import ProgramFailed, ProgramNode
from swimnomad.clusters.views import MemberEntry, RaftInfo
from swimnomad.errors import OperationError
from swimnomad.live.agent.host_counters import BusyMeter
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.gossip.gossip_view import checksum_of
from swimnomad.products.logs.messages import LogMessage, MessageKind
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.watch import AgentsWatch
from swimnomad.scenario.runtime.backend import Backend, Usage
from swimnomad.scenario.runtime.facts import Facts, Seen
from swimnomad.scenario.runtime.observer import ApiListening
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster

WATCH_TIMEOUT = 10.0
"""Seconds to wait for a new agent to open its event stream."""
RAFT_TIMEOUT = 0.5
"""Seconds to wait for an agent's Raft status before skipping it, as it may be starved."""
POLL_INTERVAL = 0.2
"""Seconds between two reads of a member list or a leader, unless the reads are slow."""
SILENCE_MAX = 30.0
"""Seconds for which a running node may fail to return its member list before the run ends."""
SEEN_BY_STATUS: dict[str, Seen] = {
    "alive": "alive",
    "leaving": "alive",
    "left": "left",
    "failed": "failed",
}


class ObservingBackend(Backend):
    """The part of `Backend` that observes a fleet. `AgentsBackend` adds the steps."""

    def __init__(self, facts: Facts, fleet: Fleet, api: AgentApi, nursery: trio.Nursery) -> None:
        self.name = fleet.backend
        self._facts = facts
        self._fleet = fleet
        self._api = api
        self._nursery = nursery
        self._zero = time.time()
        self._busy = BusyMeter()
        self._starving: dict[str, trio.CancelScope] = {}
        self._later: set[trio.CancelScope] = set()
        """Cancel scopes of the scheduled actions that have not finished."""
        self._members: dict[str, str] = {}
        """Scenario node names, by member name."""
        self._watcher: AgentsWatch | None = None
        """Publishes events to the run's observer; None if there is no observer."""
        self._limited: set[str] = set()
        """Nodes that have a CPU limit."""
        self._polls: dict[str, trio.CancelScope] = {}
        self._suspicions: dict[tuple[str, str], float] = {}
        """When each logged suspicion is over at the latest, by observer and subject."""
        self._suspicion_max = 0.0
        self._has_ended = False
        """Whether a program's failure has been raised."""

    @property
    def now(self) -> float:
        """Seconds since the cluster was ready."""
        return time.time() - self._zero

    @property
    def _nodes(self) -> Mapping[str, ProgramNode]:
        return self._fleet.nodes

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Start all agents, wait until they see each other, and subscribe to their events."""
        await self._fleet.up(cluster)
        await self._observe(cluster)

    async def _observe(self, cluster: ScenarioCluster) -> None:
        names = list(cluster.node_regions)
        self._members = {self._fleet.member_name(name): name for name in names}
        self._suspicion_max = cluster.bound(len(names)).suspicion_max
        self._zero = time.time()
        self._nursery.start_soon(self._busy.run)
        self._facts.close_calls.is_followed = True
        if self._facts.observer is not ignore:
            places = {name: self._fleet.place(name) for name in names}
            self._watcher = AgentsWatch(self._facts, self._members, places, self.gossip)
            self._nursery.start_soon(self._watcher.follow_traffic, lambda: self.now)
        for name in names:
            if url := self._fleet.public_url(name):
                self._facts.observer(ApiListening(name, url))
        for name in self._facts.running:
            await self._watch(name)
        if clients := self._facts.clients.lives.keys():
            self.start_soon(self._poll_clients)
            while missing := sorted(clients - self._facts.clients.ready):
                if self.now > SILENCE_MAX:
                    text = f"no leader lists {some_names(missing)} as ready in /v1/nodes"
                    raise OperationError(text, may_have_happened=False)
                await trio.sleep(POLL_INTERVAL)

    async def _poll_clients(self) -> None:
        """Follow the status of Nomad's clients, as the leader lists them."""
        names: dict[str, str] = {}  # By node ID, since an earlier node may have had the same name.
        while True:
            for region in list(self._facts.leadership.regions.values()):
                with trio.move_on_after(2 * RAFT_TIMEOUT), suppress(OperationError):
                    if not region.claimant or region.leaderless_since is not None:
                        continue
                    nodes = await self._request("GET", region.claimant, "/v1/nodes")
                    for one in (one for one in nodes if one["Status"] == "ready"):
                        if name := self._fleet.client_at(one["Name"], one["Address"]):
                            names.setdefault(one["ID"], name)
                    found = {names[one["ID"]]: one["Status"] for one in nodes if one["ID"] in names}
                    self._facts.clients.saw(self.now, found)
            await trio.sleep(POLL_INTERVAL)

    async def close(self) -> None:
        """Stop all agents, and publish the final traffic and packet events."""
        for name in self._nodes:
            self._unwatch(name)
        for scope in (*self._starving.values(), *self._later):
            scope.cancel()
        try:
            if self._watcher is not None:
                with trio.CancelScope(shield=True):
                    await self._watcher.finish(lambda: self.now)
        finally:
            await self._fleet.down()
        if self._watcher is not None:
            journals = {name: self._fleet.journals(name) for name in self._members.values()}
            self._watcher.publish_packets(journals)

    async def wait_until(self, time: float) -> None:
        """Wait, then raise `ProgramFailed` for the first program that has failed by itself."""
        await trio.sleep(max(0.0, time - self.now))
        for (observer, subject), end in list(self._suspicions.items()):
            if end < self.now:
                self._end_suspicion(observer, subject)
        for node in self._nodes.values():
            if node.failure and not self._has_ended:
                self._has_ended = True
                raise node.failure

    def start_soon(self, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run `action` in a new task, until the backend is closed."""
        self.do_at(self.now, action)

    def do_at(self, time: float, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run `action` in a new task at `time`, unless the backend is closed first."""
        scope = trio.CancelScope()

        async def wait_and_act() -> None:
            with scope:
                await trio.sleep(max(0.0, time - self.now))
                await action()
            self._later.discard(scope)

        self._later.add(scope)
        self._nursery.start_soon(wait_and_act)

    def host_of(self, name: str) -> str:
        return self._fleet.place(name).host

    async def checksum(self, name: str) -> str:
        node, why = self._nodes[name], "no reply"
        with trio.move_on_after(SILENCE_MAX):
            while True:
                try:
                    return self._checksum_of(name, await node.members())
                except NoAnswer as error:
                    why = str(error)
                    await trio.sleep(POLL_INTERVAL)
        raise node.error(f"did not return its member list for {SILENCE_MAX:g} s: {why}")

    def _checksum_of(self, name: str, members: Iterable[MemberEntry]) -> str:
        statuses = {name: "alive", **self._fleet.statuses(members)}
        products = [node.program.definition for node in self._nodes.values()]
        if not all(product and product.serf for product in products):
            # Only Serf keeps dead members long enough for all nodes to agree on them.
            statuses = {one: status for one, status in statuses.items() if status == "alive"}
        return checksum_of(statuses.items())

    async def health_score(self, name: str) -> int:
        return int((await self.gossip(name))["HealthScore"])

    async def raft_views(self, names: Sequence[str]) -> dict[str, RaftInfo]:
        """Query the agents' Raft status concurrently, skipping any that do not respond."""
        found: dict[str, RaftInfo] = {}

        async def ask(name: str) -> None:
            with trio.move_on_after(RAFT_TIMEOUT), suppress(OperationError):
                found[name] = await self._raft_info(name)

        async with plain_nursery() as nursery:
            for name in names:
                nursery.start_soon(ask, name)
        return {name: found[name] for name in names if name in found}

    async def _raft_info(self, name: str) -> RaftInfo:
        try:
            view = await self._nodes[name].leader()
        except NoAnswer as error:
            raise OperationError(f"{name}: {error}", may_have_happened=False) from None
        named = self._fleet.node_named
        leader = view.leader and (named(view.leader) or view.leader)
        peers, non_voters = (
            tuple(named(one) or one for one in its) for its in (view.peers, view.non_voters)
        )
        return RaftInfo(leader, view.term, peers, non_voters)

    async def usage(self) -> dict[str, Usage]:
        """Return the traffic that each running swimnomad agent has sent since it started."""
        found: dict[str, Usage] = {}
        for name in self._facts.running:
            if not self._is_own(name):
                continue
            counters = (await self.gossip(name))["Counters"]
            sent = counters.get("udp.sent", 0) + counters.get("tcp.sent", 0)
            messages = counters.get("udp.datagrams", 0) + counters.get("tcp.connect", 0)
            found[name] = Usage(int(messages), int(sent))
        return found

    async def collect_warnings(self) -> None:
        """Ask the running agents how many probes succeeded only over TCP."""

        async def ask(name: str) -> None:
            with trio.move_on_after(RAFT_TIMEOUT), suppress(OperationError):
                count = (await self.gossip(name))["Counters"].get("stream_only_contact", 0)
                self._facts.warnings.add("tcp-only-probe", count=count)

        async with plain_nursery() as nursery:
            for name in self._facts.running:
                if self._is_own(name):
                    nursery.start_soon(ask, name)

    def busy_seconds(self) -> float:
        """Return how long this machine's CPUs were saturated, in seconds."""
        return round(self._busy.seconds, 3)

    def short_name(self, member: str) -> str:
        """Return a member's name in the scenario, or the member name if it has none."""
        return self._members.get(member, member)

    async def gossip(self, name: str) -> Any:  # noqa: ANN401 - JSON
        """Return the agent's response to `GET /v1/swimnomad/gossip`."""
        return await self._request("GET", name, "/v1/swimnomad/gossip")

    def _is_own(self, name: str) -> bool:
        return self._nodes[name].is_own

    def _is_server(self, name: str) -> bool:
        return name in self._facts.places.servers

    def _gone(self, name: str) -> None:
        if name in self._facts.clients.lives:
            return
        if self._facts.lives[name] != "paused":
            self._facts.leadership.stepped_down(self.now, name)
            self._unwatch(name)
        if self._watcher is not None:
            self._watcher.translator.leaders.gone(self.now, name)

    async def _request(
        self,
        method: str,
        name: str,
        path: str,
        query: Mapping[str, Sequence[str]] | None = None,
        content: bytes | None = None,
    ) -> Any:  # noqa: ANN401 - JSON
        """Call `AgentApi.request` for a node, and prefix errors with its name."""
        url = self._fleet.http_url(name) + path
        try:
            return await self._api.request(method, url, query, content)
        except OperationError as error:
            text = f"{name}: {error}"
            raise OperationError(text, may_have_happened=error.may_have_happened) from None

    async def _watch(self, name: str) -> None:
        """Record a node's current member list, and follow its changes."""
        if name in self._facts.clients.lives:
            return
        node = self._nodes[name]
        if node.is_own:
            await self._subscribe(name)
            return
        self._facts.close_calls.is_followed = False  # No log says when a suspicion was refuted.
        node.on_log = partial(self._note_log, node)
        node.on_event = lambda event: self._facts.saw_user_event(self.now, name, event)
        if node.logs_members:
            self._note_members(name, node.logged.values())
        with suppress(NoAnswer, OperationError):  # The poll below reports a lasting failure.
            await self._poll_once(node)
        self._polls[name] = trio.CancelScope()
        self._nursery.start_soon(self._poll, node, self._polls[name])

    def _unwatch(self, name: str) -> None:
        self._nodes[name].on_log = lambda _: None
        if scope := self._polls.pop(name, None):
            scope.cancel()

    def _note_leadership(self, time: float, name: str, *, is_leader: bool) -> None:
        if is_leader and self._is_server(name):
            self._facts.leadership.elected(time, name, self._facts.pool_of(name))
        else:
            self._facts.leadership.stepped_down(time, name)

    # --- swimnomad's agents -----------------------------------------------------------------------

    async def _subscribe(self, name: str) -> None:
        """Subscribe to an agent's events, then record its current member list.

        Raises:
            OperationError: If the agent does not respond in time.
        """
        with trio.move_on_after(WATCH_TIMEOUT) as scope:
            await self._nursery.start(self._follow, name)
        if scope.cancelled_caught:
            raise OperationError(f"{name}: cannot open the event stream", may_have_happened=True)
        answer = await self._request("GET", name, "/v1/agent/members")
        now = self.now
        for member in answer["Members"]:
            self._saw(now, name, member["Name"], SEEN_BY_STATUS.get(member["Status"]))
        if self._watcher is not None:
            await self._watcher.begin(name, self._zero)
        if self._watcher is not None or self._is_server(name):
            for server, view in (await self.raft_views((name,))).items():
                self._note_leadership(self.now, server, is_leader=view.leader == server)
                if self._watcher is not None:
                    self._watcher.name_leader(self.now, server, view)

    async def _follow(
        self, name: str, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Read an agent's event stream until its process exits."""
        url = self._fleet.http_url(name) + "/v1/swimnomad/events"
        is_started = False
        try:
            async with self._api.client.stream("GET", url, timeout=None) as answer:
                async for line in answer.aiter_lines():
                    if not is_started:
                        is_started = True
                        task_status.started()
                    if line:
                        self._note(name, msgspec.json.decode(line, type=AgentEvent))
        except httpx.HTTPError:
            pass  # The process died, which is expected in a scenario.
        if not is_started:
            raise OperationError(f"{name}: cannot open the event stream", may_have_happened=True)

    def _saw(self, time: float, observer: str, member: str, seen: Seen | None) -> None:
        """Record a node's view of a member, ignoring unknown members and statuses."""
        subject = self._members.get(member)
        if subject and seen:
            self._facts.saw(time, observer, subject, seen)

    def _note(self, observer: str, event: AgentEvent) -> None:
        word, time = event.event, event.time - self._zero
        if word.startswith("member-"):
            self._saw(time, observer, event.node, cast("Seen | None", SEEN_BY_EVENT.get(word)))
        elif word == "user-event":
            self._facts.saw_user_event(time, observer, event.name)
        elif word == "query-replied" and (subject := self._members.get(event.node)):
            self._facts.saw_reply(time, subject, event.name)
        elif word == "self-refuted" and event.claim != "alive":
            self._facts.warnings.add("refutation", observer)
        elif word == "leader-changed":
            is_leader = event.leader == str(self._fleet.place(observer).rpc)
            self._note_leadership(time, observer, is_leader=is_leader)
        if self._watcher is not None:
            self._watcher.translator.note(time, observer, event)
        elif word == "suspicion-ended" and (subject := self._members.get(event.node)):
            self._facts.suspicion_ended(time, observer, event.ended(subject))

    # --- other programs ---------------------------------------------------------------------------

    async def _poll(self, node: ProgramNode, scope: trio.CancelScope) -> None:
        """Read what the log does not report: the leader, and for some programs the members."""
        name, replied = node.name, self.now
        with scope:
            while self._is_server(name) or not node.logs_members:
                began = self.now
                is_slowed = name in self._starving or name in self._limited
                try:
                    if self._facts.lives[name] == "running":
                        await self._poll_once(node)
                    elif self._facts.lives[name] == "left":  # It steps down before it exits.
                        with suppress(ProgramFailed):
                            await self._poll_leader(name)
                    replied = self.now
                except ProgramFailed as error:
                    node.failure = error
                    return
                except (NoAnswer, OperationError) as error:
                    if is_slowed or self._facts.lives[name] != "running":
                        replied = self.now
                    elif self.now - replied > SILENCE_MAX:
                        node.failure = node.error(f"did not respond for {SILENCE_MAX:g} s: {error}")
                        return
                # Back off if reads are slow, so that they do not starve the nodes of CPU.
                await trio.sleep(min(max(POLL_INTERVAL, 2 * (self.now - began)), 1.0))

    async def _poll_once(self, node: ProgramNode) -> None:
        name = node.name
        if not node.logs_members:
            self._note_members(name, await node.members())
        await self._poll_leader(name)

    async def _poll_leader(self, name: str) -> None:
        if self._is_server(name):
            view = await self._raft_info(name)
            self._note_leadership(self.now, name, is_leader=view.leader == name)
            if self._watcher is not None:
                region = self._facts.regions.get(name, "")
                self._watcher.translator.leaders.named(
                    self.now, name, region, view.leader, view.term
                )

    def _note_members(self, name: str, members: Iterable[MemberEntry]) -> None:
        """Record the differences between a node's member list and its previous one."""
        now, statuses = self.now, self._fleet.statuses(members)
        views = self._facts.views.get(name, {})
        for subject in self._nodes:
            before, status = views.get(subject, "none"), statuses.get(subject, "gone")
            seen: Seen = before
            if status != "gone":
                seen = status
            elif before == "alive":  # The list does not say why, so go by what the step did.
                seen = "left" if self._facts.lives[subject] == "left" else "failed"
            if seen != before and subject != name:
                self._suspicions.pop((name, subject), None)
                self._facts.saw(now, name, subject, seen)
                self._facts.observer(ViewChanged(now, name, subject, seen))

    def _note_log(self, node: ProgramNode, message: LogMessage | None) -> None:
        name, facts = node.name, self._facts
        if node.logs_members:
            self._note_members(name, node.logged.values())
        if message is None:
            return
        # A program with generated member names has logged the address when the member joined.
        member = node.logged.get(message.subject, MemberEntry(message.subject, "alive"))
        subject = self._fleet.node_of(member)
        match message.kind:
            case MessageKind.SUSPECT if subject and facts.views[name].get(subject) == "alive":
                if (name, subject) not in self._suspicions:
                    self._suspicions[name, subject] = self.now + self._suspicion_max
                    facts.observer(ViewChanged(self.now, name, subject, "suspect", accuser=name))
            case MessageKind.TCP_ONLY if subject:
                facts.warnings.add("tcp-only-probe", name, subject)
            case MessageKind.REFUTED if message.detail != "alive":
                facts.warnings.add("refutation", name)
                accuser = self._fleet.node_named(message.other) or message.other
                facts.observer(ClaimRefuted(self.now, name, message.detail, accuser, 0))
                for observer in self._nodes:
                    self._end_suspicion(observer, name)
            case _:
                pass

    def _end_suspicion(self, observer: str, subject: str) -> None:
        if self._suspicions.pop((observer, subject), None) is not None:
            self._facts.observer(ViewChanged(self.now, observer, subject, "alive"))
