"""The base class of fleets whose nodes may run any program."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress

from swimnomad.errors import OperationError
from swimnomad.live.cluster.agent_addresses import AgentAddresses
from swimnomad.nomad.config.blocks import Ports
from swimnomad.scenario.backends.agents.fleet import Fleet
from swimnomad.scenario.backends.agents.listings import Listed, MemberEntry
from swimnomad.scenario.backends.agents.program_node import ProgramNode
from swimnomad.scenario.logs.messages import host_of


class ProgramFleet(Fleet):
    """A fleet that matches the entries of member lists to its nodes."""

    nodes: Mapping[str, ProgramNode]
    _known_as: dict[str, str]
    """The node behind each name, member name and address."""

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
        node, usual = self.nodes[name], Ports()
        http, rpc = (node.ports.get(port, port) for port in (usual.http, usual.rpc))
        return AgentAddresses(node.host, Ports(http, rpc, node.port))

    def http_url(self, name: str) -> str:
        return f"http://{self.place(name).http}"

    def _alive_in(self, members: Iterable[MemberEntry]) -> list[str]:
        return [name for name, status in self.statuses(members).items() if status == "alive"]

    async def _introduce(self, name: str, to: str) -> None:
        """Join `name` to `to`, so that it learns that node's member list."""
        if "join" in self.nodes[name].program.features:
            with suppress(OperationError):
                await self.nodes[name].request("join", target=str(self.place(to).serf))
