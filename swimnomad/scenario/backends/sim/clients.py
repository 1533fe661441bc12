"""Simulated clients outside the cluster, which can reach every server despite link faults.

A follower redirects the client to the leader. Real servers forward the request instead, which is
equivalent as long as the two servers are connected. A request to a paused server times out, and a
dead server refuses the connection.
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
from swimnomad.scenario.runtime.linearizability import AccessOutcome
from swimnomad.scenario.runtime.tokens import ANSWER_TIME, Then, TokenAnswer, TokenRequest
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.servers.server import SimServer

NO_LEADER = TokenAnswer(AccessOutcome.NOT_DONE, why="No cluster leader")


class OutsideClients:
    """Executes client requests against a simulated cluster."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._rng = random.Random(f"{cluster.world.seed}/clients")

    def ask(self, name: str, request: TokenRequest, then: Then) -> None:
        """Send a request to a node. `then` receives the reply within about `ANSWER_TIME`."""
        server = self._cluster.server(name)
        if server is None:
            then(TokenAnswer(AccessOutcome.NOT_DONE, why="connection refused"))
            return
        if not server.leads and not self._is_paused(name):
            leader = self._leader_of(server)
            if leader is None:
                then(NO_LEADER)
                return
            server = leader
        if self._is_paused(server.name):
            schedule = self._cluster.world.schedule
            silence = TokenAnswer(AccessOutcome.UNKNOWN, why="no answer")
            schedule.at(schedule.now + ANSWER_TIME, then, silence)
        elif request.action in ("read", "list"):
            server.read(ANSWER_TIME, partial(self._on_read, server, request, then))
        else:
            self._write(server, request, then)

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
