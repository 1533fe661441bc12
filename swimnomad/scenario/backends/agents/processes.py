"""The `live` backend: local agent processes, each on its own loopback address."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.errors import UsageError
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS, AgentAddresses, loopback_base
from swimnomad.live.cluster.local import LocalCluster
from swimnomad.live.cluster.spec import ClusterSpec as LocalSpec
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.backend import AgentsBackend, agents_backend, run_on_fleet
from swimnomad.scenario.backends.agents.fleet import agent_settings, can_replay
from swimnomad.scenario.backends.agents.kept_files import journals_in, number_journal, run_folder
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster


def run_live(
    scenario: Scenario,
    facts: Facts,
    seed: int,
    keep_in: Path | None,
    *,
    base: str | None = None,
) -> Result:
    """Run a scenario on local agent processes. See `run_on_fleet` and `run_folder`."""
    with run_folder(list(scenario.cluster.node_regions), keep_in) as folder:

        def make_fleet(api: AgentApi, _nursery: object) -> ProcessFleet:
            return ProcessFleet(api, folder, base, has_journals=keep_in is not None)

        return run_on_fleet(scenario, facts, seed, make_fleet)


@asynccontextmanager
async def live_agents(scenario: Scenario, facts: Facts) -> AsyncIterator[AgentsBackend]:
    """Yield a backend of local processes. A caller that opens it must also close it."""
    with run_folder(list(scenario.cluster.node_regions), None) as folder:
        async with agents_backend(facts, lambda api, _: ProcessFleet(api, folder)) as backend:
            yield backend


class ProcessFleet:
    """A fleet backed by a `LocalCluster`, whose agents inject their own link faults."""

    backend = "live"

    def __init__(
        self,
        api: AgentApi,
        directory: Path,
        base: str | None = None,
        *,
        has_journals: bool = False,
    ) -> None:
        self._api = api
        self._base = base
        self._directory = directory
        self._has_journals = has_journals
        self._cluster: LocalCluster | None = None
        self._agents: dict[str, str] = {}
        """Agent names in the local cluster, by scenario node name."""
        self._regions: dict[str, str] = {}

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all agents, and wait until they see each other."""
        # Pick a random loopback subnet, to avoid any cluster that the user is running.
        one, two = random.SystemRandom().sample(range(64, 250), 2)
        self._regions = names = cluster.node_regions
        self._agents = {name: f"s{number}" for number, name in enumerate(names, 1)}
        config = self._directory / "scenario.json"
        config.write_bytes(msgspec.json.encode(agent_settings(cluster)))
        spec = LocalSpec(
            base=self._base or loopback_base(f"127.{one}.{two}.1"),
            allow_faults=True,
            count=len(names),
            profile=cluster.profile,
            flags=("--config", str(config)),
            labels=tuple(map(cluster.label_of, names)),
            elects=cluster.raft,
            has_journals=self._has_journals and can_replay(cluster),
        )
        self._cluster = await LocalCluster.up(spec, self._directory)

    async def down(self) -> None:
        if self._cluster is not None:
            cluster, self._cluster = self._cluster, None
            await cluster.down()

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Restart a dead agent, which joins the nodes listed in its configuration."""
        number_journal(self._up.log_path(self._agents[name]).parent)
        await self._up.start(self._agents[name], wipe=wipe, label=settings.label)

    async def leave(self, name: str) -> None:
        await self._up.leave(self._agents[name])

    async def kill(self, name: str) -> None:
        await self._up.kill(self._agents[name])

    async def pause(self, name: str) -> None:
        self._up.pause(self._agents[name])

    async def resume(self, name: str) -> None:
        self._up.resume(self._agents[name])

    def member_name(self, name: str) -> str:
        """Return `AGENT.REGION`."""
        return f"{self._agents[name]}.{self._regions[name]}"

    def place(self, name: str) -> AgentAddresses:
        return self._up.nodes[self._agents[name]].place

    def http_url(self, name: str) -> str:
        return f"http://{self.place(name).http}"

    def journals(self, name: str) -> Sequence[Path]:
        """Return a node's journals from the run directory."""
        return journals_in(self._directory / "nodes" / self._agents[name])

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to the agent's fault injection shim."""
        hosts = [record.place.host for record in self._up.nodes.values()]
        if fault.hosts and len(set(hosts)) < len(hosts):
            raise UsageError(SHARED_ADDRESS)
        await self._api.set_fault(self.http_url(name), fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        await self._api.clear_fault(self.http_url(name), fault_name)

    @property
    def _up(self) -> LocalCluster:
        assert self._cluster is not None, "up() must be called first"
        return self._cluster
