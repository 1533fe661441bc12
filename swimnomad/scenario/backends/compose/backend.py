"""The `compose` backend: starts a Compose project, attaches to it, and removes it."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import trio  # noqa: TID251 - real containers live in real time

from swimnomad.base.names import Value
from swimnomad.clusters.docker.engine import (
    agent_image,
    check_engine,
    command_succeeds,
    docker,
    error_line,
    run_command,
    save_log,
)
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.cluster.starting import wait_until_complete
from swimnomad.live.runtime.nurseries import run_shielded
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.backends.agents.backend import run_on_fleet
from swimnomad.scenario.backends.agents.fleet import can_replay
from swimnomad.scenario.backends.attach.containers import ContainerFleet
from swimnomad.scenario.backends.attach.node import AttachedNode
from swimnomad.scenario.backends.attach.project import find_project
from swimnomad.scenario.backends.compose.leftovers import own_mark, remove_leftovers, remove_marked
from swimnomad.scenario.backends.compose.project import JOURNAL, Project, agent_of, compose_file
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster

READY_TIMEOUT = 120.0
"""Seconds to wait for all agents to see each other."""

_COMPOSE = (("docker", "compose"), ("docker-compose",))


class ContainerEngine(Value, frozen=True):
    """A running Docker engine, with the Compose command and agent image to use."""

    compose: tuple[str, ...]
    image: str

    @classmethod
    def find(cls) -> ContainerEngine:
        """Detect Docker, Compose and the agent image without starting or changing anything.

        Raises:
            UsageError: If one of them is missing. The message explains how to get it.
        """
        check_engine()
        compose = next((words for words in _COMPOSE if command_succeeds(*words, "version")), None)
        if compose is None:
            raise UsageError(
                "Docker Compose is missing: install Compose v2 (`docker compose`) or "
                "docker-compose 1.29"
            )
        image = agent_image()
        if not command_succeeds("docker", "image", "inspect", image):
            raise UsageError(
                f"image {image} not found: build it in the swimnomad source directory with "
                f"`docker build -t {image} .`, or without registry access with "
                f"`containers/build {image}`"
            )
        return cls(compose, image)

    async def run_compose(self, file: str, project: str, *words: str) -> None:
        """Run Compose on a file; see `run_command`."""
        command = [*self.compose, "-f", file, "-p", project, *words]
        await run_command(command)


def run_compose(scenario: Scenario, facts: Facts, seed: int, keep_in: Path | None) -> Result:
    """Run a scenario in containers; see `run_on_fleet`.

    Args:
        scenario: What to run.
        facts: Receives what the nodes observe.
        seed: Random seed for the choices that steps make.
        keep_in: Directory for the agents' logs and journals, or None to discard them.
    """
    engine = ContainerEngine.find()
    with TemporaryDirectory(prefix="swimnomad-") as folder:
        fleet = ComposeFleet(engine, Path(folder), keep_in)
        return run_on_fleet(scenario, facts, seed, fleet.bind)


class ComposeFleet(ContainerFleet):
    """A Compose project that belongs to one run, with two containers per node; see `project.py`."""

    backend = "compose"

    def __init__(
        self, engine: ContainerEngine, directory: Path, keep_in: Path | None = None
    ) -> None:
        name = f"swimnomad-{secrets.token_hex(4)}"
        super().__init__(name)
        self._engine = engine
        self._file = directory / "docker-compose.json"
        self._keep_in = keep_in
        self._project = Project(name, engine.image, own_mark(name), ScenarioCluster())
        self._labels: dict[str, str] = {}
        self._journals: dict[str, list[Path]] = {}

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all containers, and wait until agents with the same label see each other."""
        await remove_leftovers()
        self._project = msgspec.structs.replace(
            self._project,
            cluster=cluster,
            has_journals=self._keep_in is not None and can_replay(cluster),
        )
        self._labels = {name: cluster.label_of(name) for name in cluster.node_regions}
        await self._compose("up", "--detach")
        nodes = [AttachedNode(name, "", OWN_AGENT) for name in self._labels]
        for number, node in enumerate(nodes):
            node.container = f"{self._project.name}-{agent_of(number)}"
            node.member = f"{node.name}.global"
        self.adopt(nodes, (await find_project(self._project.name))[1])
        self.bind(self._api, self._nursery)
        await self._find_image()
        await wait_until_complete(self._labels, self._count_alive, self._introduce, READY_TIMEOUT)
        self._is_up = True

    async def _count_alive(self, name: str) -> int:
        node = self.nodes[name]
        try:
            return len(self._alive_in(await node.members()))
        except NoAnswer:
            await self.refresh()
            if node.condition != "stopped":
                raise
        await save_log(node.container, log := self._file.with_name("log"), names={})
        text = f"{name} stopped: {error_line(log.read_bytes())}"
        raise OperationError(text, may_have_happened=True)

    async def down(self) -> None:
        """Save logs and journals if requested, then remove all of this run's Docker resources."""
        await run_shielded(self._down)

    async def _down(self) -> None:
        try:
            if self._keep_in is not None:
                await trio.Path(self._keep_in).mkdir(parents=True, exist_ok=True)
                # Stop gracefully, so that the agents flush their journals.
                with suppress(OperationError):  # Some containers may not exist.
                    await docker("stop", "-t", "5", *(one.container for one in self.nodes.values()))
                await self.save_logs(self._keep_in, is_whole=True)
                for name in self.nodes:
                    await self._keep_journal(name, f"{name}.journal")
        finally:
            await trio.to_thread.run_sync(self.close)
            await remove_marked(self._project.owner)

    async def _keep_journal(self, name: str, file: str) -> None:
        """Copy the journal of an agent's current or most recent process."""
        if self._keep_in is None or not self._project.has_journals:
            return
        await trio.Path(self._keep_in).mkdir(parents=True, exist_ok=True)
        source, kept = f"{self.nodes[name].container}:{JOURNAL}", self._keep_in / file
        with suppress(OperationError):  # An agent that never started has no journal.
            await docker("cp", source, str(kept))
            if kept.stat().st_size:  # It is empty if the agent was killed before the first flush.
                self._journals.setdefault(name, []).append(kept)

    async def start(
        self, name: str, settings: NodeSettings | None = None, *, wipe: bool = False
    ) -> None:
        """Restart a dead agent, in a new container if its data or its label changes."""
        assert settings is not None
        # The new process would overwrite the journal.
        await self._keep_journal(name, f"{name}.journal-{len(self.journals(name)) + 1}")
        container = self.nodes[name].container
        if wipe or settings.label != self._labels[name]:
            self._labels[name] = settings.label
            await docker("rm", "--force", container)
            if wipe:  # The volume has the same name as its container.
                await docker("volume", "rm", container)
            await self._compose(
                "up", "--no-start", "--no-deps", agent_of(list(self.nodes).index(name))
            )
        await super().start(name)

    def journals(self, name: str) -> Sequence[Path]:
        """Return the journals copied from the node's container, one per agent process."""
        return self._journals.get(name, [])

    async def _compose(self, *words: str) -> None:
        file = compose_file(self._project, list(self._labels.values()))
        await trio.Path(self._file).write_bytes(file)
        await self._engine.run_compose(str(self._file), self._project.name, *words)
