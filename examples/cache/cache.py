"""A sharded read-through cache in front of a database.

Each key is cached only by the member that owns it, and the others ask that member. A write goes to
the database and broadcasts an invalidation. Start a few members, and type `KEY` or `KEY=VALUE`:

    python cache.py cache.db 127.0.0.1:7001
    python cache.py cache.db 127.0.0.1:7002 127.0.0.1:7001
"""

import asyncio
import logging
import math
import sqlite3
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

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
        self, member: swimnomad.AsyncMember, database: Database, *, trust_invalidations: bool
    ) -> None:
        self.member = member
        self._database = database
        self._ttl = math.inf if trust_invalidations else TTL
        self._entries: dict[str, tuple[str, float]] = {}

    async def get(self, key: str) -> str:
        """Return a value from the key's owner or, if that does not reply, from the database."""
        for owner in self.member.owners(key, tags=TAGS):
            if owner.name == self.member.name:
                return self._load(key)
            result = await self.member.query("get", key.encode(), nodes=[owner.name], timeout=1)
            if owner.name in result.replies:
                return result.replies[owner.name].decode()
        return self._database[key]

    async def put(self, key: str, value: str) -> None:
        """Store a value, and invalidate its cached copies."""
        self._database[key] = value
        await self.member.broadcast("invalidate", key.encode())

    def cached(self, key: str) -> str | None:
        """Return the value that this member would serve from memory, if any."""
        value, expiry = self._entries.get(key, (None, 0.0))
        return value if asyncio.get_running_loop().time() < expiry else None

    def _load(self, key: str) -> str:
        if self.cached(key) is None:
            self._entries[key] = self._database[key], asyncio.get_running_loop().time() + self._ttl
        return self._entries[key][0]

    async def serve(self) -> None:
        """Handle events until cancelled."""
        async for event in self.member.events():
            match event:
                case swimnomad.QueryEvent(name="get", payload=key):
                    await self.member.reply(event, self._load(key.decode()).encode())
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
    trust_invalidations: bool = False,
) -> AsyncIterator[Cache]:
    """Serve a shard during the block. The cache also works while no seed is reachable."""
    async with (
        swimnomad.join(seeds, bind=bind, tags=TAGS, wait=False) as member,
        asyncio.TaskGroup() as tasks,
    ):
        cache = Cache(member, database, trust_invalidations=trust_invalidations)
        serving = tasks.create_task(cache.serve())
        yield cache
        serving.cancel()


async def shell(path: str, bind: str, *seeds: str) -> None:
    """Run a member that takes requests from standard input."""
    async with open_cache(Database(path), seeds, bind) as cache:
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
