"""A worker takes emails from a durable queue, and retries each until it is delivered.

Bug: it acks an email on receipt, so a crash of the worker loses it. Fix: ack after the delivery.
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

VISIBILITY_TIMEOUT = 10.0  # Seconds until an email without an ack is handed out again.
FORMAT_TIME = 0.2  # Seconds.


async def broker() -> None:
    hidden_until: dict[int, float] = {}

    async def publish(email: int) -> None:
        save("queue", [*load("queue", []), email])

    async def receive() -> int | None:
        queue: list[int] = load("queue", [])
        for email in queue:
            if now() >= hidden_until.get(email, 0):
                hidden_until[email] = now() + VISIBILITY_TIMEOUT
                return email
        return None

    async def ack(email: int) -> None:
        save("queue", [other for other in load("queue", []) if other != email])

    await serve(publish, receive, ack)


async def mailbox() -> None:
    async def deliver(email: int) -> None:
        save("inbox", sorted({*load("inbox", []), email}))

    async def inbox() -> object:
        return load("inbox", [])

    await serve(deliver, inbox)


async def worker() -> None:
    while True:
        email = await call_until_ok("broker", "receive")
        if email is None:
            await asyncio.sleep(0.5)
            continue
        if not is_fixed():
            await call_until_ok("broker", "ack", email)
        await asyncio.sleep(FORMAT_TIME)
        await call_until_ok("mailbox", "deliver", email)
        if is_fixed():
            await call_until_ok("broker", "ack", email)


async def client() -> None:
    accepted = set()
    async for email in rounds():
        with suppress(RequestError):
            await call("broker", "publish", email)
            accepted.add(email)
    while missing := accepted - set(await call_until_ok("mailbox", "inbox")):
        print(f"waiting for emails {sorted(missing)}")
        await asyncio.sleep(1)


if __name__ == "__main__":
    run(broker=broker, mailbox=mailbox, worker=worker, client=client)
