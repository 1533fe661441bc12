"""An agent running in one nursery: gossip, RPC, HTTP and joining.

A client-only agent has no gossip core and does not listen for RPC.
"""

import random
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import ExitStack, asynccontextmanager
from functools import partial

import msgspec
import trio

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.journal.recipe import generator
from swimnomad.live.agent.certificate_watch import CertificateWatch
from swimnomad.live.agent.client_node import NodeDriver, open_node, read_node
from swimnomad.live.agent.journaling import ENCRYPTED_JOURNAL, LiveJournal, fresh_seed
from swimnomad.live.agent.own_addresses import settle_addresses, watch_names
from swimnomad.live.agent.previous_process import previous_process_ended
from swimnomad.live.agent.raft_server import RaftServer
from swimnomad.live.agent.retry_join import Join, retry_join
from swimnomad.live.agent.rpc_ends import RpcEnds
from swimnomad.live.agent.services import LiveServices, StopSwitch
from swimnomad.live.gossip.bind import BoundSockets, bind_pair
from swimnomad.live.gossip.endpoint import GossipEndpoint, Witness
from swimnomad.live.gossip.shim import FaultShim
from swimnomad.live.http.app import create_app
from swimnomad.live.http.serve import serve
from swimnomad.live.ipc.commands import IpcContext
from swimnomad.live.ipc.listener import serve_ipc
from swimnomad.live.logs.event_log import EventLog
from swimnomad.live.logs.log import AgentLog, Level, level_of
from swimnomad.live.logs.packet_trace import PacketTrace
from swimnomad.live.runtime.hub import EventHub
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.live.storage.identity import (
    hold_client_dir,
    keep_keys,
    keyring_path,
    load_keyring,
    node_id,
    snapshot_path,
)
from swimnomad.live.storage.raft_ids import migrate_raft_ids, with_stored_protocol
from swimnomad.live.storage.serf_snapshot import SnapshotFile
from swimnomad.live.tls.contexts import AgentTls
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerJoin, TlsConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.gossip.gossip_view import CHANGES, LeaderHeard, SuspicionOver
from swimnomad.nomad.gossip.joining import JoinReport
from swimnomad.nomad.jobs.scheduler import JobScheduler
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.protocol.raft.events import LeaderChanged
from swimnomad.protocol.serf.events import NameVoteFinished
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import Start
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.remarks import Remark, SuspicionEnded

HTTP_END_MAX = 5.0
"""Seconds to wait for the HTTP listener to stop; it closes its connections sooner."""


class LiveAgent:
    """A running agent.

    Attributes:
        config: The configuration, with port 0 replaced by the ports actually bound.
        facade: The interface that the HTTP API calls.
        core: The server's protocol stack; None on a client-only agent.
        raft: Raft and the replicated state; None on a client-only agent.
        endpoint: The driver of the gossip core; None on a client-only agent.
        client: The driver of the client node; None on a server-only agent.
        http: The address of the HTTP API.
        log: The agent's log.
        stop: Set to request a shutdown.
    """

    def __init__(self, config: AgentConfig, log: AgentLog, resources: ExitStack) -> None:
        """Bind the gossip sockets and create the components, without starting them.

        Raises:
            UsageError: If the configuration cannot be used on this machine.
        """
        config.validate()
        self.log = log
        self.stop = StopSwitch()
        self.core: NomadCore | None = None
        self.endpoint: GossipEndpoint | None = None
        self._snapshot: SnapshotFile | None = None
        self._first: list[SerfInput] = []
        """Initial inputs for the gossip core, read by the endpoint when it starts."""
        self._leave_step = LeaveStep.RECORD
        self._tls = AgentTls(config)
        shim: FaultShim | None = None
        if config.gossip.allow_faults:
            shim = FaultShim(random.Random())
        enforces_acls = config.acl.enabled and config.acl.enforced
        self._guard = PeerGuard(
            lambda: enforces_acls and not self._tls.rpc_server.required,
            partial(log.write, Level.WARN, "agent"),
            # Anyone can ask a server to join an address, but not change a client's servers.
            trusts_other_hosts=not config.server.enabled,
        )
        self._rpc = RpcEnds(config, self._tls, log, self._guard, shim)
        resources.callback(self._rpc.close)
        config = msgspec.structs.replace(config, tls=self._shown_tls(config))
        self.raft: RaftServer | None = None
        if config.server.enabled:
            config = _with_port(with_stored_protocol(config), rpc=self._rpc.port)
            sockets = bind_pair(config.bind("serf"))
            resources.callback(sockets.close)
            config = _with_port(config, serf=sockets.address.port)
            self._make_server(config, sockets, shim, resources)
        self.config = config
        self.http = config.bind("http")
        self.services = LiveServices(
            self.endpoint, shim, self.stop, log=log, remote=self._rpc.remote
        )
        self.services.on_leave_step = self._begin_leave_step
        replicated = None if self.raft is None else self.raft.replicated
        node = None
        if config.client.enabled:
            resources.callback(hold_client_dir(config))
            node = open_node(config)
        self.facade = Agent(config, self.core, self.services, replicated=replicated, node=node)
        if self.endpoint is not None:
            self.endpoint.hub.listen(self.facade.meter.note)
            self.endpoint.note_timer = self.facade.meter.note_timer
        if self._snapshot is not None:
            self._snapshot.note_write = self.facade.meter.note_snapshot
        if self.raft is not None:
            self.facade.before_join = self.raft.look_ahead
            self.raft.consensus.hub.listen(self.facade.meter.note)
        self.client: NodeDriver | None = None
        if node is not None:
            self.client = NodeDriver(node, self.facade, log.write)
            self.facade.on_answer = self.client.note_answer
        self._http_begun = False
        self._http_stop = trio.Event()
        self._http_done = trio.Event()

    def _make_server(
        self,
        config: AgentConfig,
        sockets: BoundSockets,
        shim: FaultShim | None,
        resources: ExitStack,
    ) -> None:
        """Create the server-only components: gossip and Raft."""
        log = self.log
        seed = fresh_seed()
        migrate_raft_ids(config, log.write)
        identifier = node_id(config)
        keyring = load_keyring(config, log.write)
        keyring_file = keyring_path(config)
        self.core = NomadCore(
            config,
            generator(seed),
            node_id=identifier,
            keyring=keyring,
            keep_keys=None if keyring_file is None else partial(keep_keys, keyring_file),
        )
        start = Start(config.advertised("serf"))
        trace = PacketTrace(self.core.serf.swim, log, shim.table if shim else None)
        witnesses: list[Witness] = [trace.step]
        if config.gossip.journal:
            if keyring is not None:
                raise UsageError(ENCRYPTED_JOURNAL)
            journal = LiveJournal(config, self.core, seed, start.advertise, log)
            resources.callback(journal.close)
            witnesses.append(journal.step)
        snapshot_file = snapshot_path(config)
        if snapshot_file is not None:
            self._snapshot = SnapshotFile(
                snapshot_file, log.write, rejoins_after_leave=config.rejoins_after_leave
            )
        self._first = [start]
        self.endpoint = GossipEndpoint(
            self.core, sockets, first=self._first, shim=shim, guard=self._guard, witnesses=witnesses
        )
        if self._snapshot is not None:
            self.endpoint.hub.listen(self._snapshot.note)
        event_log = EventLog(config.member_name, log.write, trio.current_time)
        event_log.follow(self.endpoint, self.core.serf.swim)
        self.endpoint.hub.keep(*CHANGES)
        publish_suspicions(self.core.serf.swim, self.endpoint.hub, event_log.note)
        self.core.serf.swim.count_kinds()
        self.endpoint.note_connected = self.core.serf.swim.note_connected
        self.endpoint.hub.listen(self._on_name_vote)
        self.raft = RaftServer(
            config,
            self.core,
            identifier,
            self._rpc,
            log,
            force_leave=lambda name: self.facade.force_leave(name, prune=False),
            execute=lambda make: self.services.execute(make),
            on_failure=self._on_raft_failure,
        )
        resources.callback(self.raft.close)
        self.raft.listen(self.endpoint.hub)
        publish_leaders(self.raft.consensus.hub, self.endpoint.hub)

    @property
    def http_url(self) -> str:
        """The base URL of the HTTP API."""
        return f"{'https' if self.config.tls.http else 'http'}://{self.http}"

    async def start(self, nursery: trio.Nursery) -> None:
        """Start all listeners; return once the API is up and `start_join` has completed.

        Raises:
            UsageError: If the HTTP address cannot be bound.
            OperationError: If none of the `start_join` addresses responded.
        """
        await self._rpc.start(nursery, self.facade)
        if self.endpoint is not None and self.raft is not None:
            await self._look_back(self.raft)
            await nursery.start(self.endpoint.serve)
            if self._snapshot is not None and self.core is not None:
                nursery.start_soon(self._snapshot.serve, self.core.serf)
            await self.raft.start(nursery)
            nursery.start_soon(JobScheduler(self.raft.replicated, self.services).run)
            await self._start_ipc(nursery)
        nursery.start_soon(self.facade.meter.keep_reading)
        nursery.start_soon(CertificateWatch(self._tls, self.log.write).run)
        self.http = await nursery.start(self._serve_http)
        self._adopt(_with_port(self.config, http=self.http.port))
        if self.client is not None:
            nursery.start_soon(self._run_client, self.client)
        if self.endpoint is None:
            joining = self.config.client.server_join or ServerJoin()
            if joining.retry_join:
                nursery.start_soon(self._retry_join, joining, self._find_servers)
            return
        joining = self.config.server.joining
        if joining.start_join:
            self.log.write(Level.INFO, "agent", "joining cluster")
            report = await self.facade.join(joining.start_join)
            if report.error:
                raise OperationError(report.error, may_have_happened=False)
            self.log.write(Level.INFO, "agent", "join completed. Synced nodes", count=report.joined)
        if joining.retry_join:
            nursery.start_soon(self._retry_join, joining, self.facade.join)

    async def _look_back(self, raft: RaftServer) -> None:
        """Queue the initial gossip inputs that rejoin the members in the Serf snapshot."""
        if self._snapshot is None:
            return
        rejoin, own = self._snapshot.rejoin, self.config.member_name
        others = [target.address for target in rejoin.targets if target.name != own]
        self._first += [*await raft.look_back(others), rejoin]

    async def _start_ipc(self, nursery: trio.Nursery) -> None:
        """Start the Serf RPC listener, if one is configured."""
        gossip = self.config.gossip
        wanted = gossip.serf_rpc_address
        if wanted is None or self.core is None:
            return
        self.log.keep_recent()
        context = IpcContext(self.facade, self.core.serf, self.services, gossip.serf_rpc_gathers)
        serve = partial(serve_ipc, context, wanted, auth_key=gossip.serf_rpc_auth)
        gossip = msgspec.structs.replace(gossip, serf_rpc=str(await nursery.start(serve)))
        self._adopt(msgspec.structs.replace(self.config, gossip=gossip))

    def reload(self, config: AgentConfig) -> None:
        """Apply the reloadable settings: the log level and TLS.

        TLS files are read again. Existing connections are not affected.

        Raises:
            ConfigError: If the TLS files are unusable; the previous TLS settings stay in effect.
        """
        self.log.level = level_of(config.log_level)
        if self._tls.reload(config):
            self._adopt(msgspec.structs.replace(self.config, tls=self._shown_tls(config)))

    async def leave(self, seconds: float) -> bool:
        """Leave Raft and the gossip pool. Does nothing on a client.

        Returns:
            Whether the leave completed within `seconds`. If not, the pending step is logged.
        """
        if not self.facade.is_server:
            return True
        try:
            with trio.move_on_after(seconds):
                await self.facade.leave()
                return True
            self._log_leave_failure(f"timeout after {seconds:g} s")
        except OperationError as error:
            self._log_leave_failure(str(error))
        except trio.Cancelled:
            self._log_leave_failure("interrupted")
            raise
        return False

    async def _begin_leave_step(self, step: LeaveStep) -> None:
        self._leave_step = step
        if step is LeaveStep.RECORD and self._snapshot is not None and self.core is not None:
            await self._snapshot.leave(self.core.serf)

    def _log_leave_failure(self, error: str) -> None:
        during = self._leave_step.value
        self.log.write(Level.ERROR, "agent", "graceful leave failed", error=error, during=during)

    async def shut_down(self) -> None:
        """Stop the HTTP API, giving requests in flight a short time to finish."""
        self._http_stop.set()
        if not self._http_begun:
            return
        with trio.move_on_after(HTTP_END_MAX):
            await self._http_done.wait()

    async def _serve_http(
        self, *, task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED
    ) -> None:
        self._http_begun = True
        try:
            await serve(
                create_app(self.facade),
                self.config.bind("http"),
                shutdown_trigger=self._http_stop.wait,
                connections_max=self.config.limits.http_max_conns_per_client,
                tls=self._tls.http,
                handshake_timeout=self.config.limits.https_handshake_timeout,
                task_status=task_status,
            )
        finally:
            self._http_done.set()

    async def _run_client(self, client: NodeDriver) -> None:
        await client.serve(await read_node(self.config, client.node.node))

    async def _retry_join(self, joining: ServerJoin, join: Join) -> None:
        if not await retry_join(join, joining, self.log.write, self._is_alone):
            self.stop.request(leave=False, status=1)

    async def _find_servers(self, addresses: Sequence[str]) -> JoinReport:
        """Join as a client: replace the server list with the servers that respond."""
        try:
            await self.facade.set_servers(addresses)
        except OperationError as error:
            return JoinReport(0, str(error))
        return JoinReport(len(await self.facade.servers()), "")

    def _is_alone(self) -> bool:
        """Return whether this is a server with no other members."""
        return self.core is not None and len(self.core.serf.members) == 1

    def _on_name_vote(self, event: Event) -> None:
        """Stop the server if it has lost a name conflict."""
        if isinstance(event, NameVoteFinished) and event.is_lost:
            self.stop.request(leave=False, status=1)

    def _on_raft_failure(self, reason: str) -> None:
        """Stop the server, because it can no longer persist Raft state."""
        self.log.write(Level.ERROR, "agent", "stopping because Raft has failed", error=reason)
        self.stop.request(leave=False, status=1)

    def _adopt(self, config: AgentConfig) -> None:
        self.config = config
        self.facade.adopt(config)

    def _shown_tls(self, config: AgentConfig) -> TlsConfig:
        return msgspec.structs.replace(config.tls, checksum=self._tls.checksum)


@asynccontextmanager
async def open_agent(config: AgentConfig, log: AgentLog | None = None) -> AsyncIterator[LiveAgent]:
    """Run an agent for the duration of the block, then stop it without leaving.

    Args:
        config: The agent's configuration; ports may be 0.
        log: The agent's log, or None to discard log output.

    Raises:
        UsageError: If the configuration cannot be used on this machine.
        OperationError: If none of the `start_join` addresses responded.
    """
    log = log or AgentLog(level_of(config.log_level))
    await previous_process_ended(config, log.write)
    settled = await settle_addresses(config, log.write)
    with ExitStack() as resources:
        agent = LiveAgent(settled, log, resources)
        async with plain_nursery() as nursery:
            nursery.start_soon(watch_names, config, settled, log.write)
            try:
                await agent.start(nursery)
                yield agent
            finally:
                with trio.CancelScope(shield=True):
                    await agent.shut_down()
                nursery.cancel_scope.cancel()


def _with_port(config: AgentConfig, **ports: int) -> AgentConfig:
    changed = msgspec.structs.replace(config.ports, **ports)
    return msgspec.structs.replace(config, ports=changed)


def publish_suspicions(swim: SwimNode, gossip: EventHub, note: Callable[[Value], None]) -> None:
    """Publish the outcome of each suspicion as a gossip event.

    Args:
        swim: The node that reports diagnostics.
        gossip: The hub to publish to.
        note: Still receives every diagnostic.
    """

    def listen(remark: Remark) -> None:
        note(remark)
        if isinstance(remark, SuspicionEnded):
            gossip.publish(SuspicionOver(remark))

    swim.set_remark_listener(listen)


def publish_leaders(raft: EventHub, gossip: EventHub) -> None:
    """Publish a gossip event whenever this server's Raft leader changes or is lost."""

    def note(event: object) -> None:
        if isinstance(event, LeaderChanged):
            gossip.publish(LeaderHeard(event.leader, event.term))

    raft.listen(note)
