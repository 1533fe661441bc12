"""Runs short programs on simulated nodes."""

import anyio

from swimnomad import Simulation


def value_of(function, **options):
    """Return what an async function returns on a single node."""
    values = []

    async def main(name):
        values.append(await function())

    with Simulation(1, app=main, **options) as sim:
        sim.run(until=lambda: values, timeout="5m")
    return values[0]


def pair(server, client, **options):
    """Return a simulation in which `server` and, a second later, `client` run on their nodes."""

    async def main(name):
        if name == "client":
            await anyio.sleep(1)
        await (server if name == "server" else client)()
        await anyio.sleep_forever()

    return Simulation(["server", "client"], app=main, **options)
