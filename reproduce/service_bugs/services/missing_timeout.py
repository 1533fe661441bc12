"""A background task sends queued reports to a renderer, one at a time.

Bug: the request has no timeout, so a reply that never arrives blocks the queue. Fix: a timeout.
"""

import asyncio
from contextlib import suppress

from reproduce.service_bugs.services.common import (
    TIMEOUT,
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

RENDER_TIME = 0.3  # Seconds.


async def renderer() -> None:
    async def render(report: int) -> None:
        await asyncio.sleep(RENDER_TIME)

    await serve(render)


async def reports() -> None:
    async def submit(report: int) -> None:
        save("submitted", [*load("submitted", []), report])

    async def rendered() -> object:
        return load("rendered", [])

    async def work() -> None:
        while True:
            with suppress(RequestError):
                for report in sorted(set(load("submitted", [])) - set(load("rendered", []))):
                    await call(
                        "renderer", "render", report, timeout=TIMEOUT if is_fixed() else None
                    )
                    save("rendered", [*load("rendered", []), report])
            await asyncio.sleep(0.5)

    await asyncio.gather(serve(submit, rendered), work())


async def client() -> None:
    accepted = set()
    async for report in rounds():
        with suppress(RequestError):
            await call("reports", "submit", report)
            accepted.add(report)
    while missing := accepted - set(await call_until_ok("reports", "rendered")):
        print(f"waiting for reports {sorted(missing)}")
        await asyncio.sleep(1)


if __name__ == "__main__":
    run(renderer=renderer, reports=reports, client=client)
