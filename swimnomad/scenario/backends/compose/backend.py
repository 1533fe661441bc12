"""The `compose` backend: starts a Compose project, runs a scenario on it, and removes it."""

import secrets
from collections import defaultdict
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
from swimnomad.clusters.program_node import NoAnswer
from swimnomad.clusters.starting import wait_until_complete
from swimnomad.errors import OperationError
from swimnomad.live.runtime.lifeline import cleaned_up_if_killed
from swimnomad.live.runtime.nurseries import run_shielded
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
from swimnomad.scenario.backends.agents.fleet import Fleet, can_replay
from swimnomad.scenario.backends.agents.kept_files import keep_files
from swimnomad.scenario.backends.compose.leftovers import (
    own_mark,
    remove_killed_run,
    remove_leftovers,
    remove_marked,
)
from swimnomad.scenario.backends.compose.project import (
    JOURNAL,
    ComposeNode,
    Project,
    agent_of,
    compose_file,
    initial_nodes,
    network_of,
    new_node,
    with_seeds,
)
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings

READY_TIMEOUT = 120.0
"""Seconds to wait for all agents to see each other."""
STOP_TIME = 5.0
"""Seconds that the agents get to flush their journals at the end."""


@contextmanager
def compose_agents(keep_in: Path | None) -> Iterator[MakeBackend]:
    """Yield the function that creates a backend of containers; see `RunOptions.keep_in`."""
    docker = engine.ContainerEngine.find()
    name = f"swimnomad-{secrets.token_hex(4)}"
    project = Project(name, docker.image, own_mark(name), ScenarioCluster())
    with (
        TemporaryDirectory(prefix="swimnomad-") as directory,
        cleaned_up_if_killed(partial(remove_killed_run, project.owner, directory)),
    ):

        def make(
            stream: EventStream, client: httpx.AsyncClient, nursery: trio.Nursery
        ) -> AgentsBackend:
            fleet = ComposeFleet(client, nursery, docker, project, Path(directory), keep_in)
            return AgentsBackend(stream, fleet, nursery)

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
        project: Project,
        directory: Path,
        keep_in: Path | None,
    ) -> None:
        self._client, self._nursery, self._docker = client, nursery, docker
        self._project, self._directory, self._keep_in = project, directory, keep_in
        self._kept = directory / "kept"
        """Collects the logs and journals, which are copied to `keep_in` at the end."""
        self._place: ContainerPlace | None = None
        self._nodes: dict[str, AttachedNode] = {}
        self._plan: dict[str, ComposeNode] = {}
        self._composing = trio.Lock()
        """Held during a Compose command, since all share one file."""
        self._journals: dict[str, list[Path]] = {}
        self._numbered: set[str] = set()
        """The stopped nodes whose latest journal has been copied."""
        self._earlier_logs: defaultdict[str, bytes] = defaultdict(bytes)
        """The output of each node's removed containers."""

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all containers, and wait until agents with the same label see each other."""
        await remove_leftovers()
        project = self._project = msgspec.structs.replace(
            self._project,
            cluster=cluster,
            has_journals=self._keep_in is not None and can_replay(cluster),
        )
        self._plan = {node.name: node for node in initial_nodes(cluster)}
        await self._compose("up", "--detach")
        for name in self._plan:
            self._add_node(name)
        _, containers = await find_project(project.name)
        nodes, ledger = list(self._nodes.values()), Ledger(None, [])
        place = self._place = ContainerPlace(project.name, nodes, containers, ledger, "run")
        self.roster, self.faults = place.roster, Faults(place, is_temporary=True)
        bind(place, self._client, self._nursery)
        await place.connect()
        count_alive = partial(self._count_alive, place)
        labels = {name: node.label for name, node in self._plan.items()}
        await wait_until_complete(labels, count_alive, place.roster.introduce, READY_TIMEOUT)
        self.faults.start_run(clients=())

    def _add_node(self, name: str) -> AttachedNode:
        node = self._nodes[name] = AttachedNode(name, "", OWN_AGENT)
        node.container = f"{self._project.name}-{self._service_of(name)}"
        node.member = f"{name}.global"
        return node

    def _service_of(self, name: str) -> str:
        return agent_of(list(self._plan).index(name))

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
                await trio.Path(self._kept).mkdir(exist_ok=True)
                with suppress(OperationError):  # Some containers may not exist.
                    await engine.stop([node.container for node in self._nodes.values()], STOP_TIME)
                await self.save_logs(self._kept)
                for name in self._nodes:
                    await self._keep_journal(name, f"{name}.journal")
                files = {path.name: Path(path) for path in await trio.Path(self._kept).iterdir()}
                await trio.to_thread.run_sync(keep_files, files, self._keep_in)
        finally:
            if self._place is not None:
                await trio.to_thread.run_sync(self._place.close)
            await remove_marked(self._project.owner)

    async def _keep_journal(self, name: str, file: str) -> None:
        """Copy the journal of an agent's current or most recent process."""
        if self._keep_in is None or not self._project.has_journals:
            return
        await trio.Path(self._kept).mkdir(exist_ok=True)
        kept = self._kept / file
        with suppress(OperationError):  # An agent that never started has no journal.
            await engine.copy_file(self._nodes[name].container, JOURNAL, kept)
            if kept.stat().st_size:  # It is empty if the agent was killed before the first flush.
                self._journals.setdefault(name, []).append(kept)

    async def add(self, name: str, settings: NodeSettings) -> None:
        node = new_node(name, self._next_network, settings)
        await self._create(with_seeds(node, self._candidates(settings)), has_new_network=True)

    async def move(self, name: str) -> None:
        await self._remove_container(name)
        moved = msgspec.structs.replace(self._plan[name], network=self._next_network)
        await self._create(moved, has_new_network=True)

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Start a dead agent, in a new container if its data, label or seeds must change."""
        before = self._plan[name]
        after = msgspec.structs.replace(before, label=settings.label)
        after = with_seeds(after, self._candidates(settings))
        has_seed = after.seeds[0] in before.seeds if after.seeds else not before.seeds
        if wipe or after.label != before.label or not has_seed:
            await self._remove_container(name)
            if wipe:  # The volume has the name of its container.
                await engine.remove_volume(self._nodes[name].container)
            await self._create(after, has_new_network=False)
        # Only the latest journal is copied at the end.
        await self._number_journal(name)
        await self.faults.start(name)
        self._numbered.discard(name)

    @property
    def _next_network(self) -> int:
        return max(node.network for node in self._plan.values()) + 1

    def _candidates(self, settings: NodeSettings) -> list[ComposeNode]:
        """Return the nodes that one with these settings may join, the running ones first."""
        nodes = sorted(self._nodes.values(), key=lambda node: node.condition != "running")
        return [self._plan[node.name] for node in nodes if settings.joins]

    async def _number_journal(self, name: str) -> None:
        if name not in self._numbered:
            self._numbered.add(name)
            await self._keep_journal(name, f"{name}.journal-{len(self.journals(name)) + 1}")

    async def _remove_container(self, name: str) -> None:
        """Remove an agent's container, and keep its journal and its log."""
        container, log = self._nodes[name].container, trio.Path(self._directory, f"{name}.log")
        await self._number_journal(name)
        await engine.save_log(container, Path(log), since="", names={})
        self._earlier_logs[name] += await log.read_bytes()
        await engine.remove_container(container)

    async def _create(self, node: ComposeNode, *, has_new_network: bool) -> None:
        """Create a node's containers, without starting its agent."""
        assert self._place is not None
        self._plan[node.name] = node
        network, agent = network_of(node.network), self._service_of(node.name)
        if has_new_network:
            await self._compose("up", "--detach", "--no-deps", network)
        await self._compose("up", "--no-start", "--no-deps", agent)
        names = (f"{self._project.name}-{service}" for service in (network, agent))
        containers = await engine.inspect(*names)
        added = [] if node.name in self._nodes else [self._add_node(node.name)]
        self._place.extend(added, containers)

    async def save_logs(self, directory: Path) -> None:
        if self._place is not None:
            await self._place.save_logs(directory, is_whole=True)
        for name, earlier in self._earlier_logs.items():
            log = trio.Path(directory, f"{name}.log")
            await log.write_bytes(earlier + await log.read_bytes())

    def journals(self, name: str) -> Sequence[Path]:
        """Return the journals copied from the node's container, one per agent process."""
        return self._journals.get(name, [])

    async def _compose(self, *words: str) -> None:
        path = self._directory / "docker-compose.json"
        async with self._composing:
            await trio.Path(path).write_bytes(compose_file(self._project, [*self._plan.values()]))
            await self._docker.run_compose(path, self._project.name, *words)
