"""Clients for the simulated cache, which assert that it does not serve old values for long."""

import asyncio
import random
from collections import defaultdict

from cache import Cache, open_cache

KEYS = ("price", "stock", "title")
STALE_SECONDS_MAX = 6
"""Just above the cache's TTL."""


class Workload:
    """The application for all nodes of one run. A dictionary stands in for the database."""

    def __init__(self, *, trust_invalidations: bool = False) -> None:
        self.trust_invalidations = trust_invalidations
        self.database = defaultdict(str)
        self.caches: dict[str, Cache] = {}

    async def __call__(self, name: str) -> None:
        rng, clock = random.Random(name), asyncio.get_running_loop().time
        stale_since: dict[tuple[str, str], float] = {}
        async with open_cache(
            self.database, ["node-1", "node-2"], trust_invalidations=self.trust_invalidations
        ) as cache:
            self.caches[name] = cache
            while True:
                await asyncio.sleep(rng.uniform(2, 6))
                if rng.random() < 0.4:
                    await cache.put(rng.choice(KEYS), f"{name}@{clock():.3f}")
                else:
                    await cache.get(rng.choice(KEYS))
                for key in KEYS:
                    if (value := cache.cached(key)) not in (None, self.database[key]):
                        age = clock() - stale_since.setdefault((key, value), clock())
                        assert age < STALE_SECONDS_MAX, f"{key} has been stale for {age:.0f} s"


correct = Workload()
buggy = Workload(trust_invalidations=True)
