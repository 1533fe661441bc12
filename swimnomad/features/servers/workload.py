"""Clients that write and read ACL tokens during a scenario, and record their history.

Each client sends one request at a time, to a random node in any state, and times out after a few
seconds. If all are waiting, another one is added, so that the rate stays the same during an outage.
There are two kinds of token:

- A few registers are renamed and read repeatedly. Their history must be linearizable.
- Many others are written once. Each must exist at the end if its write was acknowledged, and none
  may exist twice.
"""

import random
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.features.servers.access import RaftAccess
from swimnomad.features.servers.history import (
    KEPT,
    AccessKind,
    AccessOutcome,
    History,
    KeyAccess,
    OperationEnded,
    OperationStarted,
    Then,
    TokenAnswer,
    TokenRequest,
)
from swimnomad.protocol.cluster_events import ignore
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.targets import Names
from swimnomad.scenario.steps.base.backend import Backend, ability

REGISTERS = 4
"""Number of tokens that are written repeatedly."""
SHARES = {"read": 0.4, "rename": 0.3, "create": 0.3}
"""The probability of each operation, once the registers exist."""
CLIENTS, CLIENTS_MAX = 5, 1000
"""The initial and the maximum number of clients, unless a step sets their number."""


class _Route(NamedTuple):
    """The client and the node of a request; see `OperationStarted`."""

    client: str
    server: str
    is_misdirected: bool = False


class Clients:
    """The clients of one `write` step.

    Args:
        count: The number of clients; None for as many as the rate needs.
        place: The step's position in the file, which is used in client names.
        backend: The cluster.
        stream: Receives the operations.
        rng: Picks the client, operation and node of each request.
        source: The nodes whose agents the clients use; empty for all.
    """

    def __init__(
        self,
        count: int | None,
        place: str,
        backend: Backend,
        stream: EventStream,
        rng: random.Random,
        source: Sequence[str] = (),
    ) -> None:
        self._backend = backend
        self._stream, self._facts = stream, stream.facts
        self._history = stream.facts.of(History)
        self._rng = rng
        self._source = Names(source or ("*",), self._facts.nodes.places)
        self._is_local = bool(source)
        self.prefix = f"client-{place}"
        """The part of the clients' names before their number."""
        self._count, self._count_max = count or CLIENTS, count or CLIENTS_MAX
        self._idle = [f"{self.prefix}.{number + 1}" for number in range(self._count)]
        self._registers: dict[str, str] = {}
        """The accessor ID of each register, by key."""
        self._making = 0
        """Number of registers whose creation is in flight."""

    async def turn(self) -> None:
        """Send one request from an idle client; do nothing if there can be none."""
        if (client := self._take_client()) is None:
            return
        rng, lives = self._rng, self._facts.nodes.lives
        nodes = [name for name in self._facts.nodes.current if name in self._source]
        server = rng.choice(nodes)
        has_running = any(lives[name] == "running" for name in nodes)
        route = _Route(client, server, lives[server] != "running" and has_running)
        if len(self._registers) + self._making < REGISTERS:
            self._create(route, "register")
            return
        (action,) = rng.choices(list(SHARES), list(SHARES.values()))
        if action == "create" or not self._registers:
            self._create(route, KEPT)
        else:
            self._use(route, rng.choice(list(self._registers)), is_read=action == "read")

    def write_through(self, server: str) -> None:
        """Like `turn`, but always write a new token, through this node."""
        if (client := self._take_client()) is not None:
            self._create(_Route(client, server), KEPT)

    def _take_client(self) -> str | None:
        """Return an idle client, which is then busy; None if there can be none."""
        if not self._idle and self._count < self._count_max:
            self._count += 1
            self._idle.append(f"{self.prefix}.{self._count}")
        return self._idle.pop(self._rng.randrange(len(self._idle))) if self._idle else None

    def _create(self, route: _Route, kind: str) -> None:
        """Create a register, or a token that is written only once."""
        name, is_kept = self._history.next_name(kind), kind == KEPT
        self._making += not is_kept

        def then(answer: TokenAnswer) -> None:
            if not is_kept:
                self._making -= 1
                if answer.outcome is AccessOutcome.DONE:
                    self._registers[name] = answer.accessor

        self._send(route, name, TokenRequest("create", name=name), then, is_kept=is_kept)

    def _use(self, route: _Route, key: str, *, is_read: bool) -> None:
        """Read or rename a register."""
        value = "" if is_read else self._history.next_name("value")
        request = TokenRequest("read" if is_read else "rename", self._registers[key], value)
        self._send(route, key, request, ignore, is_kept=False)

    def _send(
        self, route: _Route, key: str, request: TokenRequest, then: Then, *, is_kept: bool
    ) -> None:
        """Send a request, emit its start and its end, and then free its client."""
        backend, number, is_read = (
            self._backend,
            self._history.next_number,
            request.action == "read",
        )
        action, value = (AccessKind.READ, None) if is_read else (AccessKind.WRITE, request.name)
        now = backend.now
        access = KeyAccess(route.client, key, action, value, now, None, AccessOutcome.UNKNOWN)
        self._stream.emit(OperationStarted(now, number, access, is_kept, route.is_misdirected))

        def finish(answer: TokenAnswer) -> None:
            found = next(iter(answer.names), None) if is_read else value
            ended = replace(access, value=found, returned=backend.now, outcome=answer.outcome)
            self._stream.emit(OperationEnded(backend.now, route.server, ended, number))
            self._idle.append(route.client)
            then(answer)

        ability(backend, RaftAccess).ask(route.server, request, finish, is_local=self._is_local)
