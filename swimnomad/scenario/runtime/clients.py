"""Clients that write and read tokens while a scenario goes on, and what they have seen.

Each asks one server at a time, any of the cluster, whatever state that may be in, and gives up
after some seconds. There are two kinds of tokens:

- a few that are given new names again and again, and read: registers, whose history must be
  linearizable;
- many that are written once and never touched: each must be there in the end if its write was
  acknowledged, and none twice.
"""

from __future__ import annotations

import random

import msgspec

from swimnomad.scenario.runtime.backend import Backend
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.linearizability import AccessOutcome, Action, KeyAccess
from swimnomad.scenario.runtime.observer import OperationEnded
from swimnomad.scenario.runtime.tokens import TokenAnswer, TokenRequest

REGISTERS = 4
"""Tokens that are written again and again."""
SHARES = {"read": 0.4, "rename": 0.3, "create": 0.3}
"""How often a client does what, once there are registers."""
KEPT = "kept"
"""Begins the names of tokens that are written once."""


class Clients:
    """The clients of one step.

    Args:
        count: How many there are.
        place: Where the step stands, which makes their names.
        backend: The cluster that they ask.
        facts: What servers there are, and where everything is noted.
        rng: Draws which client does what, and which server it asks.
    """

    def __init__(
        self,
        count: int,
        place: str,
        backend: Backend,
        facts: Facts,
        rng: random.Random,
    ) -> None:
        self._backend = backend
        self._facts = facts
        self._history = facts.history
        self._rng = rng
        self._idle = [f"client-{place}.{number}" for number in range(1, count + 1)]
        self._registers: dict[str, str] = {}
        """Key to the accessor of each register."""
        self._making = 0
        """Registers under way."""

    async def turn(self) -> None:
        """Let a client that waits for nothing ask for something; if all wait, nothing is asked."""
        if not self._idle:
            return
        rng = self._rng
        client = self._idle.pop(rng.randrange(len(self._idle)))
        server = rng.choice(list(self._facts.lives))
        if len(self._registers) + self._making < REGISTERS:
            self._create(client, server, "register")
            return
        (action,) = rng.choices(list(SHARES), list(SHARES.values()))
        if action == "create" or not self._registers:
            self._create(client, server, KEPT)
        else:
            self._use(client, server, rng.choice(list(self._registers)), is_read=action == "read")

    def _create(self, client: str, server: str, kind: str) -> None:
        """Make a token, which is a register or stays as it is."""
        history, is_kept = self._history, kind == KEPT
        name = history.next_name(kind)
        now = self._backend.now
        access = KeyAccess(client, name, Action.WRITE, name, now, None, AccessOutcome.UNKNOWN)
        number = history.begin(access, is_kept=is_kept)
        self._making += not is_kept

        def then(answer: TokenAnswer) -> None:
            history.end(number, self._backend.now, answer.outcome)
            self._finish(server, access, answer.outcome)
            if not is_kept:
                self._making -= 1
                if answer.outcome is AccessOutcome.DONE:
                    self._registers[name] = answer.accessor

        self._backend.ask(server, TokenRequest("create", name=name), then)

    def _use(self, client: str, server: str, key: str, *, is_read: bool) -> None:
        """Read a register, or give it another name."""
        history, accessor = self._history, self._registers[key]
        value = None if is_read else history.next_name("value")
        action = Action.READ if is_read else Action.WRITE
        now = self._backend.now
        access = KeyAccess(client, key, action, value, now, None, AccessOutcome.UNKNOWN)
        number = history.begin(access, is_kept=False)

        def then(answer: TokenAnswer) -> None:
            found = {"value": next(iter(answer.names), None)} if is_read else {}
            history.end(number, self._backend.now, answer.outcome, **found)
            self._finish(server, access, answer.outcome)

        request = TokenRequest("read" if is_read else "rename", accessor, value or "")
        self._backend.ask(server, request, then)

    def _finish(self, server: str, access: KeyAccess, outcome: AccessOutcome) -> None:
        """Report a completed operation to the observer, and free its client."""
        now = self._backend.now
        ended = msgspec.structs.replace(access, returned=now, outcome=outcome)
        self._facts.observer(OperationEnded(now, server, ended))
        self._idle.append(access.client)
