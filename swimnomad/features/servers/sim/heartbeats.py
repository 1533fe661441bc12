"""A simulated server's handlers for the registrations and heartbeats of Nomad clients.

They are those of `nomad/requests/nodes.py` without its validation, and with callbacks in place of
coroutines. The leader's timers are the same code as on a live server.
"""

import random
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.features.servers.sim.sessions import Sessions
from swimnomad.features.servers.sim.transport import Failed
from swimnomad.nomad.api.nodes import NodeRegister, NodeUpdate, NodeUpdateStatus, ServerInfo
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.failures import NO_LEADER
from swimnomad.nomad.routing.replicated import WRITE_TIME
from swimnomad.nomad.server_core.consensus import ConsensusCore
from swimnomad.nomad.state.commands import Command, RegisterNode, SetNodeStatus, encode_command
from swimnomad.nomad.state.records import status_event
from swimnomad.nomad.state.store import NODE_NOT_FOUND, StateStore
from swimnomad.nomad.timings import HOLD_TIME, PAUSE_MAX
from swimnomad.protocol.raft.inputs import Failure

NodeRequest = NodeRegister | NodeUpdateStatus
Reply = Callable[[object], None]
"""Receives a `NodeUpdate`, or `Failed`."""


class HeartbeatRequests:
    """Serves the requests of client nodes on the leader, and forwards them elsewhere.

    A node's history is written only while `has_api` returns true. Nothing else reads it, and it
    would change the journals of existing seeds.
    """

    def __init__(
        self,
        raft: ConsensusCore,
        state: StateStore,
        core: NomadCore,
        sessions: Sessions,
        forwarding_address: Callable[[], Address | None],
        deadlines: HeartbeatDeadlines,
        rng: random.Random,
        wall_time: Callable[[], float],
        has_api: Callable[[], bool],
    ) -> None:
        self._has_api = has_api
        self._raft = raft
        self._state = state
        self._wall_time = wall_time
        self._core = core
        self._sessions = sessions
        self._forwarding_address = forwarding_address
        self._deadlines = deadlines
        self._rng = rng

    def serve(self, request: NodeRequest, reply: Reply, held_since: float | None = None) -> None:
        """Handle a request. Without a leader, it is held for a while."""
        raft, now = self._raft, self._raft.clock.now
        since = now if held_since is None else held_since
        if raft.is_ready:
            self._serve_as_leader(request, reply)
        elif (leader := self._forwarding_address()) is not None:
            self._sessions.ask(leader, request, partial(_pass_back, reply))
        elif now < since + HOLD_TIME:
            again = partial(self.serve, request, reply, since)
            raft.clock.set_timer(again, now + self._rng.uniform(0.0, PAUSE_MAX), again)
        else:
            reply(Failed(Failure.REFUSED, NO_LEADER))

    def _serve_as_leader(self, request: NodeRequest, reply: Reply) -> None:
        time, has_api = int(self._wall_time()), self._has_api()
        if isinstance(request, NodeRegister):
            assert request.node is not None
            record = replace(request.node, status_updated_at=time) if has_api else request.node
            self._write(RegisterNode(record), record.id, reply)
        elif (node := self._state.node(request.node_id)) is None:
            reply(Failed(Failure.REFUSED, NODE_NOT_FOUND))
        elif node.status == request.status:
            self._confirm(node.id, reply, None)
        else:
            event = status_event(node, request.status, time) if has_api else None
            self._write(SetNodeStatus(node.id, request.status, time, event), node.id, reply)

    def _write(self, command: Command, node_id: str, reply: Reply) -> None:
        then = partial(self._confirm, node_id, reply)
        self._raft.propose(encode_command(command, self._state.decode), WRITE_TIME, then)

    def _confirm(self, node_id: str, reply: Reply, written: object) -> None:
        """Reset the node's deadline, and reply with its TTL and the current servers."""
        if isinstance(written, OperationError) or not self._deadlines.is_armed:
            reply(Failed(Failure.REFUSED, "the write failed, or leadership was lost"))
            return
        ttl = self._deadlines.reset(node_id, self._raft.clock.now)
        peers = self._core.servers.local_peers.values()
        servers = tuple(ServerInfo(str(one.rpc_address), one.datacenter) for one in peers)
        reply(NodeUpdate(heartbeat_ttl=ttl, servers=servers))


def _pass_back(reply: Reply, answer: object) -> None:
    """Return the leader's answer. A failure to reach it is an error of the forwarding server."""
    reply(Failed(Failure.REFUSED, answer.reason) if isinstance(answer, Failed) else answer)
