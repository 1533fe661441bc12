"""A shop that charges each order to a ledger. `ROLE` selects which of the two a process is.

The ledger ignores a charge that it has seen, so the shop can retry. But it keeps what it has seen
only in memory: after a restart, a retry is charged twice. `REMEMBER_IN=database` fixes that.
"""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import aiosqlite
import httpx
from fastapi import FastAPI, HTTPException, Request

ROLE, LEDGER_URL, DB_PATH = (os.environ[name] for name in ("ROLE", "LEDGER_URL", "DB_PATH"))
REMEMBER_IN = os.environ.get("REMEMBER_IN", "memory")
ATTEMPTS = 4
charged: set[str] = set()


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[dict[str, object]]:
    async with (
        aiosqlite.connect(DB_PATH) as db,
        httpx.AsyncClient(base_url=LEDGER_URL, timeout=2, trust_env=False) as ledger,
    ):
        await db.execute("create table if not exists charges (id text)")
        if REMEMBER_IN == "database":
            charged.update(
                order for (order,) in await db.execute_fetchall("select id from charges")
            )
        yield {"db": db, "ledger": ledger}


app = FastAPI(lifespan=lifespan)


@app.get("/role")
def role() -> str:
    return ROLE


@app.put("/orders/{order}")
async def place_order(order: str, request: Request) -> None:
    for attempt in range(ATTEMPTS):
        try:
            (await request.state.ledger.put(f"/charges/{order}")).raise_for_status()
            return
        except httpx.HTTPError:
            await asyncio.sleep(2**attempt)
    raise HTTPException(503)


@app.put("/charges/{order}")
async def charge(order: str, request: Request) -> None:
    if order not in charged:
        charged.add(order)
        await request.state.db.execute("insert into charges values (?)", [order])
        await request.state.db.commit()


@app.get("/charges")
async def charges(request: Request) -> list[str]:
    return [order for (order,) in await request.state.db.execute_fetchall("select id from charges")]
