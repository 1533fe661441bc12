"""Threads, locks and thread pools in an `app`, whose nodes share their global variables."""

import asyncio
import queue
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import anyio
import pytest

from swimnomad import ExpectationFailed, Simulation
from tests.apps.support import value_of


def in_threads(count, function):
    threads = [threading.Thread(target=function, args=[number]) for number in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def test_order_of_threads_follows_the_seed():
    def order(seed):
        async def main():
            numbers = []
            in_threads(8, numbers.append)
            return tuple(numbers)

        return value_of(main, seed=seed)

    assert order(1) == order(1)
    assert len({order(seed) for seed in range(4)}) > 1


def test_race_between_two_locked_sections_is_found_by_some_seed():
    async def main():
        lock, counter = threading.Lock(), [0]

        def increment(_):
            with lock:
                value = counter[0]
            with lock:
                counter[0] = value + 1

        in_threads(2, increment)
        return counter[0]

    assert {value_of(main, seed=seed) for seed in range(12)} == {1, 2}


@pytest.mark.parametrize("make", [threading.Lock, threading.RLock, threading.Condition])
def test_lock_from_outside_the_simulation_blocks_only_its_thread(make):
    class Store:
        shared = make()

    own, times = make(), []

    def hold(_):
        with Store.shared, own:
            time.sleep(1)
            times.append(round(time.monotonic()))

    async def main():
        in_threads(3, hold)

    value_of(main)
    assert times == [1, 2, 3]


def test_shared_pool_runs_each_job_on_the_node_that_submitted_it():
    pool, hosts = ThreadPoolExecutor(1), []

    async def main(name):
        while True:
            hosts.append((name, await asyncio.wrap_future(pool.submit(socket.gethostname))))
            await asyncio.sleep(1)

    with Simulation(2, app=main) as sim:
        sim.kill("node-1", at="0.5s")
        sim.run("2s")
    assert hosts == [("node-1", "node-1"), *[("node-2", "node-2")] * 3]
    with pool:
        assert pool.submit(socket.gethostname).result() == socket.gethostname()


@pytest.mark.parametrize("kind", ["Queue", "SimpleQueue"])
def test_test_can_wake_a_thread(library, kind):
    value_of(
        anyio.lowlevel.checkpoint
    )  # A simple queue must be made after the hooks are installed.
    requests, served = getattr(queue, kind)(), []

    async def main(name):
        while True:
            served.append((await anyio.to_thread.run_sync(requests.get), round(time.monotonic())))

    with Simulation(1, app=main, app_loop=library) as sim:
        sim.run("5s")
        requests.put("job")
        sim.run("1s")
    assert served == [("job", 5)]


def test_thread_can_call_into_its_event_loop(library):
    async def main():
        await anyio.to_thread.run_sync(anyio.from_thread.run, anyio.sleep, 5)
        return round(time.monotonic())

    assert value_of(main, app_loop=library) == 5


def test_subclass_of_thread_keeps_its_own_methods():
    calls = []

    class Worker(threading.Thread):
        def start(self):
            calls.append("start")
            self.stopping = threading.Event()
            super().start()

        def run(self):
            self.stopping.wait()
            calls.append("stopped")

        def join(self):
            self.stopping.set()
            super().join()

    async def main():
        worker = Worker()
        worker.start()
        worker.join()
        return worker.is_alive(), worker.daemon

    assert (value_of(main), calls) == ((False, False), ["start", "stopped"])


def test_exception_in_a_thread_fails_the_run():
    async def main(name):
        threading.Timer(1, lambda: 1 / 0).start()
        await asyncio.Future()

    with Simulation(1, app=main) as sim, pytest.raises(ExpectationFailed, match="ZeroDivision"):
        sim.run("2s")


def test_closing_a_simulation_ends_its_threads(library):
    async def main(name):
        threading.Thread(target=threading.Event().wait, name="simulated").start()
        await anyio.to_thread.run_sync(time.sleep, 99)

    with Simulation(2, app=main, app_loop=library) as sim:
        sim.kill("node-1", at="1s")
        assert [thread.name for thread in threading.enumerate()].count("simulated") == 2
    assert "simulated" not in [thread.name for thread in threading.enumerate()]
