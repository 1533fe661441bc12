"""The `live` backend: starts a local cluster, attaches to it, and removes it."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec

from swimnomad.live.cluster.agent_addresses import loopback_base
from swimnomad.live.cluster.local import LocalCluster
from swimnomad.live.cluster.spec import ClusterSpec as LocalSpec
from swimnomad.scenario.backends.agents.backend import AgentsBackend, agents_backend, run_on_fleet
from swimnomad.scenario.backends.agents.fleet import agent_settings, can_replay
from swimnomad.scenario.backends.agents.kept_files import journals_in, number_journal, run_folder
from swimnomad.scenario.backends.attach.local import LocalFleet
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster


def run_live(
    scenario: Scenario, facts: Facts, seed: int, keep_in: Path | None, *, base: str | None = None
) -> Result:
    """Run a scenario on local agent processes. See `run_on_fleet` and `run_folder`."""
    with run_folder(list(scenario.cluster.node_regions), keep_in) as folder:
        fleet = ProcessFleet(folder, base, has_journals=keep_in is not None)
        return run_on_fleet(scenario, facts, seed, fleet.bind)


@asynccontextmanager
async def live_agents(scenario: Scenario, facts: Facts) -> AsyncIterator[AgentsBackend]:
    """Yield a backend of local processes. A caller that opens it must also close it."""
    with run_folder(list(scenario.cluster.node_regions), None) as folder:
        async with agents_backend(facts, ProcessFleet(folder).bind) as backend:
            yield backend


class ProcessFleet(LocalFleet):
    """A local cluster that belongs to one run, whose data and labels may therefore change."""

    backend = "live"

    def __init__(
        self, directory: Path, base: str | None = None, *, has_journals: bool = False
    ) -> None:
        super().__init__()
        self._directory, self._base, self._has_journals = directory, base, has_journals

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all agents, and wait until they see each other."""
        # Pick a random loopback subnet, to avoid any cluster that the user is running.
        one, two = random.SystemRandom().sample(range(64, 250), 2)
        names = list(cluster.node_regions)
        config = self._directory / "scenario.json"
        config.write_bytes(msgspec.json.encode(agent_settings(cluster)))
        spec = LocalSpec(
            base=self._base or loopback_base(f"127.{one}.{two}.1"),
            allow_faults=True,
            count=len(names),
            clients=len(cluster.client_places),
            profile=cluster.profile,
            flags=("--config", str(config)),
            labels=tuple(map(cluster.label_of, names)),
            elects=cluster.raft,
            has_journals=self._has_journals and can_replay(cluster),
        )
        self.adopt(await LocalCluster.up(spec, self._directory), list(cluster.all_places))
        self.bind(self._api, self._nursery)
        self._take_clients(cluster)
        self._is_up = True

    async def down(self) -> None:
        if self._is_up:
            self._is_up = False
            await self.cluster.down()

    async def start(
        self, name: str, settings: NodeSettings | None = None, *, wipe: bool = False
    ) -> None:
        """Restart a dead agent, which joins the nodes listed in its configuration."""
        assert settings is not None
        number_journal(self._folder(name))
        await self.cluster.start(self._agents[name], wipe=wipe, label=settings.label)
        self.all_nodes[name].condition = "running"

    def journals(self, name: str) -> Sequence[Path]:
        return journals_in(self._folder(name))

    def _folder(self, name: str) -> Path:
        return self.cluster.log_path(self._agents[name]).parent
