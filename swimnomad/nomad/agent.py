"""The agent facade that the HTTP and RPC APIs call.

The facade keeps no protocol state: it reads from the core on every call. All waiting goes through
`Services`. Failed requests raise `RequestFailed` with Nomad's error message.

Source: nomad v1.0.4, command/agent/agent_endpoint.go.
"""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import cached_property

from swimnomad.base.names import Address, Operation
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.nomad.api.agents import AgentHost, AgentProfile, HostFound, Profile
from swimnomad.nomad.api.events import EventStream, Streamed
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.operations import Request, Targeted
from swimnomad.nomad.api.status import MemberRecord, StatusLeader
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.client.rpc import KnownServers
from swimnomad.nomad.client.server_list import ServerList
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.self_config import describe_config
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.gossip.gossip_view import Json, describe_event, describe_gossip
from swimnomad.nomad.gossip.joining import JoinReport, find_targets, report
from swimnomad.nomad.gossip.pruning import wait_until_pruned
from swimnomad.nomad.interfaces.failures import RequestFailed, errors_text, role_missing
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces
from swimnomad.nomad.meter import Meter
from swimnomad.nomad.process.leaving import leave
from swimnomad.nomad.process.services import FaultPort, Services, open_events
from swimnomad.nomad.requests.client import ClientRequests, OwnLink
from swimnomad.nomad.requests.monitor import OpenMonitors
from swimnomad.nomad.requests.profiles import take_profile
from swimnomad.nomad.requests.server import ServerRequests
from swimnomad.nomad.routing.access import Access, ClientTokens, ServerTokens, Tokens
from swimnomad.nomad.routing.catch_up import CatchUp
from swimnomad.nomad.routing.region_leader import RegionLeader
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.server_core.view import voter_problem
from swimnomad.nomad.stats import describe_client, describe_stats
from swimnomad.protocol.serf.coordinates import estimates
from swimnomad.protocol.serf.events import KeysFinished, Lifecycle, Outcome, QueryFinished
from swimnomad.protocol.serf.inputs import (
    AnswerQuery,
    ChangeKeys,
    ForceLeave,
    KeyAction,
    SendQuery,
    SendUserEvent,
    SerfInput,
)
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget


class HealthPart(Value, frozen=True):
    """Health check result for the client or the server role."""

    ok: bool
    message: str


class Health(Value, frozen=True):
    """Health check results by role. A role that was not checked is None."""

    client: HealthPart | None = None
    server: HealthPart | None = None

    @property
    def ok(self) -> bool:
        """Whether all checked roles are healthy."""
        return all(part.ok for part in (self.client, self.server) if part is not None)


class Agent:
    """The operations that an agent exposes over HTTP and RPC.

    Attributes:
        config: The current configuration.
        access: The ACL checks, applied to every HTTP request.
        meter: The agent's metrics.
        monitors: The open log monitors and event streams.
        on_answer: Called when a server replies to a request that the client node did not send.
        has_process: Whether this process's statistics describe the agent.
        transfers: Whether it transfers leadership when it leaves.
        guards_quorum: Whether it then stays a voter if the others need it.
    """

    has_process = True
    transfers = True
    guards_quorum = True

    def __init__(
        self,
        config: AgentConfig,
        core: NomadCore | None,
        services: Services,
        replicated: Replicated | None = None,
        node: ClientNode | None = None,
        servers: ServerList | None = None,
    ) -> None:
        """Create the facade.

        Args:
            config: The configuration at startup.
            core: The server's protocol stack, or None for a client-only agent.
            services: Access to the clock, the network and the host.
            replicated: The server's replicated state, or None without Raft.
            node: The client node, or None if the agent does not register one.
            servers: The client's server list, if its driver keeps one.
        """
        self.config = config
        self.before_join: Callable[[Sequence[Address]], Awaitable[None]] = _join_at_once
        """Async hook that is called with the target addresses before each join."""
        self._core = core
        self._services = services
        self._server: ServerRequests | None = None
        self._consensus = None if replicated is None else replicated.consensus
        self._known = KnownServers(_servers_of(config), config.region, services, servers)
        self.monitors = OpenMonitors(config.member_name, config.limits.monitors_max)
        if core is None or replicated is None:
            self.access = self._make_access(None, None)
        else:
            leader = RegionLeader(core, services, replicated.consensus)
            catch_up = CatchUp(leader, services, replicated.consensus)
            self.access = self._make_access(replicated, catch_up)
            self._server = ServerRequests(
                config, core, services, self.access, catch_up, self.monitors, replicated
            )
        self._node = node
        self._client: ClientRequests | None = None
        self._own_link: OwnLink | None = None
        if node is not None:
            self._client = ClientRequests(
                config, node.node.id, services, self.access, self.monitors
            )
            self._own_link = OwnLink(self._client, services.wall_time())
        self.meter = Meter(config, services, core, replicated, node)
        if self.has_process:
            self.meter.sample_gossip()
        self.on_answer: Callable[[], None] = lambda: None

    def _make_access(self, replicated: Replicated | None, catch_up: CatchUp | None) -> Access:
        """Set up ACL checks: a server resolves tokens locally, a client asks the servers."""
        acl, region = self.config.acl, self.config.region
        tokens: Tokens | None = None
        if not acl.enforced:
            pass
        elif replicated is not None and catch_up is not None:
            if replicated.acl_enabled:
                tokens = ServerTokens(replicated.state, catch_up, region)
        elif self._core is None and acl.enabled:
            clock = self._services.now
            tokens = ClientTokens(self._known.ask, clock, region, acl)
        return Access(tokens, self._services, is_debug_open=self.config.enable_debug)

    @property
    def is_server(self) -> bool:
        """Whether this agent is a server. Only servers take part in gossip."""
        return self._core is not None

    @property
    def is_client(self) -> bool:
        """Whether this agent runs the client role."""
        return self.config.client.enabled

    def require_server(self) -> NomadCore:
        """Return the gossip core, which only servers have.

        Raises:
            RequestFailed: This agent is not a server.
        """
        if self._core is None:
            raise role_missing()
        return self._core

    async def ask[Reply](self, request: Request[Reply], link: NodeLink | None = None) -> Reply:
        """Handle a request locally, or forward it to the agent that must handle it.

        Args:
            request: The request.
            link: The connection it arrived on, if that connection is bidirectional.

        Raises:
            OperationError: The request was rejected, or the target agent is unreachable.
        """
        if self._client is not None and self._is_for_client(request):
            return await self._client.ask(request)
        if self._server is not None:
            return await self._answer(self._server, request, link)
        reply = await self._known.ask(request)
        self.on_answer()
        return reply

    async def ask_servers[Reply](self, request: Request[Reply]) -> Reply:
        """Send a request from the client node to the local server, or else to a remote one.

        Raises:
            OperationError: The request was rejected, or no server is reachable.
        """
        if self._server is not None:
            return await self._answer(self._server, request, self._own_link)
        return await self._known.ask(request)

    async def _answer[Reply](
        self, server: ServerRequests, request: Request[Reply], link: NodeLink | None
    ) -> Reply:
        note_end = self.meter.timed(request)
        try:
            return await server.answer(request, link)
        finally:
            note_end()

    def use_servers(self, servers: Sequence[Address]) -> None:
        """Replace the server list with the one from a heartbeat response."""
        self._known.use(servers)

    def pass_over_server(self) -> None:
        """Move the current server to the end of the list because it is too slow to respond."""
        self._known.pass_over()

    def forget_link(self, link: NodeLink) -> None:
        """Unregister a client connection that has closed."""
        if self._server is not None:
            self._server.forget_link(link)

    @property
    def client(self) -> ClientRequests | None:
        """The handler for requests from servers to the client node, or None without a node."""
        return self._client

    @property
    def node_id(self) -> str:
        """The ID of this agent's client node, or an empty string if it has none."""
        return "" if self._node is None else self._node.node.id

    def _is_for_client[Reply](self, request: Request[Reply]) -> bool:
        """Return whether a request targets this agent's client node."""
        assert self._node is not None
        if not isinstance(request, Targeted):
            return False
        if request.node_id:
            return request.node_id.lower() == self._node.node.id
        return self._server is None and isinstance(request, AgentHost) and not request.server_id

    async def host(self, request: AgentHost) -> HostFound:
        """Return host information for the target agent, which defaults to this one.

        Raises:
            OperationError: The request was rejected, or the target agent is unreachable.
        """
        # Like Nomad, check permissions both here and on the target agent.
        await self.access.check(request)
        self.access.check_debug()
        if request.server_id and request.node_id:
            text = "Can only forward to either client node or server"
            raise RequestFailed(text, status=400)
        return await self.ask(request)

    def monitor(self, request: Streamed) -> AbstractAsyncContextManager[Pieces]:
        """Return a context manager that streams an agent's log or the event stream.

        Raises:
            RemoteStreamFailed: The stream could not be opened, or failed while being read.
        """
        if isinstance(request, EventStream):
            return (
                self._server.events(request) if self._server else self._stream_by_servers(request)
            )
        if self._client is not None and self._node is not None:
            is_own = request.node_id.lower() == self._node.node.id
            if is_own or (self._server is None and not request.node_id):
                return self._client.monitor(request)
            if self._server is None:
                return self._stream_by_servers(request)
        if self._server is None:
            raise role_missing()
        return self._server.monitor(request)

    @asynccontextmanager
    async def _stream_by_servers(self, request: Streamed) -> AsyncIterator[Pieces]:
        with self.monitors.one_more():
            async with self._known.stream(request) as pieces:
                yield pieces

    async def profile_process(self, request: AgentProfile) -> Profile:
        """Profile the local process, ignoring the target in `request`.

        Raises:
            RequestFailed: The profile type is unknown, or that profile is already running.
        """
        return await take_profile(request, self.config.member_name, self._services)

    def describe_self(self) -> Json:
        """Return the agent's configuration, member record and statistics."""
        core = self._core
        tasks = self._services.task_count() if self.has_process else None
        stats = describe_stats(self.config, core, tasks, self._consensus)
        if self._node is not None:
            now = self._services.now()
            stats["client"] = describe_client(self._node, self._known.known, now)
        return {
            "config": self._described_config,
            "member": to_json(
                MemberRecord() if core is None else MemberRecord.of(core.serf.local_member)
            ),
            "stats": stats,
        }

    def adopt(self, config: AgentConfig) -> None:
        """Switch to a new configuration, for example after a reload."""
        self.config = config
        self.__dict__.pop("_described_config", None)

    @cached_property
    def _described_config(self) -> Json:
        # Cached because it takes 0.5 ms and only changes in `adopt`.
        return describe_config(self.config)

    async def join(self, addresses: Sequence[str], *, replay: bool | None = None) -> JoinReport:
        """Join the pool through these addresses. Failures are returned in the report.

        Args:
            addresses: Addresses in the form `[name/]host[:port]`.
            replay: Whether to deliver user events from before the join. None selects the default.
        """
        core = self.require_server()
        if core.serf.lifecycle != Lifecycle.ALIVE:
            return JoinReport(0, "Serf can't Join after Leave or Shutdown")
        # If the configured port is 0, use the port that the OS assigned.
        port = self.config.ports.serf or core.serf.swim.address.port
        found = await find_targets(addresses, port, self._services.resolve)
        targets = tuple(item for item in found if isinstance(item, JoinTarget))
        # Nomad always ignores user events from before a join. We only do so on the first join: a
        # later one would lose the events that are still in flight, or that a partition held back.
        ignore_old = not _has_had_peers(core) if replay is None else not replay
        outcome: JoinFinished | None = None
        if targets:
            await self.before_join([target.address for target in targets])
            try:
                event = await self._services.execute(
                    lambda op: Join(op, targets, ignore_old=ignore_old)
                )
            except (OperationError, UsageError) as error:
                return JoinReport(0, errors_text([str(error)]))
            assert isinstance(event, JoinFinished)
            outcome = event
        return report(found, outcome)

    async def force_leave(self, node: str, *, prune: bool) -> None:
        """Mark a failed member as left, or with `prune` remove it from the member list.

        An unknown name is not an error. Pruning follows Nomad 1.1 and later.

        Raises:
            RequestFailed: This agent is not a server, or the broadcast timed out.
        """
        await self._command(lambda op: ForceLeave(op, node, prune))
        if prune and self._core is not None:
            await wait_until_pruned(node, self._core.serf, self._services)

    async def change_keys(self, action: KeyAction, key: bytes = b"") -> KeysFinished:
        """Install, use, remove or list gossip keys on all servers in all regions.

        Raises:
            RequestFailed: This agent is not a server, or the operation failed on some server.
        """
        outcome = await self._command(lambda op: ChangeKeys(op, action, key))
        assert isinstance(outcome, KeysFinished)
        return outcome

    async def send_event(self, name: str, payload: bytes, *, coalesce: bool = False) -> None:
        """Broadcast a user event to the pool (swimnomad extension).

        Raises:
            RequestFailed: This agent is not a server, or the event was rejected.
        """
        await self._command(lambda op: SendUserEvent(op, name, payload, coalesce), refusal=400)

    async def query(self, make_query: Callable[[Operation], SendQuery]) -> QueryFinished:
        """Send a Serf query and collect responses until it times out (swimnomad extension).

        Raises:
            RequestFailed: This agent is not a server, or the query was rejected.
        """
        outcome = await self._command(make_query, refusal=400)
        assert isinstance(outcome, QueryFinished)
        return outcome

    async def answer_query(self, ltime: int, query_id: int, payload: bytes) -> None:
        """Respond to a query that was received through `events` (swimnomad extension).

        Raises:
            RequestFailed: This agent is not a server, or the query is no longer open.
        """
        await self._command(lambda op: AnswerQuery(op, ltime, query_id, payload), refusal=400)

    async def _command(
        self, make: Callable[[Operation], SerfInput], *, refusal: int = 500
    ) -> Outcome:
        """Run a command on the gossip core. `refusal` is the HTTP status if it is rejected."""
        self.require_server()
        outcome = await self._services.execute(make)
        assert isinstance(outcome, Outcome)
        if outcome.error:
            raise RequestFailed(
                outcome.error,
                status=500 if outcome.may_have_happened else refusal,
                may_have_happened=outcome.may_have_happened,
            )
        return outcome

    async def servers(self) -> list[str]:
        """Return the sorted RPC addresses of the client's known servers.

        Raises:
            RequestFailed: This agent is not a client.
        """
        self.require_client()
        return await self._known.addresses()

    async def set_servers(self, addresses: Sequence[str]) -> None:
        """Replace the server list with the `host[:port]` addresses that respond to a ping.

        Raises:
            RequestFailed: This agent is not a client, or no server answered. The list is unchanged.
        """
        self.require_client()
        await self._known.replace(addresses)
        self.on_answer()

    async def keep_servers_balanced(self) -> None:
        """Periodically rebalance the client's server list. Never returns."""
        await self._known.keep_balanced()

    def require_client(self) -> None:
        """Raise `RequestFailed` unless this agent is a client."""
        if not self.is_client:
            raise role_missing()

    async def health(
        self, kinds: Sequence[str], region: str, *, stale: bool, voter: bool = False
    ) -> Health:
        """Check the health of the roles in `kinds`, or of all enabled roles if it is empty.

        With `voter`, the server role is checked too, and must be an up-to-date Raft voter.
        """
        wants_client = "client" in kinds if kinds else self.is_client
        wants_server = voter or ("server" in kinds if kinds else self.is_server)
        return Health(
            client=await self._client_health() if wants_client else None,
            server=await self._server_health(region, stale, voter) if wants_server else None,
        )

    async def _client_health(self) -> HealthPart:
        if not self.is_client:
            return HealthPart(False, "client not enabled")
        if not await self.servers():
            return HealthPart(False, "no known servers")
        return HealthPart(True, "ok")

    async def _server_health(self, region: str, stale: bool, voter: bool) -> HealthPart:
        if not self.is_server:
            return HealthPart(False, "server not enabled")
        if voter and self._consensus is not None:
            node_id = self.require_server().serf.local_member.tags.get("id", "")
            problem = voter_problem(self._consensus, node_id, self.config.raft_address)
            return HealthPart(not problem, problem or "ok")
        try:
            leader = await self.ask(StatusLeader(region=region, stale=stale))
        except OperationError as error:
            return HealthPart(False, str(error))
        return HealthPart(True, "ok") if leader else HealthPart(False, "no leader")

    def gossip(self) -> Json:
        """Return the current state of the gossip layer (swimnomad extension).

        `Clock` is the monotonic time used by the core and its journal. `Time` is wall-clock time.
        """
        now = self._services.now()
        clock = {"Time": self._services.wall_time(), "Clock": now}
        return describe_gossip(self.require_server().serf, now) | clock

    def round_trips(self, node: str = "") -> tuple[str, dict[str, float]]:
        """Estimate round-trip times from `node`, by default this agent (swimnomad extension).

        Returns:
            The node's name, and the round-trip time in seconds to each other member.

        Raises:
            RequestFailed: Network coordinates are disabled, or the node has none yet.
        """
        serf = self.require_server().serf
        known, node = serf.coordinates, node or serf.name
        if known is None:
            raise RequestFailed(
                "network coordinates are disabled on this agent: "
                "start it with coordinates = true in its gossip block",
                status=400,
            )
        if node not in known:
            raise RequestFailed(f"no network coordinate for node {node!r}", status=404)
        return node, estimates(known, node)

    async def events(self, *, recent: bool = False) -> AsyncGenerator[Json]:
        """Yield gossip events as timestamped JSON objects (swimnomad extension).

        With `recent`, replay the most recent membership changes first.
        """
        serf = self.require_server().serf
        async with open_events(self._services, recent=recent) as source:
            async for time, event in source:
                described = describe_event(event, serf.local_member.name, serf.swim.table)
                if described is not None:
                    yield {"time": time, **described}

    async def leave(self) -> bool:
        """Gracefully leave Raft and the gossip pool, then stop the agent.

        Returns:
            Whether the leave message was broadcast before the timeout.

        Raises:
            OperationError: This agent is not a server, or it stopped before the leave finished.
        """
        self.require_server()
        assert self._consensus is not None, "a server has Raft"
        heard = await leave(
            self.config.raft_address,
            self._services,
            self._consensus,
            removal_timeout=self.config.server.graceful_timeout,
            transfers=self.transfers,
            guards_quorum=self.guards_quorum,
        )
        self._services.request_stop(leave=False)
        return heard

    @property
    def faults(self) -> FaultPort:
        """The fault injection interface (swimnomad extension).

        Raises:
            RequestFailed: Fault injection is not enabled on this agent.
        """
        port = self._services.faults
        if port is None:
            raise RequestFailed(
                "fault injection is not allowed on this agent: "
                "start it with allow_faults = true in its gossip block",
                status=403,
            )
        return port


def _servers_of(config: AgentConfig) -> Sequence[str]:
    """Return the client's initial servers. An agent that is also a server uses itself."""
    if config.server.enabled:
        own = (config.bind("rpc"), config.advertised("rpc"))
        return [str(address) for address in dict.fromkeys(own)]
    return config.client.servers


def _has_had_peers(core: NomadCore) -> bool:
    """Return whether a server lists another member, or did so before that member was removed."""
    return len(core.serf.members) > 1 or core.serf.swim.counters.get("msg.dead", 0) > 0


async def _join_at_once(targets: Sequence[Address]) -> None:
    """Do nothing. This is the default `before_join` hook."""
