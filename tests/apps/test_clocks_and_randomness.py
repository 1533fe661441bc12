"""Clocks, randomness and thread pools in an application, and outside it."""

import asyncio
import os
import pickle
import platform
import random
import secrets
import socket
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from random import random as imported_random
from time import monotonic, sleep

import anyio
import pytest
import trio

import swimnomad
from swimnomad import ExpectationFailed, Simulation
from swimnomad.errors import UsageError
from swimnomad.features.apps.sim.confinement import UNCONFINED_VARIABLE
from swimnomad.features.apps.sim.scheduler import Gate
from tests.apps.support import value_of

START = datetime(2025, 1, 1, tzinfo=UTC).timestamp()


@dataclass
class Stamped:
    clock = monotonic
    created: float = field(default_factory=monotonic)
    date: datetime = field(default_factory=datetime.now)
    token: bytes = field(default_factory=partial(os.urandom, 8))

    def defaults(self, first=monotonic, *, second=time.perf_counter):
        return first(), second()


def test_every_reference_to_a_clock_follows_the_simulation(library):
    async def read():
        await anyio.sleep(90)
        stamped = Stamped()
        return (
            {time.monotonic(), monotonic(), stamped.created, stamped.clock(), *stamped.defaults()},
            {time.time(), datetime.now(UTC).timestamp(), stamped.date.timestamp()},
            time.gmtime()[:6],
        )

    assert value_of(read, app_loop=library) == ({90}, {START + 90}, (2025, 1, 1, 0, 1, 30))


def test_lease_on_the_monotonic_clock_is_held_twice_in_a_partition():
    held = []

    async def main(name):
        expires = 0
        async with swimnomad.join(["node-1"], name=name) as member:
            await asyncio.sleep(3)
            while True:
                if member.owners("job")[0].name == name and monotonic() >= expires:
                    expires = monotonic() + 10
                    held.append(name)
                    await asyncio.sleep(9)
                    held.remove(name)
                await asyncio.sleep(0.5)

    with Simulation(3, app=main) as sim:
        sim.always(lambda: len(held) <= 1)
        sim.partition("node-1", at="20s")
        with pytest.raises(ExpectationFailed, match="returned False"):
            sim.run("10s")


@pytest.mark.parametrize(
    "sample",
    [
        lambda: imported_random(),
        lambda: random.randrange(10**12),
        lambda: random.Random().random(),
        lambda: Stamped().token,
        lambda: uuid.uuid1(),
        secrets.token_hex,
        uuid.uuid4,
    ],
)
def test_randomness_depends_only_on_the_seed_the_node_and_the_start(sample):
    def samples(seed):
        values = []

        async def main(name):
            values.append(sample())

        with Simulation(2, app=main, seed=seed) as sim:
            sim.restart("node-1")
        return values

    assert samples(1) == samples(1)
    assert len({*samples(1), *samples(2)}) == 6


def test_nothing_leaks_into_the_test_or_another_thread():
    asked, answered, replies = Gate(), Gate(), []

    def observe():
        return time.time(), datetime.now(UTC).timestamp(), monotonic()

    def serve():
        asked.wait()
        replies.append(observe())
        answered.open()

    async def main():
        random.seed(1)
        asked.open()
        answered.wait()  # A gate blocks for real, so the other thread runs during this turn.
        return replies[0]

    before, state = observe(), random.getstate()
    threading.Thread(target=serve).start()
    for earlier, during, later in zip(before, value_of(main), observe(), strict=True):
        assert earlier <= during <= later
    assert random.getstate() == state
    assert pickle.loads(pickle.dumps(monotonic)) is monotonic


def test_unconfined_simulation_refuses_a_second_thread_and_continues_on_its_own(monkeypatch):
    monkeypatch.setenv(UNCONFINED_VARIABLE, "1")
    ticks = []

    async def main(_):
        while True:
            await asyncio.sleep(1)
            ticks.append(monotonic())

    with Simulation(1, app=main) as sim, ThreadPoolExecutor(1) as pool:
        with pytest.raises(UsageError, match="cannot change threads"):
            pool.submit(sim.run, 2.5).result()
        assert ticks == []
        sim.run(2.5)
    assert ticks == [1, 2]


@pytest.mark.parametrize("block", [lambda: sleep(10), lambda: threading.Event().wait(10)])
def test_blocking_call_stops_the_tasks_of_one_node_but_not_its_member(simulate, block):
    ticks = {"node-1": [], "node-2": []}

    async def tick(name):
        while True:
            await anyio.sleep(4)
            ticks[name].append(round(monotonic()))

    async def main(name):
        async with swimnomad.join(["node-1"]), anyio.create_task_group() as tasks:
            tasks.start_soon(tick, name)
            await anyio.sleep(1)
            if name == "node-1":
                block()

    with simulate(2, app=main) as sim:
        sim.run("13s")
        assert (ticks, sim.result().flaps) == ({"node-1": [11], "node-2": [4, 8, 12]}, 0)


def test_member_joins_and_leaves_while_another_task_keeps_blocking(simulate):
    async def block():
        while True:
            await anyio.to_thread.run_sync(sleep, 0.1)

    async def main(name):
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(block)
            async with swimnomad.join(["node-1"]):
                await anyio.sleep_forever()

    with simulate(2, app=main) as sim:
        sim.leave("node-2", at="5s")
        assert [member.status for member in sim.members("node-1")] == ["alive", "left"]


def test_kill_during_a_blocking_call_cleans_up_only_at_the_end(simulate):
    trace = []

    async def main(name):
        try:
            await anyio.to_thread.run_sync(sleep, 5)
            trace.append("woke")
        finally:
            trace.append("clean-up")

    with simulate(1, app=main) as sim:
        sim.kill("node-1", at="1s")
        sim.run("10s")
        assert trace == []
    assert trace == ["clean-up"]


@pytest.mark.parametrize(
    ("library", "in_thread"),
    [
        ("asyncio", asyncio.to_thread),
        ("asyncio", lambda f: asyncio.wrap_future(ThreadPoolExecutor().submit(f))),
        ("asyncio", lambda f: asyncio.get_running_loop().run_in_executor(ThreadPoolExecutor(), f)),
        ("asyncio", lambda f: anyio.to_thread.run_sync(f)),
        ("trio", lambda f: anyio.to_thread.run_sync(f)),
        ("trio", lambda f: trio.to_thread.run_sync(f)),
    ],
)
def test_thread_pool_runs_its_function_on_a_thread_of_the_node(library, in_thread):
    async def main():
        with pytest.raises(ZeroDivisionError):
            await in_thread(lambda: 1 / 0)
        return await in_thread(lambda: (threading.get_ident(), socket.gethostname()))

    thread, host = value_of(main, app_loop=library)
    assert (thread != threading.get_ident(), host) == (True, "node-1")


@pytest.mark.parametrize("clock", ["perf_counter", "monotonic", "time", "process_time"])
def test_measured_duration_is_not_zero(clock):
    async def main():
        start = getattr(time, clock)()
        sum(range(1000))
        return getattr(time, clock)() - start

    assert 0 < value_of(main) < 0.001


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
