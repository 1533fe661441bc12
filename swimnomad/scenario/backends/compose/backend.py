"""Runs scenarios in a temporary Compose project, with network faults injected by the kernel."""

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
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster

READY_TIMEOUT = 120.0
"""Seconds to wait for all agents to see each other."""
ANSWER_TIMEOUT = 30.0
LEAVE_TIMEOUT = 20.0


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

        def make_fleet(api: AgentApi, _nursery: object) -> ComposeFleet:
            return ComposeFleet(engine, api, Path(folder), keep_in)

        return run_on_fleet(scenario, facts, seed, make_fleet)


class ComposeFleet:
    """A Compose project with two containers per node. See `project.py`."""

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
        """Start all containers, and wait until agents with the same label see each other."""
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
        """Save logs and journals if requested, then remove all of this run's Docker resources."""
        await undisturbed(self._down)

    async def _down(self) -> None:
        try:
            if self._keep_in is not None:
                await self._keep(trio.Path(self._keep_in))
        finally:
            await remove_marked(self._engine, self._project.owner)

    async def _keep(self, folder: trio.Path) -> None:
        """Copy the logs and journals of all agents, including dead ones, into `folder`."""
        await folder.mkdir(parents=True, exist_ok=True)
        # Stop gracefully, so that the agents flush their journals.
        with suppress(OperationError):  # Some containers may not exist.
            await self._engine.run("stop", "--time", "5", *map(self._agent, self._numbers))
        for name in self._numbers:
            log = await self._engine.logs(self._agent(name))
            await (folder / f"{name}.log").write_bytes(log)
            await self._keep_journal(name, f"{name}.journal")

    async def _keep_journal(self, name: str, file: str) -> None:
        """Copy the journal of an agent's current or most recent process."""
        if self._keep_in is None or not self._project.has_journals:
            return
        await trio.Path(self._keep_in).mkdir(parents=True, exist_ok=True)
        source, kept = f"{self._agent(name)}:{JOURNAL}", self._keep_in / file
        with suppress(OperationError):  # An agent that never started has no journal.
            await self._engine.run("cp", source, str(kept))
            if kept.stat().st_size:  # It is empty if the agent was killed before the first flush.
                self._journals.setdefault(name, []).append(kept)

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Restart a dead agent in its existing network namespace."""
        if self._faults.pop(name, None):  # Faults end with the process on every backend.
            await self._filter(name)
        # The new process would overwrite the journal.
        await self._keep_journal(name, f"{name}.journal-{len(self.journals(name)) + 1}")
        container = self._agent(name)
        is_new = wipe or settings.label != self._labels[self._numbers[name]]
        self._labels[self._numbers[name]] = settings.label
        if is_new:
            await self._engine.run("rm", "--force", container)
        if wipe:  # The volume has the same name as its container.
            await self._engine.run("volume", "rm", container)
        if is_new:
            await self._compose("up", "--detach", "--no-deps", agent_of(self._numbers[name]))
        else:
            await self._engine.run("start", container)
        await wait_for_answer(name, self._http_of(name), self._check_running, ANSWER_TIMEOUT)

    async def leave(self, name: str) -> None:
        """Ask an agent to leave, and wait for its container to exit."""
        try:
            await ask(self._http_of(name), "/v1/swimnomad/leave", "PUT")
        except NoAnswer as error:
            text = f"{name} did not confirm that it left: {error}"
            raise OperationError(text, may_have_happened=True) from None
        await self._engine.run("wait", self._agent(name), timeout=LEAVE_TIMEOUT)

    async def kill(self, name: str) -> None:
        """Send SIGKILL to the agent's container."""
        await self._engine.run("kill", self._agent(name))

    async def pause(self, name: str) -> None:
        """Pause the agent's container."""
        await self._engine.run("pause", self._agent(name))

    async def resume(self, name: str) -> None:
        """Unpause the agent's container."""
        await self._engine.run("unpause", self._agent(name))

    def member_name(self, name: str) -> str:
        """Return the node's member name, `NAME.REGION`."""
        return f"{name}.{self._project.cluster.node_regions[name]}"

    def place(self, name: str) -> AgentAddresses:
        """Return the node's addresses on the project's network."""
        return AgentAddresses(self._hosts[self._numbers[name]])

    def http_url(self, name: str) -> str:
        """Return the URL at which the node's HTTP API is published."""
        return f"http://{self._http_of(name)}"

    def journals(self, name: str) -> Sequence[Path]:
        """Return the journals copied from the node's container, one per agent process."""
        return self._journals.get(name, [])

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Inject a fault with nftables, and leave the parts it cannot express to the agent."""
        faults = self._faults.setdefault(name, {})
        before, faults[fault_name] = faults.get(fault_name), fault
        await self._filter(name)
        if rest := carriers_part(fault):
            await self._api.set_fault(self.http_url(name), fault_name, rest)
        elif before and carriers_part(before):
            await self._api.clear_fault(self.http_url(name), fault_name)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a fault from both nftables and the agent."""
        fault = self._faults.get(name, {}).pop(fault_name, None)
        if fault is None:
            return
        await self._filter(name)
        if carriers_part(fault):
            await self._api.clear_fault(self.http_url(name), fault_name)

    async def _filter(self, name: str) -> None:
        """Replace the node's nftables rules with the rules for its current faults."""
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
