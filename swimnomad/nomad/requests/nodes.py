"""Handlers for client node registration, heartbeats and queries.

Validation order and error messages match Nomad's.

Source: nomad v1.0.4, nomad/node_endpoint.go.
"""

import hmac
from collections.abc import Callable, Iterable, Mapping

import msgspec

from swimnomad.base.incremental import Incremental, collect
from swimnomad.base.texts import printable
from swimnomad.nomad.api import nodes as api
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.operations import Done
from swimnomad.nomad.api.operators import SystemGarbageCollect
from swimnomad.nomad.duties.garbage import expired_nodes, expired_tokens
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import RequestFailed, coded
from swimnomad.nomad.interfaces.handlers import Handlers, LinkHandlers
from swimnomad.nomad.interfaces.identifiers import key_of, prefix_problem, uuid_problem
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.jobs.writes import JobWrites
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.forwarding import Forwarding
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.commands import (
    Command,
    DeregisterNodes,
    RegisterNode,
    SetNodeDrain,
    SetNodeEligibility,
    SetNodeStatus,
    Unchanged,
    Written,
)
from swimnomad.nomad.state.records import (
    DOWN,
    ELIGIBLE,
    INELIGIBLE,
    INITIALIZING,
    NODE_STATUSES,
    computed_class,
    status_event,
)
from swimnomad.nomad.state.store import NODE_NOT_FOUND, WRONG_SECRET
from swimnomad.nomad.state.tables import Table

ALLOCS_INDEX = 1
"""The index reported when there are no allocations. Clients cannot block on index 0."""

DRAIN_META_BYTES_MAX = 2_048
"""Maximum size of a drain's metadata, which is stored in a node event."""

COPY_WARNING_INTERVAL = 600.0
"""Minimum seconds between warnings about the same pair of nodes."""
COPY_WARNINGS_MAX = 1_000
"""Maximum number of reported pairs to track. The table is cleared when it is full."""

_UNPROVEN_NODE = f"{NODE_NOT_FOUND} with this secret ID; send the secret ID as the token"
"""Its first words make every client register again, which shows its secret on its connection."""


class NodeRequests:
    """A server's handlers for client nodes."""

    def __init__(
        self,
        core: NomadCore,
        services: Services,
        forwarding: Forwarding,
        replicated: Replicated,
        jobs: JobWrites,
    ) -> None:
        self._jobs = jobs
        self._core = core
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated
        self._state = replicated.state
        self._copies = CopiedNodes(replicated.warn)

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.NodeDeregister: self.deregister,
            api.NodeUpdateDrain: self.update_drain,
            api.NodeUpdateEligibility: self.update_eligibility,
            api.NodeEvaluate: self.evaluate,
            SystemGarbageCollect: self.collect_garbage,
            api.NodeGetNode: self.get,
            api.NodeList: self.list,
        }

    def link_handlers(self) -> LinkHandlers:
        """Return the handlers that also need the client's connection."""
        return {
            api.NodeRegister: self.register,
            api.NodeUpdateStatus: self.update_status,
            api.NodeGetClientAllocs: self.client_allocs,
        }

    # --- writes -------------------------------------------------------------------------------

    async def register(
        self, request: api.NodeRegister, link: NodeLink | None = None
    ) -> api.NodeUpdate:
        """Register a node. `link` is the connection that the request arrived on."""
        reply = await self._forwarding.at_leader(request, lambda: self._register(request))
        if request.node is not None:
            self._note(request.node.id, request.node.secret_id, link, forwarded=request.forwarded)
        return reply

    async def _register(self, request: api.NodeRegister) -> api.NodeUpdate:
        node = self._checked(request.node)
        time = int(self._services.wall_time())
        node = msgspec.structs.replace(
            node, status_updated_at=time, computed_class=computed_class(node), events=None
        )
        written = await self._write(RegisterNode(node))
        ttl = 0.0
        if node.status != DOWN:
            ttl = self._replicated.heartbeats.reset(node.id, self._services.now())
        return self._update(written, ttl)

    def _checked(self, node: api.Node | None) -> api.Node:
        """Validate a registering node and default its status to initializing.

        Raises:
            RequestFailed: The node is invalid, or its secret does not match.
        """
        if node is None:
            raise RequestFailed("missing node for client registration")
        for what, value in (
            ("node ID", node.id),
            ("datacenter", node.datacenter),
            ("node name", node.name),
            ("attributes", node.attributes),
            ("node secret ID", node.secret_id),
        ):
            if not value:
                raise RequestFailed(f"missing {what} for client registration")
        if not node.status:
            node = msgspec.structs.replace(node, status=INITIALIZING)
        if node.status not in NODE_STATUSES:
            raise RequestFailed("invalid status for node")
        known = self._look_up(node.id)
        self._copies.check(known, node, self._services.now())
        if known is not None and known.secret_id != node.secret_id:
            raise RequestFailed(WRONG_SECRET)
        return node

    async def update_status(
        self, request: api.NodeUpdateStatus, link: NodeLink | None = None
    ) -> api.NodeUpdate:
        """Handle a heartbeat, whose token is the node's secret.

        Older clients send no token. For them, the secret is the one that they have shown on `link`,
        the connection that the heartbeat arrived on.
        """
        if not request.token and link is not None:
            secret_id = self._replicated.links.secret_shown_on(link)
            request = msgspec.structs.replace(request, token=secret_id)
        reply = await self._forwarding.at_leader(request, lambda: self._update_status(request))
        self._note(request.node_id, request.token, link, forwarded=request.forwarded)
        return reply

    async def _update_status(self, request: api.NodeUpdateStatus) -> api.NodeUpdate:
        if not request.node_id:
            raise RequestFailed("missing node ID for client status update")
        if request.status not in NODE_STATUSES:
            raise RequestFailed("invalid status for node")
        node = self._look_up(request.node_id)
        if node is None:
            raise RequestFailed(NODE_NOT_FOUND)
        if not hmac.compare_digest(request.token.encode(), node.secret_id.encode()):
            raise RequestFailed(_UNPROVEN_NODE)
        written: Written | Unchanged = Unchanged()
        if node.status != request.status:
            time = int(self._services.wall_time())
            event = status_event(node, request.status, time)
            written = await self._write(SetNodeStatus(node.id, request.status, time, event))
        heartbeats, ttl = self._replicated.heartbeats, 0.0
        if request.status == DOWN:
            heartbeats.forget(node.id)
        else:
            ttl = heartbeats.reset(node.id, self._services.now())
        return self._update(written, ttl)

    async def deregister(self, request: api.NodeDeregister) -> api.NodeUpdate:
        """Deregister a node and evaluate the affected jobs."""
        return await self._forwarding.at_leader(request, lambda: self._deregister(request))

    async def _deregister(self, request: api.NodeDeregister) -> api.NodeUpdate:
        node = self._known(request.node_id, "client deregistration")
        written = await self._write(DeregisterNodes((request.node_id,)))
        self._replicated.heartbeats.forget(request.node_id)
        index = written.index if isinstance(written, Written) else 0
        eval_ids, at = await self._jobs.evaluate_node(node)
        return api.NodeUpdate(
            index=index, node_modify_index=index, eval_ids=eval_ids, eval_create_index=at
        )

    async def update_drain(self, request: api.NodeUpdateDrain) -> api.NodeWritten:
        """Start, update or stop a drain. The scheduler completes it once the node is empty."""
        return await self._forwarding.at_leader(request, lambda: self._update_drain(request))

    async def _update_drain(self, request: api.NodeUpdateDrain) -> api.NodeWritten:
        node, strategy = self._known(request.node_id, "drain update"), request.drain_strategy
        now = int(self._services.wall_time() * NANOSECONDS)
        message = "Node drain disabled" if node.drain else ""
        if strategy is not None:
            # The typo "stategy" is Nomad's.
            message = "Node drain stategy updated" if node.drain else "Node drain strategy set"
            strategy = msgspec.structs.replace(
                strategy,
                started_at=api.DrainStrategy.of(node).started_at or now,
                force_deadline=now + strategy.deadline if strategy.deadline > 0 else 0,
            )
        if len(msgspec.msgpack.encode(request.meta)) > DRAIN_META_BYTES_MAX:
            raise coded(400, f"drain metadata must not exceed {DRAIN_META_BYTES_MAX} bytes")
        event = api.NodeEvent(message, now, "Drain", request.meta or None) if message else None
        command = SetNodeDrain(node.id, now // NANOSECONDS, event, strategy, request.mark_eligible)
        written = await self._decide(node, command)
        return msgspec.structs.replace(written, node_modify_index=written.index)

    async def update_eligibility(self, request: api.NodeUpdateEligibility) -> api.NodeWritten:
        """Set whether a node is eligible for new allocations."""
        return await self._forwarding.at_leader(request, lambda: self._update_eligibility(request))

    async def _update_eligibility(self, request: api.NodeUpdateEligibility) -> api.NodeWritten:
        wanted, time = request.eligibility, int(self._services.wall_time())
        if wanted not in (ELIGIBLE, INELIGIBLE):
            raise RequestFailed(f'invalid scheduling eligibility "{wanted}"')
        node = self._known(request.node_id, "setting scheduling eligibility")
        event = api.NodeEvent(f"Node marked as {wanted} for scheduling", time * NANOSECONDS)
        return await self._decide(
            node, SetNodeEligibility(node.id, time, event, wanted == ELIGIBLE)
        )

    async def _decide(self, before: api.Node, command: Command) -> api.NodeWritten:
        """Commit a drain or eligibility change, and evaluate the node if it became eligible."""
        written = await self._write(command)
        index = written.index if isinstance(written, Written) else 0
        node = self._state.node(before.id)
        if node is None or (before.eligibility, node.eligibility) != (INELIGIBLE, ELIGIBLE):
            return api.NodeWritten(index=index)
        eval_ids, at = await self._jobs.evaluate_node(node)
        return api.NodeWritten(index=index, eval_ids=eval_ids, eval_create_index=at)

    async def evaluate(self, request: api.NodeEvaluate) -> api.NodeUpdate:
        """Create evaluations for the jobs affected by a node."""
        return await self._forwarding.at_leader(request, lambda: self._evaluate(request))

    async def _evaluate(self, request: api.NodeEvaluate) -> api.NodeUpdate:
        eval_ids, at = await self._jobs.evaluate_node(self._known(request.node_id, "evaluation"))
        update = self._update(Unchanged(), 0.0)
        return msgspec.structs.replace(update, index=at, eval_ids=eval_ids, eval_create_index=at)

    def _known(self, node_id: str, purpose: str) -> api.Node:
        if not node_id:
            raise RequestFailed(f"missing node ID for {purpose}")
        node = self._look_up(node_id)
        if node is None:
            raise RequestFailed(NODE_NOT_FOUND)
        return node

    async def collect_garbage(self, request: SystemGarbageCollect) -> Done:
        """Remove down nodes, expired tokens and finished jobs."""
        return await self._forwarding.at_leader(request, self._collect_garbage)

    async def _collect_garbage(self) -> Done:
        for command in expired_nodes(self._state):
            # Skip nodes that were removed concurrently: one unknown node fails the whole command.
            left = tuple(filter(self._state.node, command.node_ids))
            if left:
                await self._write(DeregisterNodes(left))
        for deletion in expired_tokens(self._state, self._services.wall_time()):
            await self._write(deletion)
        await self._jobs.collect_garbage()
        return Done()

    async def _write(self, command: Command) -> Written | Unchanged:
        return await self._replicated.write(command, self._services.now())

    def _update(self, outcome: Written | Unchanged, ttl: float) -> api.NodeUpdate:
        """Build the reply to a node, including its TTL and the current servers."""
        index = outcome.index if isinstance(outcome, Written) else 0
        leader = self._replicated.consensus.leader
        servers = self._core.servers.local_peers.values()
        return api.NodeUpdate(
            heartbeat_ttl=ttl,
            index=index,
            node_modify_index=index,
            leader="" if leader is None else str(leader),
            node_count=self._state.node_count,
            servers=tuple(
                api.ServerInfo(
                    str(server.rpc_address),
                    server.datacenter,
                    server.major_version,
                    server.minor_version,
                )
                for server in servers
            ),
        )

    # --- reads --------------------------------------------------------------------------------

    async def get(self, request: api.NodeGetNode) -> api.NodeFound:
        """Return a node by ID, without its secret."""
        return await self._forwarding.at_leader(
            request,
            lambda: self._replicated.read(
                request, (Table.NODES,), lambda: self._get(request), self._services
            ),
        )

    def _get(self, request: api.NodeGetNode) -> api.NodeFound:
        node = self._look_up(request.node_id)
        if node is None:
            return api.NodeFound(**self._replicated.about(self._state.index_of(Table.NODES)))
        shown = msgspec.structs.replace(self._replicated.complete_node(node), secret_id="")
        return api.NodeFound(node=shown, **self._replicated.about(node.modify_index))

    async def list(self, request: api.NodeList) -> api.NodesFound:
        """List nodes by ID prefix."""
        return await self._forwarding.at_leader(
            request,
            lambda: self._replicated.read(
                request, (Table.NODES,), lambda: self._list(request), self._services
            ),
        )

    def _list(self, request: api.NodeList) -> Incremental[api.NodesFound]:
        if request.prefix and (problem := prefix_problem(request.prefix)):
            raise RequestFailed(f"node lookup failed: index error: {problem}")
        about = self._replicated.about(self._state.index_of(Table.NODES))
        nodes: Iterable[api.Node] = self._state.nodes(request.prefix)
        if request.resources:
            nodes = yield from collect(nodes, self._replicated.complete_node)
        stubs = yield from collect(
            nodes, lambda node: stub_of(node, resources=request.resources, os=request.os)
        )
        return api.NodesFound(nodes=stubs, **about)

    async def client_allocs(
        self, request: api.NodeGetClientAllocs, link: NodeLink | None = None
    ) -> api.ClientAllocs:
        """Return a node's allocations, always empty. All queries after the first one block."""
        return await self._forwarding.at_leader(
            request,
            lambda: self._replicated.read(
                request, (), lambda: self._client_allocs(request, link), self._services
            ),
        )

    def _client_allocs(
        self, request: api.NodeGetClientAllocs, link: NodeLink | None
    ) -> api.ClientAllocs:
        if not request.node_id:
            raise RequestFailed("missing node ID")
        node = self._look_up(request.node_id)
        if node is not None:
            if not request.secret_id:
                raise RequestFailed("missing node secret ID for client status update")
            if request.secret_id != node.secret_id:
                raise RequestFailed("node secret ID does not match")
            self._note(node.id, node.secret_id, link, forwarded=request.forwarded)
        about = self._replicated.about(ALLOCS_INDEX)
        return api.ClientAllocs(allocs={}, migrate_tokens={}, **about)

    def _look_up(self, node_id: str) -> api.Node | None:
        if problem := uuid_problem(node_id):
            raise RequestFailed(f"node lookup failed: index error: {problem}")
        return self._state.node(node_id)

    def _note(
        self, node_id: str, secret_id: str, link: NodeLink | None, *, forwarded: bool
    ) -> None:
        if link is not None and not forwarded:
            self._replicated.links.note(node_id, secret_id, link)


def stub_of(node: api.Node, *, resources: bool = False, os: bool = False) -> api.NodeStub:
    """Return the node summary used in list responses."""
    details: Mapping[str, object] = node.details
    return api.NodeStub(
        address=node.http_addr.rpartition(":")[0].strip("[]"),
        id=node.id,
        datacenter=node.datacenter,
        name=node.name,
        node_class=node.node_class,
        attributes={"os.name": (node.attributes or {}).get("os.name", "")} if os else None,
        version=(node.attributes or {}).get("nomad.version", ""),
        drain=node.drain,
        eligibility=node.eligibility,
        status=node.status,
        status_description=node.status_description,
        drivers=details.get("Drivers"),
        host_volumes=details.get("HostVolumes"),
        node_resources=details.get("NodeResources") if resources else None,
        reserved_resources=details.get("ReservedResources") if resources else None,
        create_index=node.create_index,
        modify_index=node.modify_index,
    )


class CopiedNodes:
    """A detector that warns about client nodes with the same ID.

    A node's ID is stored in its data directory, so a copied disk duplicates it, and the two nodes
    then overwrite each other's registrations. The leader notices when the ID of a live node is
    registered with a different name, address or secret. The same happens once if a node restarts
    with a new name before it is marked down.
    """

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._named_at: dict[tuple[str, str, str], float] = {}

    def check(self, known: api.Node | None, newcomer: api.Node, now: float) -> None:
        """Warn if a registering node conflicts with `known`, the stored node with its ID."""
        if known is None or known.status == DOWN:
            return
        is_same_place = (known.name, known.http_addr) == (newcomer.name, newcomer.http_addr)
        if is_same_place and known.secret_id == newcomer.secret_id:
            return
        pair = (key_of(known.id), newcomer.name, newcomer.http_addr)
        if now < self._named_at.get(pair, float("-inf")) + COPY_WARNING_INTERVAL:
            return
        if len(self._named_at) >= COPY_WARNINGS_MAX:
            self._named_at.clear()
        self._named_at[pair] = now
        self._warn(
            f"two client nodes have the same ID: node_id={known.id} first={_place(known)} "
            f"second={_place(newcomer)}; if both are running, delete `client` from the copy's "
            "data directory and restart it"
        )


def _place(node: api.Node) -> str:
    return printable(f"{node.name}@{node.http_addr or 'unknown'}")
