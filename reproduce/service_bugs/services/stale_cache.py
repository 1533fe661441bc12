"""A cache serves a price, and the database invalidates it after each update.

Bug: if an invalidation is lost, the old price stays in the cache forever. Fix: a TTL.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    RequestError,
    call,
    call_until_ok,
    is_fixed,
    load,
    now,
    rounds,
    run,
    save,
    serve,
)

TTL = 10.0  # Seconds.


async def db() -> None:
    async def raise_price(price: int) -> None:
        save("price", max(price, load("price", 0)))
        with suppress(RequestError):  # An update must not fail because the cache is down.
            await call("cache", "invalidate")

    async def get() -> object:
        return load("price", 0)

    await serve(raise_price, get)


async def cache() -> None:
    cached: int | None = None
    expires = 0.0
    generation = 0

    async def invalidate() -> None:
        nonlocal cached, generation
        cached = None
        generation += 1

    async def get() -> int:
        nonlocal cached, expires
        if cached is not None and not (is_fixed() and now() > expires):
            return cached
        started_in = generation
        price: int = await call("db", "get")
        if generation == started_in:  # Otherwise the price may be stale already.
            cached, expires = price, now() + TTL
        return price

    await serve(invalidate, get)


async def client() -> None:
    async for price in rounds():
        await call_until_ok("db", "raise_price", price)
        while (shown := await call_until_ok("cache", "get")) != price:
            print(f"waiting for price {price}, got {shown}")
            await asyncio.sleep(1)


if __name__ == "__main__":
    run(db=db, cache=cache, client=client)
