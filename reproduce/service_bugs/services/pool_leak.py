"""An API server limits its database connections with a pool.

Bug: a request that fails does not release its slot. Fix: release it after an error too.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    CLIENT_TIMEOUT,
    TIMEOUT,
    RequestError,
    call,
    call_until_ok,
    deadline,
    is_fixed,
    key_value_store,
    rounds,
    run,
    serve,
)

POOL_SIZE = 5


async def api() -> None:
    pool = asyncio.Semaphore(POOL_SIZE)

    async def put(key: str, value: int) -> None:
        async with deadline(TIMEOUT):
            await pool.acquire()
        try:
            await call("db", "put", key, value)
        except RequestError:
            if is_fixed():
                pool.release()
            raise
        pool.release()

    await serve(put)


async def client() -> None:
    async for number in rounds():
        with suppress(RequestError):
            await call("api", "put", f"key-{number}", number, timeout=CLIENT_TIMEOUT)
    await call_until_ok("api", "put", "last", 0)


if __name__ == "__main__":
    run(db=key_value_store, api=api, client=client)
