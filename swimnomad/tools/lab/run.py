"""Runs the lab: a session and the server that shows it, until somebody ends them."""

from __future__ import annotations

import ipaddress
from collections.abc import Awaitable, Callable
from functools import partial

import trio

from swimnomad.base.names import Address
from swimnomad.live.http.serve import serve
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.tools.lab.guard import Guard
from swimnomad.tools.lab.live_session import LiveSession
from swimnomad.tools.lab.server import create_lab
from swimnomad.tools.lab.sim_session import SimSession


async def run_lab(
    scenario: Scenario,
    on: str,
    seed: int,
    address: Address,
    on_ready: Callable[[str], Awaitable[None]],
) -> None:
    """Serve the lab until cancelled; nothing is left running.

    Args:
        scenario: What is played.
        on: `sim` or `live`.
        seed: What chance is drawn from.
        address: Where to listen; port 0 for any.
        on_ready: Told the page's address when it can be opened.

    Raises:
        UsageError: If the address cannot be listened on.
        OperationError: If agents could not be started.
    """
    session = (LiveSession if on == "live" else SimSession)(scenario, seed)
    guard = Guard(address.host)
    async with plain_nursery() as nursery:
        await nursery.start(session.run)
        show = partial(
            serve, create_lab(session, guard), address, shutdown_trigger=trio.sleep_forever
        )
        bound: Address = await nursery.start(show)
        guard.listen_on(bound)
        await on_ready(f"http://{_reachable(bound)}/?token={guard.token}")


def _reachable(bound: Address) -> Address:
    """Where this machine finds a server; one that listens everywhere is also on loopback."""
    if not ipaddress.ip_address(bound.host).is_unspecified:
        return bound
    return Address("::1" if ":" in bound.host else "127.0.0.1", bound.port)
