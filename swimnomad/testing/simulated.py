"""A cluster of simulated nodes with real HTTP ports, for `on="sim"`."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import cast

import outcome
from msgspec.structs import replace

from swimnomad.errors import OperationError
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.live.cluster.agent_addresses import plan_places
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, Ports
from swimnomad.products.product import Profile
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.testing.base import ClusterBase, is_ready
from swimnomad.tools.served.cluster import ServedCluster
from swimnomad.tools.served.description import bare_scenario, check_description, with_short_names
from swimnomad.tools.served.gossip.options import PortOptions

WAIT_TIME = 600.0
"""The default timeout in simulated seconds, longer than any of Nomad's."""
WAIT_SPEED = 20.0
"""The speed while a condition is evaluated, since a request may wait for a leader."""
SKIP_MIN, SKIP_MAX = 0.1, 2.0
"""Simulated seconds between two evaluations, which are a fifth of the time waited so far."""


class InProcessSimulation(ClusterBase[SimAgent]):
    """Like `InProcessCluster`. Time passes as in reality, but skips ahead during each wait."""

    def __init__(self, served: ServedCluster) -> None:
        cluster = served.run.scenario.cluster
        super().__init__(cluster.node_regions, cluster.client_places)
        self._served = served
        self._waits = 0
        served.on_boot = self._add

    @property
    def now(self) -> float:
        """The simulated time in seconds."""
        return self._served.backend.now

    async def _start_and_join(self, name: str) -> SimAgent:
        self._served.start(name)
        if client := self[name].client:
            await self.wait_until(lambda: client.node.is_registered)
            await self._wait_for_state(partial(is_ready, name))
        else:
            await self._join(name, [other for other in self._servers if other != name][:1])
        return self[name]

    async def kill(self, name: str) -> None:
        """Stop an agent without notifying the others, as in a crash."""
        self._served.kill(self[name].name)

    async def leave(self, name: str) -> None:
        """Make an agent leave the cluster gracefully, then stop it."""
        await self._call(name, lambda facade: facade.leave())

    async def wait_until(self, condition: Callable[[], bool], timeout: float | None = None) -> None:
        """Skip ahead until `condition` is true.

        Raises:
            OperationError: If it is still false after `timeout` simulated seconds.
        """
        with self.waiting(timeout) as wait:
            while not condition():
                await wait()

    @contextmanager
    def waiting(self, timeout: float | None) -> Iterator[Callable[[], Awaitable[None]]]:
        limit = WAIT_TIME if timeout is None else timeout
        start = evaluated_at = self.now

        async def skip() -> None:
            nonlocal evaluated_at
            if evaluated_at >= start + limit:
                text = f"the condition was not met within {limit:g} s of simulated time"
                raise OperationError(text, may_have_happened=False)
            seconds = min(max((self.now - start) / 5, SKIP_MIN), SKIP_MAX)
            await self._served.skip_to(min(evaluated_at + seconds, start + limit))
            evaluated_at = self.now

        self._waits += 1
        self._served.speed = WAIT_SPEED
        try:
            yield skip
        finally:
            self._waits -= 1
            self._served.speed = WAIT_SPEED if self._waits else 1.0

    async def _call[T](self, name: str, work: Callable[[Agent], Awaitable[T]]) -> T:
        agent = self[name]
        results: list[outcome.Outcome[T]] = []

        async def run() -> None:
            results.append(await outcome.acapture(work, agent.facade))

        task = agent.tasks.start(run())
        await self.wait_until(lambda: task not in agent.tasks)
        return results[0].unwrap()

    async def _reconnect(self) -> None:
        """Join each server that misses the first server to it."""
        first, *others = self._servers
        for name in others:
            if self.statuses(name).get(first) != "alive":
                await self._join(name, [first])

    async def _join(self, name: str, others: list[str]) -> None:
        await self._call(name, lambda facade: facade.join(others))

    def _add(self, agent: SimAgent) -> None:
        self._agents[agent.name] = agent
        agent.on_exit.append(partial(self._agents.__delitem__, agent.name))


@asynccontextmanager
async def simulated_cluster(
    spec: ClusterSpec, scale: float, acl: Mapping[str, str] | None
) -> AsyncIterator[InProcessSimulation]:
    """Run a simulated cluster during the block; see `local_cluster`."""

    def configure(config: AgentConfig) -> AgentConfig:
        return replace(config, acl=AclConfig(enabled=acl is not None))

    nodes = ScenarioCluster(
        nodes=spec.count,
        clients=spec.clients,
        profile=cast(Profile, spec.profile),
        scale=scale,
        raft=spec.awaits_leader,
        raft_protocol="2" if spec.awaits_leader and spec.raft_protocol == 2 else None,
    )
    check_description(scenario := bare_scenario(with_short_names(nodes)), "sim")
    served = ServedCluster(scenario, PortOptions(spec.base, has_rpc=False), configure=configure)
    places = plan_places(spec.base, len(served.names), Ports(0, 0, 0))
    served.api.bound = {name: place.http for name, place in zip(served.names, places, strict=True)}
    cluster = InProcessSimulation(served)
    async with served.running():
        if acl is not None:
            await cluster._load_acl(acl)
        yield cluster
