"""An API server keeps one connection to its database.

Bug: it keeps using the connection after that has broken. Fix: reconnect after an error.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    CLIENT_TIMEOUT,
    PORT,
    TIMEOUT,
    RequestError,
    Streams,
    call,
    call_until_ok,
    deadline,
    exchange,
    is_fixed,
    key_value_store,
    rounds,
    run,
    serve,
)


async def api() -> None:
    connection: Streams | None = None
    lock = asyncio.Lock()

    async def put(key: str, value: int) -> None:
        nonlocal connection
        async with lock:
            try:
                async with deadline(TIMEOUT):
                    connection = connection or await asyncio.open_connection("db", PORT)
                    await exchange(connection, "put", key, value)
            except RequestError:
                if connection is not None:
                    connection[1].close()  # A late reply must not answer the next request.
                if is_fixed():
                    connection = None
                raise

    await serve(put)


async def client() -> None:
    async for number in rounds():
        with suppress(RequestError):
            await call("api", "put", f"key-{number}", number, timeout=CLIENT_TIMEOUT)
    await call_until_ok("api", "put", "last", 0)


if __name__ == "__main__":
    run(db=key_value_store, api=api, client=client)
