"""A fleet of swimnomad agents and real Serf agents, each in its own network namespace."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.faults import LinkFault
from swimnomad.errors import OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.live.cluster.http_probe import alive_members, introduce
from swimnomad.live.cluster.local import JOIN_TARGETS_MAX, LocalCluster
from swimnomad.live.cluster.spec import NodeHost
from swimnomad.live.cluster.starting import wait_until_complete
from swimnomad.live.hosts.cpu_groups import CpuGroup
from swimnomad.live.hosts.network import HostNetwork, address_of, inside
from swimnomad.live.hosts.real_serf import RealSerf
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.nomad.config.tags import NOMAD_VERSION
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.agents.processes import ProcessFleet
from swimnomad.scenario.runtime.backend import FIRST_KEY
from swimnomad.scenario.spec.cluster import ScenarioCluster

START_TIME, START_TIME_EACH = 60.0, 3.0
"""Seconds to wait for all agents to see each other: a base value, plus an amount per node."""
_SERVER_TAGS = {
    **{"role": "nomad", "region": "global", "dc": "dc1"},
    **{"port": "4647", "vsn": "1", "build": NOMAD_VERSION},
}
"""Tags of a real Serf agent: Nomad's servers admit only members tagged as servers."""


class HostsFleet(ProcessFleet):
    """A fleet with one network namespace per node. It runs inside `live.hosts.isolation`."""

    backend = "hosts"

    def __init__(
        self,
        api: AgentApi,
        directory: Path,
        *,
        has_journals: bool = False,
        groups: Path | None = None,
    ) -> None:
        super().__init__(api, directory, has_journals=has_journals)
        self._groups = groups
        """Parent directory for cgroups, or None if no step needs them."""
        self._network: HostNetwork | None = None
        self._places: dict[str, AgentAddresses] = {}
        self.real: dict[str, RealSerf] = {}
        """The real Serf agents."""

    async def up(self, cluster: ScenarioCluster) -> None:
        """Create the network, start all agents, and wait until they see each other."""
        names = list(cluster.node_regions)
        self._places = {
            name: AgentAddresses(address_of(number)) for number, name in enumerate(names)
        }
        self._network = await trio.to_thread.run_sync(HostNetwork, len(names))
        real = cluster.real_serf
        ours = {name: number for number, name in enumerate(names) if name not in real}
        hosts = tuple(NodeHost(self._places[name], inside(number)) for name, number in ours.items())
        spec = msgspec.structs.replace(self._plan(cluster, list(ours)), hosts=hosts)
        timeout = START_TIME + START_TIME_EACH * len(names)
        self._cluster = await LocalCluster.up(spec, self._directory, timeout=timeout)
        for number, name in enumerate(names):
            if name in real:
                self.real[name] = self._real_agent(cluster, number, name)
                await self.real[name].start()
        if real:
            labels = {name: cluster.label_of(name) for name in names}
            await wait_until_complete(labels, self._count_alive, self._introduce, timeout)

    def _real_agent(self, cluster: ScenarioCluster, number: int, name: str) -> RealSerf:
        seeds = list(self._agents)[:JOIN_TARGETS_MAX]
        flags = [f"-profile={cluster.profile}", "-retry-interval=1s"]
        flags += [f"-retry-join={self._places[seed].serf}" for seed in seeds]
        flags += [f"-tag={key}={value}" for key, value in _SERVER_TAGS.items()]
        key = encode_key(FIRST_KEY) if cluster.encrypt else ""
        serf, folder = self._places[name].serf, self._directory / name
        return RealSerf(self.member_name(name), serf, inside(number), flags, folder, key)

    async def _introduce(self, name: str, to: str) -> None:
        """Join `name` to `to`, so that it learns that node's member list."""
        address = self._places[to].serf
        if name in self.real:
            with suppress(OperationError):
                await self.real[name].ask("join", str(address))
        else:
            await introduce(self._places[name].http, address)

    async def _count_alive(self, name: str) -> int:
        if name in self.real:
            return list((await self.real[name].statuses()).values()).count("alive")
        return await alive_members(self._places[name].http)

    async def down(self) -> None:
        """Stop all agents. The network and files disappear with the sandbox."""
        with trio.CancelScope(shield=True):
            for agent in self.real.values():
                await agent.kill()
            await super().down()

    async def start(self, name: str, *, wipe: bool, label: str | None) -> None:
        if name in self.real:
            await self.real[name].start(wipe=wipe)
        else:
            await super().start(name, wipe=wipe, label=label)

    async def leave(self, name: str) -> None:
        await (self.real[name].leave() if name in self.real else super().leave(name))
        await self._forget_faults(name)

    async def kill(self, name: str) -> None:
        await (self.real[name].kill() if name in self.real else super().kill(name))
        await self._forget_faults(name)

    async def _forget_faults(self, name: str) -> None:
        """Clear a node's link faults, which on this backend would outlive its process."""
        await trio.to_thread.run_sync(self._net.clear_faults, self._places[name].host)

    async def pause(self, name: str) -> None:
        if name in self.real:
            self.real[name].pause()
        else:
            await super().pause(name)

    async def resume(self, name: str) -> None:
        if name in self.real:
            self.real[name].resume()
        else:
            await super().resume(name)

    async def limit_cpu(self, name: str, share: float | None) -> None:
        """Limit a running agent to this fraction of one CPU, or lift the limit if None.

        The limit does not survive a restart of the agent.
        """
        assert self._groups is not None, "run_hosts() must create the cgroup directory"
        group = CpuGroup(self._groups / self._places[name].host)
        group.limit(share)
        if share is not None:
            real = self.real.get(name)
            group.add(self._up.pid(self._agents[name]) if real is None else real.pid)

    def place(self, name: str) -> AgentAddresses:
        """Return the node's host address with the default ports."""
        return self._places[name]

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Inject a fault into the links of the node's host."""
        host = self._places[name].host
        await trio.to_thread.run_sync(self._net.set_fault, host, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        host = self._places[name].host
        await trio.to_thread.run_sync(self._net.clear_fault, host, fault_name)

    @property
    def _net(self) -> HostNetwork:
        assert self._network is not None, "up() must be called first"
        return self._network
