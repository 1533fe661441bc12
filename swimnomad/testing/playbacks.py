"""The fixture's two kinds of run. They live in the worker's thread."""

from collections.abc import AsyncIterator, Coroutine, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import outcome
import trio
from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scripting.real_playback import RealPlayback, RealTimePlayback
from swimnomad.scripting.served_playback import ServedPlayback
from swimnomad.scripting.worker import Start
from swimnomad.testing.fleet import ThreadFleet
from swimnomad.testing.options import Options, Secrets, load_policies
from swimnomad.tools.served.gossip.options import PortOptions


class FixturePlayback(RealTimePlayback):
    """What the fixture asks of its run, besides the calls of any script."""

    def url_of(self, name: str) -> str:
        """Return the base URL of a node's HTTP API."""
        return f"http://{self._http_address(name, None)}"

    def secrets(self) -> Secrets:
        """Return the tokens of `Options.acl`."""
        raise NotImplementedError


class ThreadPlayback(RealPlayback, FixturePlayback):
    """Real agents with these configurations, whose data is below a directory."""

    def __init__(
        self, options: Options, configs: Sequence[AgentConfig], directory: Path, start: Start
    ) -> None:
        def make(
            stream: EventStream, client: httpx.AsyncClient, nursery: trio.Nursery
        ) -> AgentsBackend:
            self._fleet = ThreadFleet(options, configs, directory, client, nursery)
            backend = AgentsBackend(stream, self._fleet, nursery)
            self._fleet.on_exit = partial(_note_exit, backend)
            return backend

        super().__init__(start.setup, start.seed, RunOptions(on=start.on, logs_waits=False), make)

    def url_of(self, name: str) -> str:
        return self._fleet.roster.nodes[name].public_url

    def secrets(self) -> Secrets:
        return self._fleet.secrets

    def _http_address(self, name: str, port: int | None) -> Address:
        address = self._fleet.configs[name].bind("http")
        return Address(address.host, port or address.port)


def _note_exit(backend: AgentsBackend, name: str, status: int) -> None:
    """Record an exit that no step has caused, such as a leave through the agent's API."""
    if backend.facts.nodes.processes.get(name) == "running":
        backend.stream.set_life(backend.now, name, "killed" if status else "left")
        backend.watch.stopped(name)


class SkippingPlayback(ServedPlayback, FixturePlayback):
    """Simulated nodes with real HTTP ports. Their time skips ahead whenever the test waits."""

    def __init__(self, options: Options, start: Start) -> None:
        places = options.places()
        super().__init__(start.setup, start.seed, PortOptions(places["s1"].host, has_rpc=False))
        self._policies, self._secrets = options.acl, Secrets()
        api, acl = self._cluster.api, AclConfig(enabled=options.acl is not None)
        api.configure = lambda config: replace(config, acl=acl)
        api.bound = {name: place.http for name, place in places.items()}

    @asynccontextmanager
    async def built(self) -> AsyncIterator[None]:
        async with super().built():
            await self.complete(self._load_acl())
            yield

    async def _load_acl(self) -> None:
        if (policies := self._policies) is None:
            return
        agent, backend = self._cluster.api["s1"], self.run.backend
        results: list[outcome.Outcome[Secrets]] = []

        async def load() -> None:
            results.append(await outcome.acapture(load_policies, agent.facade, policies))

        task = agent.tasks.start(load())
        while task in agent.tasks:
            await backend.wait_until(backend.now + POLL)
        self._secrets = results[0].unwrap()
        await backend.wait_until(backend.now + 1)  # The followers apply the writes.

    async def complete[T](self, call: Coroutine[Any, Any, T]) -> T:
        return await self._cluster.complete(call, skips=True)

    def secrets(self) -> Secrets:
        return self._secrets
