"""Simulated clients, which send their requests to an agent.

A client agent forwards a request to a server that it lists as alive, and a follower forwards it to
the leader. A server that knows no leader holds the request for a while. A request to a paused node
times out, and a dead node refuses the connection. Links affect a forwarded request only if its
client is local: it then runs next to its agent. Any other client is redirected, and reaches every
server at once.

Source: nomad v1.0.4, nomad/rpc.go, forward.
"""

import random
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

import msgspec

from swimnomad.errors import OperationError
from swimnomad.features.servers.history import (
    ANSWER_TIME,
    AccessOutcome,
    Then,
    TokenAnswer,
    TokenRequest,
)
from swimnomad.features.servers.sim.cluster import RaftCluster
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.transport import MESSAGE_BYTES
from swimnomad.nomad.api.acl import Token
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.state.commands import Outcome as Applied
from swimnomad.nomad.state.commands import Refused, UpsertTokens
from swimnomad.nomad.state.records import MANAGEMENT
from swimnomad.protocol.serf.events import Status

NO_LEADER = TokenAnswer(AccessOutcome.NOT_DONE, why="No cluster leader")
REFUSED = TokenAnswer(AccessOutcome.NOT_DONE, why="connection refused")
SILENCE = TokenAnswer(AccessOutcome.UNKNOWN, why="no answer")
HOLD_JITTER = 16
"""A held request is retried after a random time of up to 1/16 of the hold time."""
LOOK_INTERVAL = 0.1
"""Seconds between two looks at a leader whose state may not be up to date."""


class _Call(NamedTuple):
    """A request, and when its client sent it."""

    request: TokenRequest
    then: Then
    sent: float
    is_local: bool


class OutsideClients:
    """Executes client requests against a simulated cluster.

    Args:
        cluster: The cluster.
        hold_time: Seconds for which a server holds a request while it knows no leader.
        are_local: Whether every client counts as local.
    """

    def __init__(self, cluster: RaftCluster, hold_time: float, *, are_local: bool = False) -> None:
        self._cluster = cluster
        self._schedule = cluster.world.schedule
        self._hold_time = hold_time
        self._are_local = are_local
        self._arrivals: dict[tuple[str, str], float] = {}
        """When the latest forwarded message from one node arrives at another."""
        self._rng = random.Random(f"{cluster.world.seed}/clients")

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a request to a node. `then` receives the reply within `ANSWER_TIME`."""
        now, waiting = self._schedule.now, [then]

        def answer(reply: TokenAnswer) -> None:
            if waiting:
                waiting.pop()(reply)

        self._schedule.at(now + ANSWER_TIME, answer, SILENCE)
        handle = self._look_at_tokens if request.action == "list" else self._receive
        handle(name, _Call(request, answer, now, is_local or self._are_local))

    def _look_at_tokens(self, name: str, call: _Call) -> None:
        """List a leader's tokens for a check, without the messages that would change the run."""
        server, now = self._cluster.server(name), self._schedule.now
        if server is None or not server.leads:
            call.then(NO_LEADER)
        elif server.is_ready and self._has_quorum(server):
            names = tuple(token.name for token in server.state.tokens())
            call.then(TokenAnswer(AccessOutcome.DONE, names=names))
        elif now < call.sent + ANSWER_TIME:
            self._schedule.at(now + LOOK_INTERVAL, self._look_at_tokens, name, call)

    def _has_quorum(self, leader: SimServer) -> bool:
        """Return whether most voters are in the leader's term, so that no later leader exists."""
        voters = {peer.address for peer in leader.configuration if peer.is_voter}
        servers = filter(None, map(self._cluster.server, self._cluster.specs))
        current = {server.address for server in servers if server.term == leader.term}
        return 2 * len(voters & current) > len(voters)

    def _receive(self, name: str, call: _Call) -> None:
        host, server = self._cluster.host(name), self._cluster.server(name)
        waited = self._schedule.now - call.sent
        if not host.is_running:
            call.then(REFUSED)
        elif host.is_paused or waited >= ANSWER_TIME:
            return  # The client times out.
        elif server is None:
            self._forward(name, self._server_for(name), call)
        elif server.leads and call.request.action == "read":
            on_read = partial(self._on_read, server, call.request, call.then)
            server.read(ANSWER_TIME - waited, on_read)
        elif server.leads:
            self._write(server, call.request, ANSWER_TIME - waited, call.then)
        elif server.forwarding_address() is not None:
            self._forward(name, self._leader_of(server), call)
        elif waited < self._hold_time:
            pause = self._rng.uniform(0.0, self._hold_time / HOLD_JITTER)
            self._schedule.at(self._schedule.now + pause, self._receive, name, call)
        else:
            call.then(NO_LEADER)

    def _forward(self, name: str, to: SimServer | None, call: _Call) -> None:
        """Pass a request from a client agent to a server, or from a follower to its leader."""
        if to is None:
            call.then(REFUSED)
        elif not call.is_local:
            self._receive(to.name, call)
        elif not self._is_blocked(name, to.name):
            back = partial(self._carry, to.name, name, call.then)
            self._carry(name, to.name, partial(self._receive, to.name), call._replace(then=back))

    def _carry[T](self, source: str, target: str, deliver: Callable[[T], None], message: T) -> None:
        """Deliver a message on the one TCP connection between two agents, behind earlier ones."""
        one, two = self._cluster.host(source), self._cluster.host(target)
        delay = self._cluster.world.network.stream_delay(
            one, two, two.address, bytes(MESSAGE_BYTES)
        )
        at = max(self._schedule.now + delay, self._arrivals.get((source, target), 0.0))
        self._arrivals[source, target] = at
        self._schedule.at(at, deliver, message)

    def _is_blocked(self, name: str, other: str) -> bool:
        one, two = self._cluster.host(name), self._cluster.host(other)
        blocks = self._cluster.world.network.blocks_stream
        return blocks(one, two, two.address) or blocks(two, one, one.address)

    def _server_for(self, client: str) -> SimServer | None:
        """Pick a running server of its own region that a client agent lists as alive."""
        cluster, members = self._cluster, self._cluster.members(client)
        known = [
            server
            for name, spec in cluster.specs.items()
            if (server := cluster.server(name))
            and spec.region == cluster.specs[client].region
            and (member := members.get(spec.member_name))
            and member.status is Status.ALIVE
        ]
        return self._rng.choice(known) if known else None

    def _leader_of(self, server: SimServer) -> SimServer | None:
        for name in self._cluster.specs:
            other = self._cluster.server(name)
            if other is not None and other is not server and other.address == server.leader:
                return other
        return None

    def _write(self, server: SimServer, request: TokenRequest, seconds: float, then: Then) -> None:
        if request.action == "create":
            accessor, secret = uuid_of(self._rng), uuid_of(self._rng)
            token = Token(
                accessor_id=accessor, secret_id=secret, name=request.name, type=MANAGEMENT
            )
        else:
            known = server.state.token(request.accessor)
            if known is None:
                why = f"cannot find token {request.accessor}"
                then(TokenAnswer(AccessOutcome.NOT_DONE, why=why))
                return
            token = msgspec.structs.replace(known, name=request.name)

        def on_end(result: Applied | OperationError) -> None:
            if isinstance(result, OperationError):
                then(_failed(result))
            elif isinstance(result, Refused):
                then(TokenAnswer(AccessOutcome.NOT_DONE, why=result.text))
            else:
                then(TokenAnswer(AccessOutcome.DONE, token.accessor_id))

        server.propose(UpsertTokens((token,)), seconds, on_end)

    def _on_read(
        self, server: SimServer, request: TokenRequest, then: Then, error: OperationError | None
    ) -> None:
        if error is not None:
            then(_failed(error))
        else:
            found = server.state.token(request.accessor)
            names = () if found is None else (found.name,)
            then(TokenAnswer(AccessOutcome.DONE, request.accessor, names))


def _failed(error: OperationError) -> TokenAnswer:
    outcome = AccessOutcome.UNKNOWN if error.may_have_happened else AccessOutcome.NOT_DONE
    return TokenAnswer(outcome, why=str(error))
