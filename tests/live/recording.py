"""HTTP clients that write and read tokens through any server and record the history.

Some tokens are created once, with unique names. At the end, every acknowledged token must
exist, with no duplicates, and no token from a failed write may exist. Three other tokens
are renamed and read repeatedly by all clients. Each one's name must behave as a
linearizable register.
"""

import itertools
import json
import random
import re
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager

import httpx
import trio

from swimnomad.features.servers.history import AccessKind, AccessOutcome, KeyAccess
from swimnomad.features.servers.linearizability import HistoryStatus, judge_registers, take_census
from tests.live.server_processes import AgentProcess, Region, until

CLIENTS = 4
PAUSE = 0.02
"""Seconds between two requests of one client."""
PATIENCE = 3.0
"""Request timeout in seconds; a paused server never responds."""
REGISTERS = 3
FIRST = "first"
NO_LEADER = "No cluster leader"
NOT_REACHED = ("failed to get conn", "ConnectError", "ConnectTimeout")
"""Error messages, possibly prefixed, of writes that never reached a server."""
BOOTSTRAP = "Bootstrap Token"
_ADDRESS = re.compile(r"[\d.]+:\d+")


def outcome_of(status: int, text: str) -> AccessOutcome:
    """Classify a write by its response, or the lack of one."""
    if status == 200:
        return AccessOutcome.DONE
    if text == NO_LEADER or any(part in text for part in NOT_REACHED):
        return AccessOutcome.NOT_DONE
    return AccessOutcome.UNKNOWN


class Recording:
    """The history of client operations and their outcomes."""

    def __init__(self, region: Region, rng: random.Random) -> None:
        self._region = region
        self._rng = rng
        self._registers: list[str] = []
        """Accessors of the tokens that are renamed."""
        self._accessors: dict[str, str] = {}
        """Accessors of the other tokens by name, as returned on creation."""
        self.made: list[KeyAccess] = []
        self.renamed: list[KeyAccess] = []
        self.reasons: Counter[tuple[AccessOutcome, str]] = Counter()
        """Failure reasons for unacknowledged writes."""

    @property
    def acknowledged(self) -> int:
        """Return the tokens whose creation was acknowledged."""
        return len(self._accessors)

    @asynccontextmanager
    async def going_on(self) -> AsyncIterator[None]:
        """Run the clients for the duration of the block."""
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
        """Create a token with a new name; return the status and the response or error."""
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
        """Read a token's name. Failed reads are not recorded."""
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
        """Record a write, even if it is cancelled."""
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

    # --- results ----------------------------------------------------------------------------------

    async def acknowledged_more(self) -> None:
        """Wait until one more token creation is acknowledged."""
        count = self.acknowledged

        async def is_more() -> bool:
            return self.acknowledged > count

        await until(is_more)

    async def until_all_agree(self) -> float:
        """Wait until all servers have the same tokens; return the elapsed seconds."""

        async def all_agree() -> bool:
            # Writes that were in flight when the clients stopped may still commit.
            first, *rest = [await self._tokens(server) for server in self._region.servers]
            return bool(first) and all(other == first for other in rest)

        return await until(all_agree)

    async def problems(self) -> list[str]:
        """Return one message per violation. All writers must have stopped."""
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
        """Return one server's token names and accessors. A follower's stale read may lag."""
        answer = await self._region.client.get(server.url(f"/v1/acl/tokens{query}"))
        return sorted((token["Name"], token["AccessorID"]) for token in answer.json())
