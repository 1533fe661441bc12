"""The nodes of a cluster, with lookup by name and by address."""

from collections.abc import Container, Iterable
from contextlib import suppress
from typing import Generic, TypeVar

from swimnomad.clusters.program_node import ProgramNode
from swimnomad.errors import OperationError
from swimnomad.products.logs.messages import host_of
from swimnomad.protocol.cluster_views import Listed, MemberEntry

Node_co = TypeVar("Node_co", bound=ProgramNode, covariant=True)


class Roster(Generic[Node_co]):  # noqa: UP046 - its dicts would make the inferred type invariant
    """The nodes of a cluster.

    Args:
        nodes: The nodes, in natural order.
        has_known_names: Whether we chose the member names. Otherwise they may be random, so a live
            member is identified by its address.

    Attributes:
        nodes: All nodes by name, including Nomad's clients.
        members: The nodes that gossip. A caller may remove those that do not take part.
        has_strangers: Whether other members may share an IP address with one of these.
    """

    def __init__(self, nodes: Iterable[Node_co] = (), *, has_known_names: bool = False) -> None:
        self.nodes = {node.name: node for node in nodes}
        self.members = {name: node for name, node in self.nodes.items() if not node.is_client}
        self.has_strangers = False
        self._has_known_names = has_known_names
        self.index_addresses()

    def add[Node: ProgramNode](self: Roster[Node], node: Node) -> None:
        """Add a node, or make it a member again. Call `index_addresses` afterwards."""
        self.nodes[node.name] = node
        if not node.is_client:
            self.members[node.name] = node

    def extend[Node: ProgramNode](self: Roster[Node], nodes: Iterable[Node]) -> None:
        """Add nodes while the cluster is bound to an HTTP client, which they get too."""
        client = next(iter(self.nodes.values())).client
        for node in nodes:
            node.client = client
            self.add(node)
        self.index_addresses()

    def keep(self, names: Container[str]) -> None:
        """Forget all other nodes."""
        for name in [name for name in self.nodes if name not in names]:
            del self.nodes[name]
            self.members.pop(name, None)
        self.index_addresses()

    def index_addresses(self) -> None:
        """Rebuild the lookup tables. Call this when a member's address has changed."""
        self._by_identifier: dict[str, str] = {}
        self._by_host_port: dict[str, list[str]] = {}
        for name, node in self.members.items():
            ports = {node.port, *node.ports.values()}
            addresses = [f"{host}:{port}" for host in node.hosts for port in ports]
            for identifier in filter(None, (node.member, *node.hosts, *addresses)):
                self._by_identifier[identifier] = name
            if node.is_on_host_network:
                for port in ports:
                    self._by_host_port.setdefault(str(port), []).append(name)
        for name, node in self.members.items():
            for alias in node.aliases:
                self._by_identifier.setdefault(alias, name)

    def node_named(self, identifier: str) -> str | None:
        """Return the member with this name or address. On the host's network, a port is enough."""
        port = identifier.rpartition(":")[2]
        on_port = [name for name in self._by_host_port.get(port, ()) if name in self.members]
        if len(on_port) == 1:
            return on_port[0]
        return self._by_identifier.get(identifier) or self._by_identifier.get(host_of(identifier))

    def node_of(self, entry: MemberEntry) -> str | None:
        """Return the member behind an entry of a member list, if there is one."""
        if self.has_strangers:
            return self._by_identifier.get(entry.name)
        by_address = self.node_named(entry.address)
        if by_address and entry.status == "alive" and not self._has_known_names:
            self._by_identifier[entry.name] = by_address  # Log messages have only the name.
            return by_address
        return self.node_named(entry.name) or by_address

    def statuses(self, entries: Iterable[MemberEntry]) -> dict[str, Listed]:
        """Return the status of each node in a member list."""
        statuses: dict[str, Listed] = {}
        for entry in entries:
            # Alertmanager takes a new name at each start, so a node can be listed twice.
            if (name := self.node_of(entry)) and statuses.get(name) != "alive":
                statuses[name] = entry.status
        return statuses

    def alive_in(self, entries: Iterable[MemberEntry]) -> list[str]:
        """Return the nodes that a member list has as alive."""
        return [name for name, status in self.statuses(entries).items() if status == "alive"]

    def client_at(self, agent_name: str, host: str) -> str | None:
        """Return the Nomad client that has registered with this name and IP address, if any."""
        if (
            (node := self.nodes.get(agent_name))
            and node.is_client
            and node.agent_name == agent_name
        ):
            return agent_name  # This avoids a search for each of thousands of clients.
        for name, node in self.nodes.items():
            # Local agents may share one address, but their names are known.
            is_match = node.agent_name == agent_name if node.agent_name else host in node.hosts
            if node.is_client and is_match:
                return name
        return None

    async def introduce(self, name: str, to: str) -> None:
        """Try to join `name` to `to`, so that it learns that node's member list."""
        node = self.members[name]
        if "join" in node.program.features:
            with suppress(OperationError):
                await node.request("join", target=str(self.members[to].addresses.serf))
