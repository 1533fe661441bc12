"""Simulated clients, which send their requests to an agent.

A client agent forwards a request to a server that it lists as alive, and a follower forwards it to
the leader. A request to a paused node times out, and a dead node refuses the connection. Requests
are not packets, so only blocked links affect them, and only if the client is local: it then runs
next to its agent. Any other client is redirected, and reaches every server.
"""

from __future__ import annotations

import random
from functools import partial

import msgspec

from swimnomad.errors import OperationError
from swimnomad.nomad.api.acl import Token
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.state.commands import UpsertTokens
from swimnomad.nomad.state.outcomes import Outcome as Applied
from swimnomad.nomad.state.outcomes import Refused
from swimnomad.nomad.state.records import MANAGEMENT
from swimnomad.protocol.serf.events import Status
from swimnomad.scenario.runtime.linearizability import AccessOutcome
from swimnomad.scenario.runtime.tokens import ANSWER_TIME, Then, TokenAnswer, TokenRequest
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.servers.server import SimServer

NO_LEADER = TokenAnswer(AccessOutcome.NOT_DONE, why="No cluster leader")
REFUSED = TokenAnswer(AccessOutcome.NOT_DONE, why="connection refused")


class OutsideClients:
    """Executes client requests against a simulated cluster.

    Args:
        cluster: The cluster.
        are_local: Whether every client counts as local.
    """

    def __init__(self, cluster: SimCluster, *, are_local: bool = False) -> None:
        self._cluster = cluster
        self._are_local = are_local
        self._rng = random.Random(f"{cluster.world.seed}/clients")

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a request to a node. `then` receives the reply within about `ANSWER_TIME`."""
        cluster = self._cluster
        if not cluster.host(name).is_running:
            then(REFUSED)
        elif self._is_paused(name):
            self._time_out(then)
        elif (server := cluster.server(name)) and server.leads:
            if request.action in ("read", "list"):
                server.read(ANSWER_TIME, partial(self._on_read, server, request, then))
            else:
                self._write(server, request, then)
        else:
            self._forward(name, request, then, is_local=is_local or self._are_local)

    def _forward(self, name: str, request: TokenRequest, then: Then, *, is_local: bool) -> None:
        """Pass a request from a client agent to a server, or from a follower to its leader."""
        server = self._cluster.server(name)
        to = self._leader_of(server) if server else self._server_for(name)
        if to is None:
            then(NO_LEADER)
        elif self._is_paused(to.name) or (is_local and self._is_blocked(name, to.name)):
            self._time_out(then)
        elif server is None:
            self.ask(to.name, request, then, is_local=is_local)
        elif request.action in ("read", "list"):  # A request is forwarded to a leader only once.
            to.read(ANSWER_TIME, partial(self._on_read, to, request, then))
        else:
            self._write(to, request, then)

    def _time_out(self, then: Then) -> None:
        schedule = self._cluster.world.schedule
        silence = TokenAnswer(AccessOutcome.UNKNOWN, why="no answer")
        schedule.at(schedule.now + ANSWER_TIME, then, silence)

    def _is_blocked(self, name: str, other: str) -> bool:
        one, two = self._cluster.host(name), self._cluster.host(other)
        blocks = self._cluster.world.network.blocks_stream
        return blocks(one, two, two.address) or blocks(two, one, one.address)

    def _server_for(self, client: str) -> SimServer | None:
        """Pick a running server that a client agent lists as alive."""
        cluster, members = self._cluster, self._cluster.members(client)
        known = [
            server
            for name, spec in cluster.specs.items()
            if (server := cluster.server(name))
            and (member := members.get(spec.member_name))
            and member.status is Status.ALIVE
        ]
        return self._rng.choice(known) if known else None

    def _is_paused(self, name: str) -> bool:
        return self._cluster.host(name).is_paused

    def _leader_of(self, server: SimServer) -> SimServer | None:
        for name in self._cluster.specs:
            other = self._cluster.server(name)
            if other is not None and other is not server and other.address == server.leader:
                return other
        return None

    def _write(self, server: SimServer, request: TokenRequest, then: Then) -> None:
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

        server.propose(UpsertTokens((token,)), ANSWER_TIME, on_end)

    def _on_read(
        self, server: SimServer, request: TokenRequest, then: Then, error: OperationError | None
    ) -> None:
        if error is not None:
            then(_failed(error))
        elif request.action == "list":
            names = tuple(token.name for token in server.state.tokens())
            then(TokenAnswer(AccessOutcome.DONE, names=names))
        else:
            found = server.state.token(request.accessor)
            names = () if found is None else (found.name,)
            then(TokenAnswer(AccessOutcome.DONE, request.accessor, names))


def _failed(error: OperationError) -> TokenAnswer:
    outcome = AccessOutcome.UNKNOWN if error.may_have_happened else AccessOutcome.NOT_DONE
    return TokenAnswer(outcome, why=str(error))
