"""The `compose` backend: starts a Compose project, runs a scenario on it, and removes it."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
import msgspec
import trio  # noqa: TID251 - real containers live in real time

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.cluster import bind
from swimnomad.clusters.docker import engine
from swimnomad.clusters.faults import Faults
from swimnomad.clusters.ledger import Ledger
from swimnomad.clusters.places.compose import find_project
from swimnomad.clusters.places.containers import ContainerPlace
from swimnomad.errors import OperationError
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.cluster.starting import wait_until_complete
from swimnomad.live.runtime.nurseries import run_shielded
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
from swimnomad.scenario.backends.agents.fleet import Fleet, can_replay
from swimnomad.scenario.backends.compose.leftovers import own_mark, remove_leftovers, remove_marked
from swimnomad.scenario.backends.compose.project import JOURNAL, Project, agent_of, compose_file
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster

READY_TIMEOUT = 120.0
"""Seconds to wait for all agents to see each other."""
STOP_TIME = 5.0
"""Seconds that the agents get to flush their journals at the end."""


@contextmanager
def compose_agents(keep_in: Path | None) -> Iterator[MakeBackend]:
    """Yield the function that creates a backend of containers; see `RunOptions.keep_in`."""
    docker = engine.ContainerEngine.find()
    with TemporaryDirectory(prefix="swimnomad-") as directory:

        def make(facts: Facts, client: httpx.AsyncClient, nursery: trio.Nursery) -> AgentsBackend:
            fleet = ComposeFleet(client, nursery, docker, Path(directory), keep_in)
            return AgentsBackend(facts, fleet, nursery)

        yield make


class ComposeFleet(Fleet):
    """A Compose project that belongs to one run, with two containers per node; see `project.py`."""

    backend = "compose"
    faults: Faults

    def __init__(
        self,
        client: httpx.AsyncClient,
        nursery: trio.Nursery,
        docker: engine.ContainerEngine,
        directory: Path,
        keep_in: Path | None,
    ) -> None:
        name = f"swimnomad-{secrets.token_hex(4)}"
        self._client, self._nursery, self._docker = client, nursery, docker
        self._directory, self._keep_in = directory, keep_in
        self._project = Project(name, docker.image, own_mark(name), ScenarioCluster())
        self._place: ContainerPlace | None = None
        self._nodes: dict[str, AttachedNode] = {}
        self._labels: dict[str, str] = {}
        self._journals: dict[str, list[Path]] = {}

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all containers, and wait until agents with the same label see each other."""
        await remove_leftovers()
        project = self._project = msgspec.structs.replace(
            self._project,
            cluster=cluster,
            has_journals=self._keep_in is not None and can_replay(cluster),
        )
        self._labels = {name: cluster.label_of(name) for name in cluster.node_regions}
        await self._compose("up", "--detach")
        for number, name in enumerate(self._labels):
            node = self._nodes[name] = AttachedNode(name, "", OWN_AGENT)
            node.container, node.member = f"{project.name}-{agent_of(number)}", f"{name}.global"
        _, containers = await find_project(project.name)
        nodes, ledger = list(self._nodes.values()), Ledger(None, [])
        place = self._place = ContainerPlace(project.name, nodes, containers, ledger, "run")
        self.roster, self.faults = place.roster, Faults(place, is_temporary=True)
        bind(place, self._client, self._nursery)
        await place.connect()
        count_alive = partial(self._count_alive, place)
        await wait_until_complete(self._labels, count_alive, place.roster.introduce, READY_TIMEOUT)
        self.faults.start_run(clients=())

    async def _count_alive(self, place: ContainerPlace, name: str) -> int:
        node = self._nodes[name]
        try:
            return len(place.roster.alive_in(await node.members()))
        except NoAnswer:
            await place.refresh()
            if node.condition != "stopped":
                raise
        log = self._directory / "log"
        await engine.save_log(node.container, log, since="", names={})
        text = f"{name} stopped: {engine.error_line(log.read_bytes())}"
        raise OperationError(text, may_have_happened=True)

    async def down(self) -> None:
        """Save logs and journals if requested, then remove all of this run's Docker resources."""
        await run_shielded(self._down)

    async def _down(self) -> None:
        try:
            if self._place is not None and self._keep_in is not None:
                await trio.Path(self._keep_in).mkdir(parents=True, exist_ok=True)
                with suppress(OperationError):  # Some containers may not exist.
                    await engine.stop([node.container for node in self._nodes.values()], STOP_TIME)
                await self._place.save_logs(self._keep_in, is_whole=True)
                for name in self._nodes:
                    await self._keep_journal(name, f"{name}.journal")
        finally:
            if self._place is not None:
                await trio.to_thread.run_sync(self._place.close)
            await remove_marked(self._project.owner)

    async def _keep_journal(self, name: str, file: str) -> None:
        """Copy the journal of an agent's current or most recent process."""
        if self._keep_in is None or not self._project.has_journals:
            return
        await trio.Path(self._keep_in).mkdir(parents=True, exist_ok=True)
        kept = self._keep_in / file
        with suppress(OperationError):  # An agent that never started has no journal.
            await engine.copy_file(self._nodes[name].container, JOURNAL, kept)
            if kept.stat().st_size:  # It is empty if the agent was killed before the first flush.
                self._journals.setdefault(name, []).append(kept)

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Restart a dead agent, in a new container if its data or its label changes."""
        # The new process would overwrite the journal.
        await self._keep_journal(name, f"{name}.journal-{len(self.journals(name)) + 1}")
        container = self._nodes[name].container
        if wipe or settings.label != self._labels[name]:
            self._labels[name] = settings.label
            await engine.remove_container(container)
            if wipe:
                await engine.remove_volume(container)  # It has the name of its container.
            service = agent_of(list(self._nodes).index(name))
            await self._compose("up", "--no-start", "--no-deps", service)
        await self.faults.start(name)

    async def save_logs(self, directory: Path) -> None:
        await self.faults.place.save_logs(directory, is_whole=True)

    def journals(self, name: str) -> Sequence[Path]:
        """Return the journals copied from the node's container, one per agent process."""
        return self._journals.get(name, [])

    async def _compose(self, *words: str) -> None:
        path = self._directory / "docker-compose.json"
        await trio.Path(path).write_bytes(compose_file(self._project, list(self._labels.values())))
        await self._docker.run_compose(path, self._project.name, *words)
