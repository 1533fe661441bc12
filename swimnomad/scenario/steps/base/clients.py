"""Clients that write and read ACL tokens during a scenario, and record their history.

Each client sends one request at a time, to a random node in any state, and times out after a few
seconds. If all are waiting, another one is added, so that the rate stays the same during an outage.
There are two kinds of token:

- A few registers are renamed and read repeatedly. Their history must be linearizable.
- Many others are written once. Each must exist at the end if its write was acknowledged, and none
  may exist twice.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import msgspec

from swimnomad.scenario.facts.events import OperationEnded
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.history import Then, TokenAnswer, TokenRequest
from swimnomad.scenario.facts.linearizability import AccessKind, AccessOutcome, KeyAccess
from swimnomad.scenario.spec.targets import Names
from swimnomad.scenario.steps.base.backend import Backend, RaftAccess, ability

REGISTERS = 4
"""Number of tokens that are written repeatedly."""
SHARES = {"read": 0.4, "rename": 0.3, "create": 0.3}
"""The probability of each operation, once the registers exist."""
CLIENTS, CLIENTS_MAX = 5, 1000
"""The initial and the maximum number of clients, unless a step sets their number."""
KEPT = "kept"
"""Name prefix of the tokens that are written once."""


class Clients:
    """The clients of one `write` step.

    Args:
        count: The number of clients; None for as many as the rate needs.
        place: The step's position in the file, which is used in client names.
        backend: The cluster.
        facts: Provides the servers, and records the history.
        rng: Picks the client, operation and node of each request.
        source: The nodes whose agents the clients use; empty for all.
    """

    def __init__(
        self,
        count: int | None,
        place: str,
        backend: Backend,
        facts: Facts,
        rng: random.Random,
        source: Sequence[str] = (),
    ) -> None:
        self._backend = backend
        self._facts = facts
        self._history = facts.history
        self._rng = rng
        self._source = Names(source or ("*",), facts.places)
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
        rng, now = self._rng, self._backend.now
        lives = self._facts.lives
        nodes = [name for name in self._facts.current if name in self._source]
        server = rng.choice(nodes)
        if lives[server] != "running" and any(lives[name] == "running" for name in nodes):
            self._history.misdirected.add((client, now))
        if len(self._registers) + self._making < REGISTERS:
            self._create(client, server, now, "register")
            return
        (action,) = rng.choices(list(SHARES), list(SHARES.values()))
        if action == "create" or not self._registers:
            self._create(client, server, now, KEPT)
        else:
            self._use(
                client, server, now, rng.choice(list(self._registers)), is_read=action == "read"
            )

    def write_through(self, server: str) -> None:
        """Like `turn`, but always write a new token, through this node."""
        if (client := self._take_client()) is not None:
            self._create(client, server, self._backend.now, KEPT)

    def _take_client(self) -> str | None:
        """Return an idle client, which is then busy; None if there can be none."""
        if not self._idle and self._count < self._count_max:
            self._count += 1
            self._idle.append(f"{self.prefix}.{self._count}")
        return self._idle.pop(self._rng.randrange(len(self._idle))) if self._idle else None

    def _create(self, client: str, server: str, now: float, kind: str) -> None:
        """Create a register, or a token that is written only once."""
        history, is_kept = self._history, kind == KEPT
        name = history.next_name(kind)
        access = KeyAccess(client, name, AccessKind.WRITE, name, now, None, AccessOutcome.UNKNOWN)
        number = history.begin(access, is_kept=is_kept)
        self._making += not is_kept

        def then(answer: TokenAnswer) -> None:
            history.end(number, self._backend.now, answer.outcome)
            self._finish(server, access, answer.outcome)
            if not is_kept:
                self._making -= 1
                if answer.outcome is AccessOutcome.DONE:
                    self._registers[name] = answer.accessor

        self._ask(server, TokenRequest("create", name=name), then)

    def _use(self, client: str, server: str, now: float, key: str, *, is_read: bool) -> None:
        """Read or rename a register."""
        history, accessor = self._history, self._registers[key]
        value = None if is_read else history.next_name("value")
        action = AccessKind.READ if is_read else AccessKind.WRITE
        access = KeyAccess(client, key, action, value, now, None, AccessOutcome.UNKNOWN)
        number = history.begin(access, is_kept=False)

        def then(answer: TokenAnswer) -> None:
            found = {"value": next(iter(answer.names), None)} if is_read else {}
            history.end(number, self._backend.now, answer.outcome, **found)
            self._finish(server, access, answer.outcome)

        request = TokenRequest("read" if is_read else "rename", accessor, value or "")
        self._ask(server, request, then)

    def _ask(self, node: str, request: TokenRequest, then: Then) -> None:
        ability(self._backend, RaftAccess).ask(node, request, then, is_local=self._is_local)

    def _finish(self, server: str, access: KeyAccess, outcome: AccessOutcome) -> None:
        """Report a completed operation to the observer, and free its client."""
        now = self._backend.now
        ended = msgspec.structs.replace(access, returned=now, outcome=outcome)
        self._facts.observer(OperationEnded(now, server, ended))
        self._idle.append(access.client)
