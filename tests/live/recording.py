"""Clients of the HTTP API that write and read tokens through any server, and record what they saw.

Some tokens are made once, each under a name of its own: in the end those that were acknowledged
are there, none is there twice, and none of which it was said that it cannot have been made. Three
others are renamed and read again and again by all clients: the name of each has to behave like a
register, whoever leads and whoever is asked.
"""

from __future__ import annotations

import itertools
import json
import random
import re
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager

import httpx
import trio

from swimnomad.scenario.runtime.linearizability import (
    AccessKind,
    AccessOutcome,
    HistoryStatus,
    KeyAccess,
    judge_registers,
    take_census,
)
from tests.live.server_processes import AgentProcess, Region, until

CLIENTS = 4
PAUSE = 0.02
"""Seconds between two requests of one client."""
PATIENCE = 3.0
"""Seconds that a client waits for an answer; a frozen server gives none."""
REGISTERS = 3
FIRST = "first"
NO_LEADER = "No cluster leader"
NOT_REACHED = ("failed to get conn", "ConnectError", "ConnectTimeout")
"""A write that nobody received: its text is one of these, or begins so behind a prefix."""
BOOTSTRAP = "Bootstrap Token"
_ADDRESS = re.compile(r"[\d.]+:\d+")


def outcome_of(status: int, text: str) -> AccessOutcome:
    """What an answer to a write, or the lack of one, says of it."""
    if status == 200:
        return AccessOutcome.DONE
    if text == NO_LEADER or any(part in text for part in NOT_REACHED):
        return AccessOutcome.NOT_DONE
    return AccessOutcome.UNKNOWN


class Recording:
    """What clients did, and what came of it."""

    def __init__(self, region: Region, rng: random.Random) -> None:
        self._region = region
        self._rng = rng
        self._registers: list[str] = []
        """Accessors of the tokens that are renamed."""
        self._accessors: dict[str, str] = {}
        """Of the others, by name, as they were told."""
        self.made: list[KeyAccess] = []
        self.renamed: list[KeyAccess] = []
        self.reasons: Counter[tuple[AccessOutcome, str]] = Counter()
        """Why writes were not acknowledged."""

    @property
    def acknowledged(self) -> int:
        """Tokens of which it was said that they were made."""
        return len(self._accessors)

    @asynccontextmanager
    async def going_on(self) -> AsyncIterator[None]:
        """Clients write and read for the length of the block."""
        leader = await self._region.leader()
        for _ in range(REGISTERS):
            status, text = await self._region.put_token(leader, FIRST)
            assert status == 200, text
            self._registers.append(json.loads(text)["AccessorID"])
        async with trio.open_nursery() as nursery:
            for number in range(CLIENTS):
                nursery.start_soon(self._go_on, f"client {number}")
            yield
            nursery.cancel_scope.cancel()

    async def _go_on(self, client: str) -> None:
        for number in itertools.count():
            server = self._rng.choice(self._region.servers)
            accessor = self._rng.choice(self._registers)
            match self._rng.randrange(4):
                case 0:
                    await self._rename(client, server, accessor, f"{client}, {number}")
                case 1:
                    await self._read(client, server, accessor)
                case _:
                    await self.make(server, f"{client}, {number}", client)
            await trio.sleep(PAUSE)

    # --- requests ---------------------------------------------------------------------------------

    async def make(
        self,
        server: AgentProcess,
        name: str,
        client: str = "operator",
        *,
        patience: float = PATIENCE,
    ) -> tuple[int, str]:
        """Make a token, whose name must be new; the status, and the answer or the reason."""
        with self._noting(self.made, client, "made", name) as note:
            status, text = await self._region.put_token(server, name, patience)
            note(status, text)
        if status == 200:
            self._accessors[name] = json.loads(text)["AccessorID"]
        return status, text

    async def _rename(self, client: str, server: AgentProcess, accessor: str, name: str) -> None:
        body = {"AccessorID": accessor, "Name": name, "Type": "management"}
        with self._noting(self.renamed, client, accessor, name) as note:
            note(*await self._region.put(server, f"/v1/acl/token/{accessor}", body, PATIENCE))

    async def _read(self, client: str, server: AgentProcess, accessor: str) -> None:
        """Read a name; without an answer there is nothing to tell."""
        invoked = trio.current_time()
        url = server.url(f"/v1/acl/token/{accessor}")
        try:
            answer = await self._region.client.get(url, timeout=PATIENCE)
        except httpx.HTTPError:
            return
        if answer.status_code in (200, 404):
            name = answer.json()["Name"] if answer.status_code == 200 else None
            now = trio.current_time()
            self.renamed.append(KeyAccess(client, accessor, AccessKind.READ, name, invoked, now))

    @contextmanager
    def _noting(
        self, history: list[KeyAccess], client: str, key: str, value: str
    ) -> Iterator[Callable[[int, str], None]]:
        """Record a write, also one that is given up in the middle."""
        invoked = trio.current_time()
        access = KeyAccess(
            client, key, AccessKind.WRITE, value, invoked, None, AccessOutcome.UNKNOWN
        )

        def note(status: int, text: str) -> None:
            nonlocal access
            outcome, now = outcome_of(status, text), trio.current_time()
            access = KeyAccess(client, key, AccessKind.WRITE, value, invoked, now, outcome)
            if outcome is not AccessOutcome.DONE:
                self.reasons[outcome, _ADDRESS.sub("…", text)] += 1

        try:
            yield note
        finally:
            history.append(access)

    # --- what came of it --------------------------------------------------------------------------

    async def acknowledged_more(self) -> None:
        """Return once another token has been acknowledged."""
        count = self.acknowledged

        async def is_more() -> bool:
            return self.acknowledged > count

        await until(is_more)

    async def until_all_agree(self) -> float:
        """Return once all servers hold the same tokens, with the seconds that took."""

        async def all_agree() -> bool:
            # What was under way when the clients stopped may still come.
            first, *rest = [await self._tokens(server) for server in self._region.servers]
            return bool(first) and all(other == first for other in rest)

        return await until(all_agree)

    async def problems(self) -> list[str]:
        """What must not be, in a sentence each. Nobody may be writing any more."""
        found = await self._tokens(await self._region.leader(), "")
        made = [
            name if self._accessors.get(name, accessor) == accessor else accessor
            for name, accessor in found
            if accessor not in self._registers and name != BOOTSTRAP
        ]
        census = take_census(self.made, made)
        problems = [
            f"{len(names)} tokens {what}, such as {names[0]!r}"
            for what, names in (
                ("that were acknowledged are lost", census.lost),
                ("are there twice", census.doubled),
                ("are there that nobody can have made", census.ghosts),
            )
            if names
        ]
        judgement = judge_registers(self.renamed, initial=FIRST)
        if judgement.status is not HistoryStatus.LINEARIZABLE:
            problems.append(f"the names of {REGISTERS} tokens are {judgement.status.value}")
        return [*problems, *map(str, judgement.counterexamples)]

    async def _tokens(self, server: AgentProcess, query: str = "?stale") -> list[tuple[str, str]]:
        """Names and accessors that one server has; stale ones of a follower may be late."""
        answer = await self._region.client.get(server.url(f"/v1/acl/tokens{query}"))
        return sorted((token["Name"], token["AccessorID"]) for token in answer.json())
