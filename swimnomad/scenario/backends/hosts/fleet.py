"""A fleet of programs, each in its own network namespace."""

import shutil
import signal
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault
from swimnomad.base.prose import some_names
from swimnomad.clusters.program_node import ProgramFailed
from swimnomad.clusters.roster import Roster
from swimnomad.clusters.starting import wait_until_complete
from swimnomad.errors import OperationError
from swimnomad.live.cluster.spec import JOURNAL
from swimnomad.live.hosts.cpu_groups import CpuGroup
from swimnomad.live.hosts.network import HostNetwork, processes_on
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.products.launch import MemberSource, NodeSetup
from swimnomad.products.program import SEEDS_MAX
from swimnomad.protocol.cluster_views import MemberEntry
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.scenario.backends.agents.fleet import Fleet, can_replay
from swimnomad.scenario.backends.agents.kept_files import (
    journals_in,
    node_folder,
    note_added,
)
from swimnomad.scenario.backends.hosts.node import HostNode
from swimnomad.scenario.files.programs import programs_of, requirements_of
from swimnomad.scenario.files.real_programs import may_leave
from swimnomad.scenario.spec.agent_config import agent_settings
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import all_steps

START_TIME, START_TIME_EACH = 60.0, 3.0
"""Default seconds to wait for nodes to start: a base value, plus an amount per node."""


def _needs_default_lists(scenario: Scenario) -> bool:
    """Return whether the scenario looks at member lists, and no command says how to read one."""
    waits = [one.after for one in all_steps(scenario.steps) if isinstance(one.after, Condition)]
    has_source = any(program.members != MemberSource() for program in programs_of(scenario))
    checks = [one.args for one in scenario.expect] + [one.args for one in waits]
    return any(check.NEEDS_LISTS for check in checks) and not has_source


class HostsFleet(Fleet):
    """A fleet with one network namespace per node. It runs inside `live.hosts.isolation`.

    Args:
        scenario: The scenario.
        directory: The directory for all files.
        client: The HTTP client.
        nursery: The nursery in which logs are read.
        has_journals: Whether swimnomad's agents write journals.
        groups: The parent directory for cgroups, or None if no step needs them.
    """

    backend = "hosts"

    def __init__(
        self,
        scenario: Scenario,
        directory: Path,
        client: httpx.AsyncClient,
        nursery: trio.Nursery,
        *,
        has_journals: bool = False,
        groups: Path | None = None,
    ) -> None:
        self._directory, self._client, self._nursery = directory, client, nursery
        self._cluster = cluster = scenario.cluster
        self._has_journals = has_journals and can_replay(cluster)
        self._groups = groups
        self._network: HostNetwork | None = None
        self._settings: dict[str, NodeSettings] = {}
        self._api_faults: set[tuple[str, str]] = set()
        """The node and the name of each fault that an agent was asked to inject."""
        self._may_leave = may_leave(scenario)
        self._needs_lists = _needs_default_lists(scenario)
        self._has_commands = any(program.command for program in programs_of(scenario))
        self._may_fill = "small-disk" in requirements_of(scenario)
        products = [one.definition.name for one in programs_of(scenario) if one.definition]
        self._region = "global" if {"nomad", "swimnomad"} & set(products) else ""
        self._roster: Roster[HostNode] = Roster(has_known_names=True)
        self.roster, self.nodes, self.faults = self._roster, self._roster.nodes, self
        for number, name in enumerate(cluster.node_programs):
            self._add_node(name, number, cluster.node_settings(name))
        self.roster.index_addresses()

    def _add_node(self, name: str, number: int, settings: NodeSettings) -> None:
        directory = node_folder(self._directory, len(self.nodes))
        node = HostNode(name, number, settings.program, directory, self._client)
        node.member, node.aliases = f"{name}.{self._region}" if self._region else name, (name,)
        node.is_client = name in self._cluster.tool_nodes
        node.zone = self._cluster.node_places.get(name, "") if self._cluster.zones else ""
        self._settings[name] = settings
        self._roster.add(node)

    async def up(self, cluster: ScenarioCluster) -> None:
        """Create the network, start all members, and wait until they see each other."""
        names = list(self.nodes) if self._has_commands else []
        self._network = await trio.to_thread.run_sync(HostNetwork, len(self.nodes), names)
        # A program that cannot be told to join starts alone, when its seeds are already up.
        starting: list[HostNode] = []
        for node in self._services:
            if self._may_fill:
                await node.disk.mount()
            await self._spawn(node)
            starting.append(node)
            if "join" not in node.program.features:
                await self._wait_ready(starting)
                starting = []
        await self._wait_ready(starting)
        if self._services and all(node.has_member_list for node in self._services):
            await self._wait_complete()

    @property
    def _services(self) -> list[HostNode]:
        """The nodes that run neither tests nor other tools."""
        return [node for node in self.nodes.values() if not node.is_tool]

    async def start_tools(self) -> None:
        """Start the tests and the other tools, without waiting for them."""
        for node in self.nodes.values():
            if node.is_tool:
                await self._spawn(node)

    async def _wait_ready(self, nodes: Iterable[HostNode]) -> None:
        for node in nodes:
            has_source = node.program.launcher or node.program.members != MemberSource()
            if has_source or self._needs_lists:
                await node.wait_ready(self._timeout(node))
            else:
                await node.wait_settled(self._timeout(node))

    def _timeout(self, node: HostNode) -> float:
        return node.program.timeout or START_TIME + START_TIME_EACH * len(self.nodes)

    async def _wait_complete(self) -> None:
        """Wait until every node lists the others with its label as alive."""
        listed: dict[str, list[MemberEntry]] = {}

        async def count_alive(name: str) -> int:
            listed[name] = await self.nodes[name].members()
            return len({name, *self.roster.alive_in(listed[name])})

        timeout = max(map(self._timeout, self.nodes.values()))
        labels = {node.name: self._settings[node.name].label for node in self._services}
        try:
            await wait_until_complete(labels, count_alive, self.roster.introduce, timeout)
        except ProgramFailed:
            raise
        except OperationError:
            for node in self._services:
                members = listed.get(node.name, [])
                alive = self.roster.alive_in(members)
                if missing := [one.name for one in self._peers(node) if one.name not in alive]:
                    problem = f"did not list {some_names(missing)} as alive within {timeout:g} s"
                    unknown = (one.name for one in members if not self.roster.node_of(one))
                    if stranger := next(unknown, None):
                        problem += f"; it lists {stranger[:80]!r}, which matches no node"
                    raise node.error(problem) from None
            raise

    def _peers(self, node: HostNode) -> list[HostNode]:
        """Return the other nodes with the same label."""
        label = self._settings[node.name].label
        others = (one for one in self._services if one is not node)
        return [one for one in others if self._settings[one.name].label == label]

    async def _spawn(self, node: HostNode) -> None:
        cluster, peers, settings = self._cluster, self._peers(node), self._settings[node.name]
        if not settings.joins:
            peers = []
        seeds = [one for one in peers if one.is_running]
        if node.program.launcher:  # The products keep retrying, so a seed may start later.
            seeds += [one for one in peers if not one.is_running]
        del seeds[SEEDS_MAX:]
        if cluster.join_self and settings.is_server and settings.joins:
            seeds.append(node)
        setup = NodeSetup(
            name=node.name,
            host=node.host,
            directory=node.directory,
            data=node.directory / "data",
            seeds=tuple(f"{one.host}:{one.port}" for one in seeds),
            pool=tuple(f"{one.host}:{one.port}" for one in (node, *peers)),
            gossip=self._gossip(node),
            profile=cluster.profile,
            key=encode_key(settings.key),
            servers=cluster.expected_servers(node.name) if settings.is_server else 0,
            is_added_server=settings.is_server and node.name not in cluster.node_regions,
            may_leave=self._may_leave,
            region=self._region,
            zone=node.zone,
            journal=node.directory / JOURNAL if self._has_journals and not settings.key else None,
        )
        await node.start(setup, [f"{one.host}:{one.port}" for one in peers], self._nursery)

    def _gossip(self, node: HostNode) -> str:
        """Return a node's changed settings in the syntax of its product."""
        cluster, product = self._cluster, node.program.definition
        settings = self._settings[node.name]
        if node.is_own:
            return msgspec.json.encode(
                agent_settings(cluster, settings, takes_faults=True)
            ).decode()
        if product is None:
            return ""
        profile = "wan" if cluster.profile == "nomad" else cluster.profile
        defaults = product.values(None, profile, cluster.version)
        changed = {
            name: value
            for name, value in settings.values.items()
            if name in product.changeable and name != "encrypt" and value != defaults[name]
        }
        return product.render(changed, profile)

    async def down(self) -> None:
        """Stop all nodes. The network disappears with the sandbox."""
        with trio.CancelScope(shield=True):
            async with plain_nursery() as nursery:
                for node in self.nodes.values():
                    nursery.start_soon(node.stop)

    async def add(self, name: str, settings: NodeSettings) -> None:
        self._add_node(name, await trio.to_thread.run_sync(self._net.add_host, name), settings)
        self.roster.index_addresses()
        note_added(self._directory, name)
        if self._may_fill:
            await self.nodes[name].disk.mount()

    async def move(self, name: str) -> None:
        self.nodes[name].move(await trio.to_thread.run_sync(self._net.add_host, name))
        self.roster.index_addresses()

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        node = self.nodes[name]
        # The runner installs the link faults of a new process again.
        await trio.to_thread.run_sync(self._net.clear_faults, node.host)
        if wipe:
            shutil.rmtree(node.directory / "data", ignore_errors=True)
        product = settings.program.definition
        if settings.key != self._settings[name].key and not (product and product.keeps_keyring):
            # A stored keyring would take precedence.
            for keyring in node.directory.glob("data/**/*keyring"):
                keyring.unlink()
        self._settings[name], node.program = settings, settings.program
        await self._spawn(node)
        await self._wait_ready([] if node.is_tool else [node])

    async def leave(self, name: str) -> None:
        await self.nodes[name].leave()

    async def kill(self, name: str) -> None:
        await self.nodes[name].kill()

    async def pause(self, name: str) -> None:
        self.nodes[name].send_signal(signal.SIGSTOP)

    async def resume(self, name: str) -> None:
        self.nodes[name].send_signal(signal.SIGCONT)

    async def limit_cpu(self, name: str, share: float | None) -> None:
        """Limit a running node to this fraction of one CPU, or lift the limit if None.

        The limit does not survive a restart of the node.
        """
        assert self._groups is not None, "hosts_agents() must create the cgroup directory"
        node = self.nodes[name]
        group = CpuGroup(self._groups / node.host)
        group.limit(share)
        for pid in processes_on(node.number) if share is not None else ():
            group.add(pid)

    async def save_logs(self, directory: Path) -> None:
        for name, node in self.nodes.items():
            with suppress(FileNotFoundError):  # It has never been started.
                shutil.copy(node.directory / "log", directory / f"{name}.log")

    def journals(self, name: str) -> Sequence[Path]:
        return journals_in(self.nodes[name].directory)

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Inject a fault into the links of the node's host, or into its agent's API."""
        node = self.nodes[name]
        if fault.api:
            self._api_faults.add((name, fault_name))
            await node.set_shim_fault(fault_name, fault)
        else:
            await trio.to_thread.run_sync(self._net.set_fault, node.host, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        node = self.nodes[name]
        if (name, fault_name) in self._api_faults:
            await node.clear_shim_fault(fault_name)
        else:
            await trio.to_thread.run_sync(self._net.clear_fault, node.host, fault_name)

    @property
    def _net(self) -> HostNetwork:
        assert self._network is not None, "up() must be called first"
        return self._network
