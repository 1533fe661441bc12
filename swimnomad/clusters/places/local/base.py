"""What the local clusters of real and of simulated nodes have in common."""

import shutil
from abc import abstractmethod
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import trio

from swimnomad.base.node_names import numbered_names, unused_names
from swimnomad.base.values import Value
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.ledger import Ledger
from swimnomad.clusters.places.place import GrowingPlace, running
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster import registry
from swimnomad.live.cluster.agent_addresses import AgentAddresses, check_free, further_places
from swimnomad.live.cluster.spec import check_size, moved, with_command
from swimnomad.live.cluster.state import AgentRecord, Condition, Role
from swimnomad.live.cluster.stored import StoredCluster
from swimnomad.nomad.config.blocks import Ports
from swimnomad.products.configuration.command_line import read_settings
from swimnomad.products.program import OWN_AGENT

REGISTRATION_TIME = 5.0
"""Seconds to wait for the servers to mark a restarted client as ready."""
STATUS_TIME = 2.0
"""Seconds that a node may take to answer a question for `status`."""
LEAVE_TIME = 20.0


class NodeStatus(Value, frozen=True):
    """The current status of one node.

    `alive_seen` is None for clients and unresponsive servers. `registered` is a client's status
    according to the servers (ready, initializing or down); None for servers and unknown clients.
    """

    name: str
    place: AgentAddresses
    condition: Condition
    pid: int | None
    alive_seen: int | None
    role: Role = Role.SERVER
    registered: str | None = None


class LocalPlace(GrowingPlace):
    """The nodes of a local cluster. They count as stopped until `up` or `refresh` is called.

    Args:
        stored: The cluster's records and processes.
        names: Other names for its agents. No other command then shares it, or reads its ledger.
    """

    def __init__(self, stored: StoredCluster, names: Sequence[str] = ()) -> None:
        self.stored, self._has_other_names = stored, bool(names)
        self._logs: dict[str, tuple[Path, int]] = {}
        """Each node's log, with its size when the node was found."""
        nodes = list(map(self._node_for, names or stored.nodes, stored.nodes, strict=False))
        base = registry.base_of(stored)
        super().__init__(f"the local cluster at {base}", f"local:{base}", nodes)
        self.ledger = Ledger(None, []) if names else ledger_of(stored)

    def _node_for(self, name: str, agent_name: str) -> AttachedNode:
        record, log = self.stored.nodes[agent_name], self.stored.log_path(agent_name)
        self._logs[name] = log, log.stat().st_size if log.exists() else 0
        node = AttachedNode(name, record.place.host, OWN_AGENT)
        usual, ports = Ports(), record.place.ports
        node.ports = {usual.http: ports.http, usual.rpc: ports.rpc, usual.serf: ports.serf}
        node.agent_name = agent_name
        node.member = f"{agent_name}.{self.stored.spec.region_of(agent_name)}"
        node.is_client, node.is_server = record.role is Role.CLIENT, record.role is Role.SERVER
        node.condition = "stopped"
        node.public_url = node.http_url
        return node

    @abstractmethod
    async def _start_all(self) -> None:
        """Start all nodes, and wait until they are ready."""

    @abstractmethod
    def _conditions(self) -> Mapping[str, Condition]:
        """Read the state of each node's process, by agent name."""

    @abstractmethod
    async def _has_stopped(self, node: AttachedNode) -> bool:
        """Return whether a node stops after it has left."""

    @abstractmethod
    def pid(self, node: AttachedNode) -> int:
        """Return the current or last PID of a node that has been started."""

    @abstractmethod
    async def alive_counts(self) -> dict[str, int]:
        """Return the number of members that each responding server lists as alive."""

    async def up(self) -> None:
        """Start the nodes of a new cluster. The place must be bound to an HTTP client.

        They are ready when every server sees all servers with its label, and every client is
        registered.

        Raises:
            OperationError: If a node exited or did not become ready. All nodes were stopped.
        """
        try:
            await self._start_all()
            await self.refresh()
        except BaseException:
            with trio.CancelScope(shield=True):
                await self.stored.down()
            raise

    def close(self) -> None:
        self.stored.detach()

    async def check_unused(self) -> None:
        """Do nothing: only the cluster's owner can find it."""

    def check_startable(self, names: Collection[str]) -> None:
        for name in names:
            check_free(self.roster.nodes[name].addresses, name)

    async def leave(self, node: AttachedNode) -> None:
        if self._condition_of(node) == "stopped":
            raise UsageError(f"node {node.name} is not running")
        with trio.move_on_after(LEAVE_TIME) as waiting:
            await node.request("leave")
        if waiting.cancelled_caught:
            text = f"node {node.name} did not confirm within {LEAVE_TIME:g} s that it left"
            raise OperationError(text, may_have_happened=True)
        if not await self._has_stopped(node):
            raise OperationError(f"node {node.name} left but did not stop", may_have_happened=True)

    # --- reading ----------------------------------------------------------------------------------

    async def reload(self) -> None:
        self.stored.reload()
        hosts = {name: node.host for name, node in self.roster.nodes.items()}
        for name, record in self.stored.nodes.items():
            if hosts.get(name) != record.place.host:  # It was added or moved.
                self.roster.add(self._node_for(name, name))
        self.roster.keep(self.stored.nodes)
        for node in self.roster.members.values():
            if not node.documents:
                line = " ".join(self.stored.nodes[node.agent_name].command)
                node.documents = await read_settings(line, OWN_AGENT, _read_file, {}, self.notes)
        await self.refresh()

    async def refresh(self) -> None:
        self.stored.refresh()
        for node in self.roster.nodes.values():
            record = self.stored.nodes.get(node.agent_name)
            if record and record.place.host != node.host:  # Another run has moved it.
                self._set_host(node, record.place.host)
        self._read_conditions(self.roster.nodes.values())

    def _condition_of(self, node: AttachedNode) -> Condition:
        return self._conditions().get(node.agent_name, "stopped")

    def _read_conditions(self, nodes: Collection[AttachedNode]) -> None:
        conditions = self._conditions()
        for node in nodes:  # A node may have been removed, or never have started.
            node.condition = conditions.get(node.agent_name, "stopped")

    async def find_added(self) -> list[AttachedNode]:
        self.stored.refresh()
        known = {node.agent_name for node in self.roster.nodes.values()}
        added = [self._node_for(name, name) for name in self.stored.nodes if name not in known]
        if added:
            self._read_conditions(added)
            self.roster.extend(added)
        return added

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        for name, (source, start) in self._logs.items():
            if not source.exists():
                continue
            with source.open("rb") as log, (directory / f"{name}.log").open("wb") as copy:
                log.seek(0 if is_whole else start)
                shutil.copyfileobj(log, copy)

    async def status(self) -> list[NodeStatus]:
        """Return the current status of every node."""
        await self.refresh()
        has_clients = any(node.is_client for node in self.roster.nodes.values())
        registered = await self.client_statuses() if has_clients else {}
        alive_counts = await self.alive_counts()
        return [
            NodeStatus(
                name,
                node.addresses,
                node.condition,
                None if node.condition == "stopped" else self.pid(node),
                alive_counts.get(name),
                Role.CLIENT if node.is_client else Role.SERVER,
                registered.get(name) if node.is_client else None,
            )
            for name, node in self.roster.nodes.items()
        ]

    async def client_statuses(self) -> dict[str, str]:
        """Return client statuses by name, from the leader or else any responding server."""
        servers = running(self.roster.members)
        # Without a leader, only stale reads succeed.
        tries = [*((node, False) for node in servers[:1]), *((node, True) for node in servers)]
        for node, is_stale in tries:
            with suppress(OperationError), trio.move_on_after(STATUS_TIME):
                return await node_statuses(node, is_stale=is_stale)
        return {}

    # --- growing ----------------------------------------------------------------------------------

    def add(self, names: Sequence[str], *, are_clients: bool = False) -> None:
        stored, role = self.stored, Role.CLIENT if are_clients else Role.SERVER
        agent_names = names
        if self._has_other_names:
            agent_names = unused_names("s", stored.nodes, len(names))
        with stored.editing():
            roles = [record.role for record in stored.nodes.values()] + [role] * len(names)
            check_size(stored.spec, roles.count(Role.SERVER), roles.count(Role.CLIENT))
            label = "" if are_clients else next(iter(stored.nodes.values())).label
            added = {}
            for name, place in zip(agent_names, self._unused_places(), strict=False):
                if name in stored.nodes:
                    raise UsageError(f"node {name} already exists")
                check_free(place, name)
                record = AgentRecord(name, place, (), label=label, role=role)
                added[name] = with_command(record, stored.spec, stored.directory / "nodes")
            stored.nodes |= added
        self.roster.extend(map(self._node_for, names, agent_names, strict=False))

    async def add_numbered(self, servers: int, clients: int) -> tuple[str, ...]:
        """Add stopped servers and clients with the next names, and return those."""
        nodes, members = self.roster.nodes, len(self.roster.members)
        check_size(self.stored.spec, members + servers, len(nodes) - members + clients)
        # A new `s1` would take over the alias of a file's first node.
        server, client = ("node-", "client-") if self.stored.spec.names else ("s", "c")
        taken = {*nodes, *numbered_names(self.roster.members, nodes.keys() - self.roster.members)}
        self.add(server_names := unused_names(server, taken, servers))
        self.add(client_names := unused_names(client, taken, clients), are_clients=True)
        return (*server_names, *client_names)

    def move(self, node: AttachedNode, host: str = "") -> None:
        stored, name = self.stored, node.agent_name
        host = host or next(self._unused_places()).host
        if host == node.host:
            raise UsageError(f"{node.name} cannot get a new address; add loopback aliases")
        place = AgentAddresses(host, node.addresses.ports)
        with stored.editing():
            nodes_directory = stored.directory / "nodes"
            stored.nodes[name] = moved(stored.nodes[name], place, stored.spec, nodes_directory)
        self._set_host(node, host)

    def remove(self, node: AttachedNode) -> None:
        if (condition := self._condition_of(node)) != "stopped":
            raise UsageError(f"node {node.name} is {condition}: it must be stopped first")
        self.stored.wipe(node.agent_name)  # Its log remains.
        with self.stored.editing():
            del self.stored.nodes[node.agent_name]
            self.stored.processes.pop(node.agent_name, None)
        self.roster.keep(self.roster.nodes.keys() - {node.name})

    def _unused_places(self) -> Iterator[AgentAddresses]:
        """Yield the places after those of the nodes, except those of other clusters."""
        places = [record.place for record in self.stored.nodes.values()]
        return further_places(places, registry.hosts_in_use())

    def _set_host(self, node: AttachedNode, host: str) -> None:
        node.host = host
        node.public_url = node.http_url
        self.roster.index_addresses()


def ledger_of(stored: StoredCluster) -> Ledger:
    """Return the ledger that the commands on a cluster share."""
    return Ledger(stored.directory, [str(stored.owner)])


async def node_statuses(agent: AttachedNode, *, is_stale: bool = False) -> dict[str, str]:
    """Return each client node's status by name, preferring a ready node if names collide.

    Args:
        agent: The agent to query.
        is_stale: Allow any server to respond, even without a leader.

    Raises:
        OperationError: If the request fails.
    """
    nodes = await agent.call_api("GET", "/v1/nodes", {"stale": [""]} if is_stale else None)
    pairs = [(node["Name"], node["Status"]) for node in nodes]
    return dict(sorted(pairs, key=lambda pair: pair[1] == "ready"))


async def _read_file(path: str) -> Mapping[str, str]:
    return {path: await trio.Path(path).read_text()}
