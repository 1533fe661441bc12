"""Two API servers update a profile, and the last write wins.

Bug: the servers' wall clocks decide which write is the last. Fix: the order of arrival decides.
"""

from contextlib import suppress
from datetime import UTC, datetime

from reproduce.service_bugs.services.common import (
    CLIENT_TIMEOUT,
    RequestError,
    call,
    is_fixed,
    load,
    rounds,
    run,
    save,
    serve,
)


async def db() -> None:
    async def put(value: int, timestamp: float) -> None:
        if is_fixed() or timestamp > load("profile", [None, 0])[1]:
            save("profile", [value, timestamp])

    async def get() -> object:
        return load("profile", [None, 0])[0]

    await serve(put, get)


async def api() -> None:
    async def put(value: int) -> None:
        await call("db", "put", value, datetime.now(UTC).timestamp())

    async def get() -> object:
        return await call("db", "get")

    await serve(put, get)


async def client() -> None:
    indeterminate = set()  # A write that failed may take effect at any later time.
    async for value in rounds():
        node = f"api-{value % 2 + 1}"
        try:
            await call(node, "put", value, timeout=CLIENT_TIMEOUT)
        except RequestError:
            indeterminate.add(value)
            continue
        with suppress(RequestError):
            read = await call(node, "get", timeout=CLIENT_TIMEOUT)
            assert read == value or read in indeterminate, f"wrote {value}, but read {read}"


if __name__ == "__main__":
    run(db=db, api=api, client=client)
