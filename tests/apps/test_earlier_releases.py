"""Ways of writing an `app` and its test that have worked in an earlier release."""

import asyncio
import gc
import platform
import subprocess
import sys
import time
import weakref

import pytest

import swimnomad
from swimnomad import Simulation
from tests.apps.support import pair, value_of


def test_many_yields_between_pauses_are_no_busy_loop():
    async def main():
        for _ in range(3):
            for _ in range(40_000):
                await asyncio.sleep(0)
            await asyncio.sleep(0.1)
        return time.monotonic()

    assert value_of(main) < 2


@pytest.mark.parametrize("clock", ["perf_counter", "monotonic", "time", "process_time"])
def test_measured_duration_is_not_zero(clock):
    async def main():
        start = getattr(time, clock)()
        sum(range(1000))
        return getattr(time, clock)() - start

    assert 0 < value_of(main) < 0.001


def test_spinning_on_the_clock_ends():
    async def main():
        end = time.monotonic() + 0.002
        while time.monotonic() < end:
            pass
        return "ended"

    assert value_of(main) == "ended"


def test_facts_about_the_machine_can_be_read():
    async def main():
        return platform.platform(), platform.architecture(), tuple(platform.uname())[1]

    assert value_of(main) == (platform.platform(), platform.architecture(), "node-1")


PATCHED = """
import asyncio, random, socket, time
from unittest import mock
import pytest
from swimnomad import Simulation

async def main(name):
    time.sleep(100)
    print(random.random() == 0.25, socket.gethostname(), round(time.monotonic()))

def output():
    with Simulation(1, app=main) as sim:
        sim.run("5m")
        return sim.logs()["node-1"].rpartition("stdout: ")[2].strip()

with pytest.MonkeyPatch.context() as patch, mock.patch("time.sleep"):
    patch.setattr(random, "random", lambda: 0.25)
    patch.setattr(socket, "gethostname", lambda: "web-1")
    print(output())
print(output())
"""


@pytest.mark.live
def test_patch_of_the_first_simulation_reaches_the_app_and_is_undone():
    done = subprocess.run([sys.executable, "-c", PATCHED], capture_output=True, text=True)
    assert done.stdout.splitlines() == ["True web-1 0", "False node-1 100"], done.stderr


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

    monkeypatch.setattr("swimnomad.sim.app.function.process.TURNS_PER_COLLECTION", 300)
    assert closing_time(0) == closing_time(200)
