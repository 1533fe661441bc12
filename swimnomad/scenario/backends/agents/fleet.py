"""What a backend of real agents needs from the machinery that runs them.

`AgentsBackend` does what is alike everywhere: it watches the agents' events, asks and tells them
things over HTTP, and knows what a scenario means by its words. A `Fleet` does what differs:
processes on loopback, hosts of network namespaces, containers.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Protocol

from swimnomad.base.faults import LinkFault
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.nomad.config.gossip_keys import encode_key
from swimnomad.scenario.runtime.backend import FIRST_KEY
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.settings import agent_keys


class Fleet(Protocol):
    """The nodes of one cluster, by their names in the scenario.

    Actions return when they are done. They raise `OperationError` if they fail, and `UsageError` if
    they make no sense at present or the machine cannot do them.
    """

    backend: str
    """The word after `--on`."""

    async def up(self, cluster: ScenarioCluster) -> None:
        """Start every node of `cluster.node_regions`, and wait until all of a label see each other.

        Agents are configured by `agent_settings(cluster)`, the cluster's profile and labels, and
        join by themselves. If this raises, `down` is called all the same.
        """
        ...

    async def down(self) -> None:
        """End every node, paused ones too, and leave nothing behind; there may be nothing yet."""
        ...

    async def start(self, name: str, *, wipe: bool, label: str | None) -> None:
        """Start a dead node at its address and wait until it answers; it joins by itself.

        Args:
            name: Of the node.
            wipe: Forget its data first, so that it comes back as a new node of the same name.
            label: Its label from now on, which also decides the nodes it joins; None: as before.
        """
        ...

    async def leave(self, name: str) -> None:
        """Let a node leave the pool, and wait until it has stopped."""
        ...

    async def kill(self, name: str) -> None:
        """End a node as a crash would, running or paused."""
        ...

    async def pause(self, name: str) -> None:
        """Let it stand still: it keeps its sockets and answers nobody."""
        ...

    async def resume(self, name: str) -> None:
        """Let a paused one go on."""
        ...

    def member_name(self, name: str) -> str:
        """What a node is called in the pool, as the events of agents name it: `s1.global`."""
        ...

    def place(self, name: str) -> AgentAddresses:
        """The address and ports at which the other nodes know it; the address never changes."""
        ...

    def http_url(self, name: str) -> str:
        """Where this process reaches its HTTP API: `http://127.0.0.1:4646`, without a path."""
        ...

    def journals(self, name: str) -> Sequence[Path]:
        """The journals of a node's lives, as far as there are any, once `down` is done."""
        ...

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        """Put a fault on a running node's links, or replace the one of that name.

        `fault.hosts` are addresses as `place` gives them; directions are as the node sees them.
        A node that was killed has lost its faults. Who leaves this to the shim inside of the agents
        starts them with `--allow-faults` and calls `AgentApi.set_fault`.
        """
        ...

    async def clear_fault(self, name: str, fault_name: str) -> None:
        """Remove a fault from a running node; an unknown one does not matter."""
        ...


def can_replay(cluster: ScenarioCluster) -> bool:
    """Whether journals of its agents are of use: those of encrypted gossip lack the keys."""
    return not cluster.encrypt


def agent_settings(cluster: ScenarioCluster) -> Mapping[str, object]:
    """What the configuration file of every agent says beyond flags, to be encoded as JSON."""
    gossip = {"scale": cluster.scale, "compat": cluster.compat, **agent_keys(cluster.overrides)}
    settings: dict[str, object] = {"gossip": gossip}
    server: dict[str, object] = {}
    if cluster.encrypt:
        server["encrypt"] = encode_key(FIRST_KEY)
    if cluster.raft_protocol != "2":
        server["raft_protocol"] = int(cluster.raft_protocol)
    if server:
        settings["server"] = server
    if cluster.raft:
        settings["autopilot"] = {"cleanup_dead_servers": cluster.cleanup}
        # The writes of scenarios are tokens, and nobody has one before the first is made.
        settings["acl"] = {"enabled": True, "enforced": False}
    return settings
