"""A sharded read-through cache in front of a database.

Each key is cached only by the member that owns it, and the others ask that member over HTTP. A
write goes to the database and broadcasts an invalidation. Install aiohttp, start a few members, and
type `KEY` or `KEY=VALUE`:

    python cache.py cache.db 127.0.0.1:7001
    python cache.py cache.db 127.0.0.1:7002 127.0.0.1:7001

Beyond loopback, set GOSSIP_KEY to the same output of `swimnomad keygen` for all members.
"""

import asyncio
import logging
import math
import os
import socket
import sqlite3
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress

import aiohttp
from aiohttp import web

import swimnomad

TAGS = {"role": "cache"}
TTL = 5.0
"""Seconds for which an entry is served. This limits the damage of a missed invalidation."""
log = logging.getLogger("cache")


class Database:
    """The source of truth, which all members can reach."""

    def __init__(self, path: str) -> None:
        self._sql = sqlite3.connect(path, isolation_level=None)
        self._sql.execute("CREATE TABLE IF NOT EXISTS data (key PRIMARY KEY, value)")

    def __getitem__(self, key: str) -> str:
        row = self._sql.execute("SELECT value FROM data WHERE key = ?", [key]).fetchone()
        return row[0] if row else ""

    def __setitem__(self, key: str, value: str) -> None:
        self._sql.execute("REPLACE INTO data VALUES (?, ?)", [key, value])


class Cache:
    """One member's shard. With `trust_invalidations`, entries never expire, which is a bug."""

    def __init__(
        self,
        member: swimnomad.AsyncMember,
        database: Database,
        http: aiohttp.ClientSession,
        *,
        trust_invalidations: bool,
    ) -> None:
        self.member = member
        self._database = database
        self._http = http
        self._ttl = math.inf if trust_invalidations else TTL
        self._entries: dict[str, tuple[str, float]] = {}

    async def get(self, key: str) -> str:
        """Return a value from the key's owner or, if that does not reply, from the database."""
        for owner in self.member.owners(key, tags=TAGS):
            if owner.name == self.member.name:
                return self._load(key)
            with suppress(aiohttp.ClientError, TimeoutError):
                async with self._http.get(owner.tags["url"], params={"key": key}) as response:
                    return await response.text()
        return self._database[key]

    async def handle_get(self, request: web.BaseRequest) -> web.Response:
        """Answer a request that another member has forwarded."""
        return web.Response(text=self._load(request.query["key"]))

    async def put(self, key: str, value: str) -> None:
        """Store a value, and invalidate its cached copies."""
        self._database[key] = value
        await self.member.broadcast("invalidate", key.encode())

    def cached(self, key: str) -> str | None:
        """Return the value that this member would serve from memory, if any."""
        value, expiry = self._entries.get(key, (None, 0.0))
        return value if time.monotonic() < expiry else None

    def _load(self, key: str) -> str:
        if self.cached(key) is None:
            self._entries[key] = self._database[key], time.monotonic() + self._ttl
        return self._entries[key][0]

    async def serve(self) -> None:
        """Handle events until cancelled."""
        async for event in self.member.events():
            match event:
                case swimnomad.BroadcastEvent(name="invalidate", payload=key):
                    self._entries.pop(key.decode(), None)
                case swimnomad.MembershipEvent(kind=kind, member=peer):
                    log.info("%s: %s", peer.name, kind)
                case swimnomad.EventsLost():
                    self._entries.clear()


@asynccontextmanager
async def open_cache(
    database: Database,
    seeds: Sequence[str],
    bind: str | None = None,
    *,
    keys: Sequence[str] = (),
    trust_invalidations: bool = False,
) -> AsyncIterator[Cache]:
    """Serve a shard during the block. The cache also works while no seed is reachable."""
    timeout = aiohttp.ClientTimeout(total=1)
    host = bind.partition(":")[0] if bind else socket.gethostname()
    listener = socket.create_server((host, 0))
    tags = {**TAGS, "url": f"http://{host}:{listener.getsockname()[1]}/"}
    async with (
        AsyncExitStack() as stack,
        swimnomad.join(seeds, bind=bind, tags=tags, keys=keys, wait=False) as member,
        aiohttp.ClientSession(timeout=timeout, raise_for_status=True) as http,
        asyncio.TaskGroup() as tasks,
    ):
        cache = Cache(member, database, http, trust_invalidations=trust_invalidations)
        runner = web.ServerRunner(web.Server(cache.handle_get, access_log=None))
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        await web.SockSite(runner, listener).start()
        serving = tasks.create_task(cache.serve())
        yield cache
        serving.cancel()


async def shell(path: str, bind: str, *seeds: str) -> None:
    """Run a member that takes requests from standard input."""
    keys = os.environ.get("GOSSIP_KEY", "").split()
    async with open_cache(Database(path), seeds, bind, keys=keys) as cache:
        print("listening on", cache.member.address, flush=True)
        while line := await asyncio.to_thread(sys.stdin.readline):
            key, is_write, value = line.strip().partition("=")
            if is_write:
                await cache.put(key, value)
            print(value if is_write else await cache.get(key), flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    logging.basicConfig(level=logging.INFO)
    asyncio.run(shell(*sys.argv[1:]))
