"""Run a lab session together with its HTTP server."""

import ipaddress
from collections.abc import Awaitable, Callable
from functools import partial

import trio

from swimnomad.base.names import Address
from swimnomad.live.http.serve import serve
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.guard import Guard
from swimnomad.tools.lab.server import create_lab
from swimnomad.tools.lab.session import LabSession
from swimnomad.tools.lab.sim_session import SimSession
lazy from swimnomad.clusters.cluster import RunningCluster
lazy from swimnomad.tools.lab.live_session import LiveSession


async def run_lab(
    scenario: Scenario,
    on: str,
    seed: int,
    address: Address,
    on_ready: Callable[[str], Awaitable[None]],
    running: RunningCluster | None = None,
) -> None:
    """Serve the lab until cancelled, then stop everything that it started.

    Args:
        scenario: The initial scenario.
        on: `sim`, `live` or `attach`.
        seed: Random seed.
        address: Listen address; port 0 picks a free port.
        on_ready: Called with the page's URL once the server is ready.
        running: The running cluster, if `on` is `attach`.

    Raises:
        UsageError: If the server cannot listen on the address.
        OperationError: If the agents could not be started.
    """
    session = _session(scenario, on, seed, running)
    guard = Guard(address.host)
    async with plain_nursery() as nursery:
        # Listen first: a session on containers relays all later sockets through them.
        show = partial(
            serve, create_lab(session, guard), address, shutdown_trigger=trio.sleep_forever
        )
        bound: Address = await nursery.start(show)
        await nursery.start(session.run)
        guard.listen_on(bound)
        await on_ready(f"http://{_reachable(bound)}/?token={guard.token}")


def _session(scenario: Scenario, on: str, seed: int, running: RunningCluster | None) -> LabSession:
    if capabilities(on).is_simulated:
        return SimSession(scenario, seed)
    return LiveSession(scenario, seed, running)


def _reachable(bound: Address) -> Address:
    """Return a local address for reaching the server, replacing a wildcard with loopback."""
    if not ipaddress.ip_address(bound.host).is_unspecified:
        return bound
    return Address("::1" if ":" in bound.host else "127.0.0.1", bound.port)
