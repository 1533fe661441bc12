"""A database commits its inserts in batches.

Bug: it replies before the commit, so a crash loses confirmed rows. Fix: wait for the commit.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    RequestError,
    call,
    call_until_ok,
    is_fixed,
    load,
    rounds,
    run,
    save,
    serve,
)

COMMIT_DELAY = 0.2  # Seconds for which a batch collects rows.


async def db() -> None:
    batch: list[int] = []
    commit: asyncio.Task[None] | None = None

    async def commit_batch() -> None:
        await asyncio.sleep(COMMIT_DELAY)
        save("rows", load("rows", []) + batch)
        batch.clear()

    async def insert(row: int) -> None:
        nonlocal commit
        batch.append(row)
        if commit is None or commit.done():
            commit = asyncio.create_task(commit_batch())
        if is_fixed():
            await commit

    async def select() -> object:
        return load("rows", []) + batch

    await serve(insert, select)


async def client() -> None:
    confirmed = []
    async for row in rounds():
        with suppress(RequestError):
            await call("db", "insert", row)
            confirmed.append(row)
    rows = await call_until_ok("db", "select")
    for row in confirmed:
        assert row in rows, f"row {row} was confirmed, but is lost"


if __name__ == "__main__":
    run(db=db, client=client)
