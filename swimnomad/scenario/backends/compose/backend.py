"""Scenarios in containers: a Compose project of their own, whose network the kernel makes worse."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import trio  # noqa: TID251 - real containers live in real time

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.cluster.http_probe import NoAnswer, alive_members, ask, introduce
from swimnomad.live.cluster.starting import wait_for_answer, wait_until_complete
from swimnomad.live.hosts.filter import carriers_part
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.backend import run_on_fleet
from swimnomad.scenario.backends.agents.fleet import can_replay
from swimnomad.scenario.backends.compose.engine import ContainerEngine, reason_in, undisturbed
from swimnomad.scenario.backends.compose.leftovers import own_mark, remove_leftovers, remove_marked
from swimnomad.scenario.backends.compose.links import node_rules
from swimnomad.scenario.backends.compose.project import (
    JOURNAL,
    Project,
    agent_of,
    compose_file,
    network_of,
)
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.cluster import ScenarioCluster

READY_TIMEOUT = 120.0
"""Seconds until all agents must see each other."""
ANSWER_TIMEOUT = 30.0
LEAVE_TIMEOUT = 20.0


def run_compose(scenario: Scenario, facts: Facts, seed: int, keep_in: Path | None) -> Result:
    """Run a scenario in containers; see `run_on_fleet`.

    Args:
        scenario: What to run.
        facts: Where to note what nodes see.
        seed: What steps draw their choices from.
        keep_in: Folder for the logs and journals of all agents; None: they are not kept.
    """
    engine = ContainerEngine.find()
    with TemporaryDirectory(prefix="swimnomad-") as folder:

        def make_fleet(api: AgentApi) -> ComposeFleet:
            return ComposeFleet(engine, api, Path(folder), keep_in)

        return run_on_fleet(scenario, facts, seed, make_fleet)


class ComposeFleet:
    """A Compose project with two containers a node; see `compose_project`."""

    backend = "compose"

    def __init__(
        self, engine: ContainerEngine, api: AgentApi, directory: Path, keep_in: Path | None = None
    ) -> None:
        self._engine = engine
        self._api = api
        self._file = directory / "docker-compose.json"
        self._keep_in = keep_in
        name = f"swimnomad-{secrets.token_hex(4)}"
        self._project = Project(name, engine.image, own_mark(name), ScenarioCluster())
        self._numbers: dict[str, int] = {}
        self._labels: list[str] = []
        self._hosts: list[str] = []
        self._http: list[Address] = []
        self._faults: dict[str, dict[str, LinkFault]] = {}
        self._journals: dict[str, list[Path]] = {}

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all containers, and wait until all agents of a label see each other."""
        await remove_leftovers(self._engine)
        self._project = msgspec.structs.replace(
            self._project,
            cluster=cluster,
            has_journals=self._keep_in is not None and can_replay(cluster),
        )
        names = list(cluster.node_regions)
        self._numbers = {name: number for number, name in enumerate(names)}
        self._labels = [cluster.label_of(name) for name in names]
        await self._compose("up", "--detach")
        await self._learn_addresses()
        labels = dict(zip(names, self._labels, strict=True))
        await wait_until_complete(labels, self._count_alive, self._introduce, READY_TIMEOUT)

    async def _learn_addresses(self) -> None:
        containers = [f"{self._project.name}-{network_of(one)}" for one in self._numbers.values()]
        answer = await self._engine.run("inspect", *containers)
        for container in msgspec.json.decode(answer):
            settings = container["NetworkSettings"]
            (network,) = settings["Networks"].values()
            (binding,) = settings["Ports"]["4646/tcp"]
            self._hosts.append(network["IPAddress"])
            self._http.append(Address(binding["HostIp"], int(binding["HostPort"])))

    async def _count_alive(self, name: str) -> int:
        try:
            return await alive_members(self._http_of(name))
        except NoAnswer:
            await self._check_running(name)
            raise

    async def _introduce(self, name: str, to: str) -> None:
        await introduce(self._http_of(name), self.place(to).serf)

    async def down(self) -> None:
        """Save what shall be kept, and remove all that has this run's mark."""
        await undisturbed(self._down)

    async def _down(self) -> None:
        try:
            if self._keep_in is not None:
                await self._keep(trio.Path(self._keep_in))
        finally:
            await remove_marked(self._engine, self._project.owner)

    async def _keep(self, folder: trio.Path) -> None:
        """Save what agents have written, those that are dead now included."""
        await folder.mkdir(parents=True, exist_ok=True)
        # Asked to stop they write down what they have in hand; a killed one could not.
        with suppress(OperationError):  # not all may be there
            await self._engine.run("stop", "--time", "5", *map(self._agent, self._numbers))
        for name in self._numbers:
            log = await self._engine.logs(self._agent(name))
            await (folder / f"{name}.log").write_bytes(log)
            await self._keep_journal(name, f"{name}.journal")

    async def _keep_journal(self, name: str, file: str) -> None:
        """Save what an agent has written down in its present or last life."""
        if self._keep_in is None or not self._project.has_journals:
            return
        await trio.Path(self._keep_in).mkdir(parents=True, exist_ok=True)
        source, kept = f"{self._agent(name)}:{JOURNAL}", self._keep_in / file
        with suppress(OperationError):  # one that never started has none
            await self._engine.run("cp", source, str(kept))
            if kept.stat().st_size:  # one that was killed early has written down nothing yet
                self._journals.setdefault(name, []).append(kept)

    async def start(self, name: str, *, wipe: bool, label: str | None) -> None:
        """Start a dead agent in its old network."""
        if self._faults.pop(name, None):  # faults end with the process, as everywhere
            await self._filter(name)
        # The next life would write over it.
        await self._keep_journal(name, f"{name}.journal-{len(self.journals(name)) + 1}")
        container = self._agent(name)
        if wipe or label is not None:
            await self._engine.run("rm", "--force", container)
        if wipe:  # the volume has the name of its container
            await self._engine.run("volume", "rm", container)
        if label is not None:
            self._labels[self._numbers[name]] = label
        if wipe or label is not None:
            await self._compose("up", "--detach", "--no-deps", agent_of(self._numbers[name]))
        else:
            await self._engine.run("start", container)
        await wait_for_answer(name, self._http_of(name), self._check_running, ANSWER_TIMEOUT)

    async def leave(self, name: str) -> None:
        """Let it leave, and wait until its container has ended."""
        try:
            await ask(self._http_of(name), "/v1/swimnomad/leave", "PUT")
        except NoAnswer as error:
            text = f"{name} did not confirm that it left: {error}"
            raise OperationError(text, may_have_happened=True) from None
        await self._engine.run("wait", self._agent(name), timeout=LEAVE_TIMEOUT)

    async def kill(self, name: str) -> None:
        """SIGKILL for all of its container."""
        await self._engine.run("kill", self._agent(name))

    async def pause(self, name: str) -> None:
        """Freeze its container."""
        await self._engine.run("pause", self._agent(name))

    async def resume(self, name: str) -> None:
        """Thaw it."""
        await self._engine.run("unpause", self._agent(name))

    def member_name(self, name: str) -> str:
        """Its own name, and its region."""
        return f"{name}.{self._project.cluster.node_regions[name]}"

    def place(self, name: str) -> AgentAddresses:
        """Its address in the project's network."""
        return AgentAddresses(self._hosts[self._numbers[name]])

    def http_url(self, name: str) -> str:
        """Where its HTTP API is published."""
        return f"http://{self._http_of(name)}"

    def journals(self, name: str) -> Sequence[Path]:
        """Those that were saved from the containers, one for each of its lives."""
        return self._journals.get(name, [])

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Let the kernel do what its filter can in the node's network, and the agent the rest."""
        faults = self._faults.setdefault(name, {})
        before, faults[fault_name] = faults.get(fault_name), fault
        await self._filter(name)
        if rest := carriers_part(fault):
            await self._api.set_fault(self.http_url(name), fault_name, rest)
        elif before and carriers_part(before):
            await self._api.clear_fault(self.http_url(name), fault_name)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove it from where it is."""
        fault = self._faults.get(name, {}).pop(fault_name, None)
        if fault is None:
            return
        await self._filter(name)
        if carriers_part(fault):
            await self._api.clear_fault(self.http_url(name), fault_name)

    async def _filter(self, name: str) -> None:
        """Put the kernel's part of a node's faults in force, and nothing else."""
        rules = node_rules(self.place(name).host, self._faults.get(name, {}))
        container = f"{self._project.name}-{network_of(self._numbers[name])}"
        await self._engine.run("exec", "--interactive", container, "nft", "-f", "-", stdin=rules)

    async def _compose(self, *words: str) -> None:
        await trio.Path(self._file).write_bytes(compose_file(self._project, self._labels))
        await self._engine.run_compose(str(self._file), self._project.name, *words)

    def _agent(self, name: str) -> str:
        return f"{self._project.name}-{agent_of(self._numbers[name])}"

    def _http_of(self, name: str) -> Address:
        return self._http[self._numbers[name]]

    async def _check_running(self, name: str) -> None:
        agent = self._agent(name)
        state = await self._engine.run("inspect", "--format", "{{.State.Status}}", agent)
        if state == "exited":
            last = reason_in(await self._engine.logs(agent))
            raise OperationError(f"{name} stopped: {last}", may_have_happened=True)
