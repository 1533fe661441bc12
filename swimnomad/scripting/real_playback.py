"""The calls of a script that work differently in real time. They run in `worker.py`."""

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Coroutine
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from itertools import count
from typing import Any

import httpx
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.names import Address
from swimnomad.clusters.api import request_json
from swimnomad.clusters.program_node import NoAnswer, ProgramNode
from swimnomad.errors import OperationError, UsageError
from swimnomad.products.state.hashicorp import MEMBERS
from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
from swimnomad.scenario.files.real_programs import as_configured
from swimnomad.scenario.launching.agents import real_run
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.driver import MemberView
from swimnomad.scripting.playback import Playback


class RealTimePlayback(Playback, ABC):
    """A playback whose time passes by itself."""

    def __init__(self, scenario: Scenario, options: RunOptions) -> None:
        super().__init__(scenario, options)
        self._numbers = count()
        self._transports: list[httpx.AsyncHTTPTransport] = []
        self._responses: dict[int, tuple[httpx.Response, AsyncIterator[bytes]]] = {}

    async def complete[T](self, call: Coroutine[Any, Any, T]) -> T:
        """Await a method of `Playback` or of the run."""
        return await call

    @abstractmethod
    def built(self) -> AbstractAsyncContextManager[None]:
        """Provide `run` during the block, and stop its cluster afterwards."""

    @abstractmethod
    async def open(self) -> None:
        """Wait until the cluster is ready. The script can interrupt this."""

    @abstractmethod
    async def members(self, name: str) -> list[MemberView]:
        """Ask a node for its member list."""

    @abstractmethod
    async def logs(self) -> dict[str, str]:
        """Return what each node has logged during the run."""

    @abstractmethod
    def _http_address(self, name: str, port: int | None) -> Address:
        """Return the address of a node's port, or of its API. Raise `UsageError` if it has none."""

    # --- HTTP: only this process has a route to containers and hosts ------------------------------

    async def open_http(
        self, name: str, port: int | None, options: dict[str, Any]
    ) -> tuple[int, str]:
        """Create a transport with these options. Return its number, and the node's address."""
        address = self._http_address(name, port)
        # A connection that is kept would outlive the restart of its node.
        options = {"limits": httpx.Limits(max_keepalive_connections=0), **options}
        try:
            self._transports.append(httpx.AsyncHTTPTransport(trust_env=False, **options))
        except (OSError, ImportError) as error:
            raise UsageError(f"http: {error}") from None
        return len(self._transports) - 1, str(address)

    async def send(
        self, transport: int, request: httpx.Request, extensions: dict[str, Any]
    ) -> tuple[int, int, httpx.Headers]:
        """Send a request. Return the number of its response, the status and the headers."""
        request.stream, request.extensions = httpx.ByteStream(request.content), extensions
        send = self._transports[transport].handle_async_request
        response, number = await send(request), next(self._numbers)
        self._responses[number] = response, response.aiter_raw()
        return number, response.status_code, response.headers

    async def read_chunk(self, response: int) -> bytes:
        """Return the next part of a response's body; empty at its end."""
        _, chunks = self._responses[response]
        return await anext(chunks, b"")

    async def close_response(self, number: int) -> None:
        """Close a response, whose body may be endless."""
        response, chunks = self._responses.pop(number)
        # Cancel instead of dropping it, which would leave httpx's nested generators open.
        with trio.move_on_after(0), suppress(httpx.HTTPError):
            async for _ in chunks:
                pass
        await response.aclose()

    async def close_http(self) -> None:
        """Close the responses that the script has left open."""
        for number in list(self._responses):
            await self.close_response(number)


class RealPlayback(RealTimePlayback):
    """A playback on real agents."""

    run: Run[AgentsBackend]

    def __init__(
        self, scenario: Scenario, seed: int, options: RunOptions, agents: MakeBackend
    ) -> None:
        super().__init__(scenario, options)
        self._seed, self._agents = seed, agents

    @asynccontextmanager
    async def built(self) -> AsyncIterator[None]:
        scenario = as_configured(self.scenario)
        async with real_run(scenario, self._seed, self.options, self._agents) as self.run:
            try:
                yield
            finally:
                await self.run.close()

    async def open(self) -> None:
        await self.run.open()

    async def members(self, name: str) -> list[MemberView]:
        facts, roster = self.run.facts, self.run.backend.fleet.roster
        if facts.nodes.lives[name] != "running":
            raise UsageError(f"{name} has no member list, because it is not running")
        try:
            entries = await roster.nodes[name].members()
        except NoAnswer as error:
            raise OperationError(f"{name}: {error}", may_have_happened=False) from None
        tags = await _tags_of_members(roster.nodes[name])
        events = (
            event for event in self.events() if event["kind"] == "member" and event["node"] == name
        )
        observed = {event["member"]: event["status"] for event in events}
        views = []
        for entry in entries:
            member, status = roster.node_of(entry) or entry.name, entry.status
            if status == "gone":  # The list does not say why, so go by what the step did.
                status = "left" if facts.nodes.lives.get(member) == "left" else "failed"
            suspected = status == "alive" and observed.get(member) == "suspect"
            member_tags = tags.get(entry.name, {})
            views.append(MemberView(member, entry.address, status, suspected, member_tags))
        order = {node: rank for rank, node in enumerate(facts.nodes.lives)}
        return sorted(views, key=lambda view: order.get(view.name, len(order)))

    async def logs(self) -> dict[str, str]:
        return await self.run.backend.fleet.logs()

    def _http_address(self, name: str, port: int | None) -> Address:
        node = self.run.backend.fleet.roster.nodes[name]
        template = (node.program.launcher or node.program).members.url
        if not (port := port or httpx.URL(node.url_of(template, {})).port):
            raise UsageError(f"the HTTP port of {name} is not known; pass `port`")
        return Address(node.host, port)


async def _tags_of_members(node: ProgramNode) -> dict[str, dict[str, str]]:
    """Return each member's tags, if the node has the API of Consul or Nomad."""
    if not node.source.url.endswith(MEMBERS):
        return {}
    reply = await request_json(node.client, "GET", node.url_of(node.source.url, {}))
    members = reply["Members"] if isinstance(reply, dict) else reply
    return {member["Name"]: member.get("Tags") or {} for member in members}
