"""The fixture's real agents, as the `Fleet` of a run."""

import shutil
import uuid
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import httpx
import trio
from msgspec.structs import replace

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.local.base import REGISTRATION_TIME
from swimnomad.clusters.places.local.readiness import (
    wait_for_clients,
    wait_for_leader,
    wait_for_members,
)
from swimnomad.clusters.roster import Roster
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.agent_addresses import SHARED_ADDRESS, AgentAddresses, further_places
from swimnomad.live.logs.log import AgentLog, LogLine, encoded, level_of
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import Ports
from swimnomad.products.program import OWN_AGENT, SEEDS_MAX
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.testing.hosted_agent import THREADS_MAX, AgentThread, HostedAgent
from swimnomad.testing.options import Options, Secrets, load_policies


class ThreadFleet(Fleet):
    """Agents in threads of this process.

    Attributes:
        configs: The configuration of each agent, with the ports that it has bound.
        secrets: The tokens of `Options.acl`, once `up` has returned.
        on_exit: Receives the name and the exit status of an agent that stops without being killed.
    """

    backend = "live"
    on_exit: Callable[[str, int], None]

    def __init__(
        self,
        options: Options,
        configs: Sequence[AgentConfig],
        directory: Path,
        client: httpx.AsyncClient,
        nursery: trio.Nursery,
    ) -> None:
        self._nursery = nursery
        self._options, self._directory, self._client = options, directory, client
        self._secret = client.headers["X-Nomad-Token"] = str(uuid.uuid4())
        self._roster: Roster[AttachedNode] = Roster(has_known_names=True)
        self.roster, self.faults = self._roster, self
        self.configs: dict[str, AgentConfig] = {}
        self.secrets: Secrets = {}
        self._agents: dict[str, HostedAgent] = {}
        self._logs: defaultdict[str, list[LogLine]] = defaultdict(list)
        for config in configs:
            self._configure(config.node_name, config)

    def _configure(self, name: str, config: AgentConfig) -> None:
        """Keep a node's configuration, and put its addresses into the roster."""
        self.configs[name], usual = config, Ports()
        node = self._roster.nodes.get(name) or AttachedNode(name, "", OWN_AGENT)
        node.client, node.host = self._client, config.bind_addr
        node.ports |= {usual.rpc: config.ports.rpc, usual.serf: config.ports.serf}
        node.agent_name, node.member = config.node_name, config.member_name
        node.is_server, node.is_client = config.server.enabled, not config.server.enabled
        node.public_url = f"{'https' if config.tls.http else 'http'}://{config.bind('http')}"
        self._roster.add(node)
        self._roster.index_addresses()

    async def up(self, cluster: ScenarioCluster) -> None:
        servers, options = self._roster.members, self._options
        for name in servers:
            await self._start(name)
        labels = {name: self.configs[name].gossip.label for name in servers}
        await wait_for_members(self._roster, labels, self._check_running)
        if options.elects:
            await wait_for_leader(servers.values(), self._check_running)
        if (policies := options.acl) is not None:
            first = self._agents[next(iter(servers))]
            self.secrets = await first.call(lambda agent: load_policies(agent.facade, policies))
            await run_for_each(self._wait_for_tokens, servers)
        clients = [node for node in self._roster.nodes.values() if node.is_client]
        for node in clients:
            await self._start(node.name)
        await wait_for_clients(clients, self._check_running)

    async def _wait_for_tokens(self, name: str) -> None:
        """Wait until a server has applied the writes of the tokens."""
        raft = self._agents[name].agent.raft
        while raft and not all(map(raft.state.token_of_secret, self.secrets.values())):  # noqa: ASYNC110
            await trio.sleep(0.01)

    def _check_running(self, node: AttachedNode) -> None:
        if not self._agents[node.name].is_running:
            raise OperationError(f"node {node.name} has stopped", may_have_happened=True)

    async def _start(self, name: str, *, joins: bool = True) -> None:
        config = given = self.configs[name]
        known = [one for one in self._agents if one != name and one in self._roster.members]
        known.sort(key=lambda one: not self._agents[one].is_running)
        peers = [self.configs[one] for one in known]
        seeds: tuple[str, ...] = ()
        if not config.server.enabled:
            servers = tuple(str(peer.advertised("rpc")) for peer in peers)
            config = replace(config, client=replace(config.client, servers=servers))
        elif joins:
            seeds = tuple(str(peer.advertised("serf")) for peer in peers[:SEEDS_MAX])
        log = AgentLog(level_of(config.log_level))
        log.add_sink(self._logs[name].append)
        kind = AgentThread if list(self.configs).index(name) < THREADS_MAX else HostedAgent
        hosted = kind(config, log, self._secret, seeds)
        hosted.on_exit = partial(self.on_exit, name)
        await hosted.start(self._nursery)
        self._agents[name] = hosted
        # Keep the bound ports, so that a restart reuses the same address.
        self._configure(name, replace(given, ports=hosted.agent.config.ports))
        self._roster.nodes[name].ports[Ports().http] = hosted.observer_port

    async def down(self) -> None:
        with trio.CancelScope(shield=True):
            await run_for_each(self.kill, list(self._agents))

    def _new_place(self) -> AgentAddresses:
        taken = [AgentAddresses(config.bind_addr, config.ports) for config in self.configs.values()]
        return next(further_places(taken, ()))

    async def add(self, name: str, settings: NodeSettings) -> None:
        make = partial(self._options.agent_config, is_server=True)
        config = make(name, self._new_place(), self._directory)
        self._configure(name, replace(config, server=replace(config.server, bootstrap_expect=0)))

    async def move(self, name: str) -> None:
        place = self._new_place()
        self._configure(name, replace(self.configs[name], bind_addr=place.host, ports=place.ports))

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        config, node = self.configs[name], self._roster.nodes[name]
        if wipe and Path(config.data_dir).is_relative_to(self._directory):
            shutil.rmtree(config.data_dir, ignore_errors=True)
        if settings.label:
            self.configs[name] = replace(
                config, gossip=replace(config.gossip, label=settings.label)
            )
        await self._start(name, joins=settings.joins)
        if node.is_client:
            with suppress(OperationError):  # A client cannot register while there is no leader.
                await wait_for_clients([node], self._check_running, REGISTRATION_TIME)

    async def save_logs(self, directory: Path) -> None:
        for name, lines in self._logs.items():
            text = b"".join(encoded(line, as_json=False) for line in list(lines))
            await trio.Path(directory, f"{name}.log").write_bytes(text)

    # --- `FaultInjector` implementation -----------------------------------------------------------

    async def leave(self, name: str) -> None:
        await self._agents[name].call(lambda agent: agent.facade.leave())
        await self._agents[name].wait()

    async def kill(self, name: str) -> None:
        await self._agents[name].kill()

    async def pause(self, name: str) -> None:
        self._agents[name].pause()

    async def resume(self, name: str) -> None:
        self._agents[name].resume()

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        if fault.hosts and len({node.host for node in self._roster.nodes.values()}) == 1:
            raise UsageError(SHARED_ADDRESS)
        await self._roster.nodes[name].set_shim_fault(fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        await self._roster.nodes[name].clear_shim_fault(fault_name)
