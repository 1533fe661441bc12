"""The backend for a fleet of arbitrary programs.

swimnomad's agents are observed through their event stream, as on the other backends. For other
programs, changes of the member list are timestamped when their log line arrives or, if the log
does not report them, when the list is polled.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial

import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.errors import OperationError
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.nomad.gossip.gossip_view import checksum_of
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.listings import MemberEntry
from swimnomad.scenario.backends.agents.program_fleet import ProgramFleet
from swimnomad.scenario.backends.agents.program_node import ProgramFailed, ProgramNode
from swimnomad.scenario.backends.agents.token_calls import ask_for_keys
from swimnomad.scenario.logs.messages import LogMessage, MessageKind
from swimnomad.scenario.runtime.backend import RaftInfo
from swimnomad.scenario.runtime.facts import Facts, Seen
from swimnomad.scenario.runtime.observer import ClaimRefuted, ViewChanged
from swimnomad.scenario.runtime.tokens import Then, TokenRequest
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster

POLL_INTERVAL = 0.2
"""Seconds between two reads of a member list or a leader, unless the reads are slow."""
SILENCE_MAX = 30.0
"""Seconds for which a running node may fail to return its member list before the run ends."""


class ProgramsBackend(AgentsBackend):
    """Implements `Backend` for any mix of programs."""

    def __init__(self, facts: Facts, fleet: Fleet, api: AgentApi, nursery: trio.Nursery) -> None:
        super().__init__(facts, fleet, api, nursery)
        assert isinstance(fleet, ProgramFleet)
        self._programs = fleet
        self._nodes = fleet.nodes
        self._limited: set[str] = set()
        """Nodes that have a CPU limit."""
        self._polls: dict[str, trio.CancelScope] = {}
        self._suspicions: dict[tuple[str, str], float] = {}
        """When each logged suspicion is over at the latest, by observer and subject."""
        self._suspicion_max = 0.0
        self._has_ended = False
        """Whether a program's failure has been raised."""

    def _is_own(self, name: str) -> bool:
        return self._nodes[name].is_own

    async def _observe(self, cluster: ScenarioCluster) -> None:
        self._suspicion_max = cluster.bound(len(self._nodes)).suspicion_max
        await super()._observe(cluster)

    async def close(self) -> None:
        for name in self._nodes:
            self._unwatch(name)
        await super().close()

    async def wait_until(self, time: float) -> None:
        """Wait, then raise `ProgramFailed` for the first program that has failed by itself."""
        await super().wait_until(time)
        for (observer, subject), end in list(self._suspicions.items()):
            if end < self.now:
                self._end_suspicion(observer, subject)
        for node in self._nodes.values():
            if node.failure and not self._has_ended:
                self._has_ended = True
                raise node.failure

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        try:
            await super().restart(
                name, settings, same_data=same_data, new_address=new_address, join=join
            )
        except ProgramFailed:
            self._has_ended = True  # The step reports it.
            raise

    async def _ask(self, name: str, request: TokenRequest, then: Then) -> None:
        node = self._nodes[name]
        if node.program.launcher and (url := node.program.launcher.key_values):
            then(await ask_for_keys(self._api.client, node.url_of(url, {}), request))
        else:
            await super()._ask(name, request, then)

    async def join(self, names: Sequence[str], to: Sequence[str]) -> None:
        for name in names:
            if self._is_own(name):
                await super().join((name,), to)
                continue
            errors = []
            for other in to:
                try:
                    await self._nodes[name].request(
                        "join", target=str(self._fleet.place(other).serf)
                    )
                except OperationError as error:
                    errors.append(error)
            if errors and len(errors) == len(to):
                raise errors[0]

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        step = "prune" if prune else "force-leave"
        await self._nodes[by].request(step, member=self._fleet.member_name(name))

    async def send_event(self, name: str, event: str, payload: bytes) -> None:
        if self._is_own(name):
            await super().send_event(name, event, payload)
        else:
            await self._nodes[name].request("event", event=event, payload=payload.decode())

    async def query(self, name: str, query: str, payload: bytes, relay: int) -> None:
        if self._is_own(name):
            await super().query(name, query, payload, relay)
            return
        values = {"query": query, "payload": payload.decode(), "relay": str(relay)}
        reply = msgspec.json.decode(await self._nodes[name].request("query", **values))
        for member in reply["Acks"] or ():
            if subject := self._members.get(member):
                self._facts.saw_reply(self.now, subject, query)

    async def change_keys(self, name: str, action: KeyAction, key: bytes) -> None:
        if self._is_own(name):
            await super().change_keys(name, action, key)
        else:
            operation = action.value.removesuffix("-key")
            await self._nodes[name].request("key-rotate", action=operation, key=encode_key(key))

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
        statuses = {name: "alive", **self._programs.statuses(members)}
        products = [node.program.definition for node in self._nodes.values()]
        if not all(product and product.serf for product in products):
            # Only Serf keeps dead members long enough for all nodes to agree on them.
            statuses = {one: status for one, status in statuses.items() if status == "alive"}
        return checksum_of(statuses.items())

    async def _raft_info(self, name: str) -> RaftInfo:
        try:
            view = await self._nodes[name].leader()
        except NoAnswer as error:
            raise OperationError(f"{name}: {error}", may_have_happened=False) from None
        named = self._programs.node_named
        leader = view.leader and (named(view.leader) or view.leader)
        return RaftInfo(leader, view.term, tuple(named(one) or one for one in view.peers))

    def _gone(self, name: str) -> None:
        super()._gone(name)
        if self._facts.lives[name] != "paused":
            self._unwatch(name)

    def _unwatch(self, name: str) -> None:
        self._nodes[name].on_log = lambda _: None
        if scope := self._polls.pop(name, None):
            scope.cancel()

    async def _watch(self, name: str) -> None:
        """Record a node's current member list, and follow its changes."""
        node = self._nodes[name]
        if node.is_own:
            await super()._watch(name)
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
        now, statuses = self.now, self._programs.statuses(members)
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
        subject = self._programs.node_of(member)
        match message.kind:
            case MessageKind.SUSPECT if subject and facts.views[name].get(subject) == "alive":
                if (name, subject) not in self._suspicions:
                    self._suspicions[name, subject] = self.now + self._suspicion_max
                    facts.observer(ViewChanged(self.now, name, subject, "suspect", accuser=name))
            case MessageKind.TCP_ONLY if subject:
                facts.warnings.add("tcp-only-probe", name, subject)
            case MessageKind.REFUTED if message.detail != "alive":
                facts.warnings.add("refutation", name)
                accuser = self._programs.node_named(message.other) or message.other
                facts.observer(ClaimRefuted(self.now, name, message.detail, accuser, 0))
                for observer in self._nodes:
                    self._end_suspicion(observer, name)
            case _:
                pass

    def _end_suspicion(self, observer: str, subject: str) -> None:
        if self._suspicions.pop((observer, subject), None) is not None:
            self._facts.observer(ViewChanged(self.now, observer, subject, "alive"))
