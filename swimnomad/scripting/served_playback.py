"""The calls of a script on simulated nodes with real ports. They run in `worker.py`."""

from collections import defaultdict
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.live.logs.log import LogLine, encoded
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.driver import MemberView
from swimnomad.scripting.real_playback import RealTimePlayback
from swimnomad.scripting.sim_playback import member_list
from swimnomad.tools.served.cluster import ServedCluster
from swimnomad.tools.served.gossip.backend import ServedBackend
from swimnomad.tools.served.gossip.options import PortOptions


class ServedPlayback(RealTimePlayback):
    """A playback on a `ServedCluster`."""

    run: Run[ServedBackend]

    def __init__(self, scenario: Scenario, seed: int, ports: PortOptions) -> None:
        super().__init__(scenario, RunOptions())
        self._cluster = ServedCluster(self.scenario, ports, seed=seed, options=self.options)
        self._cluster.on_boot = self._follow_log
        self._logs: defaultdict[str, list[LogLine]] = defaultdict(list)
        self.run = self._cluster.run

    @asynccontextmanager
    async def built(self) -> AsyncIterator[None]:
        async with self._cluster.running():
            yield

    async def complete[T](self, call: Coroutine[Any, Any, T]) -> T:
        return await self._cluster.complete(call)

    async def open(self) -> None:
        await self._cluster.join()

    async def members(self, name: str) -> list[MemberView]:
        return member_list(self.run, name)

    async def logs(self) -> dict[str, str]:
        return {
            name: b"".join(encoded(line, as_json=False) for line in lines).decode()
            for name, lines in self._logs.items()
        }

    def _http_address(self, name: str, port: int | None) -> Address:
        address = self._cluster.api.http_address(name)
        if port not in (None, address.port):
            raise UsageError(f"a simulated agent serves HTTP only on port {address.port}")
        return address

    def _follow_log(self, agent: SimAgent) -> None:
        agent.log.add_sink(self._logs[agent.name].append)
