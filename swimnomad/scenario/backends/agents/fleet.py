"""The interface between `AgentsBackend` and the environment that runs the agents.

`AgentsBackend` has the common logic: it follows the agents' events, calls their HTTP API and
implements the steps. A `Fleet` manages loopback processes, network namespaces or containers.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import asdict, replace

from swimnomad.base.durations import duration_text
from swimnomad.base.faults import LinkFault
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.clusters.views import Listed, MemberEntry
from swimnomad.errors import OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.nomad.config.blocks import Ports
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.products.agent_settings import HEARTBEAT_TYPES, AgentDefaults
from swimnomad.products.logs.messages import host_of
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster
from swimnomad.scenario.spec.settings import agent_keys


class Fleet(ABC):
    """The nodes of one cluster, identified by their names in the scenario.

    Methods return once the action is complete. They raise `OperationError` on failure, and
    `UsageError` if the action is invalid in the current state or unsupported on this machine.
    """

    backend: str
    """The backend's name, as passed to `--on`."""
    nodes: Mapping[str, ProgramNode]
    """The members of the gossip pool."""
    _known_as: dict[str, str]
    """The node behind each name, member name and address."""

    @abstractmethod
    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all nodes, and wait until those with the same label see each other.

        Agents use `agent_settings(cluster)` with the cluster's profile and labels, and join
        automatically. `down` is called even if this method raises.
        """

    @abstractmethod
    async def down(self) -> None:
        """Stop all nodes, including paused ones, and clean up. Safe to call before `up`."""

    @abstractmethod
    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Restart a dead node at its address, and wait until it responds. It joins automatically.

        Args:
            name: The node to restart.
            settings: Its settings. The label also determines the nodes that it joins.
            wipe: Whether to delete its data first, making it a new node with the same name.
        """

    @abstractmethod
    async def leave(self, name: str) -> None:
        """Ask a node to leave the pool, and wait until it has stopped."""

    @abstractmethod
    async def kill(self, name: str) -> None:
        """Kill a running or paused node, as in a crash."""

    @abstractmethod
    async def pause(self, name: str) -> None:
        """Pause a node, so that it keeps its sockets open but does not respond."""

    @abstractmethod
    async def resume(self, name: str) -> None:
        """Resume a paused node."""

    @abstractmethod
    def member_name(self, name: str) -> str:
        """Return a node's member name as it appears in agent events, such as `s1.global`."""

    def public_url(self, name: str) -> str | None:
        """Return the URL at which other programs on this machine reach a node's API, if any."""
        return None

    def journals(self, name: str) -> Sequence[Path]:
        """Return a node's journals, one per agent process. Call this after `down`."""
        return ()

    @abstractmethod
    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a running node's links, replacing any fault with the same name.

        `fault.hosts` are addresses from `place`, and directions are relative to the node. Killing a
        node clears its faults. To use the agents' built-in shim, a fleet starts them with
        `--allow-faults` and calls `AgentApi.set_fault`.
        """

    @abstractmethod
    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a fault from a running node. Unknown fault names are ignored."""

    def node_named(self, word: str) -> str | None:
        """Return the node with this name, member name or address, if there is one."""
        return self._known_as.get(word) or self._known_as.get(host_of(word))

    def node_of(self, member: MemberEntry) -> str | None:
        """Return the node behind an entry of a member list, if there is one."""
        return self.node_named(member.name) or self.node_named(member.address)

    def statuses(self, members: Iterable[MemberEntry]) -> dict[str, Listed]:
        """Return the status of each node in a member list."""
        found: dict[str, Listed] = {}
        for member in members:
            # Alertmanager takes a new name at each start, so a node can be listed twice.
            if (name := self.node_of(member)) and found.get(name) != "alive":
                found[name] = member.status
        return found

    def place(self, name: str) -> AgentAddresses:
        """Return the node's address and gossip port. The other ports are those of swimnomad."""
        node, usual = self._node(name), Ports()
        http, rpc = (node.ports.get(port, port) for port in (usual.http, usual.rpc))
        return AgentAddresses(node.host, Ports(http, rpc, node.port))

    def _node(self, name: str) -> ProgramNode:
        return self.nodes[name]

    def client_at(self, registered: str, address: str) -> str | None:
        """Return the Nomad client that has registered with this name and address, if any."""
        return None

    def http_url(self, name: str) -> str:
        return f"http://{self.place(name).http}"

    def _alive_in(self, members: Iterable[MemberEntry]) -> list[str]:
        return [name for name, status in self.statuses(members).items() if status == "alive"]

    async def _introduce(self, name: str, to: str) -> None:
        """Join `name` to `to`, so that it learns that node's member list."""
        if "join" in self.nodes[name].program.features:
            with suppress(OperationError):
                await self.nodes[name].request("join", target=str(self.place(to).serf))


def can_replay(cluster: ScenarioCluster) -> bool:
    """Return whether the agents' journals can be replayed. Journals omit encryption keys."""
    return not cluster.encrypt


def agent_settings(
    cluster: ScenarioCluster, node: NodeSettings | None = None
) -> Mapping[str, object]:
    """Return the JSON configuration of one agent, or of all, in addition to the flags."""
    node = node or replace(cluster.node_settings(""), label="")
    values = node.values
    gossip = {"scale": cluster.scale, "compat": cluster.compat, **agent_keys(node.gossip)}
    settings: dict[str, object] = {
        "gossip": {**gossip, "label": node.label} if node.label else gossip
    }
    server: dict[str, object] = {"encrypt": encode_key(node.key)} if node.key else {}
    if cluster.raft:
        usual = asdict(AgentDefaults())
        timing = ("raft_protocol", "raft_multiplier", *HEARTBEAT_TYPES)
        server |= {
            name: duration_text(value) if isinstance(value, float) else value
            for name in timing
            if (value := values[name]) != usual[name]
        }
        settings["autopilot"] = {"cleanup_dead_servers": values["cleanup_dead_servers"]}
        # Scenario clients write ACL tokens, and start without a token of their own.
        settings["acl"] = {"enabled": True, "enforced": False}
    if server:
        settings["server"] = server
    if values["advertise_addr"]:
        settings["advertise"] = {"serf": values["advertise_addr"]}
    return settings
