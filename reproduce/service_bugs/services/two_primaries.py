"""A primary issues ticket numbers, and replicates each to a standby before it replies.

Bug: each continues alone if it cannot reach the other. Fix: a witness lets only one do so.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    CLIENT_TIMEOUT,
    RequestError,
    call,
    is_fixed,
    load,
    node_name,
    rounds,
    run,
    save,
    serve,
)

MISSED_PINGS_MAX = 3


async def witness() -> None:
    async def claim(node: str) -> bool:
        save("winner", load("winner", node))
        return bool(load("winner", None) == node)

    await serve(claim)


async def db() -> None:
    peer, first_role = ("db-2", "primary") if node_name() == "db-1" else ("db-1", "standby")

    def role() -> str:
        return str(load("role", first_role))

    async def continue_alone() -> None:
        is_allowed = not is_fixed() or await call("witness", "claim", node_name())
        save("role", "alone" if is_allowed else "retired")

    async def ping() -> None:
        pass

    async def replicate(ticket: int) -> bool:
        if role() == "alone":
            return False
        save("ticket", max(ticket, load("ticket", 0)))
        return True

    async def issue() -> int:
        ticket: int = load("ticket", 0) + 1
        if role() in ("primary", "alone"):
            save("ticket", ticket)
        if role() == "primary":
            try:
                if not await call(peer, "replicate", ticket):
                    save("role", "retired")
            except RequestError:
                await continue_alone()
        if role() not in ("primary", "alone"):
            raise RequestError("not the primary")
        return ticket

    async def watch_primary() -> None:
        missed = 0
        while role() == "standby":
            await asyncio.sleep(1)
            try:
                await call(peer, "ping")
                missed = 0
            except RequestError:
                missed += 1
            if missed >= MISSED_PINGS_MAX:
                with suppress(RequestError):
                    await continue_alone()

    await asyncio.gather(serve(ping, replicate, issue), watch_primary())


async def client() -> None:
    servers = ["db-1", "db-2"]
    tickets = set()
    async for _ in rounds():
        try:
            ticket = await call(servers[0], "issue", timeout=CLIENT_TIMEOUT)
        except RequestError:
            servers.reverse()
            continue
        assert ticket not in tickets, f"ticket {ticket} was issued twice"
        tickets.add(ticket)


if __name__ == "__main__":
    run(witness=witness, db=db, client=client)
