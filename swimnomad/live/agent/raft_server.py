"""Assembles Raft and the replicated state for a server agent.

In dev mode all state is in memory, and a restarted server starts empty.

Source: Nomad v1.0.4, nomad/server.go: setupRaft.
"""

import random
import time
import uuid
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import msgspec
import trio

from swimnomad.base.names import Address, Operation
from swimnomad.errors import OperationError
from swimnomad.live.agent.look_ahead import is_region_foreign, servers_behind
from swimnomad.live.agent.raft_wiring import LiveConsensus
from swimnomad.live.agent.rpc_ends import RpcEnds
from swimnomad.live.agent.state_watch import StateWatch
from swimnomad.live.logs.log import AgentLog, Level, level_of
from swimnomad.live.runtime.hub import EventHub
from swimnomad.live.storage.acl_reset import reset_index
from swimnomad.live.storage.guest_file import GuestFile
from swimnomad.live.storage.raft_directory import open_store, raft_directory
from swimnomad.live.storage.recovery import recover_peers
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.status import SwimnomadIdentity
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.duties.guest import guest_region
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.duties.messages import RegionIsForeign
from swimnomad.nomad.duties.node import DutyNode
from swimnomad.nomad.duties.settings import (
    autopilot_config,
    heartbeat_settings,
    node_threshold,
    replication_source,
)
from swimnomad.nomad.duties.view import ServerView
from swimnomad.nomad.duty_executor import ServerDuties
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.process.introductions import identify
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.server_core.identity import (
    UUID_PROTOCOL,
    Recipient,
)
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.state.cluster_id import cluster_id_of
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.config import RaftConfig, timings
from swimnomad.protocol.serf.inputs import SerfInput, SetTags

Execute = Callable[[Callable[[Operation], SerfInput]], Awaitable[object]]


class RaftServer:
    """The Raft components of a server agent; nothing runs until `start` is called.

    Attributes:
        state: The replicated state.
        consensus: The Raft driver.
        replicated: The facade's interface to both.
        duties: The server's background tasks.
    """

    def __init__(
        self,
        config: AgentConfig,
        core: NomadCore,
        node_id: str,
        rpc: RpcEnds,
        log: AgentLog,
        *,
        force_leave: Callable[[str], Awaitable[None]],
        execute: Execute,
        on_failure: Callable[[str], None],
    ) -> None:
        """Load the Raft state from the data directory.

        Args:
            config: The configuration, with the ports actually bound.
            core: The gossip core, whose members include the region's servers.
            node_id: The server's UUID.
            rpc: The RPC listener and pool that Raft uses.
            log: The agent's log.
            force_leave: Force-leaves a failed member; raises OperationError.
            execute: Sends a command to the gossip core and waits for its outcome.
            on_failure: Called after a disk failure has stopped Raft.

        Raises:
            UsageError: If the data is unusable. The message names the file and the remedy.
        """
        self._core = core
        self.state = StateStore()
        self.consensus = self._open_consensus(config, node_id, rpc, log, on_failure)
        rng = random.Random()
        heartbeats = HeartbeatDeadlines(heartbeat_settings(config), rng)
        cluster_id = cluster_id_of(self.state, self.consensus.node)
        node = DutyNode(
            config.server.bootstrap_expect,
            ServerView(core, self.consensus, self.state, cluster_id),
            heartbeats,
            rng,
            time.time,
            autopilot_config(config),
            replication_source(config),
            node_threshold(config),
            removes_unknown=config.server.remove_unknown_peers,
        )
        self.duties = ServerDuties(node, self.consensus.core, core, self)
        self._remote = rpc.remote
        self._force_leave = force_leave
        self._execute = execute
        self._write_log = log.write
        self._nursery: trio.Nursery | None = None
        self._known: tuple[RegionIsForeign, ...] = ()
        """Region information carried over from a previous run."""
        self._guest_file = GuestFile(config.durable_dir, log.write)
        self.replicated = self._make_replicated(config, heartbeats, cluster_id, log)

    def _open_consensus(
        self,
        config: AgentConfig,
        node_id: str,
        rpc: RpcEnds,
        log: AgentLog,
        on_failure: Callable[[str], None],
    ) -> LiveConsensus:
        protocol = config.server.raft_protocol or UUID_PROTOCOL
        settings = raft_config(config, node_id)
        if config.durable_dir:
            recover_peers(raft_directory(config.durable_dir), settings, protocol, log.write)

        return LiveConsensus(
            settings,
            open_store(config.durable_dir),
            self.state,
            lambda inbox: rpc.raft_transport(inbox, protocol),
            write_log=log.write,
            protocol=protocol,
            identity=Recipient(config.region, node_id),
            on_failure=on_failure,
        )

    def _make_replicated(
        self, config: AgentConfig, heartbeats: HeartbeatDeadlines, cluster_id: str, log: AgentLog
    ) -> Replicated:
        return Replicated(
            state=self.state,
            consensus=self.consensus,
            watch=StateWatch(self.state),
            heartbeats=heartbeats,
            new_id=lambda: str(uuid.uuid4()),
            health=self.duties.node.health,
            acl_enabled=config.acl.enabled,
            kept_cluster_id=cluster_id,
            reset_index=lambda: reset_index(config, log.write),
            warn=lambda text: log.write(Level.WARN, "nomad", text),
            started=int(1000 * time.time()),
        )

    def listen(self, gossip: EventHub) -> None:
        """Subscribe the background tasks to gossip and Raft events."""
        gossip.listen(self.duties.on_gossip)
        self.consensus.hub.listen(self.duties.on_raft)

    async def start(self, nursery: trio.Nursery) -> None:
        """Start Raft and the background tasks. RPC and gossip must already be running."""
        self._nursery = nursery
        self.duties.introduce()
        await nursery.start(self.consensus.serve)
        self.duties.start(*self._known)

    def close(self) -> None:
        """Close the files of a server that never started."""
        self.consensus.close()

    async def look_back(self, known: Sequence[Address]) -> tuple[SerfInput, ...]:
        """Check, before gossip starts, whether this server may advertise its own region.

        Args:
            known: The gossip addresses of its peers in the previous run.

        Returns:
            Inputs to pass to the gossip core before it contacts any member.
        """
        region, was_guest = self._core.region, self._guest_file.exists
        if not (known or was_guest) or len(self.consensus.kept_peers) > 1:
            return ()
        servers = await servers_behind(self._core, known)
        is_foreign = await is_region_foreign(region, self._remote, servers)
        if is_foreign is None and was_guest:
            self._guest_file.warn(region)
        if not (was_guest if is_foreign is None else is_foreign):
            self._guest_file.keep("")
            return ()
        self._known = (RegionIsForeign(),)
        return (SetTags(0, self._tags_in(guest_region(region))),)

    async def look_ahead(self, targets: Sequence[Address]) -> None:
        """Check, before first joining `targets`, whether this server may claim their region."""
        if len(self._core.serf.members) > 1 or len(self.consensus.configuration) > 1:
            return
        servers = await servers_behind(self._core, targets)
        if await is_region_foreign(self._core.region, self._remote, servers):
            self.duties.feed(RegionIsForeign())
            await self._gossip_as(guest_region(self._core.region))

    async def _gossip_as(self, region: str) -> None:
        own = self._core.region
        if region != own:
            self._guest_file.keep(own)
        if self._core.serf.local_member.tags["region"] != region:
            tags = self._tags_in(region)
            await self._execute(lambda number: SetTags(number, tags))
        if region == own:
            self._guest_file.keep("")

    def _tags_in(self, region: str) -> tuple[tuple[str, str], ...]:
        return tuple({**self._core.serf.local_member.tags, "region": region}.items())

    # --- `ServerSurroundings` implementation ------------------------------------------------------

    def wall_time(self) -> float:
        """Return the seconds since the Unix epoch."""
        return time.time()

    def ask(
        self, server: Address, region: str, request: Request[Any], seconds: float, then: Then
    ) -> Callable[[], None]:
        """Send a request to another server in a background task."""
        scope = trio.CancelScope()

        async def work() -> None:
            answer: object
            with scope:
                answer = OperationError(f"no answer within {seconds:g} s", may_have_happened=True)
                with trio.move_on_after(seconds):
                    try:
                        if isinstance(request, SwimnomadIdentity):
                            answer = await identify(self._remote, server, region)
                        else:
                            answer = await self._remote.ask(server, region, request)
                    except OperationError as error:
                        answer = error
                then(answer)

        self._start(work)
        return scope.cancel

    def force_leave(self, name: str) -> None:
        """Force-leave a failed member in a background task."""
        self._start(self._try_force_leave, name)

    async def _try_force_leave(self, name: str) -> None:
        try:
            await self._force_leave(name)
        except OperationError as error:
            self.write_log("error", f"failed to force-leave {name}: {error}")

    def gossip_as(self, region: str) -> None:
        """Advertise this server as belonging to `region`."""
        self._start(self._gossip_as, region)

    def write_log(self, level: str, text: str) -> None:
        self._write_log(level_of(level), "nomad", text)

    def _start(self, work: Callable[..., Awaitable[None]], *arguments: object) -> None:
        assert self._nursery is not None, "`start` must be called first"
        self._nursery.start_soon(work, *arguments)


def raft_config(config: AgentConfig, node_id: str) -> RaftConfig:
    """Return a server's Raft configuration; with protocol 3, `node_id` is its Raft ID.

    Raises:
        UsageError: If the multiplier is out of range.
    """
    address = str(config.raft_address)
    protocol = config.server.raft_protocol or UUID_PROTOCOL
    basis = RaftConfig(
        address if protocol < UUID_PROTOCOL else node_id, address, guards_identity=True
    )
    return msgspec.structs.replace(basis, **timings(multiplier_of(config)))


def multiplier_of(config: AgentConfig) -> float:
    """Return the configured `raft_multiplier`, treating 0 as 1."""
    found = config.foreign.get("server.raft_multiplier")
    return float(found) if isinstance(found, int | float) and found > 0 else 1.0
