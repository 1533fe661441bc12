"""Runs short programs on simulated nodes."""

import json
import sys
import textwrap
from pathlib import Path

import anyio
import pytest

from swimnomad import Simulation

HOSTS = pytest.param(
    "hosts", marks=[pytest.mark.needs("namespaces", "ip", "nft"), pytest.mark.live]
)
IDLE = "\nimport time\ntime.sleep(1e6)\n"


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


def script(name, source, *arguments, **keys):
    """Write a script to the working directory, and return the `program` that runs it."""
    Path(name).write_text(textwrap.dedent(source))
    return {"command": [sys.executable, name, *arguments], **keys}


def program(source, *arguments, **keys):
    """Return a `program` that runs the source, and then stays idle."""
    return script("node.py", textwrap.dedent(source) + IDLE, *arguments, **keys)


def scenario_file(cluster, **keys):
    Path("case.yaml").write_text(json.dumps({"cluster": cluster, "duration": "1s", **keys}))
    return Path("case.yaml")
