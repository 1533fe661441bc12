"""Scenarios on agent processes of this machine, each on a loopback address of its own."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.cluster.local import LocalCluster
from swimnomad.live.cluster.spec import ClusterSpec as LocalSpec
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.backend import AgentsBackend, agents_backend, run_on_fleet
from swimnomad.scenario.backends.agents.fleet import agent_settings, can_replay
from swimnomad.scenario.backends.agents.kept_files import journals_in, number_journal, run_folder
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.cluster import ScenarioCluster


def run_live(
    scenario: Scenario,
    facts: Facts,
    seed: int,
    keep_in: Path | None,
    *,
    base: str | None = None,
) -> Result:
    """Run a scenario on processes; see `run_on_fleet`, and `run_folder` for what is kept."""
    with run_folder(list(scenario.cluster.node_regions), keep_in) as folder:

        def make_fleet(api: AgentApi) -> ProcessFleet:
            return ProcessFleet(api, folder, base, has_journals=keep_in is not None)

        return run_on_fleet(scenario, facts, seed, make_fleet)


@asynccontextmanager
async def live_agents(scenario: Scenario, facts: Facts) -> AsyncIterator[AgentsBackend]:
    """A backend on processes for as long as the block takes; who opens it has to close it."""
    with run_folder(list(scenario.cluster.node_regions), None) as folder:
        async with agents_backend(facts, lambda api: ProcessFleet(api, folder)) as backend:
            yield backend


class ProcessFleet:
    """A `LocalCluster`, whose agents make their links worse themselves."""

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
        """Name in the scenario to that in the local cluster."""
        self._regions: dict[str, str] = {}

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start every agent, and wait until all of a cluster see each other."""
        # A network of its own on loopback, so that a cluster of the user's may run beside it.
        one, two = random.SystemRandom().sample(range(64, 250), 2)
        spec = self._plan(cluster, list(cluster.node_regions))
        base = self._base or f"127.{one}.{two}.1"
        spec = msgspec.structs.replace(spec, base=base, allow_faults=True)
        self._cluster = await LocalCluster.up(spec, self._directory)

    def _plan(self, cluster: ScenarioCluster, names: Sequence[str]) -> LocalSpec:
        """The part of the cluster that these nodes are, and what its agents are called there."""
        self._regions = cluster.node_regions
        self._agents = {name: f"s{number}" for number, name in enumerate(names, 1)}
        config = self._directory / "scenario.json"
        config.write_bytes(msgspec.json.encode(agent_settings(cluster)))
        return LocalSpec(
            count=len(names),
            profile=cluster.profile,
            flags=("--config", str(config)),
            labels=tuple(map(cluster.label_of, names)),
            elects=cluster.raft,
            has_journals=self._has_journals and can_replay(cluster),
        )

    async def down(self) -> None:
        """End every agent."""
        if self._cluster is not None:
            cluster, self._cluster = self._cluster, None
            await cluster.down()

    async def start(self, name: str, *, wipe: bool, label: str | None) -> None:
        """Start a dead agent; it joins the nodes that its configuration names."""
        number_journal(self._up.log_path(self._agents[name]).parent)
        await self._up.start(self._agents[name], wipe=wipe, label=label)

    async def leave(self, name: str) -> None:
        """Let it leave and stop."""
        await self._up.leave(self._agents[name])

    async def kill(self, name: str) -> None:
        """SIGKILL."""
        await self._up.kill(self._agents[name])

    async def pause(self, name: str) -> None:
        """SIGSTOP."""
        self._up.pause(self._agents[name])

    async def resume(self, name: str) -> None:
        """SIGCONT."""
        self._up.resume(self._agents[name])

    def member_name(self, name: str) -> str:
        """Its name in the local cluster, and its region; others than agents of ours keep theirs."""
        return f"{self._agents.get(name, name)}.{self._regions[name]}"

    def place(self, name: str) -> AgentAddresses:
        """Where it listens."""
        return self._up.nodes[self._agents[name]].place

    def http_url(self, name: str) -> str:
        """Where its HTTP API is."""
        return f"http://{self.place(name).http}"

    def journals(self, name: str) -> Sequence[Path]:
        """They are still in the folder; only agents of ours have any."""
        return journals_in(self._directory / "nodes" / self._agents.get(name, name))

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Put a fault into the agent's shim."""
        await self._api.set_fault(self.http_url(name), fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove it."""
        await self._api.clear_fault(self.http_url(name), fault_name)

    @property
    def _up(self) -> LocalCluster:
        assert self._cluster is not None, "up() comes first"
        return self._cluster
