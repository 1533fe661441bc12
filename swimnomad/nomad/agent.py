"""The agent as its APIs see it: one facade that answers from the core and commands it.

It holds no state of its own; what it says is read from the core at that moment. Everything that
waits goes through `Services`. What a request cannot have is a `RequestFailed` with Nomad's words.

Source: nomad v1.0.4, command/agent/agent_endpoint.go.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import cached_property
from typing import TypeVar

from swimnomad.base.names import Address, Operation, Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.nomad.api.agents import AgentHost, AgentProfile, HostFound, Profile
from swimnomad.nomad.api.events import EventStream, Streamed
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.operations import Request, Targeted
from swimnomad.nomad.api.status import MemberRecord, StatusLeader
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.client.rpc import KnownServers
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.self_config import describe_config
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.gossip.gossip_view import Json, describe_event, describe_gossip
from swimnomad.nomad.gossip.joining import JoinReport, errors_text, find_targets, report
from swimnomad.nomad.gossip.pruning import wait_until_pruned
from swimnomad.nomad.interfaces.failures import RequestFailed, role_missing
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces
from swimnomad.nomad.meter import Meter
from swimnomad.nomad.process.leaving import leave
from swimnomad.nomad.process.services import FaultPort, Services, open_events
from swimnomad.nomad.requests.client import ClientRequests, OwnLink
from swimnomad.nomad.requests.monitor import OpenMonitors
from swimnomad.nomad.requests.profiles import take_profile
from swimnomad.nomad.requests.readiness import voter_problem
from swimnomad.nomad.requests.server import ServerRequests
from swimnomad.nomad.routing.access import Access, ClientTokens, ServerTokens, Tokens
from swimnomad.nomad.routing.catch_up import CatchUp
from swimnomad.nomad.routing.region_leader import RegionLeader
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.stats import describe_client, describe_stats
from swimnomad.protocol.serf.coordinates import estimates
from swimnomad.protocol.serf.events import KeysFinished, Outcome, QueryFinished
from swimnomad.protocol.serf.inputs import (
    AnswerQuery,
    ChangeKeys,
    ForceLeave,
    KeyAction,
    SendQuery,
    SendUserEvent,
    SerfInput,
)
from swimnomad.protocol.serf.lifecycle import Lifecycle
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget

Reply = TypeVar("Reply")


class HealthPart(Value, frozen=True):
    """Health of one role."""

    ok: bool
    message: str


class Health(Value, frozen=True):
    """Health of the roles that were asked about; None for the others."""

    client: HealthPart | None = None
    server: HealthPart | None = None

    @property
    def ok(self) -> bool:
        """Whether nothing that was asked about is unhealthy."""
        return all(part.ok for part in (self.client, self.server) if part is not None)


class Agent:
    """Everything that can be asked of one agent, over HTTP or RPC.

    Attributes:
        config: As the agent goes by it now.
        access: Who may do what here; every caller of the HTTP API is asked for its rights.
        meter: What the agent measures of itself.
        monitors: Those that are open, readers of events among them.
        on_answer: Called when servers have answered something that its node did not ask.
    """

    def __init__(
        self,
        config: AgentConfig,
        core: NomadCore | None,
        services: Services,
        replicated: Replicated | None = None,
        node: ClientNode | None = None,
    ) -> None:
        """Make the facade.

        Args:
            config: As the agent was started.
            core: The protocol stack of a server; None for an agent that is a client only.
            services: The world.
            replicated: The replicated state of a server; None with `core`.
            node: The node of an agent that is a client; None for one that does not register.
        """
        self.config = config
        self.before_join: Callable[[Sequence[Address]], Awaitable[None]] = _join_at_once
        """Awaited with the addresses of a join, before anybody there hears of this agent."""
        self._core = core
        self._services = services
        self._server: ServerRequests | None = None
        self._consensus = None if replicated is None else replicated.consensus
        self._known = KnownServers(_servers_of(config), config.region, services)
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
        self.on_answer: Callable[[], None] = lambda: None

    def _make_access(self, replicated: Replicated | None, catch_up: CatchUp | None) -> Access:
        """Tokens are those of our own state, or what servers say if we have none."""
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
        """Whether this agent runs the server role, and so gossips."""
        return self._core is not None

    @property
    def is_client(self) -> bool:
        """Whether this agent runs the client role."""
        return self.config.client.enabled

    def require_server(self) -> NomadCore:
        """The gossip core, for what only servers do.

        Raises:
            RequestFailed: This agent is no server.
        """
        if self._core is None:
            raise role_missing()
        return self._core

    async def ask(self, request: Request[Reply], link: NodeLink | None = None) -> Reply:
        """Have a request answered: here, by the leader, in another region, by one of our servers.

        Args:
            request: What is asked.
            link: The connection of another agent that it came over, if that can be called back.

        Raises:
            OperationError: It was refused, or the agent that must answer it cannot be reached.
        """
        if self._client is not None and self._is_for_client(request):
            return await self._client.ask(request)
        if self._server is not None:
            return await self._answer(self._server, request, link)
        reply = await self._known.ask(request)
        self.on_answer()
        return reply

    async def ask_servers(self, request: Request[Reply]) -> Reply:
        """Ask for the node of this agent: the servers, or the one in the same agent.

        Raises:
            OperationError: It was refused, or no server can be reached.
        """
        if self._server is not None:
            return await self._answer(self._server, request, self._own_link)
        return await self._known.ask(request)

    async def _answer(
        self, server: ServerRequests, request: Request[Reply], link: NodeLink | None
    ) -> Reply:
        note_end = self.meter.timed(request)
        try:
            return await server.answer(request, link)
        finally:
            note_end()

    def use_servers(self, servers: Sequence[Address]) -> None:
        """Know exactly these servers from now on, as a heartbeat was answered."""
        self._known.use(servers)

    def pass_over_server(self) -> None:
        """Ask other servers first: this one has kept the node waiting too long."""
        self._known.pass_over()

    def forget_link(self, link: NodeLink) -> None:
        """A connection that requests came over is closed."""
        if self._server is not None:
            self._server.forget_link(link)

    @property
    def client(self) -> ClientRequests | None:
        """What servers may ask of the node of this agent; None if it has none."""
        return self._client

    @property
    def node_id(self) -> str:
        """Identifier of the node of this agent; empty if it has none."""
        return "" if self._node is None else self._node.node.id

    def _is_for_client(self, request: Request[Reply]) -> bool:
        """Whether a request is for the node of this agent."""
        assert self._node is not None
        if not isinstance(request, Targeted):
            return False
        if request.node_id:
            return request.node_id.lower() == self._node.node.id
        return self._server is None and isinstance(request, AgentHost) and not request.server_id

    async def host(self, request: AgentHost) -> HostFound:
        """The host of the agent that a request names, or of this one.

        Raises:
            OperationError: It is refused, here or there, or there is no way to that agent.
        """
        # Here as well as where it ends: so Nomad.
        await self.access.check(request)
        self.access.check_debug()
        if request.server_id and request.node_id:
            text = "Can only forward to either client node or server"
            raise RequestFailed(text, status=400)
        return await self.ask(request)

    def monitor(self, request: Streamed) -> AbstractAsyncContextManager[Pieces]:
        """The log of an agent or the event stream, piece by piece, for the length of the block.

        Raises:
            StreamFailed: From the block's entry or from the pieces.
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
        """A profile of the process that this agent runs in, whatever `request` aims at.

        Raises:
            RequestFailed: There is no such profile, or somebody is taking it already.
        """
        return await take_profile(request, self.config.member_name, self._services)

    def describe_self(self) -> Json:
        """Configuration, own member and statistics."""
        core = self._core
        stats = describe_stats(self.config, core, self._services.task_count(), self._consensus)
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
        """Go by this configuration from now on, as after a reload."""
        self.config = config
        self.__dict__.pop("_described_config", None)

    @cached_property
    def _described_config(self) -> Json:
        # Half a millisecond of work; only `adopt` changes its outcome.
        return describe_config(self.config)

    async def join(self, addresses: Sequence[str], *, replay: bool | None = None) -> JoinReport:
        """Contact every address and exchange states; an outcome without success is no failure.

        Args:
            addresses: As `joining` describes them.
            replay: Whether user events from before the join are heard; None for what suits Nomad.
        """
        core = self.require_server()
        if core.serf.lifecycle != Lifecycle.ALIVE:
            return JoinReport(0, "Serf can't Join after Leave or Shutdown")
        # Port 0 let the system choose: then what was chosen stands for it.
        port = self.config.ports.serf or core.serf.swim.address.port
        found = await find_targets(addresses, port, self._services.resolve)
        targets = tuple(item for item in found if isinstance(item, JoinTarget))
        # Nomad never wants user events from before a join. An agent that is among others already,
        # because it tries again, say, would miss what is on its way.
        ignore_old = len(core.serf.members) == 1 if replay is None else not replay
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
        """Turn a failed member into a left one, or with `prune` forget it.

        An unknown name is no failure. Pruning is what Nomad does from 1.1 on.

        Raises:
            RequestFailed: The role is missing, or the others could not be notified in time.
        """
        await self._command(lambda op: ForceLeave(op, node, prune))
        if prune and self._core is not None:
            await wait_until_pruned(node, self._core.serf, self._services)

    async def change_keys(self, action: KeyAction, key: bytes = b"") -> KeysFinished:
        """Have every server of every region install, use, remove or list gossip keys.

        Raises:
            RequestFailed: The role is missing, or not all servers carried it out.
        """
        outcome = await self._command(lambda op: ChangeKeys(op, action, key))
        assert isinstance(outcome, KeysFinished)
        return outcome

    async def send_event(self, name: str, payload: bytes, *, coalesce: bool = False) -> None:
        """Broadcast a user event to the pool; our own extension.

        Raises:
            RequestFailed: The role is missing, or the event is not allowed.
        """
        await self._command(lambda op: SendUserEvent(op, name, payload, coalesce), refusal=400)

    async def query(self, make_query: Callable[[Operation], SendQuery]) -> QueryFinished:
        """Ask the pool something, and wait until its time is up; our own extension.

        Raises:
            RequestFailed: The role is missing, or the query is not allowed.
        """
        outcome = await self._command(make_query, refusal=400)
        assert isinstance(outcome, QueryFinished)
        return outcome

    async def answer_query(self, ltime: int, query_id: int, payload: bytes) -> None:
        """Answer a query that `events` reported; our own extension.

        Raises:
            RequestFailed: The role is missing, or nobody waits for this answer.
        """
        await self._command(lambda op: AnswerQuery(op, ltime, query_id, payload), refusal=400)

    async def _command(
        self, make: Callable[[Operation], SerfInput], *, refusal: int = 500
    ) -> Outcome:
        """Let the gossip core do something; `refusal` is the HTTP status if it did nothing."""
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
        """RPC addresses of the servers that the client role knows, sorted.

        Raises:
            RequestFailed: This agent is no client.
        """
        self.require_client()
        return await self._known.addresses()

    async def set_servers(self, addresses: Sequence[str]) -> None:
        """Know exactly those of these servers, written `host` or `host:port`, that answer a ping.

        Raises:
            RequestFailed: This agent is no client, or none of them answers: then nothing changes.
        """
        self.require_client()
        await self._known.replace(addresses)
        self.on_answer()

    async def keep_servers_balanced(self) -> None:
        """Reorder the servers of a client now and then; never returns."""
        await self._known.keep_balanced()

    def require_client(self) -> None:
        """Refuse what only clients do.

        Raises:
            RequestFailed: This agent is no client.
        """
        if not self.is_client:
            raise role_missing()

    async def health(
        self, kinds: Sequence[str], region: str, *, stale: bool, voter: bool = False
    ) -> Health:
        """Check the roles named in `kinds`, or those that run if it is empty.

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
            problem = voter_problem(self._consensus, self.config.raft_address)
            return HealthPart(not problem, problem or "ok")
        try:
            leader = await self.ask(StatusLeader(region=region, stale=stale))
        except OperationError as error:
            return HealthPart(False, str(error))
        return HealthPart(True, "ok") if leader else HealthPart(False, "no leader")

    def gossip(self) -> Json:
        """The gossip layer as it is now: our own extension.

        `Clock` is the time that the core and its journal use; `Time` is that of the wall clock.
        """
        now = self._services.now()
        clock = {"Time": self._services.wall_time(), "Clock": now}
        return describe_gossip(self.require_server().serf, now) | clock

    def round_trips(self, node: str = "") -> tuple[str, dict[str, float]]:
        """Estimated round trips from a member (this agent if empty) to others, in seconds.

        Returns:
            Name of the member, and the times by name; our own extension.

        Raises:
            RequestFailed: No coordinates are kept here, or none of that member is known.
        """
        serf = self.require_server().serf
        known, node = serf.coordinates, node or serf.name
        if known is None:
            raise RequestFailed(
                "this agent keeps no coordinates: start it with coordinates = true in its gossip "
                "block",
                status=400,
            )
        if node not in known:
            raise RequestFailed(f"no coordinate of {node!r} is known", status=404)
        return node, estimates(known, node)

    async def events(self, *, recent: bool = False) -> AsyncGenerator[Json, None]:
        """Events from now on as objects, each with its wall time; our own extension.

        With `recent` the latest changes in the pool come first.
        """
        serf = self.require_server().serf
        async with open_events(self._services, recent=recent) as source:
            async for time, event in source:
                described = describe_event(event, serf.local_member.name, serf.swim.table)
                if described is not None:
                    yield {"time": time, **described}

    async def leave(self) -> bool:
        """Leave Raft and the pool on purpose, and let the agent stop.

        Returns:
            Whether the broadcast was out in time, so that the others heard it.

        Raises:
            OperationError: This agent is no server, or stopped before the outcome was known.
        """
        self.require_server()
        assert self._consensus is not None, "a server has Raft"
        heard = await leave(self.config.raft_address, self._services, self._consensus)
        self._services.request_stop(leave=False)
        return heard

    @property
    def faults(self) -> FaultPort:
        """The fault shim; our own extension.

        Raises:
            RequestFailed: The agent was not started with fault injection allowed.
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
    """The servers that the client role starts with; if this agent is a server, itself."""
    if config.server.enabled:
        own = (config.bind("rpc"), config.advertised("rpc"))
        return [str(address) for address in dict.fromkeys(own)]
    return config.client.servers


async def _join_at_once(targets: Sequence[Address]) -> None:
    """Nothing is to be done before a join."""
