"""Real servers: emits what they report of Raft, and sends them the requests of clients."""

from collections.abc import Sequence
from contextlib import suppress
from typing import cast

import trio
from msgspec.structs import replace

from swimnomad.clusters.program_node import ProgramNode
from swimnomad.errors import OperationError
from swimnomad.features.servers.facts import RaftStates
from swimnomad.features.servers.history import Then, TokenAnswer, TokenRequest
from swimnomad.features.servers.leadership import LeadershipClaimed
from swimnomad.features.servers.observed import ObservedRaft
from swimnomad.features.servers.token_calls import ask_for_keys, ask_for_namespaces, ask_for_tokens
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.nomad import NOMAD
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.backends.agents.backend import STATUS_TIMEOUT, AgentsBackend
from swimnomad.scenario.backends.agents.watch import ServerListener
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.features.servers.attached_writes import AttachedWrites
lazy from swimnomad.scenario.backends.attach.backend import AttachedBackend


class AgentServers(FeaturePart[AgentsBackend], ServerListener):
    """Implements `RaftAccess` over the HTTP API of the agents."""

    def __init__(self, backend: AgentsBackend) -> None:
        super().__init__(backend)
        self._emit, self._facts = backend.stream.emit, backend.facts
        self._leaders: dict[str, str | None] = {}
        """The leader that each server has reported last."""
        self._send = _send_request
        if capabilities(backend.name).is_attached:
            self._send = AttachedWrites(cast("AttachedBackend", backend).ledger).send_request
        backend.watch.servers = self
        backend.parts.append(ObservedRaft(backend, backend.facts, backend.spec))

    def saw_leader(self, at: float, name: str, leader: str | None) -> None:
        self._leaders[name] = leader
        is_leader = leader == name and name in self._facts.nodes.places.servers
        self._emit(LeadershipClaimed(at, name, is_leader))
        if view := self._facts.of(RaftStates).views.get(name):
            self._note_view(at, name, replace(view, leader=leader))

    def saw_peers(self, at: float, name: str, view: RaftInfo) -> None:
        self._note_view(at, name, replace(view, leader=self._leaders[name]))

    def saw_nothing(self, at: float, name: str) -> None:
        self._note_view(at, name, None)

    def stopped(self, at: float, name: str) -> None:
        self._emit(LeadershipClaimed(at, name, is_leader=False))

    def _note_view(self, at: float, name: str, view: RaftInfo | None) -> None:
        if news := self._facts.of(RaftStates).news(at, name, view):
            self._emit(news)

    async def raft_views(self, names: Sequence[str]) -> dict[str, RaftInfo]:
        """Query the agents' Raft status concurrently, skipping any that do not respond."""
        views: dict[str, RaftInfo] = {}

        async def ask(name: str) -> None:
            with trio.move_on_after(STATUS_TIMEOUT), suppress(OperationError):
                views[name] = await self._backend.watch.raft_view(name)

        await run_for_each(ask, names)
        return {name: views[name] for name in names if name in views}

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a client request to an agent in the background, and pass the reply to `then`."""

        async def send() -> None:
            then(await self._send(self._backend.fleet.roster.nodes[name], request))

        self._backend.do_at(self._backend.now, send)


async def _send_request(node: ProgramNode, request: TokenRequest) -> TokenAnswer:
    if node.program.launcher and (url := node.program.launcher.key_values):
        return await ask_for_keys(node.client, node.url_of(url, {}), request)
    ask = ask_for_namespaces if node.program.definition is NOMAD else ask_for_tokens
    return await ask(node.client, node.http_url, request)
