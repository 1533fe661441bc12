"""Docker assigns the lowest free address, so no other address may change during a reservation."""

import trio

from swimnomad.clusters.docker import engine
from swimnomad.clusters.docker.helper_pool import HelperPool


async def test_kills_overlap_but_starts_take_turns(monkeypatch, autojump_clock):
    async def count_free_below(network, address):
        return 0

    monkeypatch.setattr(engine, "count_free_below", count_free_below)
    pool, starts = HelperPool("test"), []

    async def hold(block, delay):
        await trio.sleep(delay)
        async with block:
            starts.append(trio.current_time())
            await trio.sleep(10)

    reservations = [pool.reserving({"net": f"10.0.0.{host}"}) for host in (2, 3)]
    blocks = [pool.releasing(), pool.releasing(), *reservations, pool.releasing()]
    async with trio.open_nursery() as nursery:
        for delay, block in enumerate(blocks):
            nursery.start_soon(hold, block, delay)
    assert starts == [0, 1, 11, 21, 31]
