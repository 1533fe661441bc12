"""The interface between `AgentsBackend` and the environment that runs the agents.

`AgentsBackend` has the common logic: it follows the agents' events, calls their HTTP API and
implements the steps. A `Fleet` manages loopback processes, network namespaces or containers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Protocol

from msgspec.structs import asdict, replace

from swimnomad.base.faults import LinkFault
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.scenario.products.agent_settings import AgentDefaults
from swimnomad.scenario.spec.cluster import NodeSettings, ScenarioCluster
from swimnomad.scenario.spec.settings import agent_keys


class Fleet(Protocol):
    """The nodes of one cluster, identified by their names in the scenario.

    Methods return once the action is complete. They raise `OperationError` on failure, and
    `UsageError` if the action is invalid in the current state or unsupported on this machine.
    """

    backend: str
    """The backend's name, as passed to `--on`."""

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start all nodes, and wait until those with the same label see each other.

        Agents use `agent_settings(cluster)` with the cluster's profile and labels, and join
        automatically. `down` is called even if this method raises.
        """
        ...

    async def down(self) -> None:
        """Stop all nodes, including paused ones, and clean up. Safe to call before `up`."""
        ...

    async def start(self, name: str, settings: NodeSettings, *, wipe: bool) -> None:
        """Restart a dead node at its address, and wait until it responds. It joins automatically.

        Args:
            name: The node to restart.
            settings: Its settings. The label also determines the nodes that it joins.
            wipe: Whether to delete its data first, making it a new node with the same name.
        """
        ...

    async def leave(self, name: str) -> None:
        """Ask a node to leave the pool, and wait until it has stopped."""
        ...

    async def kill(self, name: str) -> None:
        """Kill a running or paused node, as in a crash."""
        ...

    async def pause(self, name: str) -> None:
        """Pause a node, so that it keeps its sockets open but does not respond."""
        ...

    async def resume(self, name: str) -> None:
        """Resume a paused node."""
        ...

    def member_name(self, name: str) -> str:
        """Return a node's member name as it appears in agent events, such as `s1.global`."""
        ...

    def place(self, name: str) -> AgentAddresses:
        """Return the address and ports at which other nodes reach a node."""
        ...

    def http_url(self, name: str) -> str:
        """Return the base URL of a node's HTTP API, such as `http://127.0.0.1:4646`."""
        ...

    def public_url(self, name: str) -> str | None:
        """Return the URL at which other programs on this machine reach a node's API, if any."""
        return None

    def journals(self, name: str) -> Sequence[Path]:
        """Return a node's journals, one per agent process. Call this after `down`."""
        return ()

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Add a fault to a running node's links, replacing any fault with the same name.

        `fault.hosts` are addresses from `place`, and directions are relative to the node. Killing a
        node clears its faults. To use the agents' built-in shim, a fleet starts them with
        `--allow-faults` and calls `AgentApi.set_fault`.
        """
        ...

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a fault from a running node. Unknown fault names are ignored."""
        ...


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
        timing = ("raft_protocol", "raft_multiplier")
        server |= {name: values[name] for name in timing if values[name] != usual[name]}
        settings["autopilot"] = {"cleanup_dead_servers": values["cleanup_dead_servers"]}
        # Scenario clients write ACL tokens, and start without a token of their own.
        settings["acl"] = {"enabled": True, "enforced": False}
    if server:
        settings["server"] = server
    if values["advertise_addr"]:
        settings["advertise"] = {"serf": values["advertise_addr"]}
    return settings
