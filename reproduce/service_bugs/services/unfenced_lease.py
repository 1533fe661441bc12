"""Two workers edit one document under a lease.

Bug: the storage accepts a write from a worker whose lease has expired. Fix: fencing tokens.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    CLIENT_TIMEOUT,
    RequestError,
    call,
    call_until_ok,
    deadline,
    is_fixed,
    load,
    now,
    rounds,
    run,
    save,
    serve,
)

LEASE = 5.0  # Seconds.
EDIT_TIME = 0.2  # Seconds.


async def locks() -> None:
    # A lease from before a restart may still be in use.
    expires = now() + LEASE if load("held", False) else 0.0

    async def acquire() -> int | None:
        nonlocal expires
        if now() < expires:
            return None
        expires = now() + LEASE
        token: int = load("token", 0) + 1
        save("token", token)
        save("held", True)
        return token

    async def release(token: int) -> None:
        nonlocal expires
        if token == load("token", 0):
            expires = 0.0
            save("held", False)

    await serve(acquire, release)


async def storage() -> None:
    def fence(token: int) -> None:
        if is_fixed():
            if token < load("token", 0):
                raise RequestError("the lease has expired")
            save("token", token)

    async def read(token: int | None = None) -> object:
        if token is not None:
            fence(token)
        return load("document", [])

    async def write(token: int, lines: list[str]) -> None:
        fence(token)
        save("document", lines)

    await serve(read, write)


async def worker() -> None:
    async def append(line: str) -> None:
        async with deadline(LEASE):
            while (token := await call("locks", "acquire")) is None:  # noqa: ASYNC110
                await asyncio.sleep(0.25)
        lines = await call("storage", "read", token)
        await asyncio.sleep(EDIT_TIME)
        await call("storage", "write", token, [*lines, line])
        # After an error, the write may still be in flight, so the lease is left to expire.
        with suppress(RequestError):
            await call("locks", "release", token)

    await serve(append)


async def client() -> None:
    confirmed = []

    async def edit_through(node: str) -> None:
        async for number in rounds():
            line = f"{node}/{number}"
            with suppress(RequestError):
                await call(node, "append", line, timeout=CLIENT_TIMEOUT)
                confirmed.append(line)

    await asyncio.gather(edit_through("worker-1"), edit_through("worker-2"))
    lines = await call_until_ok("storage", "read")
    for line in confirmed:
        assert line in lines, f"line {line} was confirmed, but is not in the document"


if __name__ == "__main__":
    run(locks=locks, storage=storage, worker=worker, client=client)
