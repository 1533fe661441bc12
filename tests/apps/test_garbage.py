"""What the garbage collector frees in an application, and after its simulation."""

import asyncio
import gc
import time
import weakref

import pytest

import swimnomad
from swimnomad import Simulation
from tests.apps.support import pair


def test_closed_simulation_is_freed():
    loops = []

    async def main(name):
        loops.append(weakref.ref(asyncio.get_running_loop()))
        writers = []
        await asyncio.start_server(lambda reader, writer: writers.append(writer), port=80)
        async with swimnomad.join(["node-1"], name=name):
            _connection = await asyncio.open_connection("node-1", 80)
            await asyncio.to_thread(time.sleep, 1e6)

    with Simulation(3, app=main) as sim:
        sim.kill("node-3", at="5s")
    del sim
    gc.collect()
    gc.collect()
    assert [loop() for loop in loops] == [None] * 3


@pytest.mark.skipif(
    not hasattr(asyncio.StreamWriter, "__del__"),
    reason="this Python's asyncio does not close a StreamWriter that is garbage collected",
)
@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_forgotten_connection_is_closed_at_the_same_time_in_every_run(monkeypatch):
    def closing_time(garbage):
        times = []

        async def wait_for_close(reader, writer):
            await reader.read()
            times.append(asyncio.get_running_loop().time())
            writer.close()

        async def client():
            cycle = [(await asyncio.open_connection("server", 80))[1]]
            cycle.append(cycle)
            del cycle
            while True:
                kept.extend([] for _ in range(garbage))
                await asyncio.sleep(0.1)

        kept = []
        with pair(lambda: asyncio.start_server(wait_for_close, port=80), client) as sim:
            sim.run(until=lambda: times)
        return times[0]

    monkeypatch.setattr("swimnomad.features.apps.sim.function.process.TURNS_PER_COLLECTION", 300)
    assert closing_time(0) == closing_time(200)
