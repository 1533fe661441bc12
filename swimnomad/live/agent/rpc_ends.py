"""An agent's RPC endpoints: the server listener and the pool of outgoing sessions.

Source: nomad v1.0.4, nomad/rpc.go, listen; helper/pool/pool.go.
"""

import ipaddress
import socket
import time
from functools import partial

import msgspec
import trio

from swimnomad.base.names import Address
from swimnomad.live.gossip.shim import FaultShim
from swimnomad.live.logs.log import AgentLog, level_of
from swimnomad.live.rpc.dialling import dial_tcp
from swimnomad.live.rpc.faulty_stream import faulty_dial
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.links import PeerLinks
from swimnomad.live.rpc.listener import open_listener, serve_rpc
from swimnomad.live.rpc.methods import OF_CLIENTS, AgentMethods
from swimnomad.live.rpc.pool import Pool
from swimnomad.live.rpc.raft.transport import RaftTransport
from swimnomad.live.rpc.remote import PoolRemote
from swimnomad.live.rpc.service import Level
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.live.tls.contexts import AgentTls
from swimnomad.live.tls.names import names_of, role_name
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.config.agent import AgentConfig

MODULE = "nomad.rpc"
CLIENT_MODULE = "client.rpc"
RAFT_MODULE = "nomad.raft"

IDLE_STREAMS_OF_CLIENT = 2
IDLE_TIMEOUT_OF_CLIENT = 300.0


class RpcEnds:
    """The RPC listener and connection pool; nothing runs until `start` is called.

    Attributes:
        port: The server's RPC port; 0 on a client-only agent.
        remote: The facade's interface for calling other agents.
    """

    def __init__(
        self,
        config: AgentConfig,
        tls: AgentTls,
        log: AgentLog,
        guard: PeerGuard,
        faults: FaultShim | None = None,
    ) -> None:
        """Bind the RPC port on a server. `guard` and `faults` apply to all connections.

        Raises:
            UsageError: If the RPC address cannot be bound.
        """
        self._tls = tls
        self._agent_log = log
        self._module = MODULE if config.server.enabled else CLIENT_MODULE
        self._limits = limits_of(config)
        self._listener: socket.socket | None = None
        bind = config.bind("rpc")
        self.port = 0
        if config.server.enabled:
            self._listener = open_listener(bind)
            self.port = self._listener.getsockname()[1]
        # By default all loopback connections come from 127.0.0.1, which would hide the caller and
        # make all agents share one per-client connection limit.
        is_loopback = ipaddress.ip_address(bind.host).is_loopback
        dial = partial(dial_tcp, source_host=bind.host if is_loopback else None, guard=guard)
        self._guard = guard
        self._faults = faults
        self._dial = dial if faults is None else faulty_dial(faults, dial)
        self._region = config.region
        self._checks_roles = config.tls.verify_server_hostname
        self._raft: RaftTransport | None = None
        self._pool = Pool(self._limits, tls.rpc_client, log=self._log, dial=self._dial)
        self.remote = PoolRemote(self._pool)

    def raft_transport(self, inbox: Inbox, protocol: int) -> RaftTransport:
        """Create the Raft transport on this agent's RPC port.

        Args:
            inbox: Receives the Raft node's inputs.
            protocol: The Raft protocol version, 2 or 3.
        """
        self._raft = RaftTransport(
            inbox,
            protocol=protocol,
            region=self._region,
            tls=self._tls.rpc_client,
            log=self._log_raft,
            dial=self._dial,
        )
        return self._raft

    async def start(self, nursery: trio.Nursery, facade: Agent) -> None:
        """Start the listener and the pool, and on a client the server rebalancing.

        Servers can call a client back over the sessions that it has opened.
        """
        if self._listener is None and facade.client is not None:
            self._pool.offer(AgentMethods(facade.client, methods=OF_CLIENTS))
        await nursery.start(self._pool.run)
        if self._listener is None:
            nursery.start_soon(facade.keep_servers_balanced)
            return
        links = PeerLinks(facade.forget_link, self._limits, time.time)
        await nursery.start(links.run)
        serve = partial(
            serve_rpc,
            self._listener,
            AgentMethods(facade, links.link_of, on_call=facade.meter.note_rpc),
            self._limits,
            self._tls.rpc_server,
            raft=None if self._raft is None else self._serve_raft,
            log=self._log,
            faults=self._faults,
            guard=self._guard,
        )
        await nursery.start(serve)

    def close(self) -> None:
        """Close the listening socket."""
        if self._listener is not None:
            self._listener.close()

    async def _serve_raft(self, connection: trio.abc.Stream, remote: Address) -> None:
        """Serve a Raft connection, unless its certificate is not a server certificate.

        The listener also accepts the region's clients, which may make RPCs but must not take part
        in Raft. Nomad 1.0.4 lacks this check; later versions have it (CVE-2021-37218).
        """
        assert self._raft is not None
        if self._checks_roles and isinstance(connection, trio.SSLStream):
            wanted = role_name("server", self._region)
            if wanted not in names_of(connection.getpeercert()):
                text = "Raft connection refused: the peer did not present a server certificate"
                self._log("warn", text, remote_addr=remote, wanted=wanted)
                return
        await self._raft.serve(connection, remote)

    def _log(self, level: Level, message: str, **pairs: object) -> None:
        self._agent_log.write(level_of(level), self._module, message, **pairs)

    def _log_raft(self, level: Level, message: str, **pairs: object) -> None:
        self._agent_log.write(level_of(level), RAFT_MODULE, message, **pairs)


def limits_of(config: AgentConfig) -> RpcLimits:
    """Return the configured RPC limits; clients keep fewer idle streams, for longer."""
    limits = RpcLimits(
        handshake_timeout=config.limits.rpc_handshake_timeout,
        connections_per_client=config.limits.rpc_max_conns_per_client,
        connections_max=config.rpc.connections_max,
        handshakes_max=config.rpc.handshakes_max,
        streams_per_session=config.rpc.streams_per_session,
        message_bytes_max=config.rpc.message_bytes_max,
    )
    if config.server.enabled:
        return limits
    return msgspec.structs.replace(
        limits, idle_streams=IDLE_STREAMS_OF_CLIENT, idle_timeout=IDLE_TIMEOUT_OF_CLIENT
    )
