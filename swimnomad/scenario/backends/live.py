"""The `live` backend: starts a local cluster, runs a scenario on it, and removes it."""

import random
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.clusters.cluster import bind
from swimnomad.clusters.faults import Faults
from swimnomad.clusters.places.local.processes import ProcessPlace
from swimnomad.live.cluster.agent_addresses import loopback_base
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.live.cluster.stored import StoredCluster
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
from swimnomad.scenario.backends.agents.fleet import Fleet, can_replay
from swimnomad.scenario.backends.agents.kept_files import (
    journals_in,
    note_added,
    run_folder,
)
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.agent_config import agent_settings, policy_keys
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps.base.scenario import Scenario


@contextmanager
def live_agents(
    scenario: Scenario, keep_in: Path | None = None, base: str | None = None
) -> Iterator[MakeBackend]:
    """Yield the function that creates a backend of local processes; see `run_folder`."""
    with run_folder(list(scenario.cluster.node_regions), keep_in, _stop_agents) as directory:

        def make(
            stream: EventStream, client: httpx.AsyncClient, nursery: trio.Nursery
        ) -> AgentsBackend:
            fleet = ProcessFleet(client, nursery, directory, base, has_journals=keep_in is not None)
            return AgentsBackend(stream, fleet, nursery)

        yield make


def _stop_agents(directory: Path) -> None:
    if cluster := StoredCluster.load(directory):
        trio.run(cluster.down)


class ProcessFleet(Fleet):
    """A local cluster that belongs to one run, whose data and labels may therefore change."""

    backend = "live"

    def __init__(
        self,
        client: httpx.AsyncClient,
        nursery: trio.Nursery,
        directory: Path,
        base: str | None,
        *,
        has_journals: bool,
    ) -> None:
        self._client, self._nursery = client, nursery
        self._directory, self._base, self._has_journals = directory, base, has_journals
        self._has_place = self._is_up = False

    async def up(self, cluster: ScenarioCluster) -> None:
        # Pick a random loopback subnet, to avoid any cluster that the user is running.
        second, third = random.SystemRandom().sample(range(64, 250), 2)
        names = list(cluster.node_regions)
        config = self._directory / "scenario.json"
        write_whole(config, msgspec.json.encode(agent_settings(cluster)))
        spec = ClusterSpec(
            base=self._base or loopback_base(f"127.{second}.{third}.1"),
            allow_faults=True,
            count=len(names),
            clients=len(cluster.client_places),
            profile=cluster.profile,
            flags=("--config", str(config)),
            labels=tuple(map(cluster.label_of, names)),
            elects=cluster.raft,
            has_journals=self._has_journals and can_replay(cluster),
        )
        stored = StoredCluster.create(spec, self._directory)
        self._place = ProcessPlace(stored, list(cluster.all_places))
        self._has_place = True
        bind(self._place, self._client, self._nursery)
        for name in names:
            self._place.gossip_keys[name] = policy_keys(cluster.node_settings(name))
        await self._place.up()
        self._is_up = True
        faults = Faults(self._place, is_temporary=True)
        faults.start_run(cluster.client_places)
        self.roster, self.faults = self._place.roster, faults

    async def down(self) -> None:
        if self._is_up:
            self._is_up = False
            await self._place.stored.down()

    async def add(self, name: str, settings: NodeSettings) -> None:
        self._place.add([name])
        note_added(self._directory, name)

    async def move(self, name: str) -> None:
        self._place.move(self._place.roster.nodes[name])

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        node = self._place.roster.nodes[name]
        node.joins, self._place.gossip_keys[name] = settings.joins, policy_keys(settings)
        await self._place.start(node, wipe=wipe, label=settings.label)
        await self._place.wait_for_answer(node)
        node.condition = "running"

    async def save_logs(self, directory: Path) -> None:
        if self._has_place:
            await self._place.save_logs(directory, is_whole=True)

    def journals(self, name: str) -> Sequence[Path]:
        return journals_in(self._directory_of(name))

    def _directory_of(self, name: str) -> Path:
        return self._place.stored.node_directory(self.roster.nodes[name].agent_name)
