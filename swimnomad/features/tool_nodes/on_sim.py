"""The `sim` backend of Raft servers beside which some nodes run the user's tools."""

from collections.abc import Sequence

from swimnomad.features.api.on_sim import api_of
from swimnomad.features.apps.on_sim import ProcessBackend
from swimnomad.features.apps.processes.hosting import Processes
from swimnomad.features.clients.on_sim import ClientBackend
from swimnomad.features.tool_nodes.http_port import HttpPort
from swimnomad.scenario.backends.shared.quiet_period import OwnCode
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.sim.host import Host


class ToolBackend(ProcessBackend, ClientBackend):
    """Runs each tool on a host that has no gossip core, and opens the agents' HTTP ports."""

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return True

    def _add_parts(self, cluster: ScenarioCluster) -> None:
        super()._add_parts(cluster)
        self.parts.append(OwnCode(self, self.facts, cluster))
        self.processes = Processes(
            self.world, self._application(), self.cores.program_of, self.stream, self._outputs()
        )
        self.world.boot_observers.append(self._on_boot)

    async def _boot_nodes(self, cluster: ScenarioCluster) -> None:
        await super()._boot_nodes(cluster)
        regions = cluster.node_regions
        self.processes.add_hosts((name, regions[name]) for name in cluster.tool_nodes)

    async def start_tools(self) -> None:
        for name in self.spec.tool_nodes:
            self.processes.spawn(name)

    def _on_boot(self, host: Host) -> None:
        self.processes.note_address(host)
        HttpPort.open(api_of(self), host)

    def _is_tool(self, name: str) -> bool:
        return name in self.facts.nodes.tools

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        if self._is_tool(name):
            self.world.clear_faults(name)
            self.processes.spawn(name)
        else:
            await super().restart(
                name, settings, same_data=same_data, new_address=new_address, join=join
            )

    async def kill(self, name: str) -> None:
        if self._is_tool(name):
            self.processes.kill(name)
        else:
            await super().kill(name)

    async def pause(self, name: str) -> None:
        if self._is_tool(name):
            self.processes.pause(name)
        else:
            await super().pause(name)

    async def resume(self, name: str) -> None:
        if self._is_tool(name):
            self.processes.resume(name)
        else:
            await super().resume(name)

    def api_name_of(self, name: str) -> str:
        return name if self._is_tool(name) else super().api_name_of(name)
