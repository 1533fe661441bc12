"""Upgrades three real servers from an older checkout, under writes and kills.

    python -m tests.live.rolling_upgrade ../checkout-of-the-last-release

It runs once for each Raft protocol, and ends with a rolling change to protocol 3. Every server must
then have every acknowledged write.
"""

import argparse
import random
import tempfile
from itertools import count
from pathlib import Path

import trio

from tests.live.server_processes import region_of, until

KILLS = 2
"""Kills after each upgraded server."""
WRITES = 10
"""Acknowledged writes between two restarts."""


async def write(region, acknowledged):
    for number in count():
        status, _ = await region.put_token(random.choice(region.servers), str(number), 2)
        if status == 200:
            acknowledged.add(str(number))
        await trio.sleep(0.05)


async def catch_up(region, acknowledged):
    """Wait until every server has the writes so far."""
    wanted = set(acknowledged)

    async def has_all():
        lists = [await region.look(one, "/v1/acl/tokens?stale") for one in region.servers]
        return all(wanted <= {token["Name"] for token in found or ()} for found in lists)

    await until(has_all, 90, 0.3)


async def upgrade(region, old, acknowledged):
    checkouts = dict.fromkeys(region.servers, old)

    async def restart(server, *flags):
        enough = len(acknowledged) + WRITES

        async def has_written():
            return len(acknowledged) >= enough

        await until(has_written, 90)
        await catch_up(region, acknowledged)
        server.kill()
        server.start(*flags, checkout=checkouts[server])

    for server in region.servers:
        checkouts[server] = None
        await restart(server)
        for _ in range(KILLS):
            await restart(random.choice((await region.leader(), *region.servers)))
    for server in region.servers:
        await restart(server, "--raft-protocol", "3")
    await restart(await region.leader(), "--raft-protocol", "3")


async def main(old):
    for protocol in (2, 3):
        acknowledged, settings = set(), f"raft_protocol = {protocol}"
        with tempfile.TemporaryDirectory() as place:
            servers = region_of(3, Path(place), profile="lan", settings=settings, checkout=old)
            async with servers as region:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(write, region, acknowledged)
                    await upgrade(region, old, acknowledged)
                    nursery.cancel_scope.cancel()
                await catch_up(region, acknowledged)
        print(f"Raft protocol {protocol}: all servers have all {len(acknowledged)} writes")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("checkout", type=Path)
    trio.run(main, parser.parse_args().checkout)
